"""The shell keeps up with many changes, and its memory does not grow with the data."""

import contextlib
import json
import subprocess
import threading
import time
from dataclasses import replace
from pathlib import Path

import pytest

from compat.support import bulk
from compat.support.counting_link import CountingLink
from compat.support.rawclient import ops
from compat.support.sessions import connect

OPEN = "world:anyone:cdrwa"


def port_of(shell):
    return int(shell.address.rpartition(":")[2])


@contextlib.contextmanager
def running(shell, line):
    """Yields a shell that has got the first line of its script."""
    streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(shell.command(), env=shell.environment(), cwd=shell.home, text=True, **streams) as process:
        deadline = threading.Timer(120, process.kill)
        deadline.start()
        try:
            process.stdin.write(line + "\n")
            process.stdin.flush()
            yield process
        finally:
            deadline.cancel()
            process.kill()


@contextlib.contextmanager
def watching(shell, client):
    """Yields the lines that `watch /w` prints once it is ready."""
    bulk.call_all(client, [ops.create("/w"), ops.create("/w/ready")])
    is_ready = threading.Event()

    def knock():
        while not is_ready.wait(0.05):
            client.call(*ops.set_data("/w/ready", b"")).ok()

    with running(shell, "watch /w") as process:
        knocker = threading.Thread(target=knock)
        knocker.start()
        first = process.stdout.readline()
        is_ready.set()
        knocker.join()
        assert "/w/ready" in first
        yield (line.rstrip() for line in process.stdout if "/w/ready" not in line)


def test_watch_reads_many_changes_in_few_round_trips_and_keeps_their_order(own):
    client, count = connect(port_of(own), timeout_ms=60000), 2000
    with CountingLink(0.03) as link, watching(replace(own, address=link.to(port_of(own))), client) as lines:
        before = link.round_trips
        bulk.create_many(client, count, ops.create("/w/########", b"v########"))
        for name in map(bulk.name, range(count)):
            assert next(lines).split()[1:] == ["created", f"/w/{name}", f'"v{name}"']
        assert link.round_trips - before <= count // 20
        bulk.call_all(client, [ops.delete("/w/00000001"), ops.set_data("/w/00000002", b"new")])
        assert next(lines).endswith('deleted /w/00000001  "v00000001"')
        assert next(lines).endswith('changed /w/00000002  "v00000002" -> "new"')


@pytest.mark.slow
def test_watch_counts_the_changes_that_a_blocked_output_loses_and_catches_up(own):
    client, count = connect(port_of(own), timeout_ms=60000), 450_000
    with watching(own, client) as lines:
        client.call(*ops.create("/w/hot")).ok()
        assert "created /w/hot" in next(lines)
        bulk.create_many(client, count, ops.set_data("/w/hot", b"########"))
        client.call(*ops.create("/w/last")).ok()
        shown = skipped = 0
        while shown + skipped <= count:
            line = next(lines)
            if line.startswith("warning: the output has fallen behind"):
                skipped += int(line.partition("leaves out ")[2].split()[0])
            shown += " changed /w/hot" in line or " created /w/last" in line
        assert skipped > 0 and shown + skipped == count + 1
        assert "/w/last" in line or any("/w/last" in line for line in lines)


def export_of(znodes):
    lines = [{"subtree": "/big", "version": 2}, *znodes, {"end": len(znodes)}]
    return "".join(json.dumps(line) + "\n" for line in lines)


@pytest.mark.slow
def test_import_cp_and_diff_do_not_keep_the_values_in_memory(own):
    paths = ["", *(f"/{number}" for number in range(200))]
    (own.home / "file").write_text(export_of([{"path": it, "data": "x" * 500_000, "acl": [OPEN]} for it in paths]))
    with running(own, "create /empty") as process:
        assert "Created" in process.stdout.readline()
        idle_kib = peak_of(process)
    for command, expected in [
        ("import ./file", "201 znodes created"),
        ("cp /big /copy", "201 znodes created"),
        ("diff -o json /copy /empty", '"path":"/97"'),
    ]:
        with running(own, command) as process:
            # The process then waits for its next command, or for the reader of its next long line.
            assert any(expected in line for line in process.stdout), command
            assert peak_of(process) - idle_kib < 40 << 10, command


def peak_of(process):
    return int(Path(f"/proc/{process.pid}/status").read_text().split("VmHWM:")[1].split()[0])


def test_a_fault_at_the_end_of_a_long_import_changes_nothing(own):
    paths = ["", *(f"/{number}" for number in range(9000))]
    text = export_of([{"path": path, "data": "x" * 300, "acl": [OPEN]} for path in paths])
    (own.home / "cut").write_text(text[:-5])
    (own.home / "file").write_text(text)
    assert own.run("import", "cut").returncode == 1 and own.ok("ls", "/") == "zookeeper\n"
    own.ok(script=f"create /big {'x' * 300}\ncreate /big/8999 other\n")
    conflict = own.run("import", "file")
    assert conflict.returncode == 1 and "/big/8999" in conflict.stderr and own.ok("ls", "/big") == "8999\n"
    assert own.ok("import", "-x", "overwrite", "-", script=text).startswith("8999 znodes created, 1 overwritten")


def test_the_session_of_an_import_outlasts_a_slow_input(own):
    text = export_of([{"path": "", "acl": [OPEN]}])
    streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    command = own.command("--timeout", "3s", "import", "-")
    with subprocess.Popen(command, env=own.environment(), text=True, **streams) as process:
        time.sleep(5)
        output, errors = process.communicate(text, timeout=30)
    assert output.startswith("1 znode created"), errors


def test_an_import_in_any_order_of_levels_inherits_a_lock_down(own):
    own.ok("create", "/locked")
    own.ok("setAcl", "--inherit", "-y", "/locked", "ip:127.0.0.1:cdrwa")
    paths = ["", *(f"/{number}{rest}" for rest in ("", "/a", "/a/x", "/b") for number in range(2500))]
    (own.home / "file").write_text(export_of([{"path": path, "acl": [OPEN]} for path in paths]))
    done = json.loads(own.ok("import", "-o", "json", "file", "/locked/big"))
    assert done["created"] == done["locked_down"] == len(paths)


@pytest.mark.parametrize("words", [["ls", "-R", "/a"], ["export", "/a"]])
def test_the_session_outlasts_a_reader_that_pauses(own, words):
    with connect(port_of(own)) as client:
        bulk.call_all(client, [ops.create("/a"), *(ops.create(f"/a/{number:040}") for number in range(20_000))])
        bulk.call_all(client, [ops.create("/a/z"), ops.create("/a/z/last")])
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    command = own.command("--timeout", "3s", *words)
    with subprocess.Popen(command, env=own.environment(), text=True, **streams) as process:
        time.sleep(6)
        output, errors = process.communicate(timeout=30)
    assert process.returncode == 0 and "/z/last" in output, errors


def test_an_import_does_not_deny_a_write_that_it_cannot_read_back(own):
    leaves = [{"path": f"/{number}", "acl": ["ip:10.0.0.1:cdrwa"]} for number in range(200)]
    (own.home / "file").write_text(export_of([{"path": "", "acl": [OPEN]}, *leaves]))
    with CountingLink(cuts=[250]) as link:
        done = replace(own, address=link.to(port_of(own))).run("import", "file")
    assert len(own.ok("ls", "/big").split()) == 200
    assert done.returncode == 1 and "may have been written" in done.stderr, done
