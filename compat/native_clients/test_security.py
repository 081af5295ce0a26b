"""TLS and SASL DIGEST-MD5 with the C client."""

import pytest
from cryptography.hazmat.primitives import serialization

from compat.native_clients.drivers import CONNECTION_LOSS, EPHEMERAL, LIMIT_S, NO_AUTH, OK, SSL_CONNECTION_ERROR
from compat.security.certificates import Authority, listening
from compat.security.test_refused_certificates import UNKNOWN_ISSUER, Holder
from compat.support.harness import Server, free_port, until

JAAS = """
Server {
  org.apache.zookeeper.server.auth.DigestLoginModule required
  user_ann="ann-secret"
  user_bob="bob-secret";
};
"""
ALL_PERMISSIONS = 31


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("authority"))


@pytest.fixture(scope="module")
def version_1_ca():
    return Holder("zk")


@pytest.fixture(scope="module", params=["TLSv1.2", "TLSv1.3"])
def tls_server(request, kind, tmp_path_factory, authority, version_1_ca):
    """A server with one version of TLS. It trusts both CAs."""
    directory = tmp_path_factory.mktemp("tls")
    trusted = directory / "trusted.pem"
    trusted.write_bytes(authority.certificate() + version_1_ca.pem)
    settings = {
        "secureClientPort": free_port(),
        "secureClientPortAddress": "127.0.0.1",
        "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
        "ssl.keyStore.location": authority.issue("server"),
        "ssl.trustStore.location": trusted,
        "ssl.protocol": request.param,
        "ssl.enabledProtocols": request.param,
    }
    server = Server(kind, directory, settings=settings).start().wait_serving()
    listening(settings["secureClientPort"])
    yield server
    server.kill()


@pytest.fixture
def over_tls(secure_program, tls_server, authority, launch):
    """Starts a driver, given a file with its key and certificate."""
    address = f"127.0.0.1:{tls_server.settings['secureClientPort']}"
    return lambda identity: launch(secure_program, address, "tls", f"{authority.anchors},{identity},{identity},unused")


@pytest.fixture(scope="module")
def sasl_server(kind, tmp_path_factory):
    directory = tmp_path_factory.mktemp("sasl")
    jaas = directory / "jaas.conf"
    jaas.write_text(JAAS)
    jaas.chmod(0o600)
    settings = {"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}
    server = Server(kind, directory, settings=settings)
    # Apache ZooKeeper does not offer DIGEST-MD5 in FIPS mode.
    server.jvm_flags = [f"-Djava.security.auth.login.config={jaas}", "-Dzookeeper.fips-mode=false"]
    yield server.start().wait_serving()
    server.kill()


@pytest.fixture
def log_in(secure_program, sasl_server, launch, tmp_path):
    """Starts a driver, given its user and password."""

    def start(user, password):
        file = tmp_path / f"{user}-{password}"
        file.write_text(password)
        return launch(secure_program, sasl_server.address, "sasl", user, str(file))

    return start


def identity_file(holder, directory):
    key = holder.key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    path = directory / "holder.pem"
    path.write_bytes(key + holder.pem)
    return path


def test_a_certificate_gives_an_identity_for_acls(over_tls, authority):
    ann, bob = (over_tls(authority.issue(name)).wait_state("connected") for name in ("ann", "bob"))
    ann.ok("create-private /ann old")
    assert ann.ok("acl /ann")[0].startswith("x509:CN=ann,")
    assert bob.call("get /ann") == (NO_AUTH, [])
    assert ann.ok("get /ann") == ["old"]


# The C client reads one packet each time its socket is readable, and never asks OpenSSL for buffered data. It misses
# any further packet in the same TLS record, and times out. Apache ZooKeeper sends each packet in a record of its own.
def test_a_reply_that_follows_a_watch_event_arrives_over_tls(over_tls, authority):
    driver = over_tls(authority.issue("ann")).wait_state("connected")
    driver.ok(f"create /watched old {EPHEMERAL}")
    assert driver.ok("watch-data /watched") == ["old"]
    assert driver.ok("set /watched new 0") == ["1"]
    assert driver.events(1) == ["changed /watched"]


def test_the_replies_to_pipelined_requests_arrive_over_tls(over_tls, authority):
    driver = over_tls(authority.issue("ann")).wait_state("connected")
    driver.ok("pipeline / 200")
    assert driver.states == ["connected"]


def test_a_certificate_of_version_1_may_have_the_subject_of_its_ca(over_tls, version_1_ca, tmp_path):
    driver = over_tls(identity_file(Holder("zk", version_1_ca), tmp_path)).wait_state("connected")
    driver.ok("create-private /version-1 secret")
    assert driver.ok("acl /version-1") == [f"x509:O=zk:{ALL_PERMISSIONS}"]
    assert driver.ok("get /version-1") == ["secret"]


@pytest.mark.parametrize("issuer", ["unknown", "same-subject-as-trusted"])
def test_a_certificate_of_an_untrusted_ca_gets_no_session(kind, over_tls, tls_server, authority, tmp_path, issuer):
    if issuer == "unknown":
        identity = Authority(tmp_path / "other").issue("eve")
    else:
        identity = identity_file(Holder("zk", Holder("zk")), tmp_path)
    refused = over_tls(identity)
    # With TLS 1.3, the client learns of the refusal only after its side of the handshake has succeeded.
    assert refused.call(f"create /{issuer} x {EPHEMERAL}")[0] in (CONNECTION_LOSS, SSL_CONNECTION_ERROR)
    assert refused.session() == 0
    assert "connected" not in refused.states
    if kind == "oxkeeper" and issuer == "unknown":
        until(lambda: UNKNOWN_ISSUER in tls_server.log_text(), 10, "the log has the refusal")

    trusted = over_tls(authority.issue("ann")).wait_state("connected")
    trusted.ok(f"create /{issuer} x {EPHEMERAL}")


def test_the_right_password_gives_an_identity_for_acls(log_in, secure_program, sasl_server, launch):
    ann = log_in("ann", "ann-secret").wait_state("connected")
    ann.ok("create-private /ann secret")
    assert ann.ok("acl /ann") == [f"sasl:ann:{ALL_PERMISSIONS}"]

    for other in (log_in("bob", "bob-secret"), launch(secure_program, sasl_server.address)):
        other.wait_state("connected")
        assert other.call("get /ann") == (NO_AUTH, [])
        assert other.call("set /ann changed -1") == (NO_AUTH, [])
    assert log_in("ann", "ann-secret").wait_state("connected").call("get /ann") == (OK, ["secret"])


@pytest.mark.parametrize(("user", "password"), [("ann", "bob-secret"), ("eve", "ann-secret")])
def test_a_wrong_password_or_an_unknown_user_fails_authentication(log_in, user, password):
    driver = log_in(user, password)
    # The library changes its state after a failed SASL exchange, but does not call the watcher.
    until(lambda: driver.ok("state") == ["auth-failed"], LIMIT_S, "authentication fails")
    assert "connected" not in driver.states
    assert driver.call(f"create /{user}-refused x {EPHEMERAL}")[0] != OK
