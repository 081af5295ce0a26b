"""`backup restore --into`: a subtree goes back into running servers."""

import json
import os
import pty
import select
import socket
import struct
import subprocess
import threading
import uuid
from contextlib import contextmanager, suppress

import pytest

from compat.backup import trees
from compat.backup.site import LIMIT_S, Backup, Ensemble, Server, last_zxid
from compat.support import harness
from compat.support.commands import environment, oxkeeper
from compat.support.rawclient import ops

SUPER = {"DigestAuthenticationProvider.superDigest": ops.SUPER_DIGEST}
AS_SUPER = ("--auth", "digest:super:test")
AS_ANN = ("--auth", "digest:ann:secret")
ANN = ops.ACL(ops.ALL, "digest", ops.digest_id(b"ann:secret"))
READ_ONLY = [ops.ACL(ops.READ, "world", "anyone")]


def as_super(server):
    client = trees.connect(server)
    client.call(*ops.auth("digest", ops.SUPER_PASSWORD)).ok()
    return client


def children(client, top):
    return [f"{top}/{name}" for name in client.call(*ops.get_children(top)).ok()]


def contents(client, top):
    """The data and the ACL of each znode of a subtree. Null data is None."""
    found, paths = {}, [top] if client.call(*ops.exists(top)).err == ops.OK else []
    while paths:
        replies = client.call_all([ask(path) for path in paths for ask in (ops.get_data, ops.get_acl)])
        below = []
        for path, data, acl in zip(paths, replies[::2], replies[1::2], strict=True):
            found[path] = (data.ok()[0], acl.ok()[0])
            below += children(client, path) if data.ok()[1].numChildren else []
        paths = below
    return found


class Case:
    """A subtree of its own, `top`, on the server that the tests share."""

    def __init__(self, backup, server):
        self.backup, self.server = backup, server
        self.client = as_super(server)
        self.top = f"/t{uuid.uuid4().hex[:8]}"
        self.zxid = None

    def do(self, *requests):
        return [self.client.call(*request).ok() for request in requests]

    def fill(self, count, data=b"x"):
        """Creates `top` with this many children."""
        creates = [ops.create(self.top), *(ops.create(f"{self.top}/n{number}", data) for number in range(count))]
        self.do(*(ops.multi(creates[start : start + 500]) for start in range(0, len(creates), 500)))

    def mark(self):
        """Makes the present state the point to restore, and returns the subtree."""
        self.zxid = last_zxid(self.server)
        return self.contents()

    def contents(self):
        return contents(self.client, self.top)

    def stat(self, path):
        return self.do(ops.exists(path))[0]

    def delete_all(self):
        deletes = [ops.delete(path) for path in sorted(self.contents(), reverse=True)]
        self.do(*(ops.multi(deletes[start : start + 500]) for start in range(0, len(deletes), 500)))

    def words(self, into=None, path=None):
        self.backup.wait_for(last_zxid(self.server))
        return ["restore", "--into", into or self.server.address, "--path", path or self.top, "--zxid", hex(self.zxid)]

    def restore(self, *flags, into=None, path=None):
        return self.backup.run(*self.words(into, path), *flags)

    def json(self, *flags, into=None, path=None):
        return self.restore(*flags, "-o", "json", into=into, path=path).ok().json


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    directory = tmp_path_factory.mktemp("into")
    backup = Backup(str(directory / "store"))
    server = backup.standalone(directory / "server", SUPER)
    harness.until(lambda: backup.end() >= 0, LIMIT_S, "the backup begins")
    yield backup, server
    server.kill()


@pytest.fixture
def case(source):
    case = Case(*source)
    yield case
    case.client.drop()


def target(directory, kind="oxkeeper", flags=(), **settings):
    """Starts an empty server without a backup."""
    server = Server(kind, directory, settings=SUPER | settings)
    server.jvm_flags = list(flags)
    return server.start().wait_serving(LIMIT_S)


def paths(items):
    return [item["path"] for item in items]


def next_number(client, parent):
    return int(client.call(*ops.create(f"{parent}/n-", flags=ops.SEQUENTIAL)).ok()[-10:])


@contextmanager
def question(case, *flags):
    """Runs a restore at a terminal up to its question. Yields a function that answers it."""
    command = [harness.binary(), "backup", *case.words(), *case.backup.flags, *flags]
    terminal, other_end = pty.openpty()
    process = subprocess.Popen(command, stdin=other_end, stdout=other_end, stderr=other_end, env=environment())
    os.close(other_end)

    def read(until=None):
        text = b""
        with suppress(OSError):  # The end of a terminal is an error.
            while not (until and until in text):
                assert select.select([terminal], [], [], LIMIT_S)[0], text
                text += os.read(terminal, 65536)
        return text.decode()

    def answer(text):
        os.write(terminal, f"{text}\n".encode())
        rest = read()
        return process.wait(LIMIT_S), rest

    try:
        shown = read(b"[y/N]")
        assert "[y/N]" in shown, shown
        yield answer
    finally:
        process.kill()
        process.wait()
        os.close(terminal)


@contextmanager
def relay(server, before_request):
    """Yields the address of a proxy that calls `before_request(op, body)` for each request.

    If that returns true, the request is still sent, but its reply and the connection are lost.
    """

    def replies(upstream, client, lost):
        with suppress(OSError):
            while block := upstream.recv(1 << 16):
                if not lost.is_set():
                    client.sendall(block)
            client.shutdown(socket.SHUT_RDWR)

    def requests(client):
        lost = threading.Event()
        with client, socket.create_connection(("127.0.0.1", server.client_port)) as upstream, suppress(OSError):
            threading.Thread(target=replies, args=(upstream, client, lost), daemon=True).start()
            with client.makefile("rb") as stream:
                # A four-letter command looks like a huge length, and is not passed on.
                while len(head := stream.read(4)) == 4 and (size := struct.unpack(">i", head)[0]) < 1 << 24:
                    body = stream.read(size)
                    if before_request(struct.unpack(">i", body[4:8])[0], body):
                        lost.set()
                    upstream.sendall(head + body)
                    if lost.is_set():
                        break
            upstream.shutdown(socket.SHUT_RDWR)

    def accept():
        with suppress(OSError):
            while True:
                threading.Thread(target=requests, args=(listener.accept()[0],), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


def is_write(op, body):
    return op == ops.MULTI and b"permission-check" not in body


def test_a_damaged_subtree_is_shown_and_restored_in_one_transaction(case):
    top = case.top
    case.do(*(ops.create(top + name, data) for name, data in [("", b"top"), ("/null", None), ("/empty", b"")]))
    case.do(ops.create(f"{top}/gone"), ops.create(f"{top}/gone/\u202echild", bytes(range(256))))
    saved = case.mark()
    case.do(ops.set_data(top, b"oops"), ops.set_data(f"{top}/null", b""), ops.set_data(f"{top}/empty", None))
    case.do(ops.delete(f"{top}/gone/\u202echild"), ops.delete(f"{top}/gone"), ops.create(f"{top}/extra"))
    damaged = case.contents()

    text = case.restore("--dry-run").ok().text
    for line in (f'~ {top}  data "oops" -> "top"', 'data "" -> null', "\\u{202e}child  256 bytes", f"= {top}/extra"):
        assert line in text
    unasked = case.restore()
    assert unasked.code == 2 and "--yes" in unasked.errors and "Create 2 znodes" in unasked.text
    assert case.contents() == damaged

    report = case.json("--yes")
    assert (report["status"], report["atomic"], paths(report["keep"])) == ("restored", True, [f"{top}/extra"])
    assert case.contents() == saved | {f"{top}/extra": damaged[f"{top}/extra"]}
    changed, created = case.stat(top), case.stat(f"{top}/gone")
    assert (changed.version, created.version, created.czxid) == (2, 0, changed.mzxid)

    assert "Nothing to change" in case.restore().ok().text
    assert case.json("--yes", "--delete-extra")["delete"] == [f"{top}/extra"]
    assert case.contents() == saved


def test_ephemerals_are_neither_restored_nor_touched(case):
    top = case.top
    case.do(ops.create(top, b"old"), ops.create(f"{top}/taken"), ops.create(f"{top}/lock", flags=ops.EPHEMERAL))
    case.mark()
    case.do(ops.delete(f"{top}/lock"), ops.delete(f"{top}/taken"), ops.set_data(top, b"new"), ops.create(f"{top}/x"))
    case.do(*(ops.create(top + name, b"live", flags=ops.EPHEMERAL) for name in ("/taken", "/x/lock")))
    live = case.contents()

    report = case.json("--yes", "--delete-extra")
    assert (report["status"], report["backup_ephemerals"]) == ("unchanged", 1)
    assert paths(report["not_restored"]) == [top, f"{top}/taken"]
    assert report["kinds"] == [{"path": f"{top}/taken", "backup": "persistent", "live": "ephemeral"}]
    assert case.contents() == live

    case.json("--yes", "--delete-extra", "--change-ephemeral-parents")
    assert case.contents() == live | {top: (b"old", ops.OPEN_ACL)}


def test_sequence_numbers_are_never_issued_again(case):
    queue, locks = f"{case.top}/queue", f"{case.top}/locks"
    case.do(ops.create(case.top), ops.create(queue), ops.create(locks))
    case.do(*[ops.create(f"{queue}/n-", flags=ops.SEQUENTIAL)] * 5)
    case.do(*[ops.create(f"{locks}/n-", flags=ops.EPHEMERAL_SEQUENTIAL)] * 30)
    case.mark()
    case.do(*[ops.create(f"{queue}/n-", flags=ops.SEQUENTIAL)] * 20)
    case.delete_all()
    # An application has already created one of the parents again.
    case.do(ops.create(case.top), ops.create(locks))

    skipped = case.json("--yes", "--skip-counters")
    assert skipped["counters_skipped"] and case.stat(locks).cversion == 0
    report = case.json("--yes")
    assert report["counters"] == [{"path": locks, "next": 30, "steps": 30}, {"path": queue, "next": 25, "steps": 20}]
    assert (len(children(case.client, queue)), children(case.client, locks)) == (5, [])
    assert (next_number(case.client, queue), next_number(case.client, locks)) == (25, 30)


def test_a_chroot_is_a_prefix_of_the_path_and_missing_ancestors_come_back(case):
    case.do(ops.create(case.top, b"above", [ANN]), ops.create(f"{case.top}/a", b"a"), ops.create(f"{case.top}/b"))
    saved = case.mark()
    case.delete_all()
    chrooted = case.server.address + case.top

    missing = case.restore("--yes", into=chrooted, path="/c")
    assert missing.code == 1 and f"oxkeeper backup history {case.top}/c" in missing.errors
    for path in ("/zookeeper/quota", "a", "//"):
        assert case.restore("--yes", path=path).code == 2
    report = case.json("--yes", *AS_ANN, into=chrooted, path="/a/")
    assert (report["path"], report["atomic"]) == (f"{case.top}/a", True)
    del saved[f"{case.top}/b"]
    assert case.contents() == saved


def test_a_read_only_parent_does_not_lock_the_restore_out(case):
    case.do(ops.create(case.top, acl=READ_ONLY), ops.create(f"{case.top}/secret", b"s", [ANN]))
    saved = case.mark()
    case.delete_all()
    during = []

    def look(op, _):
        if op == ops.SET_ACL:
            during.append(case.contents())

    with relay(case.server, look) as address:
        report = case.json("--yes", into=address)
    assert (report["temporary_acls"], report["unconfirmed"], report["atomic"]) == ([case.top], 1, False)
    assert case.contents() == saved
    (widest,) = during
    (*original, added) = widest[case.top][1]
    assert original == READ_ONLY and added.id.startswith("oxkeeper-restore:")
    assert widest[f"{case.top}/secret"] == saved[f"{case.top}/secret"]


def test_a_second_run_removes_the_temporary_entry_of_a_killed_one(case):
    case.do(ops.create(case.top, acl=READ_ONLY), ops.create(f"{case.top}/a"))
    saved = case.mark()
    case.delete_all()
    reached, finished = threading.Event(), threading.Event()

    def hold(op, _):
        if op == ops.SET_ACL:
            reached.set()
            finished.wait(LIMIT_S)

    with relay(case.server, hold) as address:
        command = [harness.binary(), "backup", *case.words(address), *case.backup.flags, "--yes"]
        with subprocess.Popen(command, env=environment(), stdout=subprocess.DEVNULL) as first:
            assert reached.wait(LIMIT_S)
            first.kill()
        assert len(case.contents()[case.top][1]) == 2
        assert paths(case.json("--yes")["change"]) == [case.top]
        finished.set()
    assert case.contents() == saved


def test_the_acl_is_restored_before_the_data(case):
    case.do(ops.create(case.top, b"secret", [ANN]))
    saved = case.mark()
    case.do(ops.set_data(case.top, b"public"), ops.set_acl(case.top, ops.OPEN_ACL))
    seen = []
    with relay(case.server, lambda *_: seen.append(case.contents()[case.top])) as address:
        result = case.restore("--yes", *AS_ANN, into=address).ok()
    assert case.contents() == saved and (b"secret", ops.OPEN_ACL) not in seen
    assert "digest:ann:x" in result.text and ANN.id not in result.output


def test_a_missing_permission_stops_the_restore_before_any_change(case):
    guarded = f"{case.top}/guarded"
    case.do(ops.create(case.top, b"old"), ops.create(guarded, acl=[*READ_ONLY, ANN]), ops.create(f"{guarded}/a"))
    saved = case.mark()
    assert case.json()["status"] == "unchanged", "a hidden password hash is no difference"
    case.do(ops.set_data(case.top, b"new"), ops.delete(f"{guarded}/a"))
    damaged = case.contents()

    for flags in (["--dry-run"], ["--yes", "--auth", "digest:ann:wrong"]):
        result = case.restore(*flags)
        assert result.code == 1 and f"{guarded}: NoAuth: the restore needs CREATE" in result.errors
        assert "--auth" in result.errors and case.contents() == damaged
    assert case.json("--yes", *AS_SUPER)["atomic"]
    assert case.contents() == saved


def test_the_question_decides_and_a_change_during_it_is_not_overwritten(case):
    znode = f"{case.top}/a"
    case.do(ops.create(case.top), ops.create(znode, b"old"))
    saved = case.mark()
    again = [ops.delete(znode), ops.create(znode, b"new")]
    case.do(*again)
    damaged = case.contents()

    with question(case) as answer:
        assert answer("")[0] == 1
    with question(case) as answer:
        case.do(*again)  # The version is 0 again.
        code, text = answer("y")
    assert code == 1 and f"{znode}: another client has changed it" in text
    assert case.contents() == damaged
    with question(case) as answer:
        assert answer("yes")[0] == 0
    assert case.contents() == saved


def test_a_concurrent_write_fails_the_whole_transaction(case):
    case.do(ops.create(case.top, b"old"), ops.create(f"{case.top}/a"))
    case.mark()
    case.do(ops.set_data(case.top, b"new"), ops.delete(f"{case.top}/a"))

    def interfere(op, body):
        if is_write(op, body):
            case.do(ops.set_data(case.top, b"newest"))

    with relay(case.server, interfere) as address:
        result = case.restore("--yes", "-o", "json", into=address)
    assert (result.code, result.json["status"]) == (1, "refused")
    assert [(it["path"], it["cause"]) for it in result.json["problems"]] == [(case.top, "concurrent_change")]
    assert case.contents() == {case.top: (b"newest", ops.OPEN_ACL)}


def test_a_large_restore_continues_after_a_lost_connection(case):
    case.fill(1500, b"x" * 1000)
    case.do(ops.set_acl(case.top, READ_ONLY))
    saved = case.mark()
    case.delete_all()
    writes = []

    def lose_second_write(op, body):
        if is_write(op, body):
            writes.append(len(body))
        return is_write(op, body) and len(writes) == 2

    with relay(case.server, lose_second_write) as address:
        result = case.restore("--yes", into=address).ok()
    assert "not atomic" in result.text and "and 1,481 more" in result.text and "Reconnecting" in result.errors
    assert case.contents() == saved and max(writes) <= 512 << 10
    assert next_number(case.client, case.top) == 1500


def test_servers_with_lower_limits_and_without_ttls(case, tmp_path):
    case.fill(100, b"x" * 1000)
    case.do(ops.create_ttl(f"{case.top}/ttl", 3_600_000))
    saved = case.mark()
    other = target(tmp_path, flags=["-Djute.maxbuffer=50000"], extendedTypesEnabled="false")
    report = case.json("--yes", into=other.address)
    assert report["kinds"] == [{"path": f"{case.top}/ttl", "backup": "ttl", "live": "persistent"}]
    with as_super(other) as client:
        assert contents(client, case.top) == saved and not report["atomic"]


def test_the_whole_tree_goes_into_another_ensemble_with_a_warning(backup, tmp_path):
    old = backup.ensemble(tmp_path / "old", SUPER)
    case = Case(backup, old.leader())
    case.do(ops.create(case.top, b"data"), ops.create("/zookeeper/quota/old"))
    saved = case.mark()
    words = [*case.words("unused", "/")[3:], "--timeline", 1]
    old.kill_all()

    new = Ensemble(["oxkeeper"] * 3, tmp_path / "new", SUPER).start()
    with as_super(new[0]) as client:
        client.call(*ops.create("/zookeeper/quota/new")).ok()
        system = contents(client, "/zookeeper")
        result = backup.run("restore", "--into", new.hosts, *words, "--yes", "--delete-extra", "-o", "json").ok()
        client.call(*ops.sync()).ok()
        assert (contents(client, case.top), contents(client, "/zookeeper")) == (saved, system)
    ids = result.json["backup_ensemble_id"], result.json["live_ensemble_id"]
    assert "another ensemble" in result.errors and ids[0] != ids[1] and all(it in result.errors for it in ids)


@pytest.mark.slow(only="apache")
@pytest.mark.parametrize("server_kind", ["oxkeeper", "apache"])
def test_kinds_acls_and_counters_survive(case, server_kind, request, tmp_path):
    top = case.top
    case.do(ops.create(top, None, READ_ONLY), ops.create(f"{top}/ann", b"a", [ANN]), ops.create(f"{top}/ann/b", b""))
    case.do(ops.create_container(f"{top}/container"), ops.create_ttl(f"{top}/ttl", 3_600_000))
    numbered = case.do(*[ops.create(f"{top}/container/n-", flags=ops.SEQUENTIAL)] * 8)
    case.do(*map(ops.delete, numbered[1:]), ops.create(f"{top}/large", b"x" * 1_000_000))
    saved = case.mark()
    other = target(tmp_path, request.getfixturevalue("apache") if server_kind == "apache" else server_kind)

    report = case.json("--yes", *AS_ANN, into=other.address)
    assert (report["status"], report["temporary_acls"], report["kinds"]) == ("restored", [top], [])
    with as_super(other) as client:
        assert contents(client, top) == saved
        client.call(*ops.set_data(top, b"new")).ok()
        refused = case.restore("--dry-run", *AS_ANN, into=other.address)
        assert refused.code == 1 and f"{top}: NoAuth: the restore needs WRITE" in refused.errors
        client.call(*ops.set_acl(f"{top}/ann", ops.OPEN_ACL)).ok()
        assert paths(case.json("--yes", *AS_SUPER, into=other.address)["change"]) == [top, f"{top}/ann"]
        assert contents(client, top) == saved
        assert next_number(client, f"{top}/container") == 8

    # Clients cannot see the kind of a znode, but the server's files have it.
    other.stop()
    exported = {
        it["path"]: it for it in map(json.loads, oxkeeper("snapshot", "export", other.data).ok().text.splitlines())
    }
    assert (exported[f"{top}/container"]["kind"], exported[f"{top}/ttl"]["ttl_ms"]) == ("container", 3_600_000)
