"""Default settings show nothing to the system's CAs, to other ensembles or to other users of the host."""

import ssl
import stat
import subprocess
import urllib.request

import pytest

from compat.security.certificates import Authority, listening
from compat.support import harness, rawclient
from compat.support.commands import environment, oxkeeper
from compat.support.harness import free_port

PASSWORD = "digest:" + rawclient.SUPER_PASSWORD.decode()
NOTE = "OXKEEPER_CONNECT does not name"


def test_no_port_accepts_a_certificate_of_the_systems_cas(tmp_path, monkeypatch):
    own, public = Authority(tmp_path / "own"), Authority(tmp_path / "public")
    keys, stranger = own.issue("server"), public.issue("stranger")
    monkeypatch.setenv("SSL_CERT_FILE", str(public.anchors))
    secure, admin, metrics = free_port(), free_port(), free_port()
    settings = {
        "secureClientPort": secure,
        "secureClientPortAddress": "127.0.0.1",
        "ssl.clientAuth": "want",
        "admin.enableServer": "true",
        "admin.serverAddress": "127.0.0.1",
        "admin.serverPort": admin,
        "admin.forceHttps": "true",
        "metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        "metricsProvider.httpHost": "127.0.0.1",
        "metricsProvider.httpsPort": metrics,
        "metricsProvider.ssl.need.client.auth": "false",
    } | {f"{prefix}.keyStore.location": keys for prefix in ("ssl", "ssl.quorum", "metricsProvider.ssl")}
    server = harness.standalone("oxkeeper", tmp_path / "server", **settings).start().wait_serving()
    shell = ["shell", "--connect", f"127.0.0.1:{listening(secure)}", "--ca", own.anchors]
    oxkeeper(*shell, "ls", "/").ok()
    assert oxkeeper(*shell, "--cert", stranger, "ls", "/").code != 0

    def get(url: str, context: ssl.SSLContext) -> None:
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        urllib.request.build_opener(*handlers).open(url, timeout=10).close()

    for url in (f"https://127.0.0.1:{listening(admin)}/livez", f"https://127.0.0.1:{listening(metrics)}/metrics"):
        get(url, own.context())
        with pytest.raises(OSError):
            get(url, own.context(stranger))

    server.stop()
    del server.settings["ssl.clientAuth"]
    assert server.start().wait_exit(20) == 2
    assert "Set ssl.trustStore.location" in server.log_text()


@pytest.fixture
def two(tmp_path):
    """The addresses of two servers that accept the same passwords, and variables that have them."""
    module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
    jaas, auth = tmp_path / "jaas.conf", tmp_path / "auth"
    jaas.write_text(f'Server {{ {module} user_super="pw"; }};\nClient {{ {module} username="super" password="pw"; }};')
    auth.write_text(PASSWORD)
    settings = {
        "java.security.auth.login.config": jaas,
        "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
        "DigestAuthenticationProvider.superDigest": rawclient.SUPER_DIGEST,
        "4lw.commands.whitelist": "srvr",
    }
    servers = [harness.standalone("oxkeeper", tmp_path / name, **settings).start() for name in ("own", "other")]
    own, other = (server.wait_serving().address for server in servers)
    return own, other, {"OXKEEPER_AUTH": PASSWORD, "OXKEEPER_AUTH_FILE": str(auth), "OXKEEPER_JAAS": str(jaas)}


@pytest.mark.parametrize("name", ["OXKEEPER_AUTH", "OXKEEPER_AUTH_FILE", "OXKEEPER_JAAS"])
def test_a_password_in_the_environment_goes_only_to_the_servers_in_it(two, name, tmp_path):
    own, other, passwords = two
    variables = {name: passwords[name], "OXKEEPER_CONNECT": own, "XDG_CONFIG_HOME": str(tmp_path)}

    def logs_in(*words, stdin="whoami\n", **changes):
        said = oxkeeper("shell", *words, variables=variables | changes, stdin=stdin).ok()
        assert ("super" in said.text) != (NOTE in said.errors), said
        return "super" in said.text

    oxkeeper("context", "add", "other", "--connect", other, variables=variables).ok()
    assert logs_in()
    assert logs_in("--connect", own.replace("127.0.0.1", "localhost"))
    assert logs_in(stdin=f"connect {own}\nwhoami\n")
    assert logs_in("--connect", other, OXKEEPER_CONNECT="")
    assert logs_in("--connect", other, "--auth", PASSWORD)
    assert not logs_in("--connect", other)
    assert not logs_in("--connect", f"{own},{other}")
    assert not logs_in("--context", "other")
    assert not logs_in(stdin=f"connect {other}\nwhoami\n")


def test_the_password_of_a_pod_goes_only_to_the_servers_in_the_environment(two):
    own, other, _ = two
    variables = {
        "ZK_SUPER_PASSWORD": PASSWORD.removeprefix("digest:super:"),
        "OXKEEPER_CONNECT": own,
        "OXKEEPER_ADMIN": str(free_port()),
    }
    oxkeeper("sessions", variables=variables).ok()
    for flags in (["--connect", other], ["--admin", f"127.0.0.2:{free_port()}"]):
        said = oxkeeper("sessions", *flags, variables=variables)
        assert said.code != 0 and NOTE in said.errors, said


@pytest.mark.parametrize("creator", ["server", "zkServer-initialize.sh"])
@pytest.mark.parametrize("umask, mode", [(0o022, 0o750), (0o002, 0o770)])
def test_new_data_directories_are_closed_to_others_and_existing_ones_are_kept(tmp_path, creator, umask, mode):
    logs = tmp_path / "logs/version-2"
    server = harness.Server("oxkeeper", tmp_path / "server", settings={"dataLogDir": logs.parent})
    server.write_config()
    if creator != "server":
        (tmp_path / creator).symlink_to(harness.binary())
        command = [tmp_path / creator, "--configfile", server.config]
        subprocess.run(command, env=environment(), umask=umask, timeout=60, check=True)
    server.start(umask=umask).wait_serving().stop()
    for directory in (server.data / "version-2", logs):
        assert stat.S_IMODE(directory.stat().st_mode) == mode
    logs.chmod(0o755)
    server.start(umask=umask).wait_serving()
    assert stat.S_IMODE(logs.stat().st_mode) == 0o755
