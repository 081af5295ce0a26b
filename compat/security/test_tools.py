"""Our own commands as clients of secured servers, Apache's and ours: `oxkeeper shell` and its kin, `zkCli.sh`."""

import os
import subprocess

from compat.security.test_clients import secure, with_logins
from compat.support import harness


def run(*words, **environment):
    """The binary under the first word as its name."""
    return subprocess.run(
        words,
        executable=harness.binary(),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=90,
        env={**os.environ, **environment},
    )


def test_every_command_shows_its_certificate(kind, tmp_path, authority):
    _, address, port = secure(kind, tmp_path, authority)
    own, anchors = authority.issue("ann"), authority.anchors
    keys = ["--ca", str(anchors), "--cert", str(own)]
    ready = run("oxkeeper", "ready", str(port), "--host", "localhost", "--timeout", "30s", *keys)
    assert "is serving (standalone)" in ready.stdout, ready
    shell = ["oxkeeper", "shell", "-server", address, *keys]
    assert run(*shell, "create", "/hello", "world").stderr == "Created /hello\n"
    assert "CN=ann" in run(*shell, "whoami").stdout
    written = run("oxkeeper", "journal", "write", "--connect", address, "--count", "2", *keys)
    assert "ack 1 " in written.stdout, written

    settings = {
        "zookeeper.client.secure": "true",
        "zookeeper.ssl.keyStore.location": own,
        "zookeeper.ssl.trustStore.location": anchors,
    }
    file = tmp_path / "client.properties"
    file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    flags = " ".join(f"-D{key}={value}" for key, value in settings.items())
    by_file = run("zkCli.sh", "-server", address, "-client-configuration", str(file), "get", "/hello")
    by_flags = run("zkCli.sh", "-server", address, "get", "/hello", CLIENT_JVMFLAGS=flags)
    for result in (by_file, by_flags):
        assert (result.returncode, result.stdout.splitlines()[-1]) == (0, "world"), result


def test_commands_log_in_with_a_password(kind, tmp_path):
    server = with_logins(kind, tmp_path)
    module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
    jaas = tmp_path / "client.jaas"
    jaas.write_text(f'Client {{ {module} username="bob" password="bobsecret"; }};')
    shell = run("oxkeeper", "shell", "-server", server.address, "--jaas", str(jaas), "whoami")
    assert "sasl: bob" in shell.stdout, shell
    flags = f"-Djava.security.auth.login.config={jaas}"
    old = run("zkCli.sh", "-server", server.address, "whoami", CLIENT_JVMFLAGS=f"{flags} -Dzookeeper.fips-mode=false")
    assert "state:SaslAuthenticated" in old.stdout and "sasl: bob" in old.stdout, old
    # Java's clients refuse MD5 unless told otherwise.
    assert "fips-mode" in run("zkCli.sh", "-server", server.address, "whoami", CLIENT_JVMFLAGS=flags).stderr
