"""The separate key and trust stores of Apache ZooKeeper 3.10. `--kinds apache-3.10.0` proves the tests."""

import subprocess

import pytest

from compat.security.certificates import Authority, listening
from compat.security.test_clients import secure
from compat.support import harness
from compat.support.commands import oxkeeper

NEWEST = "apache-3.10.0"


@pytest.fixture
def private(tmp_path):
    """A second CA, which signs only the certificates of those who connect."""
    return Authority(tmp_path / "private")


def client_flags(authority, **stores):
    settings = {"client.secure": "true", "ssl.trustStore.location": authority.anchors}
    settings |= {f"ssl.{name.replace('_', '.')}.location": file for name, file in stores.items()}
    return [f"-Dzookeeper.{key}={value}" for key, value in settings.items()]


def test_the_server_trust_store_decides_which_clients_get_in(kind, tmp_path, authority, private):
    _, address, port = secure(kind, tmp_path, authority, **{"ssl.server.trustStore.location": private.anchors})
    listening(port)

    def whoami(identity):
        return oxkeeper("shell", "-c", address, "--ca", authority.anchors, "--cert", identity, "whoami")

    assert "CN=application" in whoami(private.issue("application")).ok().text
    assert whoami(authority.issue("outsider")).code == 1


def test_both_shells_present_the_client_key_store(kind, tmp_path, authority, private):
    _, address, port = secure(kind, tmp_path, authority, **{"ssl.server.trustStore.location": private.anchors})
    listening(port)
    flags = client_flags(authority, keyStore=authority.issue("outsider"), client_keyStore=private.issue("application"))
    netty = "-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty"
    java = ["java", *harness.JVM_FLAGS, *flags, netty, "-cp", harness.classpath(NEWEST)]
    for command, options in [
        ([*java, "org.apache.zookeeper.ZooKeeperMain"], {}),
        (["zkCli.sh"], {"executable": harness.binary(), "env": {"CLIENT_JVMFLAGS": " ".join(flags)}}),
    ]:
        words = [*command, "-server", address, "whoami"]
        done = subprocess.run(words, capture_output=True, text=True, timeout=60, check=False, **options)
        assert "x509: CN=application" in done.stdout, done


# The server with the higher id dials, so the two orders cover both directions.
@pytest.mark.parametrize("order", [1, -1], ids=["apache dials", "apache accepts"])
def test_members_dial_with_one_certificate_and_accept_with_another(kind, tmp_path, authority, private, order):
    settings = {
        "sslQuorum": "true",
        **authority.settings("ssl.quorum", authority.issue("accepting")),
        "ssl.quorum.server.trustStore.location": private.anchors,
        "ssl.quorum.client.keyStore.location": private.issue("dialing"),
    }
    ensemble = harness.Ensemble([kind, NEWEST][::order], tmp_path, settings)
    for server in ensemble:
        # Java cannot read the encryption of this key.
        if server.kind == "oxkeeper":
            server.settings["ssl.quorum.client.keyStore.location"] = private.issue("locked", password="dialing-secret")
            server.settings["ssl.quorum.client.keyStore.password"] = "dialing-secret"
    ensemble.start()
    assert sorted(server.mode() for server in ensemble) == ["follower", "leader"]
    for server in ensemble:
        assert "dialing-secret" not in server.log_text()


def test_a_tls_key_that_nothing_reads_gets_a_warning(tmp_path, authority):
    server, _, _ = secure("oxkeeper", tmp_path, authority, **{"ssl.server.allowList": "application"})
    warning = "ssl.server.allowList is ignored, although TLS is on"
    assert any("WARN" in line and warning in line for line in server.log_text().splitlines())
    for command in (["check-config"], ["migrate", "check"]):
        assert warning in " ".join(oxkeeper(*command, server.config).output.split())


def test_check_loads_the_key_store_for_dialing(tmp_path, authority):
    settings = {
        "sslQuorum": "true",
        **authority.settings("ssl.quorum", authority.issue("accepting")),
        "ssl.quorum.client.keyStore.location": tmp_path / "missing.pem",
    }
    server = harness.Ensemble(["oxkeeper"] * 3, tmp_path, settings)[0]
    server.write_config()
    checked = oxkeeper("check", server.config)
    assert checked.code == 2 and "missing.pem" in checked.output, checked


def test_check_compares_the_certificate_for_dialing_with_the_host(tmp_path, authority):
    settings = {
        "sslQuorum": "true",
        **authority.settings("ssl.quorum", authority.issue("accepting")),
        "ssl.quorum.hostnameVerification": "true",
        "ssl.quorum.client.keyStore.location": authority.issue("elsewhere", hosts=("other.example",)),
    }
    server = harness.Ensemble(["oxkeeper"] * 3, tmp_path, settings)[0]
    server.write_config()
    assert "ssl.quorum.client.keyStore.location is for" in oxkeeper("check", server.config).text
