"""The clients in Java over TLS: stores, versions, names of hosts, passwords, Curator. Against servers of any kind.

    compat/.cache/venv/bin/python -m compat.security.clients.java_connections oxkeeper
"""

import subprocess
import sys
import tempfile
from pathlib import Path

from compat.membership.clients import java_tests
from compat.security.certificates import Authority
from compat.security.test_clients import JAAS, SASL, secure
from compat.support.harness import COMPAT

HERE = Path(__file__).resolve().parent
CLIENT_LOGIN = """
Client {
  org.apache.zookeeper.server.auth.DigestLoginModule required
  username="bob"
  password="bobsecret";
};
"""
PASSWORD = "testpass"


def make_stores(folder):
    """The same key and authority as `ann` and `ca`, in the three formats that ZooKeeper knows."""
    secret = ["-passout", f"pass:{PASSWORD}"]
    openssl = ["openssl", "pkcs12", "-export", "-in", "ann.pem", "-out", "ann.p12", "-name", "ann", *secret]
    keytool = ["keytool", "-noprompt", "-storepass", PASSWORD]
    copy = ["-importkeystore", "-srckeystore", "ann.p12", "-srcstorepass", PASSWORD, "-destkeystore", "ann.jks"]
    steps = [openssl, [*keytool[:2], *copy, "-deststoretype", "JKS", "-deststorepass", PASSWORD]]
    for kind, file in (("PKCS12", "ca.p12"), ("JKS", "ca.jks")):
        steps.append([*keytool, "-importcert", "-file", "ca.pem", "-keystore", file, "-storetype", kind])
    for words in steps:
        subprocess.run(words, cwd=folder, check=True, capture_output=True)


def main(kind):
    with tempfile.TemporaryDirectory() as folder:
        folder = Path(folder)
        authority = Authority(folder / "certificates")
        authority.issue("ann")
        make_stores(authority.folder)
        jaas = folder / "jaas.conf"
        jaas.write_text(JAAS + CLIENT_LOGIN)
        login = f"-Djava.security.auth.login.config={jaas}"
        server, _, port = secure(kind, folder, authority)
        # DIGEST-MD5 and the FIPS mode of later versions exclude each other.
        flags = [login, "-Dzookeeper.fips-mode=false"]
        logins, _, login_port = secure(kind, folder / "logins", authority, flags, **{"authProvider.1": SASL})
        path = java_tests.install("curator")
        quiet = f"-Dlogback.configurationFile={COMPAT / 'zkcli' / 'quiet.xml'}"
        words = ["java", "-cp", path, quiet, login, str(HERE / "Connections.java")]
        found = subprocess.run([*words, str(authority.folder), str(port), str(login_port)])
        server.stop()
        logins.stop()
    sys.exit(found.returncode)


if __name__ == "__main__":
    main(*sys.argv[1:])
