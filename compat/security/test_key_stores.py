"""Key stores that openssl and keytool write, and the keys that a handshake selects from them."""

import socket
import ssl
import subprocess

import pytest

from compat.security.certificates import listening
from compat.security.test_clients import single
from compat.support.harness import Server, free_port
from compat.support.needs import needs

EC = "ec -pkeyopt ec_paramgen_curve:P-256"
LEGACY = "-provider legacy -provider default"


@needs("openssl and keytool")
class Workshop:
    """Runs openssl and keytool in a directory with an authority and the certificates `server` and `ann`."""

    def __init__(self, folder):
        self.folder = folder
        self.run(f"openssl req -x509 -newkey {EC} -nodes -keyout ca.key -subj /CN=ca -days 9 -out ca.pem")
        self.issue("server")
        self.issue("ann")

    def run(self, line):
        subprocess.run(line.split(), cwd=self.folder, check=True, capture_output=True)

    def issue(self, name, key=EC, extension="subjectAltName=DNS:localhost"):
        """Writes the key and the certificate to NAME.pem."""
        self.run(
            f"openssl req -x509 -newkey {key} -nodes -keyout {name}.key -subj /CN={name} -CA ca.pem -CAkey ca.key "
            f"-addext basicConstraints=CA:FALSE -addext {extension} -days 9 -out {name}.crt"
        )
        self.join(f"{name}.pem", f"{name}.key", f"{name}.crt")

    def join(self, name, *parts):
        (self.folder / name).write_bytes(b"".join((self.folder / part).read_bytes() for part in parts))

    def settings(self, store):
        return {
            "secureClientPort": free_port(),
            "secureClientPortAddress": "127.0.0.1",
            "ssl.keyStore.location": self.folder / store,
            "ssl.keyStore.password": "" if store == "server.pem" else "secret",
            "ssl.trustStore.location": self.folder / "ca.pem",
            "ssl.enabledProtocols": "TLSv1.3,TLSv1.2",
        }

    def serve(self, kind, store):
        """Starts a server with this key store and returns its TLS port."""
        settings = self.settings(store)
        single(kind, self.folder, **settings)
        return listening(settings["secureClientPort"])

    def ask(self, port, client="ann", tls12_ciphers=None):
        """Sends `ruok` and returns the common name in the server's certificate."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(self.folder / "ca.pem")
        context.load_cert_chain(self.folder / f"{client}.pem")
        if tls12_ciphers:
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            context.set_ciphers(tls12_ciphers)
        with socket.create_connection(("127.0.0.1", port), 10) as plain, context.wrap_socket(plain) as stream:
            stream.sendall(b"ruok")
            assert stream.recv(4) == b"imok"
            return stream.getpeercert()["subject"][0][0][1]


@pytest.fixture
def shop(tmp_path):
    return Workshop(tmp_path)


@pytest.mark.parametrize(
    "options",
    [
        "-keypbe PBE-SHA1-RC2-128 -certpbe PBE-SHA1-RC2-128 -macalg sha1",
        "-keypbe PBE-MD5-DES -certpbe PBE-SHA1-RC2-40 -nomaciter",
        "-keypbe aes-128-cbc -certpbe NONE -macalg sha512",
        "-certpbe PBE-SHA1-3DES -nomac",
    ],
)
def test_a_pkcs12_store_is_read_whatever_protects_it(kind, shop, options):
    shop.run(f"openssl pkcs12 -export {LEGACY} -in server.pem -passout pass:secret {options} -out store.p12")
    assert shop.ask(shop.serve(kind, "store.p12")) == "server"


@pytest.mark.parametrize("options", ["-v1 PBE-SHA1-2DES", "-v1 PBE-SHA1-DES", "-v2 des3", "-scrypt"])
def test_an_encrypted_pem_key_is_read(kind, shop, options):
    if kind != "oxkeeper":
        pytest.skip("Java does not read these")
    shop.run(f"openssl pkcs8 -topk8 {LEGACY} {options} -in server.key -passout pass:secret -out locked.key")
    shop.join("store.pem", "locked.key", "server.crt")
    assert shop.ask(shop.serve(kind, "store.pem")) == "server"


def test_a_store_with_rc4_stops_the_start_and_names_a_command_that_converts_it(kind, shop):
    if kind != "oxkeeper":
        pytest.skip("Java reads it")
    rc4 = "-keypbe PBE-SHA1-RC4-128"
    shop.run(f"openssl pkcs12 -export {LEGACY} {rc4} -in server.pem -passout pass:secret -out OLD.p12")
    server = Server(kind, shop.folder / "refusing", settings=shop.settings("OLD.p12")).start()
    assert server.wait_exit(40) != 0
    command = "keytool -importkeystore -srckeystore OLD -destkeystore NEW.p12 -deststoretype PKCS12"
    assert "RC4" in server.log_text()
    assert command in server.log_text()
    shop.run(command.replace("OLD", "OLD.p12") + " -srcstorepass secret -deststorepass secret")
    assert shop.ask(shop.serve(kind, "NEW.p12")) == "server"


def test_of_several_keys_the_one_is_used_that_suits_the_handshake(kind, shop):
    shop.issue("client-only", extension="extendedKeyUsage=clientAuth")
    shop.issue("rsa", key="rsa:2048")
    for name in ("client-only", "rsa", "server"):
        shop.run(f"openssl pkcs12 -export -in {name}.pem -name {name} -passout pass:secret -out {name}.p12")
    for name in ("rsa", "server"):
        shop.run(
            f"keytool -J-XX:TieredStopAtLevel=1 -importkeystore -srckeystore {name}.p12 -srcstorepass secret "
            "-destkeystore client-only.p12 -deststorepass secret"
        )
    port = shop.serve(kind, "client-only.p12")
    assert shop.ask(port) == "server"
    assert shop.ask(port, tls12_ciphers="ECDHE-RSA-AES128-GCM-SHA256") == "rsa"
    assert shop.ask(port, tls12_ciphers="ECDHE-ECDSA-AES128-GCM-SHA256") == "server"


def test_both_sides_may_have_keys_of_the_type_rsassa_pss(kind, shop):
    shop.issue("pss", key="rsa-pss -pkeyopt rsa_keygen_bits:2048")
    shop.run("openssl pkcs12 -export -in pss.pem -passout pass:secret -out pss.p12")
    assert shop.ask(shop.serve(kind, "pss.p12"), client="pss") == "pss"


def test_a_client_with_a_critical_policy_is_served_with_both_protocols(kind, shop):
    shop.issue("policy", extension="certificatePolicies=critical,1.2.3.4")
    port = shop.serve(kind, "server.pem")
    assert shop.ask(port, client="policy") == "server"
    assert shop.ask(port, client="policy", tls12_ciphers="ECDHE+AESGCM") == "server"


@pytest.mark.parametrize("ca_key", [EC, "rsa:2048"], ids=["ec", "rsa"])
def test_a_client_certificate_signed_with_sha224_works_only_in_tls_1_2(kind, shop, ca_key):
    shop.run(f"openssl req -x509 -newkey {ca_key} -nodes -keyout ca.key -subj /CN=ca -days 9 -out ca.pem")
    shop.issue("server")
    shop.issue("ann")
    shop.issue("sha224", key=f"{EC} -sha224")
    shop.issue("pinned", key=f"{EC} -sha224")
    shop.join("ca.pem", "ca.pem", "pinned.crt")
    port = shop.serve(kind, "server.pem")
    assert shop.ask(port) == "server"
    assert shop.ask(port, client="sha224", tls12_ciphers="ECDHE+AESGCM") == "server"
    if kind == "oxkeeper":
        # Nothing depends on the signature of a certificate that is itself in the trust store.
        assert shop.ask(port, client="pinned") == "server"
    with pytest.raises((ssl.SSLError, ConnectionError)):
        shop.ask(port, client="sha224")
