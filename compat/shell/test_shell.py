"""The shell for people: data that arrives as typed, secrets that stay, subtrees that move whole, ends that are told."""

import fcntl
import json
import os
import pty
import re
import select
import signal
import socket
import stat
import struct
import subprocess
import termios
import threading
import time

import pytest

from compat.support import harness


@pytest.fixture
def shell(server, tmp_path):
    """Runs the shell with a home of its own."""

    def run(*words, input=None, address=server.address, **environment):
        return subprocess.run(
            ["oxkeeper", "shell", "-c", address, *words],
            executable=harness.binary(),
            input=input,
            stdin=subprocess.DEVNULL if input is None else None,
            capture_output=True,
            text=True,
            timeout=60,
            env=clean(tmp_path, **environment),
        )

    return run


def clean(home, **environment):
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("OXKEEPER_", "XDG_"))}
    return {**kept, "HOME": str(home), "TERM": "xterm", **environment}


def ok(result):
    assert result.returncode == 0, result
    return result.stdout


# Data


def test_quoted_and_multi_line_data_arrive_as_typed(shell):
    script = 'create /q "{\\"a\\": 1}"\nget /q\nset /q \'one\ntwo\'\nget /q\nset /q -5\nget /q\n'
    assert ok(shell(input=script)) == '{"a": 1}\none\ntwo\n-5\n'
    open_quote = shell(input="set /q 'never closed\nget /q\n")
    assert open_quote.returncode == 1 and "quote" in open_quote.stderr
    assert ok(shell("get", "/q")) == "-5\n"


def test_values_come_from_files_and_the_input(shell, tmp_path):
    (tmp_path / "value").write_text("from a file")
    ok(shell("create", "/value", f"@{tmp_path}/value"))
    assert ok(shell("get", "/value")) == "from a file\n"
    ok(shell("set", "/value", "@-", input="two\nlines"))
    assert ok(shell("get", "/value")) == "two\nlines\n"
    ok(shell("set", "/value", "@@home"))
    assert ok(shell("get", "/value")) == "@home\n"
    assert "@@/none" in shell("set", "/value", "@/none").stderr


def test_every_reading_command_speaks_json(shell):
    ok(shell("create", "-p", "/json/below", "x"))
    for command in (
        "ls /json,ls -R /json,get -s /json/below,stat /json,tree /json,find /json,du /json,getAcl /json,whoami,"
        "listquota /json,config,getAllChildrenNumber /json"
    ).split(","):
        lines = ok(shell(*command.split(), "-o", "json")).splitlines()
        assert lines and all(isinstance(json.loads(line), dict) for line in lines), command
    below = json.loads(ok(shell("-o", "json", "get", "-s", "/json/below")))
    assert (below["data"], below["stat"]["version"]) == ("x", 0)
    assert below["stat"]["czxid"].startswith("0x")


# What is missing, protected or wrong


def test_a_missing_parent_is_named_and_can_be_made(shell):
    refused = shell("create", "/no/such/parent", "x")
    assert refused.returncode == 1
    assert "/no/such does not exist" in refused.stderr and "create -p" in refused.stderr
    ok(shell("create", "-p", "/no/such/parent", "x"))


def test_a_missing_chroot_is_named(shell, server):
    refused = shell("ls", "/", address=f"{server.address}/nowhere")
    assert refused.returncode == 1 and "/nowhere" in refused.stderr


@pytest.mark.parametrize("command", ["ls -R /p", "tree /p", "find /p", "du /p", "export /p"])
def test_what_may_not_be_read_is_told_and_the_rest_is_shown(shell, command):
    script = "create -p /p/hidden/x\ncreate /p/open\nsetAcl /p/hidden world:anyone:cdwa\n"
    shell(input=script)
    result = shell(*command.split())
    assert result.returncode == 1 and "/p/hidden" in result.stderr
    assert "open" in result.stdout or command == "du /p" and "/p" in result.stdout


def test_options_may_stand_behind_the_command(server):
    words = ["oxkeeper", "shell", "get", "/", "-s", "-server", server.address]
    result = subprocess.run(words, executable=harness.binary(), capture_output=True, text=True, timeout=60)
    assert result.returncode == 0 and "cZxid = 0x0" in result.stdout, result


def test_help_is_given_wherever_it_is_asked_for(shell, server):
    assert "Examples:" in ok(shell("help", "create")) and "Examples:" in ok(shell("create", "--help"))
    for words in ("help", "help shell", "shell --help", "cli --help", "cli -h", "cli -help"):
        result = subprocess.run(
            ["oxkeeper", *words.split()], executable=harness.binary(), capture_output=True, text=True, timeout=10
        )
        assert result.returncode == 0 and result.stdout, words


# Sessions


def test_a_single_command_closes_its_session_unless_something_ephemeral_hangs_on_it(shell, server):
    zxid = lambda: int(server.srvr()["Zxid"], 16)  # noqa: E731
    start = zxid()
    ok(shell("get", "/"))
    assert zxid() - start == 2, "the session was opened and closed"
    made = shell("--timeout", "4s", "create", "-e", "/short", "x")
    assert "4 s" in made.stderr
    assert shell("stat", "/short").returncode == 0


@pytest.mark.slow
def test_a_reader_that_goes_away_ends_the_command(server, tmp_path):
    script = "create /many\n" + "".join(f"create /many/{'n' * 100}{n}\n" for n in range(2000))
    command = ["oxkeeper", "shell", "-c", server.address]
    settings = {"executable": harness.binary(), "env": clean(tmp_path)}
    subprocess.run(command, input=script, text=True, capture_output=True, timeout=60, **settings)
    process = subprocess.Popen([*command, "ls", "-R", "/many"], stdout=subprocess.PIPE, **settings)
    process.stdout.read(10)
    process.stdout.close()
    assert process.wait(20) == 141


@pytest.mark.slow
@pytest.mark.parametrize("answer", [None, b"HTTP/1.1 400 Bad Request\r\n\r\n", b"\x00\x00\x00\x08nonsense"])
def test_a_server_that_answers_nonsense_or_never_is_told_in_time(shell, answer):
    listener = socket.create_server(("127.0.0.1", 0))
    taken = []

    def serve():
        while True:
            try:
                taken.append(listener.accept()[0])
            except OSError:
                return
            if answer:
                taken[-1].sendall(answer)

    threading.Thread(target=serve, daemon=True).start()
    address = f"127.0.0.1:{listener.getsockname()[1]}"
    start = time.monotonic()
    result = shell("--timeout", "1s", "get", "/", address=address)
    listener.close()
    assert time.monotonic() - start < 8
    assert result.returncode == 1 and address in result.stderr, result


# Export and import


@pytest.mark.parametrize("binary", [False, True])
def test_a_subtree_moves_whole(shell, tmp_path, binary):
    top = f"/move{int(binary)}"
    script = (
        f"create {top} top\ncreate {top}/empty ''\ncreate {top}/null\ncreate {top}/a 'x\ny' world:anyone:cr\n"
        f"create {top}/a/b z\n"
    )
    shell(input=script)
    file = tmp_path / "file"
    exported = shell("export", *(["-b"] if binary else []), top, str(file))
    assert exported.returncode == 0 and "5 znodes exported" in exported.stderr, exported
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    assert "5 znodes created" in ok(shell("import", str(file), f"{top}-copy/deep"))
    assert ok(shell("diff", "-a", top, f"{top}-copy/deep")) == ""
    again = ok(shell("import", str(file), f"{top}-copy/deep"))
    assert "0 znodes created" in again and "5 already existed" in again


def test_an_import_that_meets_others_changes_nothing_unless_told_to(shell, tmp_path):
    shell(input="create /meet x\ncreate /meet/a old\ncreate /meet/b x\n")
    file = str(tmp_path / "file")
    ok(shell("export", "/meet", file))
    shell(input="set /meet/a new\ndelete /meet/b\n")
    refused = shell("import", file)
    assert refused.returncode == 1 and "/meet/a" in refused.stderr and "/meet/b" not in refused.stderr
    assert ok(shell("ls", "/meet")) == "a\n"
    assert "1 znode created, 0 overwritten, 1 skipped" in ok(shell("import", "-x", "skip", file))
    assert ok(shell("get", "/meet/a")) == "new\n"
    assert "1 overwritten" in ok(shell("import", "-x", "overwrite", file))
    assert ok(shell("get", "/meet/a")) == "old\n"


def test_a_file_that_was_cut_is_not_imported(shell, tmp_path):
    ok(shell("create", "-p", "/cut/a", "x"))
    lines = ok(shell("export", "/cut")).splitlines(True)
    file = tmp_path / "file"
    file.write_text("".join(lines[:-1]))
    refused = shell("import", str(file), "/cut2")
    assert refused.returncode == 1 and "no end" in refused.stderr
    assert shell("stat", "/cut2").returncode == 1


def test_containers_and_times_to_live_are_made_and_ephemerals_left_out(shell, server):
    acl = ["world:anyone:cdrwa"]
    file = [
        {"subtree": "/kinds", "version": 1},
        {"path": "", "acl": acl},
        {"path": "/c", "acl": acl, "container": True},
        {"path": "/t", "acl": acl, "ttl": 60000},
        {"end": 3},
    ]
    ok(shell("import", "-", input="".join(json.dumps(line) + "\n" for line in file)))
    script = "create -e /kinds/e x\nexport /kinds\n"
    exported = shell(input=script)
    assert "1 ephemeral" in exported.stderr and '"/e"' not in exported.stdout


# The terminal


def typed(server, home, lines, name="oxkeeper"):
    """Types lines into a terminal, and does between them what is no line; all that it showed."""
    words = [name, *(["shell", "-c"] if name == "oxkeeper" else ["-server"]), server.address]
    pid, terminal = pty.fork()
    if pid == 0:
        os.execve(harness.binary(), words, clean(home))
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 80, 0, 0))
    shown = b""

    def hear(seconds):
        """Until it has been silent for a while: what is typed while a command runs may be lost."""
        nonlocal shown
        end, quiet = time.monotonic() + seconds, time.monotonic() + 3
        while time.monotonic() < min(end, quiet):
            if not select.select([terminal], [], [], 0.1)[0]:
                continue
            try:
                part = os.read(terminal, 65536)
            except OSError:
                return
            # The editor asks where the cursor is.
            if b"\x1b[6n" in part:
                os.write(terminal, b"\x1b[1;1R")
            shown += part
            quiet = time.monotonic() + 1

    try:
        hear(10)
        for line in lines:
            if callable(line):
                line()
            else:
                os.write(terminal, line.encode())
            hear(10)
        os.write(terminal, b"quit\r")
        hear(10)
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        os.close(terminal)
    return re.sub(rb"\x1b\[[0-9;?]*[a-zA-Z]", b"", shown).decode(errors="replace")


@pytest.mark.parametrize("name", ["oxkeeper", "zkCli.sh"])
def test_the_history_is_private_and_knows_no_password(server, tmp_path, name):
    (tmp_path / ".oxkeeper_history").write_text("addauth digest old:hunter1\nls /\n")
    shown = typed(server, tmp_path, ["addauth digest bob:hunter2\r", "create /typed x\r", "history\r"], name)
    history = tmp_path / ".oxkeeper_history"
    assert history.read_text() == "ls /\ncreate /typed x\nhistory\nquit\n", shown
    assert stat.S_IMODE(history.stat().st_mode) == 0o600


def test_a_pasted_line_break_within_quotes_is_data(server, shell, tmp_path):
    typed(server, tmp_path, ["\x1b[200~create /pasted 'one\ntwo'\x1b[201~\r"])
    assert ok(shell("get", "/pasted")) == "one\ntwo\n"


@pytest.mark.slow
def test_a_lost_connection_is_told_and_its_return(server, tmp_path):
    again = lambda: server.start().wait_serving()  # noqa: E731
    shown = typed(server, tmp_path, ["create -e /mine x\r", server.stop, again, "get /mine\r"])
    assert "the connection is lost" in shown and "connected again, in the same session" in shown
    assert shown.rindex("x") > shown.index("connected again"), "the ephemeral znode is still there"


# Changes, contexts, completion


def test_watch_shows_what_changed(server, shell, tmp_path):
    ok(shell("create", "/seen", "old"))
    words = ["oxkeeper", "shell", "-c", server.address, "watch", "/seen"]
    out = (tmp_path / "out").open("w+")
    process = subprocess.Popen(words, executable=harness.binary(), stdout=out, env=clean(tmp_path))
    said = lambda: (tmp_path / "out").read_text()  # noqa: E731
    try:
        # It says nothing until something happens; the first changes may come before it listens.
        deadline = time.monotonic() + 20
        while "changed /seen" not in said() and time.monotonic() < deadline:
            ok(shell("set", "/seen", "new"))
            ok(shell("set", "/seen", "old"))
        ok(shell("delete", "/seen"))
        harness.until(lambda: "deleted /seen" in said(), 20, said)
        assert '"new" -> "old"' in said() or '"old" -> "new"' in said()
        process.send_signal(signal.SIGINT)
        assert process.wait(20) == 0
    finally:
        process.kill()
        process.wait()


def test_contexts_name_servers_and_hide_what_enters_them(server, tmp_path):
    def run(*words, **environment):
        return subprocess.run(
            ["oxkeeper", *words],
            executable=harness.binary(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=60,
            env=clean(tmp_path, **environment),
        )

    ok(run("context", "add", "mine", "-c", server.address, "--auth", "digest:bob:hunter2"))
    file = tmp_path / ".config/oxkeeper/contexts.toml"
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    assert "hunter2" not in ok(run("context", "show", "mine"))
    assert "digest: bob" in ok(run("shell", "--context", "mine", "whoami"))
    assert "digest: bob" in ok(run("shell", "whoami", OXKEEPER_CONTEXT="mine"))
    ok(run("context", "use", "mine"))
    assert "* mine" in ok(run("context", "list"))
    assert "digest: bob" in ok(run("shell", "whoami"))
    # What enters one ensemble is not shown to another.
    assert "bob" not in ok(run("shell", "-c", server.address, "whoami"))
    assert ok(run("ready")).startswith(server.address)
    assert ok(run("shell", "diff", "/zookeeper/quota", "mine/zookeeper/quota")) == ""
    ok(run("context", "remove", "mine"))
    assert run("shell", "--context", "mine", "ls", "/").returncode == 2


@pytest.mark.parametrize("shell_name", ["bash", "zsh", "fish"])
def test_completions_are_printed(shell_name):
    words = ["oxkeeper", "completions", shell_name]
    printed = subprocess.run(words, executable=harness.binary(), capture_output=True, text=True, timeout=10)
    assert "context" in ok(printed)
