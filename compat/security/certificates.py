"""Certificates of a moment, as files that Java, kazoo and we read."""

import socket
import ssl

import trustme
from cryptography.hazmat.primitives import serialization

from compat.support.harness import until


def listening(port: int) -> int:
    """Waits until the port accepts connections. Apache ZooKeeper opens its TLS port after it has begun to serve."""

    def accepts() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    until(accepts, 40, f"port {port} accepts connections")
    return port


class Authority:
    """Signs certificates, and puts them where `folder` is."""

    def __init__(self, folder):
        self.folder = folder
        self.folder.mkdir(exist_ok=True)
        self.ca = trustme.CA(key_type=trustme.KeyType.RSA)
        self.anchors = folder / "ca.pem"
        self.ca.cert_pem.write_to_path(str(self.anchors))

    def certificate(self):
        """What whoever trusts it needs."""
        return self.ca.cert_pem.bytes()

    def issue(self, name, folder=None, hosts=("localhost", "127.0.0.1"), password=None):
        """Key and certificate of `name`, which is also that of `hosts`, in one file. `password` locks the key."""
        issued = self.ca.issue_cert(*hosts, common_name=name, key_type=trustme.KeyType.RSA)
        # Java reads keys in PKCS#8 only.
        key = serialization.load_pem_private_key(issued.private_key_pem.bytes(), None)
        key = key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.BestAvailableEncryption(password.encode()) if password else serialization.NoEncryption(),
        )
        path = (folder or self.folder) / f"{name}.pem"
        # As a whole: whoever looks meanwhile sees the old one or the new one.
        new = path.with_suffix(".new")
        new.write_bytes(key + b"".join(cert.bytes() for cert in issued.cert_chain_pems))
        new.replace(path)
        return path

    def settings(self, prefix, identity):
        """The settings of a server that is `identity`."""
        return {
            f"{prefix}.keyStore.location": identity,
            f"{prefix}.trustStore.location": self.anchors,
        }

    def context(self, identity=None):
        """What a Python client needs."""
        context = ssl.create_default_context(cafile=str(self.anchors))
        if identity:
            context.load_cert_chain(str(identity))
        return context

    def of_kazoo(self, identity):
        """The options of a kazoo client that is `identity`."""
        return {
            "use_ssl": True,
            "ca": str(self.anchors),
            "certfile": str(identity),
            "keyfile": str(identity),
            "verify_certs": True,
        }
