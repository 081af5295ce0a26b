"""The messages that a server sends to systemd, received on a datagram socket."""

import os
import socket
import subprocess

import pytest

from compat.support import harness


@pytest.fixture
def systemd(tmp_path_factory):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(str(tmp_path_factory.mktemp("sd") / "notify"))
        listener.settimeout(20)
        yield listener


@pytest.fixture
def start(tmp_path):
    processes = []

    def start(server, notify_socket):
        server.write_config()
        command = [harness.binary(), "server", server.config]
        environment = {**os.environ, "NOTIFY_SOCKET": notify_socket}
        with server.log.open("wb") as log:
            processes.append(subprocess.Popen(command, env=environment, stdout=log, stderr=log))
        return processes[-1]

    yield start
    for process in processes:
        process.kill()
        process.wait()


def test_the_first_member_is_ready_without_a_quorum_and_announces_its_stop(systemd, start, tmp_path):
    first = harness.Ensemble(["oxkeeper"] * 3, tmp_path)[0]
    process = start(first, systemd.getsockname())
    assert systemd.recv(100) == b"READY=1\n"
    assert harness.four_letter_word(first.client_port, "ruok") == "imok" and not first.serving()
    process.terminate()
    assert systemd.recv(100) == b"STOPPING=1\n"
    assert process.wait(10) == 143


def test_a_server_that_cannot_open_its_port_is_never_ready(systemd, start, tmp_path):
    server = harness.Server("oxkeeper", tmp_path / "server")
    with socket.create_server(("127.0.0.1", server.client_port)):
        assert start(server, systemd.getsockname()).wait(20) == 1
    systemd.setblocking(False)
    with pytest.raises(BlockingIOError):
        systemd.recv(100)


def test_a_missing_socket_is_only_a_warning(start, tmp_path):
    server = harness.Server("oxkeeper", tmp_path / "server")
    start(server, str(tmp_path / "missing"))
    harness.until(lambda: "NOTIFY_SOCKET" in server.log_text(), 20, "the warning")
    harness.until(server.serving, 20, "the server serves")
