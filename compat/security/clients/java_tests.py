"""Apache ZooKeeper's published tests of TLS, SASL and ACLs, against servers of any kind.

    compat/.cache/venv/bin/python -m compat.security.clients.java_tests oxkeeper [arguments of the console]

They run servers within their JVM. Classes of the same names, found first, run processes instead (`apache/`).

Some of them fail now and then, whatever the server: they wait for a client that is connected, and forget that it was as
soon as they are told that it has logged in. One case of `ClientSSLTest` needs a machine whose name does not stand for
127.0.0.1.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

from compat.membership.clients import java_tests

HERE = Path(__file__).resolve().parent
#: Each runs in a JVM of its own, since it leaves switches behind.
CLASSES = [
    "SaslAuthTest",
    "test.ClientSSLTest",
    "test.SSLAuthTest",
    "test.SaslAuthDesignatedClientTest",
    "test.SaslAuthFailDesignatedClientTest",
    "test.SaslAuthFailTest",
    "test.SaslAuthMissingClientConfigTest",
    "test.SaslAuthRequiredFailNoSASLTest",
    "test.SaslAuthRequiredFailWrongSASLTest",
    "test.SaslAuthRequiredMultiClientTest",
    "test.SaslAuthRequiredTest",
    "test.SaslClientTest",
    "test.SaslDigestAuthOverSSLTest",
    "test.SaslSuperUserTest",
    "server.ClientSSLReloadTest",
    "server.SSLHostnameVerificationTest",
    "server.embedded.ZookeeperServerSslEmbeddedTest",
    "EnforceAuthenticationTest",
    "server.quorum.auth.QuorumAuthObserverTest",
    "server.quorum.auth.QuorumAuthUpgradeTest",
    "server.quorum.auth.QuorumDigestAuthTest",
    "test.ACLRootTest",
    "test.AuthSHA2Test",
    "test.AuthSHA3Test",
    "test.AuthTest",
    "test.DigestAuthDisabledTest",
    "test.EnsembleAuthTest",
    "test.PersistentWatcherACLTest",
]
#: Of these classes the other tests look into the server's objects, or set a property while it runs.
METHODS = [
    "test.ACLTest#testExistACLCheck(java.io.File)",
    "test.ACLTest#testExistACLCheckAtRootPath(java.io.File)",
    "test.ACLTest#testNullACL(java.io.File)",
    "test.ACLTest#testNullValueACL(java.io.File)",
    "test.ClientSkipACLTest#testACLs",
    "test.SaslSuperUserTest#testSuperIsSuper",
    # The other test of revocation in the server needs OCSP.
    "server.ClientSSLRevocationTest#testRevocationInServerUsingCrldp(boolean,java.nio.file.Path)",
]

#: What tests switch on for a server that runs already. A process must know it from its start.
FLAGS = ["-Dzookeeper.letAnySaslUserDoX=anyone", "-Dzookeeper.superUser.1=other_super"]


def make_stores(folder):
    """The stores that tests look for and that are not published with them."""
    folder.mkdir(parents=True)
    keytool = ["keytool", "-storetype", "JKS", "-storepass", "testpass", "-noprompt"]
    for name in ("testKeyStore", "testUntrustedKeyStore"):
        subject = ["-dname", f"CN={name}", "-ext", "SAN=dns:localhost,ip:127.0.0.1", "-keyalg", "RSA"]
        make = [*keytool, "-genkeypair", "-keystore", f"{name}.jks", "-keypass", "testpass", *subject]
        subprocess.run(make, cwd=folder, check=True, capture_output=True)
    for words in (
        ["-exportcert", "-rfc", "-keystore", "testKeyStore.jks", "-file", "trusted.pem"],
        ["-importcert", "-keystore", "testTrustStore.jks", "-file", "trusted.pem"],
    ):
        subprocess.run([*keytool, *words], cwd=folder, check=True, capture_output=True)


def main(kind, *arguments):
    selections = [[f"--select-class=org.apache.zookeeper.{name}"] for name in CLASSES]
    selections += [[f"--select-method=org.apache.zookeeper.{name}"] for name in METHODS]
    if arguments:
        selections = [arguments]
    with tempfile.TemporaryDirectory() as folder:
        resources = Path(folder, "src/test/resources")
        make_stores(resources / "data/ssl")
        (resources / "embedded").symlink_to("data/ssl")
        sys.exit(java_tests.run("apache", kind, selections, HERE / "apache", folder, FLAGS))


if __name__ == "__main__":
    main(*sys.argv[1:])
