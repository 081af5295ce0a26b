"""Certificates of X.509 version 1 with the subject of their CA, and what is said about a refused certificate."""

import datetime
import ssl

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from compat.security.certificates import Authority, listening
from compat.security.test_clients import secure
from compat.security.test_peer_certificates import give_certificate
from compat.security.test_tools import run
from compat.support import rawclient as wire
from compat.support.harness import Ensemble, until

UNKNOWN_ISSUER = "the chain does not lead to a CA in the trust store (UnknownIssuer)"


def element(tag, content):
    """A DER element."""
    size = len(content).to_bytes((len(content).bit_length() + 7) // 8, "big")
    return bytes([tag]) + (size if len(content) < 128 else bytes([128 + len(size)]) + size) + content


class Holder:
    """A key with a certificate of version 1, which is self-signed without an issuer."""

    def __init__(self, name, issuer=None):
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.name = x509.Name([x509.NameAttribute(x509.NameOID.ORGANIZATION_NAME, name)])
        issuer = issuer or self
        now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
        draft = x509.CertificateBuilder(issuer.name, self.name, self.key.public_key(), x509.random_serial_number())
        draft = draft.not_valid_before(now - day).not_valid_after(now + day).sign(issuer.key, hashes.SHA256())
        # The library writes only version 3. Version 1 has the same fields without the version.
        body = element(0x30, draft.tbs_certificate_bytes.split(bytes.fromhex("a003020102"), 1)[1])
        signature = element(0x03, b"\0" + issuer.key.sign(body, ec.ECDSA(hashes.SHA256())))
        ecdsa_with_sha256 = bytes.fromhex("300a06082a8648ce3d040302")
        certificate = x509.load_der_x509_certificate(element(0x30, body + ecdsa_with_sha256 + signature))
        assert certificate.version == x509.Version.v1
        self.pem = certificate.public_bytes(serialization.Encoding.PEM)


def is_served(port, authority, version, own, *others):
    """Whether a client with this chain gets a session."""
    key = own.key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    identity = authority.folder / "holder.pem"
    identity.write_bytes(key + b"".join(holder.pem for holder in (own, *others)))
    context = authority.context(identity)
    context.minimum_version = context.maximum_version = version
    try:
        with wire.Client(("127.0.0.1", listening(port))) as client:
            client.sock = context.wrap_socket(client.sock, server_hostname="localhost")
            client.handshake()
            return client.call(*wire.get_acl("/")).err == 0
    except (ssl.SSLError, ConnectionError, wire.Closed):
        return False


def test_a_client_of_version_1_may_have_the_subject_of_its_ca_but_may_not_issue(kind, tmp_path, authority):
    ca = Holder("zk")
    client = Holder("zk", ca)
    trusted = tmp_path / "trusted.pem"
    trusted.write_bytes(ca.pem)
    server, _, port = secure(kind, tmp_path, authority, **{"ssl.trustStore.location": trusted})
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        assert is_served(port, authority, version, client)
        assert is_served(port, authority, version, client, *[ca] * 9)
        assert not is_served(port, authority, version, client, *[ca] * 10)
        assert not is_served(port, authority, version, Holder("zk", Holder("zk")))
        assert is_served(port, authority, version, Holder("root", client), client) == (kind != "oxkeeper")
    if kind == "oxkeeper":
        refusal = 'subject "O=root", issuer "O=zk": it or an intermediate was signed by a certificate that is not a CA'
        until(lambda: refusal in server.log_text(), 10, "the log has the refusal")


def test_the_server_and_the_client_name_a_refused_certificate(kind, tmp_path, authority):
    if kind != "oxkeeper":
        pytest.skip("the test reads Oxkeeper's log")
    server, address, port = secure(kind, tmp_path, authority)
    assert not is_served(port, authority, ssl.TLSVersion.TLSv1_3, Holder("a\nb\x1b", Holder("c" * 5000)))
    refusal = rf'subject "O=a\nb\u{{1b}}", issuer "O={"c" * 254}...": {UNKNOWN_ISSUER}'
    until(lambda: refusal in server.log_text(), 10, "the log has the refusal")

    status = run("oxkeeper", "status", "--connect", address, "--ca", str(Authority(tmp_path / "other").anchors))
    said = " ".join((status.stdout + status.stderr).split())
    assert "TLS: the server's certificate is not accepted: subject \"CN=server," in said
    assert UNKNOWN_ISSUER in said


def test_a_member_names_the_refused_certificate_of_another(kind, tmp_path, authority):
    if kind != "oxkeeper":
        pytest.skip("the test reads Oxkeeper's log")
    # The member with the higher id dials, so the first refuses a client and the third a server.
    ensemble = Ensemble([kind] * 3, tmp_path)
    other = Authority(tmp_path / "other")
    for server in ensemble:
        give_certificate(server, other if server.sid == 2 else authority, "127.0.0.1")
    other.anchors.write_bytes(other.certificate() + authority.certificate())
    for server in ensemble:
        server.start()

    def has_refusal(server):
        return any('subject "CN=server2,' in line and UNKNOWN_ISSUER in line for line in server.log_text().splitlines())

    until(lambda: has_refusal(ensemble[0]) and has_refusal(ensemble[2]), 40, "both members name the certificate")
