"""Sends four-letter commands through the API server's port forwarding, which needs no route to the pods."""

import base64
import contextlib
import http.client
import secrets
from collections.abc import Iterator
from typing import BinaryIO

from deploy.harness.namespace import Namespace

LIMIT_S = 10
# The first byte of a complete binary WebSocket frame, and the flag in the second that clients must set (RFC 6455).
BINARY, MASKED = 0x82, 0x80
# Each message starts with its channel. The other channel carries errors.
DATA_CHANNEL = b"\0"


def ask(namespace: Namespace, pod: str, command: str, port: int) -> str:
    """Returns the server's answer, which is empty if it cannot be reached in plaintext."""
    headers = {
        "Connection": "Upgrade",
        "Upgrade": "websocket",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Key": base64.b64encode(secrets.token_bytes(16)).decode(),
        "Sec-WebSocket-Protocol": "v4.channel.k8s.io",
    }
    with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(namespace.api.connect()) as link:
        link.sock.settimeout(LIMIT_S)
        link.request("GET", f"{namespace.path('Pod', pod)}/portforward?ports={port}", headers=headers)
        response = link.getresponse()
        if response.status == http.client.SWITCHING_PROTOCOLS:
            message = DATA_CHANNEL + command.encode()
            # A mask of four zeros leaves the message unchanged.
            link.sock.sendall(bytes([BINARY, MASKED | len(message)]) + bytes(4) + message)
            data = b"".join(one[1:] for one in _messages(response.fp) if one.startswith(DATA_CHANNEL))
            # The channel starts with the number of the port.
            return data[2:].decode()
    return ""


def _messages(stream: BinaryIO) -> Iterator[bytes]:
    while len(header := stream.read(2)) == 2 and header[0] == BINARY:
        length = header[1]
        if length >= 126:
            length = int.from_bytes(stream.read(2 if length == 126 else 8))
        yield stream.read(length)
