"""The commands in a terminal of 80 columns: tables, pasted lines, completion, password prompts and hints."""

import contextlib
import os
import pty
import re
import select
import signal
import subprocess
import termios
import time

import pytest

from compat.support import harness

COLUMNS = 80
SUPER = "super:lK75jTNcA+U9vtVEw5vB51mj/w4="


class Terminal:
    """The user's end of a terminal."""

    def __init__(self, descriptor):
        self.descriptor = descriptor

    def type(self, keys):
        os.write(self.descriptor, keys.encode())

    def read(self, until=None):
        """Returns the output up to a text, or up to the end of the command."""
        raw, text, deadline = b"", "", time.monotonic() + 30
        while until is None or until not in text:
            assert select.select([self.descriptor], [], [], max(0, deadline - time.monotonic()))[0], text
            try:
                part = os.read(self.descriptor, 65536)
            except OSError:  # Linux reports the end of a terminal as an error.
                assert until is None, text
                break
            # The line editor asks where the cursor is.
            for _ in range(part.count(b"\x1b[6n")):
                self.type("\x1b[1;1R")
            raw += part
            text = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", raw.decode(errors="replace"))
        return text

    def type_hidden(self, keys):
        deadline = time.monotonic() + 30
        while termios.tcgetattr(self.descriptor)[3] & termios.ECHO:
            assert time.monotonic() < deadline, "the terminal still shows what is typed"
            time.sleep(0.01)
        self.type(keys)


@contextlib.contextmanager
def in_terminal(home, *words, name="oxkeeper"):
    pid, descriptor = pty.fork()
    if pid == 0:
        termios.tcsetwinsize(0, (24, COLUMNS))
        os.execve(harness.binary(), [name, *words], {"HOME": str(home), "TERM": "xterm"})
    try:
        yield Terminal(descriptor)
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        os.close(descriptor)


def piped(*words, text=""):
    return subprocess.run(
        [harness.binary(), *words], input=text, capture_output=True, text=True, timeout=30, check=False
    )


def flags(server):
    return ["--connect", server.address, "--admin", f"127.0.0.1:{harness.free_port()}"]


@pytest.mark.parametrize("command", ["errors", "config keys"])
def test_a_list_fits_and_loses_no_word(tmp_path, command):
    with in_terminal(tmp_path, *command.split()) as terminal:
        shown = terminal.read()
    assert max(map(len, shown.splitlines())) <= COLUMNS
    assert shown.split() == piped(*command.split()).stdout.split()


def test_status_fits_with_all_columns_and_a_pipe_gets_whole_lines(server, tmp_path):
    header = piped("status", *flags(server)).stdout.splitlines()[0].split()
    assert (header[0], header[-1]) == ("ID", "VERSION")
    with in_terminal(tmp_path, "status", *flags(server)) as terminal:
        shown = terminal.read()
    assert max(map(len, shown.splitlines())) <= COLUMNS
    assert set(header) <= set(shown.split())


def test_top_keeps_whole_headings_and_the_columns_that_it_sorts_by(server, tmp_path):
    with in_terminal(tmp_path, "shell", "-c", server.address) as client:
        client.read(server.address)
        with in_terminal(tmp_path, "top", "--every", "200ms", "--sort", "bytes", *flags(server)) as terminal:
            shown = terminal.read("quit")
    assert re.search(r"CLIENT +SESSION +REQUESTS +READS +WRITES +READ +WRITTEN", shown), shown


@pytest.mark.parametrize("call", ["oxkeeper shell", "zkCli.sh"])
def test_pasted_lines_are_separate_commands(own, call):
    name, *words = call.split()
    lines = ["create /a", "ls", "# a comment", "addauth digest bob:hunter2", "create /b 'x", "y'", "quit", "delete /a"]
    with in_terminal(own.home, *words, "-server", own.address, name=name) as terminal:
        terminal.read(own.address)
        terminal.type("\x1b[200~" + "\r".join(lines) + "\x1b[201~\r")
        terminal.read()
    assert (own.ok("get", "/a"), own.ok("get", "/b")) == ("\n", "x\ny\n")
    assert "hunter2" not in (own.home / ".oxkeeper_history").read_text()


def test_pasted_lines_stop_after_a_failed_cd(own):
    own.ok("create", "/data")
    with in_terminal(own.home, "shell", "-c", own.address) as terminal:
        terminal.read(own.address)
        terminal.type("\x1b[200~cd /missing\rdeleteall data\x1b[201~\r")
        terminal.read("were not run")
    own.ok("stat", "/data")


def test_a_completed_path_works_as_it_is(own):
    own.ok("create", "-p", "/solr/my config/schema")
    own.ok("set", "/solr/my config", "stored")
    with in_terminal(own.home, "shell", "-c", own.address) as terminal:
        terminal.read(own.address)
        for keys, expected in [("get /so\t", "/solr/"), ("m\t", '"/solr/my config/"'), ("\r", "stored")]:
            terminal.type(keys)
            terminal.read(expected)
    assert own.ok("ls", "/solr/") == "my config\n"
    assert own.run("deleteall", "/solr/").returncode == 1


@pytest.mark.parametrize(("repeated", "expected"), [("secret", SUPER), ("secrte", "differ")])
def test_digest_asks_twice_and_hides_the_password(tmp_path, repeated, expected):
    with in_terminal(tmp_path, "digest", "super") as terminal:
        terminal.read("Password for super")
        terminal.type_hidden("secret\r")
        shown = terminal.read("Repeat")
        terminal.type_hidden(f"{repeated}\r")
        shown += terminal.read()
    assert expected in shown and "secr" not in shown


def test_digest_reads_standard_input():
    assert piped("digest", "super", text="secret\r\n").stdout == f"{SUPER}\n"
    assert piped("digest", "-", text="super:secret").stdout == f"{SUPER}\n"
    assert piped("digest", "super:secret").stdout == f"super:secret->{SUPER}\n"
    for user, text in [("-", "secret\n"), ("-", ""), ("super", "\n")]:
        refused = piped("digest", user, text=text)
        assert (refused.returncode, refused.stdout) == (1, "") and "secret" not in refused.stderr


def test_wrong_guesses_get_a_hint(own):
    assert "oxkeeper server zoo.cfg" in piped("start", "zoo.cfg").stderr
    assert f"--connect {own.address}" in own.run(own.address).stderr
    assert piped("certs", "ca", "--dir", own.home).returncode == 0
    assert "secureClientPort" in own.run("--ca", "ca.pem", "ls", "/").stderr


def test_migrate_check_gives_a_small_size_its_unit(server):
    assert re.search(r"znodes, \d+ bytes of data", piped("migrate", "check", *flags(server)).stdout)
