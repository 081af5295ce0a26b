"""A certificate with an empty subject gives no identity, because all such certificates would share it."""

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from compat.support import rawclient as wire
from compat.support.harness import Server, free_port
from compat.support.sessions import connect

WORKLOAD = "spiffe://example.org/billing"
BY_ALTERNATIVE_NAME = {"ssl.x509.clientCertIdType": "SAN", "ssl.x509.clientCertIdSanMatchType": 6}


def issue_without_subject(authority):
    issuer = x509.load_pem_x509_certificate(authority.certificate())
    key = ec.generate_private_key(ec.SECP256R1())
    builder = x509.CertificateBuilder(
        issuer.subject, x509.Name([]), key.public_key(), 1, issuer.not_valid_before_utc, issuer.not_valid_after_utc
    ).add_extension(x509.SubjectAlternativeName([x509.UniformResourceIdentifier(WORKLOAD)]), critical=True)
    signer = serialization.load_pem_private_key(authority.ca.private_key_pem.bytes(), None)
    signed = builder.sign(signer, hashes.SHA256())
    pem, path = serialization.Encoding.PEM, authority.folder / "workload.pem"
    private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    path.write_bytes(private + signed.public_bytes(pem))
    return path


@pytest.mark.parametrize(("settings", "expected"), [({}, []), (BY_ALTERNATIVE_NAME, [WORKLOAD])])
def test_only_an_alternative_name_can_identify_such_a_client(tmp_path, authority, settings, expected):
    port = free_port()
    tls = {**authority.settings("ssl", authority.issue("server")), "secureClientPort": port}
    Server("oxkeeper", tmp_path / "server", settings=tls | settings).start().wait_serving()
    with connect(port, tls=authority.context(issue_without_subject(authority))) as client:
        assert [name for scheme, name in client.call(*wire.who_am_i()).ok() if scheme == "x509"] == expected
        created = client.call(*wire.create("/own", acl=[wire.ACL(wire.ALL, "auth", "")]))
        assert created.err == (wire.OK if expected else wire.INVALID_ACL)
