"""`shell export` and `migrate import` neither destroy files nor report a copy that is not equal."""

import json
import os
import subprocess

import pytest
from kazoo.security import make_acl, make_digest_acl

from compat.support import harness


@pytest.fixture
def servers(kind, tmp_path):
    """Two standalone servers."""
    if kind != "oxkeeper":
        pytest.skip("these are Oxkeeper's tools")
    started = [harness.standalone(kind, tmp_path / name).start() for name in ("source", "target")]
    return [server.wait_serving() for server in started]


def oxkeeper(*words):
    command = [str(harness.binary()), *map(str, words)]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def finish(process):
    try:
        text = process.communicate(timeout=60)[0]
    finally:
        process.kill()
    return process.returncode, text


def test_an_export_writes_through_a_link_and_into_a_fifo(servers, clients, tmp_path):
    clients.open(servers[0]).create("/a", b"precious")
    real, link, fifo, part = (tmp_path / name for name in ("real", "link", "fifo", "real.part"))
    real.touch()
    real.chmod(0o640)
    part.write_text("unrelated")
    link.symlink_to("real")
    os.mkfifo(fifo)
    with open(os.open(fifo, os.O_RDONLY | os.O_NONBLOCK)) as reader:
        for target in (real, link, fifo):
            code, text = finish(oxkeeper("shell", "-c", servers[0].address, "export", "/a", target))
            assert code == 0, text
        assert link.is_symlink() and fifo.is_fifo()
        assert reader.read() == real.read_text() != ""
    assert (real.stat().st_mode & 0o777, part.read_text()) == (0o640, "unrelated")


@pytest.mark.parametrize("watching", [[], ["--watch-each"]], ids=["one watch", "a watch each"])
def test_an_import_keeps_sequence_numbers_that_are_used_while_it_follows(servers, clients, watching):
    source, target = (clients.open(server) for server in servers)
    source.create("/queue")
    source.create("/lock")
    source.delete(source.create("/id-", sequence=True))
    process = oxkeeper("migrate", "import", *(server.address for server in servers), "--quiet", "2s", *watching)
    while "caught up" not in (line := process.stdout.readline()):
        assert line
    for _ in range(10):
        source.delete(source.create("/queue/job-", sequence=True))
        source.create("/lock/l-", sequence=True, ephemeral=True)
    code, text = finish(process)
    assert code == 0 and "equal: " in text, text
    for prefix in ("/queue/job-", "/lock/l-", "/id-"):
        assert target.create(prefix, sequence=True) == source.create(prefix, sequence=True)


def test_an_import_fails_if_the_digests_of_an_acl_are_hidden(servers, clients):
    acl = [make_acl("world", "anyone", read=True), make_digest_acl("ann", "secret", all=True)]
    clients.open(servers[0]).create("/guarded", acl=acl)
    code, text = finish(oxkeeper("migrate", "import", *(server.address for server in servers), "--quiet", "100ms"))
    assert code == 1 and "not copied: /guarded" in text, text


def test_an_import_finishes_although_its_output_is_closed(servers, clients):
    source, target = (clients.open(server) for server in servers)
    source.delete(source.create("/id-", sequence=True))
    words = ["migrate", "import", *(server.address for server in servers), "--quiet", "100ms"]
    process = oxkeeper(*words)
    process.stdout.close()
    assert process.wait(60) == 0
    assert target.create("/id-", sequence=True) == source.create("/id-", sequence=True)
    code, text = finish(oxkeeper(*words, "--over", "-o", "json"))
    assert code == 0 and json.loads(text[text.index("{") :])["outcome"] == "equal", text
