"""An S3 server on loopback, a client for looking at its objects, and a proxy that makes it unreachable.

The server is MinIO, which `cargo xtask install` takes from conda-forge. It honors conditional puts and needs one port.
With the settings here it opens no connection of its own.
"""

import contextlib
import hashlib
import hmac
import http.client
import selectors
import socket
import subprocess
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, Self
from urllib.parse import quote
from xml.etree import ElementTree

from compat.support import harness
from compat.support.needs import needs

PROGRAM = harness.CACHE / "bin/minio"
ACCESS_KEY = "backup-tests"
SECRET_KEY = "the-secret-key-of-the-backup-tests"
REGION = "us-east-1"
CREDENTIALS = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "AWS_REGION": REGION}
_LIMIT_S = 60


@needs("MinIO")
def unavailable() -> str | None:
    """Why the S3 server cannot be started here, or None."""
    return None if PROGRAM.exists() else f"{PROGRAM} is missing; `cargo xtask install` installs it with micromamba"


@dataclass(frozen=True)
class Bucket:
    """A bucket of an S3 server on loopback."""

    port: int
    name: str

    def request(
        self,
        method: str,
        key: str = "",
        query: Mapping[str, str] | None = None,
        extra_headers: Mapping[str, str] | None = None,
        body: bytes = b"",
    ) -> tuple[int, bytes]:
        """Sends a request, signed with Signature Version 4. Returns the status and the body."""
        path = quote(f"/{self.name}/{key}".rstrip("/"))
        parameters = "&".join(f"{name}={quote(value, safe='')}" for name, value in sorted((query or {}).items()))
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": digest, "x-amz-date": now}
        headers = dict(sorted({**headers, **(extra_headers or {})}.items()))
        signed, scope = ";".join(headers), f"{now[:8]}/{REGION}/s3/aws4_request"
        lines = [method, path, parameters, *(f"{name}:{value}" for name, value in headers.items()), "", signed, digest]
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256("\n".join(lines).encode()).hexdigest()])
        signature = f"AWS4{SECRET_KEY}".encode()
        for part in [*scope.split("/"), text]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        headers["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/{scope},SignedHeaders={signed},Signature={signature.hex()}"
        )
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=_LIMIT_S)) as connection:
            connection.request(method, f"{path}?{parameters}".rstrip("?"), body or None, headers)
            reply = connection.getresponse()
            return reply.status, reply.read()

    def read(self, key: str) -> bytes | None:
        """The contents of an object, or None if there is none."""
        status, body = self.request("GET", key)
        assert status in (200, 404), f"GET {key}: {status} {body!r}"
        return body if status == 200 else None

    def keys(self, prefix: str) -> list[str]:
        """The keys that start with `prefix`, in order."""
        keys: list[str] = []
        while True:
            after = {"start-after": keys[-1]} if keys else {}
            status, body = self.request("GET", query={"list-type": "2", "prefix": prefix, **after})
            assert status == 200, f"listing {prefix}: {status} {body!r}"
            page = ElementTree.fromstring(body)
            keys += [key.text or "" for key in page.findall("{*}Contents/{*}Key")]
            if page.findtext("{*}IsTruncated") != "true":
                return keys


@needs("MinIO")
class S3Server:
    """MinIO with one empty bucket. It runs inside a `with` block."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.bucket = Bucket(harness.free_port(), "backups")

    def __enter__(self) -> Self:
        (self.directory / "data").mkdir(parents=True)
        variables = {
            "HOME": str(self.directory),
            "MINIO_ROOT_USER": ACCESS_KEY,
            "MINIO_ROOT_PASSWORD": SECRET_KEY,
            "MINIO_UPDATE": "off",  # It would ask its vendor for a newer release.
            "MINIO_BROWSER": "off",  # The console would listen on all interfaces.
            "MINIO_SCANNER_SPEED": "slowest",
        }
        address = f"127.0.0.1:{self.bucket.port}"
        command = [str(PROGRAM), "server", "--quiet", "--address", address, str(self.directory / "data")]
        with (self.directory / "s3.log").open("wb") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=variables)
        try:
            harness.until(self._create_bucket, _LIMIT_S, f"the S3 server in {self.directory} serves")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()

    def _create_bucket(self) -> bool:
        assert self.process.poll() is None, f"the S3 server ended:\n{(self.directory / 's3.log').read_text()}"
        try:
            return self.bucket.request("PUT")[0] in (200, 409)
        except (OSError, http.client.HTTPException):
            return False


#: `forward` passes requests on, `refuse` refuses connections, and `hang` accepts them but never answers.
Mode = Literal["forward", "refuse", "hang"]


class Proxy:
    """A TCP proxy for a port on loopback. It runs inside a `with` block."""

    def __init__(self, target: int, mode: Mode = "forward") -> None:
        self.port = harness.free_port()
        self.target = target
        self.mode = mode
        #: The number of connections that it has accepted.
        self.connections = 0

    def __enter__(self) -> Self:
        self._stop = threading.Event()
        self._thread = None
        if self.mode != "refuse":
            listener = socket.create_server(("127.0.0.1", self.port))
            self._thread = threading.Thread(target=self._serve, args=(listener,), daemon=True)
            self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        if self._thread:
            self._thread.join()

    def switch(self, mode: Mode) -> None:
        """Closes all connections, and treats new ones as `mode` says."""
        self.__exit__()
        self.mode = mode
        self.__enter__()

    def _serve(self, listener: socket.socket) -> None:
        with listener, selectors.DefaultSelector() as selector:
            selector.register(listener, selectors.EVENT_READ)
            peers: dict[socket.socket, socket.socket | None] = {}
            while not self._stop.is_set():
                for key, _ in selector.select(0.05):
                    if key.fileobj is listener:
                        for end, peer in self._accept(listener).items():
                            peers[end] = peer
                            selector.register(end, selectors.EVENT_READ, end)
                    elif key.data in peers and not _relay(key.data, peers[key.data]):
                        for end in filter(None, (key.data, peers[key.data])):
                            selector.unregister(end)
                            del peers[end]
                            end.close()
            for end in peers:
                end.close()

    def _accept(self, listener: socket.socket) -> dict[socket.socket, socket.socket | None]:
        """Accepts a connection. Returns the new sockets, each with the one to which its bytes go."""
        client, _ = listener.accept()
        self.connections += 1
        if self.mode == "hang":
            return {client: None}
        server = socket.create_connection(("127.0.0.1", self.target))
        for end in (client, server):
            end.settimeout(10)
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return {client: server, server: client}


def _relay(source: socket.socket, sink: socket.socket | None) -> bool:
    """Moves the bytes that have arrived. Returns whether the connection is still open."""
    try:
        block = source.recv(1 << 18)
        if sink:
            sink.sendall(block)
    except OSError:
        return False
    return bool(block)
