"""Reaches the Kubernetes API through one `kubectl proxy`, which is much cheaper than a kubectl for each request."""

import contextlib
import http.client
import json
import socket
import subprocess
import tempfile
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

from .waiting import POLL_S, wait

Json = dict[str, Any]

JSON_TYPE = "application/json"
REQUEST_LIMIT_S = 90
COMMAND_LIMIT_S = 240


def run(*words: str, stdin: str = "", check: bool = True) -> subprocess.CompletedProcess[str]:
    """Runs a program such as kubectl or helm. With `check`, it must succeed."""
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=COMMAND_LIMIT_S)
    assert not (check and done.returncode), f"`{' '.join(words)}` failed:\n{done.stdout}{done.stderr}"
    return done


class ApiError(Exception):
    """The API server refused a request with the HTTP status `code`."""

    def __init__(self, code: int, body: str) -> None:
        with contextlib.suppress(ValueError, KeyError):
            body = json.loads(body)["message"]
        super().__init__(body)
        self.code = code


class Api:
    """The proxy. Its socket is in a private directory, because it grants the rights of the kubeconfig."""

    def __init__(self) -> None:
        self._directory = tempfile.TemporaryDirectory()
        self._socket = Path(self._directory.name) / "api"
        self._proxy = subprocess.Popen(
            ["kubectl", "proxy", f"--unix-socket={self._socket}"],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            # The cleanup after Ctrl-C still needs the proxy.
            start_new_session=True,
        )
        wait("kubectl proxy listens", lambda: self._socket.exists() or self._proxy.poll() is not None)
        assert self._socket.exists(), "`kubectl proxy` did not start. Run it to see why."

    def close(self) -> None:
        self._proxy.terminate()
        self._proxy.wait()
        self._directory.cleanup()

    def connect(self) -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection("localhost")
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(REQUEST_LIMIT_S)
        connection.sock.connect(str(self._socket))
        return connection

    def text(
        self, method: str, path: str, body: object = None, content_type: str = JSON_TYPE, accept: str = "*/*"
    ) -> str:
        """Returns the body of the response, or raises `ApiError`."""
        # A ControllerRevision keeps its data byte for byte, and cannot be adopted if that has spaces.
        content = None if body is None else json.dumps(body, separators=(",", ":"))
        with contextlib.closing(self.connect()) as connection:
            connection.request(method, path, content, {"Content-Type": content_type, "Accept": accept})
            response = connection.getresponse()
            text = response.read().decode(errors="replace")
        if response.status >= 400:
            raise ApiError(response.status, text)
        return text

    def request(self, method: str, path: str, body: object = None, content_type: str = JSON_TYPE) -> Json:
        return json.loads(self.text(method, path, body, content_type))

    def follow(self, path: Callable[[], str], take: Callable[[str], None], accept: str = "*/*") -> Callable[[], None]:
        """Passes each line of a watch or a log to `take` in a thread, and returns a function that stops it.

        If the stream ends, it is opened again at `path()`.
        """
        stopped = threading.Event()

        def read() -> None:
            with contextlib.closing(self.connect()) as connection:
                connection.request("GET", path(), headers={"Accept": accept})
                response = connection.getresponse()
                while response.status == 200 and (line := response.readline()).endswith(b"\n") and not stopped.is_set():
                    take(line.decode(errors="replace").rstrip())

        def keep_reading() -> None:
            while not stopped.is_set():
                with contextlib.suppress(OSError, http.client.HTTPException):
                    read()
                stopped.wait(POLL_S)

        threading.Thread(target=keep_reading, daemon=True).start()
        return stopped.set
