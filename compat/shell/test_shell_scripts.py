"""The shell in scripts and at a terminal: relative paths, stopping early, JSON errors, confirmation and progress."""

import contextlib
import json
import os
import pty
import select
import signal
import socket
import subprocess
import threading
import time
from dataclasses import replace

import pytest

from compat.support import bulk, harness
from compat.support.counting_link import CountingLink
from compat.support.rawclient import ops
from compat.support.sessions import connect


def test_a_script_stops_at_the_first_error_unless_it_is_asked_to_go_on(own):
    script = "create /a 1\nget /nope\ncreate /b 2\n"
    stopped = own.run(script=script)
    assert stopped.returncode == 1 and "line 2" in stopped.stderr
    assert own.ok("ls", "/") == "a\nzookeeper\n"
    assert own.run("-e", script="nonsense\nls /\n").returncode == 127
    assert own.run("--keep-going", script=script).returncode == 1
    assert own.ok("get", "/b") == "2\n"


def test_deleting_the_root_needs_consent_without_a_terminal(own):
    own.ok("create", "/kept")
    for refused in (own.run("deleteall", "/"), own.run(script="cd /kept\ndeleteall ..\n")):
        assert refused.returncode == 1 and "deleteall -y /" in refused.stderr
    own.ok("stat", "/kept")


def test_binary_data_gets_no_line_feed(own):
    own.ok("create", "/binary", "-b", "AAEC")
    assert own.ok("get", "/binary") == "\0\1\2"


def test_an_acl_with_a_fault_changes_nothing(own):
    own.ok("create", "/a")
    for acl in ("world:anyone:read", "sasl:app,world:anyone:r", "digest:app:secret:cdrwa"):
        assert own.run("setAcl", "/a", acl).returncode == own.run("create", "/b", "x", acl).returncode == 1
    assert own.ok("getAcl", "/a") == "world:anyone:cdrwa\n" and own.ok("ls", "/") == "a\nzookeeper\n"


def test_exit_ends_a_script_with_the_code_of_the_last_command(own):
    assert own.run(script="get /nope\nexit\ncreate /late\n").returncode == 1
    assert own.ok("ls", "/") == "zookeeper\n"


def test_a_script_can_take_data_from_the_rest_of_its_input(own):
    own.ok(script="create /rest @-\ntwo\nlines")
    assert own.ok("get", "/rest") == "two\nlines\n"


def test_paths_are_relative_after_cd(own):
    script = "create -p /a/b 1\ncd a\npwd\nls\nget b\ncreate -b b/c aGV4\ncd b/\nget ./c\ncd ../..\npwd\n"
    assert own.ok(script=script).split() == ["/a", "b", "1", "hex", "/"]
    assert own.chroot("/a").ok(script="cd b\npwd\ncd ../../..\nls\n").split() == ["/b", "b"]
    assert own.ok(script="cd /a\ndiff b ./b\n") == ""
    assert "only after `cd`" in own.run("diff", "/a", "./a").stderr


def test_a_mistyped_path_in_a_script_never_means_the_root(own):
    own.ok("create", "/kept")
    for path in ("", ".", "..", "//", "/.", "/kept/..", "kept"):
        assert own.run("deleteall", path).returncode == 1, path
    assert own.run(script="cd /\ndeleteall ''\n").returncode == 1
    own.ok("stat", "/kept")
    own.ok("deleteall", "-y", "/")
    assert own.ok("ls", "/") == "zookeeper\n"


def test_with_json_every_line_is_json(own):
    for words in (["--json", "get", "/nope"], ["get", "/nope", "--json"], ["delete", "-o", "json", "/nope"]):
        result = own.run(*words)
        error = json.loads(result.stderr)
        assert (result.stdout, error["code"], error["path"], error["exit_code"]) == ("", -101, "/nope", 1)
    assert "missing argument: data" in json.loads(own.run("set", "-o", "json", "/a").stderr)["error"]
    assert json.loads(replace(own, address="a:b").run("--json", "ls", "/").stderr)["exit_code"] == 2
    result = own.run("--json", script="create /a\nget -w /a\nset /a 1\nexport /a file\nnonsense\npwd\n")
    assert "changed" in [json.loads(line).get("event") for line in result.stdout.splitlines()]
    assert [json.loads(line).get("exit_code") for line in result.stderr.splitlines()] == [None, 127, None]
    mixed = own.run("--keep-going", script="get --json /nope\nget /nope\n").stderr.splitlines()
    assert mixed[0].startswith("{") and mixed[1].startswith("error: ")


@contextlib.contextmanager
def terminal(shell, *words):
    """Yields the shell's process, and a function that waits for a text on the screen and then types an answer."""
    ours, theirs = pty.openpty()
    streams = {"stdin": theirs, "stdout": theirs, "stderr": theirs}
    process = subprocess.Popen(shell.command(*words), env=shell.environment(), start_new_session=True, **streams)

    def answer(expected, keys):
        shown, deadline = b"", time.monotonic() + 20
        while expected.encode() not in shown:
            assert time.monotonic() < deadline, shown
            if select.select([ours], [], [], 0.1)[0]:
                part = os.read(ours, 65536)
                # The line editor asks where the cursor is.
                os.write(ours, b"\x1b[1;1R" * part.count(b"\x1b[6n"))
                shown += part
        os.write(ours, keys.encode())

    try:
        yield process, answer
    finally:
        process.kill()
        process.wait()
        os.close(ours)
        os.close(theirs)


@pytest.mark.parametrize(("keys", "code"), [("y\n", 0), ("\n", 1), ("no\n", 1), ("\x04", 1), (None, 130)])
def test_deleting_the_root_in_a_terminal_needs_a_yes(own, keys, code):
    own.ok("create", "/a")
    with terminal(own, "deleteall", "/") as (process, answer):
        answer("[y/N]", keys or "")
        if keys is None:
            process.send_signal(signal.SIGINT)
        assert process.wait(20) == code
    assert ("a" in own.ok("ls", "/").split()) == (code != 0)


def test_a_terminal_is_not_asked_with_the_flag_or_for_another_path(own):
    for words in ("deleteall -y /", "deleteall / --yes", "-y deleteall /", "deleteall /a"):
        own.ok("create", "/a")
        with terminal(own, *words.split()) as (process, _):
            assert process.wait(20) == 0, words
        assert own.ok("ls", "/") == "zookeeper\n"


def test_the_interactive_shell_shows_its_directory_and_asks_about_a_relative_root(own):
    own.ok("create", "/app")
    with terminal(own) as (process, answer):
        answer(own.address, "cd app\r")
        answer(f"{own.address} /app", "deleteall ..\r")
        answer("[y/N]", "n\n")
        answer(f"{own.address} /app", "exit\r")
        assert process.wait(20) == 1
    own.ok("stat", "/app")


def first_notice(shell, *words):
    """Returns the first line on standard error of a command that hangs."""
    streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE}
    with subprocess.Popen(shell.command(*words), env=shell.environment(), text=True, **streams) as process:
        line = process.stderr.readline()
        process.kill()
        return line


def test_a_hanging_connection_attempt_shows_progress(own):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        assert first_notice(replace(own, address=address), "ls", "/").startswith(f"Connecting to {address}")


@pytest.mark.parametrize(
    ("command", "shown"),
    [("cp /a /b", "Reading /a"), ("setAcl -R /a ip:127.0.0.1:cdrwa", " /a: "), ("prune /a --empty", "Examining /a")],
)
def test_a_terminal_shows_progress_after_a_second(own, command, shown):
    port = int(own.address.rpartition(":")[2])
    bulk.call_all(connect(port), [ops.create("/a" + "/x" * depth) for depth in range(12)])
    with (
        CountingLink(delay_s=0.2) as link,
        terminal(replace(own, address=link.to(port)), *command.split()) as (_, answer),
    ):
        answer(shown, "")
        answer(" s)", "")


def test_slow_commands_on_subtrees_show_progress(own):
    own.ok(script="create /a\nexport /a file\n")
    host, port = own.address.split(":")
    commands = ["deleteall /a", "export /a", f"import {own.home}/file", "du", "tree", "find /a", "diff /a /a"]
    notices = {}
    with contextlib.ExitStack() as sockets:
        # A proxy that passes the session handshake on, and then nothing.
        proxy = sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
        proxy.settimeout(20)
        stalled = replace(own, address=f"127.0.0.1:{proxy.getsockname()[1]}")

        def run(command):
            notices[command] = first_notice(stalled, *command.split())

        threads = [threading.Thread(target=run, args=[command]) for command in commands]
        for thread in threads:
            thread.start()
            client = sockets.enter_context(proxy.accept()[0])
            server = sockets.enter_context(socket.create_connection((host, int(port))))
            server.sendall(client.recv(4096))
            client.sendall(server.recv(4096))
        for thread in threads:
            thread.join()
    assert all(notices[command].startswith(("Listing /", "Checking znode 1 of 1")) for command in commands), notices


@pytest.mark.parametrize("cd", ["cd /stagee", "cd /a /b", "cd //"])
def test_a_failed_cd_ends_a_script_that_would_go_on(own, cd):
    own.ok(script="create -p /prod/cache/x\ncreate -p /cache/x\n")
    done = own.run("--keep-going", script=f"cd /prod\n{cd}\ndeleteall cache\nls\n")
    assert (done.returncode, done.stdout) == (1, "") and "stopped at line 2" in done.stderr, done
    own.ok("stat", "/prod/cache/x")
    own.ok("stat", "/cache/x")


def test_a_script_does_not_go_on_in_a_new_session(own):
    command = [harness.binary(), "shell", "--connect", own.address, "--timeout", "1s"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        print("create -e /lock", file=process.stdin, flush=True)
        assert "Created" in process.stderr.readline()
        process.send_signal(signal.SIGSTOP)
        try:
            harness.until(lambda: own.run("stat", "/lock").returncode == 1, 40, "the session expires")
        finally:
            process.send_signal(signal.SIGCONT)
        while "expired" not in (line := process.stderr.readline()):
            assert line
        process.communicate("create /under-lock\n", timeout=40)
    assert process.returncode == 1 and own.ok("ls", "/") == "zookeeper\n"
