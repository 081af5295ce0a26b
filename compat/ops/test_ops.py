"""`status`, `sessions`, `watches` and `top` tell what is so; `debug bundle` tells no secret."""

import fcntl
import io
import os
import pty
import signal
import struct
import tarfile
import termios
import threading

import pytest

from compat.keeper.servers import wait_for_equal_zxids
from compat.support.harness import binary, free_port, standalone, until

SECRET = "correct-horse-battery"


def no_server():
    """Flags that name ports on which nothing listens."""
    return ["--connect", f"127.0.0.1:{free_port()}", "--admin", str(free_port())]


def test_status_tells_who_is_missing_and_whether_it_matters(group, run):
    words = ["status", "--connect", group.hosts, "--admin", group.admins]
    well = run(*words)
    margin = "any one of them may fail" if group[0].kind == "oxkeeper" else "a quorum can spare any one, but the links"
    assert well.code == 0 and margin in well.text, well
    first, second = group.followers()
    first.kill()
    lacking = run(*words)
    assert lacking.code == 1 and "if one more fails, the ensemble loses its quorum" in lacking.text, lacking
    assert f"! server {first.sid}: no answer: connection refused" in lacking.text
    second.kill()
    until(lambda: not group.leader(), 20, "the last one notices that it is alone")
    alone = run(*words, "-o", "json")
    assert alone.code == 3 and not alone.json["serves"], alone
    roles = sorted(server["role"] for server in alone.json["servers"])
    assert roles == ["no answer", "no answer", "not serving"], alone


def test_without_more_than_srvr_the_rest_is_unknown_and_not_wrong(kind, run, tmp_path):
    server = standalone(kind, tmp_path, **{"4lw.commands.whitelist": "srvr"}).start().wait_serving()
    status = run("status", "--connect", server.address, "-o", "json")
    (row,) = status.json["servers"]
    assert status.code == 0 and row["role"] == "standalone" and row["watches"] is None, status
    assert "4lw.commands.whitelist" in " ".join(status.json["hints"])


def test_sessions_show_a_client_and_its_end(group, run, clients):
    client = clients.open(group[0])
    client.ensure_path("/app")
    client.create("/app/lock", b"", ephemeral=True)
    client.exists("/app/waited-for", watch=lambda event: None)
    session = f"{client.client_id[0]:#x}"
    words = ["--connect", group.hosts]

    holders = run("sessions", *words, "--path", "/app/lock", "-o", "json")
    (holder,) = holders.json
    assert holders.code == 0 and holder["id"] == session, holders
    assert holder["server"] == f"server {group[0].sid}" and holder["from"].startswith("127.0.0.1:")
    assert (holder["ephemerals"], holder["watches"]) == (["/app/lock"], ["/app/waited-for"])
    watched = run("watches", *words, "--path", "/app", "--long")
    assert "/app/waited-for" in watched.text and session in watched.text, watched

    client.stop()
    wait_for_equal_zxids(group)
    gone = run("sessions", *words, "--path", "/app/lock")
    assert gone.code == 0 and session not in gone.text and "0 sessions" in gone.text, gone


def test_top_shows_what_a_client_does_and_nothing_once_it_ends(group, run, clients):
    client = clients.open(group[0])
    client.ensure_path("/load")
    session = f"{client.client_id[0]:#x}"
    words = ["top", "--once", "--every", "1s", "--connect", group.hosts, "--admin", group.admins]
    done = threading.Event()

    def work():
        while not done.is_set():
            client.set("/load", b"x" * 100)

    worker = threading.Thread(target=work)
    worker.start()
    try:
        top = run(*words, "-o", "json")
    finally:
        done.set()
        worker.join()
    rates = {found["session"]: found["counts"]["requests"] for found in top.json["clients"]}
    assert top.code == 0 and rates[session] > 1, top
    client.stop()
    after = run(*words, "-o", "csv")
    assert after.code == 0 and session not in after.text, after


@pytest.mark.limit(30)
@pytest.mark.parametrize("end", ["q", "\x03", signal.SIGTERM], ids=["q", "ctrl-c", "term"])
def test_top_leaves_the_terminal_as_it_was(end):
    flags = no_server()
    process, terminal = pty.fork()
    if process == 0:
        fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 100, 0, 0))
        os.execve(binary(), ["oxkeeper", "top", *flags], {"TERM": "xterm"})
    shown = b""
    ended = False
    while True:
        try:
            shown += os.read(terminal, 65536)
        except OSError:  # the other side is gone
            break
        if b"Querying" in shown and not ended:
            ended = True
            os.write(terminal, end.encode()) if isinstance(end, str) else os.kill(process, end)
    _, status = os.waitpid(process, 0)
    os.close(terminal)
    assert os.waitstatus_to_exitcode(status) == 0
    assert shown.rfind(b"\x1b[?1049l") > shown.find(b"\x1b[?1049h") >= 0, "it is back from the alternate screen"


@pytest.mark.limit(30)
def test_top_ends_when_its_terminal_is_gone():
    flags = no_server()
    process, terminal = pty.fork()
    if process == 0:
        signal.signal(signal.SIGHUP, signal.SIG_IGN)  # as under nohup
        os.execve(binary(), ["oxkeeper", "top", *flags], {"TERM": "xterm"})
    os.read(terminal, 1)
    os.close(terminal)
    _, status = os.waitpid(process, 0)
    assert os.waitstatus_to_exitcode(status) >= 0, "it ends by itself"


def test_a_bundle_tells_of_everything_but_secrets(group, run, tmp_path):
    server = group[0]
    config = server.config
    planted = (
        f"# ssl.keyStore.password=old-{SECRET}\nssl.quorum.keyStore.password={SECRET}\n"
        f"DigestAuthenticationProvider.superDigest=super:{SECRET}=\n"
    )
    config.write_text(server.config.read_text() + planted)
    logs = tmp_path / "logs"
    logs.mkdir()
    (logs / "server.log").write_text(f"started\npassword={SECRET}\nkey {SECRET} refused\nended\n")
    file = tmp_path / "bundle.tar.gz"
    words = ["--connect", group.hosts, "--admin", group.admins, "--logs", logs, "--seconds", "1"]
    made = run("debug", "bundle", config, "-f", file, *words)
    assert made.code == 0 and file.stat().st_mode & 0o077 == 0, made
    with tarfile.open(fileobj=io.BytesIO(file.read_bytes())) as archive:
        texts = {entry.name.removeprefix("oxkeeper-debug/"): archive.extractfile(entry).read().decode() for entry in archive}
    assert not [name for name, text in texts.items() if SECRET in text]
    assert texts["logs/server.log"] == "started\npassword=<removed>\nkey <removed> refused\nended\n"
    for name in ("MANIFEST", "status.txt", "check.txt", "config/zoo.cfg", "machine/proc/meminfo", "process/limits"):
        assert texts[name], name
    assert "zk" not in texts["MANIFEST"] and f"servers/server-{server.sid}/metrics-last.txt" in texts


def test_a_bundle_is_made_when_no_server_answers(run, tmp_path):
    file = tmp_path / "bundle.tar.gz"
    made = run("debug", "bundle", tmp_path / "none.cfg", "-f", file, *no_server(), "--seconds", "0")
    assert made.code == 0, made
    with tarfile.open(file) as archive:
        manifest = archive.extractfile("oxkeeper-debug/MANIFEST").read().decode()
        status = archive.extractfile("oxkeeper-debug/status.txt").read().decode()
    assert "config: missing" in manifest and "is down" in status, manifest + status
    assert "warning: logs: missing" in made.errors, made


def test_a_bundle_refuses_a_log_that_does_not_exist(run, tmp_path):
    file = tmp_path / "bundle.tar.gz"
    made = run("debug", "bundle", "-f", file, "--logs", tmp_path / "none.log", *no_server())
    assert made.code == 2 and "none.log" in made.errors and not file.exists(), made


def test_sessions_shows_no_zero_for_what_the_server_does_not_list(kind, run, tmp_path, clients):
    server = standalone(kind, tmp_path, **{"4lw.commands.whitelist": "cons"}).start().wait_serving()
    clients.open(server).create("/lock", ephemeral=True)
    listed = run("sessions", "--connect", server.address)
    assert listed.code == 1 and "1 session from 1 host." in listed.text and "incomplete" in listed.text, listed
    assert listed.text.splitlines()[1].split()[5:7] == ["-", "-"], listed
    assert run("sessions", "--connect", server.address, "--path", "lock").code == 2
