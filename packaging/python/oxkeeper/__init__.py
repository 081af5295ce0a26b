"""Temporary servers, compatible with Apache ZooKeeper, for the tests of an application."""

from __future__ import annotations

import select
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path

__all__ = ["EXECUTABLE", "Server", "ServerError"]

#: The path of the `oxkeeper` executable in this package.
EXECUTABLE = Path(__file__).resolve().parent / "bin" / "oxkeeper"


class ServerError(RuntimeError):
    """The server did not start, or it failed. The message includes the server's log."""


class Server:
    """A running standalone server on a free loopback port, with its data in a temporary directory.

    `settings` are keys and values of zoo.cfg. `timeout` limits the start and the stop, in seconds.
    Use the server in a `with` statement, or call `stop`. It also ends when this process does.
    """

    #: The address for a ZooKeeper client, such as "127.0.0.1:40123".
    connect_string: str
    host: str
    port: int

    def __init__(self, settings: Mapping[str, object] | None = None, *, timeout: float = 30) -> None:
        command = [str(EXECUTABLE), "test-server"]
        for key, value in (settings or {}).items():
            command.append(f"--set={key}={str(value).lower() if isinstance(value, bool) else value}")
        self._timeout = timeout
        # A pipe that nobody reads would block the server when it is full.
        self._log = tempfile.TemporaryFile()
        # The server stops when its standard input is closed. In its own session, it does not
        # receive the Ctrl-C that is meant for a debugger.
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._log, start_new_session=True
        )
        try:
            self.connect_string = self._read_connect_string()
        except BaseException:
            self._end()
            raise
        if not self.connect_string:
            raise ServerError(f"The Oxkeeper server did not start:\n{self._end()}")
        self.host, _, port = self.connect_string.rpartition(":")
        self.port = int(port)

    def stop(self) -> None:
        """Stops the server and removes its data. Raises `ServerError` if the server has failed."""
        if self._log.closed:
            return
        log = self._end()
        if self._process.returncode != 0:
            raise ServerError(f"The Oxkeeper server ended with code {self._process.returncode}:\n{log}")

    def __enter__(self) -> Server:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _read_connect_string(self) -> str:
        """Returns the server's first line, or an empty string if it exits or the time is up."""
        assert self._process.stdout is not None
        poll = select.poll()
        poll.register(self._process.stdout, select.POLLIN)
        return self._process.stdout.readline().decode().strip() if poll.poll(self._timeout * 1000) else ""

    def _end(self) -> str:
        """Ends the process, and returns its log."""
        with self._log, self._process:
            # Closing the pipe is not enough, because a forked child may hold a copy of it.
            self._process.terminate()
            try:
                self._process.wait(self._timeout)
            except subprocess.TimeoutExpired:
                self._process.kill()
            self._log.seek(0)
            return self._log.read().decode(errors="replace")
