"""Commands that examine the files and ports of a server on this machine give no false results."""

import shutil
import socket
import subprocess
import threading

import pytest

from compat.support import harness, rawclient
from compat.support.sessions import connect


def data_findings(run, server):
    findings = run("check", server.config, "-o", "json").json["findings"]
    return [(found["level"], found["message"]) for found in findings if found["topic"] == "data"]


@pytest.fixture
def stopped(tmp_path):
    """A standalone server that has logged a few writes and was stopped."""
    server = harness.standalone("oxkeeper", tmp_path / "server").start().wait_serving()
    with connect(server) as client:
        client.call(*rawclient.create("/a")).ok()
    server.stop()
    return server


def test_a_log_that_is_being_written_is_not_damaged(run, tmp_path):
    server = harness.standalone("oxkeeper", tmp_path, forceSync="no", snapCount=4000).start().wait_serving()
    stopping = threading.Event()

    def write():
        with connect(server) as client:
            while not stopping.wait(0.0002):
                client.call(*rawclient.set_data("/", b"x" * 300)).ok()

    writer = threading.Thread(target=write)
    writer.start()
    directory = server.data / "version-2"
    try:
        harness.until(lambda: list(directory.glob("log.*")), 10, "the first log")
        for _ in range(5):
            for task in ("verify", "dump"):
                done = run("log", task, directory)
                assert done.code == 0 and "has acknowledged" not in done.text, (done.text[-300:], done.errors)
            newest = max(directory.glob("log.*"), key=lambda log: int(log.suffix[1:], 16))
            assert run("log", "repair", newest, "-o", "json").json["outcome"] == "not-needed"
        assert [level for level, _ in data_findings(run, server)] == ["ok"]
        assert writer.is_alive()
    finally:
        stopping.set()
        writer.join()


def test_zeros_in_the_middle_of_a_log_are_damage(run, stopped):
    with (stopped.data / "version-2" / "log.1").open("r+b") as log:
        log.seek(16)
        log.write(bytes(12))
    done = run("log", "verify", stopped.data)
    assert done.code == 1 and "intact records" in done.text, done


@pytest.mark.parametrize("name, expected", [("snapshot.*", "has no snapshot"), ("log.*", "has acknowledged")])
def test_check_reports_missing_files_that_stop_the_server(run, stopped, name, expected):
    assert [level for level, _ in data_findings(run, stopped)] == ["ok"]
    for file in (stopped.data / "version-2").glob(name):
        file.rename(stopped.directory / file.name)
    ((level, message),) = data_findings(run, stopped)
    assert level == "problem" and expected in message
    assert stopped.start().wait_exit(20) != 0
    stopped.settings |= {"snapshot.trust.empty": "true", "oxkeeper.acceptLostTail": "true"}
    stopped.write_config()
    assert "problem" not in dict(data_findings(run, stopped))


def test_purge_refuses_directories_that_do_not_belong_together(run, stopped, tmp_path):
    other = shutil.copytree(stopped.data, tmp_path / "other")
    logs = tmp_path / "logs"
    (logs / "version-2").mkdir(parents=True)
    shutil.copy(other / "version-2" / "log.1", logs / "version-2")
    for directories in ((stopped.data, other), (logs, other), (other, logs)):
        done = run("purge", "-n", 3, *directories)
        assert done.code == 1 and "nothing was removed" in done.errors, done
    (other / "version-2" / "log.1").unlink()
    for words, warning in (
        ([logs, other], ""),
        ([logs], "has no snapshot"),
        ([logs, other, "--config", stopped.config], "--config is ignored"),
    ):
        done = run("purge", "-n", 3, *words)
        assert done.code == 0 and warning in done.errors and bool(warning) == bool(done.errors), done


def test_a_busy_port_is_blamed_on_the_process_at_the_same_address(run, tmp_path):
    server = harness.standalone("oxkeeper", tmp_path).start().wait_serving()
    port = server.client_port
    with socket.create_server(("127.0.0.2", port)) as listener:
        holder = subprocess.Popen(["sleep", "60"], pass_fds=[listener.fileno()])
    try:
        for host, pid in (("127.0.0.1", server.process.pid), ("127.0.0.2", holder.pid)):
            config = tmp_path / "second.cfg"
            config.write_text(
                f"dataDir={tmp_path}/second\nclientPort={port}\nclientPortAddress={host}\nadmin.enableServer=false\n"
            )
            done = run("server", config)
            assert f"in use by process {pid} " in done.text + done.errors, done
    finally:
        holder.kill()
        holder.wait()


def test_changes_of_contexts_print_json(run, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    assert run("context", "add", "a", "-c", "127.0.0.1:1", "-o", "json").json == {"added": "a", "current": None}
    assert run("context", "use", "a", "-o", "json").json == {"current": "a"}
    assert run("context", "remove", "a", "-o", "json").json == {"removed": "a", "current": None}


def test_a_journal_may_start_with_a_byte_order_mark(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path).start().wait_serving()
    command = [harness.binary(), "journal", "check", "-c", server.address]
    done = subprocess.run(command, input="\ufeffack 1 1\n".encode(), capture_output=True, timeout=60)
    assert done.returncode == 1 and b"contains no acknowledged" not in done.stderr, done


def test_a_lone_read_only_member_is_described_as_such(run, tmp_path):
    settings = {"readonlymode.enabled": "true", "4lw.commands.whitelist": "srvr"}
    server = harness.Ensemble(["oxkeeper"] * 3, tmp_path, settings)[0].start()
    harness.until(lambda: server.mode() == "read-only", 30, "read-only mode")
    status = run("status", "-c", server.address)
    assert "not serving" not in status.text and ": serves read-only clients old data: it is" in status.text, status
    verified = run("migrate", "verify", "--wait", "1s", "-c", server.address)
    assert "no vote from servers 2 and 3" in verified.text and "--auth" not in verified.text, verified


def test_check_finds_no_data_problem_on_healthy_members(run, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path)
    group[2].role = "observer"
    group[2].settings["syncEnabled"] = "false"
    group[0].write_config()
    assert data_findings(run, group[0]) == []
    group.start()
    with connect(group[2]) as client:
        client.call(*rawclient.create("/a")).ok()
    for server in group:
        assert set(dict(data_findings(run, server))) <= {"ok"}, server
