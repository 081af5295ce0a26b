"""`oxkeeper check` says what is wrong with a configuration and its machine before a server does."""

import http.server
import socket
import threading

import pytest

from compat.support.harness import free_port, standalone

SOUND = "dataDir={dir}/data\nclientPort={port}\nautopurge.purgeInterval=1\ninitLimit=10\nsyncLimit=5\n"


@pytest.fixture
def check(run, tmp_path):
    """Checks a configuration whose client port is free."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]

    def check(text, *words):
        config = tmp_path / "zoo.cfg"
        config.write_text(text.format(dir=tmp_path, port=port))
        return run("check", *words, config, "--timeout", "1s")

    check.port = port
    return check


@pytest.mark.parametrize(
    "text, code, expected",
    [
        ("clientPort={port}\n", 2, "dataDir is not set"),
        ("dataDir={dir}\nclientPort=abc\n", 2, 'For input string: "abc"'),
        (SOUND + "tickTime=0\n", 2, "tickTime is not set"),
        (SOUND + "autopurge.purgeInteval=1\n", 1, "unknown key autopurge.purgeInteval"),
        (SOUND + "forceSync=no\n", 1, "can be lost in a power failure"),
        (SOUND + "server.1=a:1:2\nserver.2=a:1:2\nserver.3=b:1:2\n", 2, "server.2 has the address a:1, which server.1"),
        (SOUND, 0, "a standalone server"),
    ],
)
def test_a_configuration_is_read_as_the_server_reads_it(check, text, code, expected):
    checked = check(text, "--config-only")
    assert checked.code == code and expected in checked.text, checked


def test_check_config_is_the_same_in_one_word(run, tmp_path):
    config = tmp_path / "zoo.cfg"
    config.write_text(SOUND.format(dir=tmp_path, port=2181))
    assert run("check-config", config).code == 0


def test_a_port_that_another_process_has_is_named_with_its_owner(check):
    with socket.socket() as other:
        other.bind(("0.0.0.0", check.port))
        other.listen()
        checked = check(SOUND)
    assert checked.code == 2 and f"client port 0.0.0.0:{check.port} is in use by process" in checked.text, checked


def test_names_directories_and_members_are_looked_at(check, tmp_path):
    (tmp_path / "data").write_text("")
    # The label is too long to be valid, so no DNS server is asked.
    unknown, election = f"{'a' * 70}.invalid", free_port()
    members = f"server.1=127.0.0.1:{free_port()}:{free_port()}\nserver.2={unknown}:2888:3888\n"
    members += f"server.3=127.0.0.1:{free_port()}:{election}\n"
    text = check(SOUND + members).text
    for expected in ("is not a directory", "myid is missing"):
        assert expected in text, text
    (tmp_path / "data").unlink()
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "myid").write_text("1\n")
    text = check(SOUND + members).text
    assert f"the name of server 2 ({unknown}) does not resolve" in text, text
    assert f"server 3 (127.0.0.1) refuses connections on its election port {election}" in text
    assert "(p99)" in text and not [file for file in tmp_path.rglob(".oxkeeper-check-*")]


def test_a_running_server_is_no_problem_of_its_own(run, kind, tmp_path):
    server = standalone(kind, tmp_path).start().wait_serving()
    checked = run("check", server.config)
    assert "the server is running: process" in checked.text and "problem" not in checked.text, checked


def test_another_server_on_the_same_port_is_not_this_one(run, kind, tmp_path):
    server = standalone(kind, tmp_path / "other").start().wait_serving()
    config = tmp_path / "zoo.cfg"
    config.write_text(SOUND.format(dir=tmp_path, port=server.client_port) + "clientPortAddress=127.0.0.1\n")
    checked = run("check", config)
    assert checked.code == 2 and f"is in use by process {server.process.pid} " in checked.text, checked


def test_a_damaged_transaction_log_is_a_problem(run, kind, tmp_path, clients):
    server = standalone(kind, tmp_path).start().wait_serving()
    client = clients.open(server)
    for number in range(20):
        client.create(f"/node-{number}", b"x" * 50)
    client.stop()
    server.stop()
    assert "no damage in 1 transaction log" in run("check", server.config).text
    with (server.data / "version-2" / "log.1").open("r+b") as log:
        log.seek(400)
        log.write(b"XXXX")
    checked = run("check", server.config, "-o", "json")
    (found,) = [found for found in checked.json["findings"] if found["topic"] == "data"]
    assert checked.code == 2 and found["level"] == "problem" and "log.1" in found["message"], checked


def test_clocks_are_compared_at_the_configured_admin_port(check, tmp_path):
    class Yesterday(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response_only(200)
            self.send_header("Date", "Mon, 01 Jan 2001 00:00:00 GMT")
            self.end_headers()

    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "myid").write_text("1\n")
    port = free_port()
    members = "".join(f"server.{id}=127.0.0.{id}:{free_port()}:{free_port()}\n" for id in (1, 2))
    with http.server.HTTPServer(("127.0.0.2", port), Yesterday) as admin:
        threading.Thread(target=admin.serve_forever, daemon=True).start()
        checked = check(f"{SOUND}{members}admin.serverAddress=127.0.0.1\nadmin.serverPort={port}\n")
        admin.shutdown()
    assert "s from that of server 2" in checked.text, checked


def test_java_env_next_to_the_file_applies_as_with_zkserver(check, tmp_path):
    (tmp_path / "java.env").write_text('JVMFLAGS="-Xmx1g -Dzookeeper.forceSync=no"\n')
    checked = check(SOUND, "--config-only")
    assert checked.code == 1 and "java.env" in checked.text and "forceSync=no" in checked.text, checked
    assert check(SOUND, "--config-only", "--no-env-files").code == 0
