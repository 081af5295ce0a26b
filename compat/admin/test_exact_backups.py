"""Backups are exact at one zxid, and restores keep every znode on every server."""

import http.client
import json
import struct
import threading
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

import pytest

from compat.admin.servers import ask, ensemble, open_ports, single
from compat.support import harness, sessions
from compat.support import rawclient as wire

SUPER = {"Authorization": f"digest {wire.SUPER_PASSWORD.decode()}"}
BACKUP_EPOCH = 9
connect = partial(sessions.connect, wait_s=60)


def only(user):
    return [wire.ACL(wire.ALL, "digest", wire.digest_id(f"{user}:pw".encode()))]


def children(server, path):
    with connect(server) as client:
        client.call(*wire.sync()).ok()
        return sorted(client.call(*wire.get_children(path)).ok())


def restore(server, backup):
    status, _, answer = ask(server, "/commands/restore", backup, **SUPER)
    return status, json.loads(answer)


def node(path, data=b"", acl=1, owner=0, aversion=0, epoch=BACKUP_EPOCH):
    zxid = epoch << 32 | 5 if epoch else 0
    stat = struct.pack(">qqqqiiiqq", zxid, zxid, 1, 1, 0, 0, aversion, owner, zxid)
    return wire.Out().string(path).buffer(data).long(acl).raw(stat).bytes()


def snapshot_file(nodes):
    """A snapshot without sessions, as an ensemble in epoch BACKUP_EPOCH writes it. ACL 1 is open."""
    built_in = ["", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"]
    tables = wire.Out().int(0).int(1).long(1).int(1).int(wire.ALL).string("world").string("anyone").bytes()
    body = b"ZKSN" + struct.pack(">iq", 2, -1) + tables
    body += b"".join([node(path, acl=-1, epoch=0) for path in built_in] + nodes) + b"\0\0\0\1/"
    file = b""
    for part in (body, struct.pack(">qiq", 0, 2, 0), struct.pack(">q", BACKUP_EPOCH << 32 | 7)):
        file += part
        file += struct.pack(">q", zlib.adler32(file)) + b"\0\0\0\1/"
    return file


def backup_of(names, data=b""):
    return snapshot_file([node("/app")] + [node(f"/app/{name}", data) for name in names])


def parse(file):
    """Znodes as path -> (data, ACL, owner, stat's zxids), sessions, tree digest and the sections."""
    data = wire.In(file[16:])
    sessions = dict(data.vector(lambda item: (item.long(), item.int())))
    acls = dict(data.vector(lambda item: (item.long(), item.vector(wire.read_acl))))
    nodes, digest = {}, 0
    while (path := data.string()) != "/":
        content, acl = data.buffer() or b"", data.long()
        czxid, mzxid, ctime, mtime, *versions, owner, pzxid = struct.unpack(">qqqqiiiqq", data.raw(60))
        nodes[path] = (content, wire.OPEN_ACL if acl == -1 else acls[acl], owner, (czxid, mzxid, pzxid))
        if not path.startswith("/zookeeper/"):
            stat = struct.pack(">qqqqqiiiq", czxid, mzxid, pzxid, ctime, mtime, *versions, owner)
            digest += zlib.crc32(path.encode() + content + stat)
    return nodes, sessions, digest, struct.unpack(">13xq4xq13xq13x", data.rest())


def start(size, directory):
    """A new standalone server or ensemble, as a list of servers."""
    return [single("oxkeeper", directory)] if size == 1 else ensemble("oxkeeper", directory).servers


def leader_of(servers):
    for server in servers:
        server.wait_serving()
    leads = ("leader", "standalone")
    return harness.until(lambda: next((s for s in servers if s.mode() in leads), None), 40, "one server leads")


def restart(servers):
    for server in servers:
        server.kill()
    for server in servers:
        server.start()


@pytest.mark.parametrize("size", [1, 3])
def test_a_restore_into_new_servers_keeps_every_znode_and_continues_above_the_backups_epoch(size, tmp_path):
    names = sorted(f"n{number}" for number in range(200))
    servers = start(size, tmp_path)
    status, answer = restore(leader_of(servers), backup_of(names))
    assert (status, answer["last_zxid"]) == (200, BACKUP_EPOCH << 32 | 7), answer
    epochs = []
    for _ in range(2):
        leader = leader_of(servers)
        assert [children(server, "/app") for server in servers] == [names] * size
        with connect(leader) as client:
            epochs.append(client.call(*wire.set_data("/app", b"x")).ok().mzxid >> 32)
        restart(servers)
    assert min(epochs) > BACKUP_EPOCH


@pytest.mark.slow
def test_a_snapshot_file_under_a_low_name_loses_no_znode_in_later_snapshots(tmp_path):
    server = open_ports(harness.standalone("oxkeeper", tmp_path))
    (server.data / "version-2").mkdir()
    (server.data / "version-2" / "snapshot.1").write_bytes(backup_of(["a", "b"]))
    server.start().wait_serving()
    assert children(server, "/app") == ["a", "b"]
    assert ask(server, "/commands/snapshot?streaming=false", **SUPER)[0] == 200
    restart([server])
    assert children(server.wait_serving(), "/app") == ["a", "b"]


@pytest.mark.slow
def test_a_fuzzy_backup_gives_all_members_the_same_tree_and_opens_no_acl(tmp_path):
    fuzzy = [
        node("/app"),
        node("/app/orphan", owner=0x77),
        node("/app/unknown-acl", acl=2),
        node("/app/opened-acl", acl=-1, aversion=1),
    ]
    servers = start(3, tmp_path)
    status, answer = restore(leader_of(servers), snapshot_file(fuzzy))
    assert status == 200, answer
    with connect(leader_of(servers)) as client:
        client.call(*wire.create("/app/later")).ok()
    for server in servers:
        assert children(server, "/app") == ["later", "opened-acl", "unknown-acl"]
        assert float(server.metrics()["zk_digest_mismatches_count"]) == 0
        with connect(server) as client:
            errors = [client.call(*wire.get_data(f"/app/{name}-acl")).err for name in ("opened", "unknown")]
        assert errors == [wire.NO_AUTH] * 2
    assert (answer["orphaned_ephemerals"], answer["lost_acl_paths"]) == (1, ["/app/unknown-acl", "/app/opened-acl"])
    with connect(servers[0], wire.SUPER_PASSWORD) as client:
        client.call(*wire.set_acl("/app/opened-acl", only("ben"))).ok()


@pytest.mark.slow
def test_a_backup_that_leaves_no_higher_epoch_is_refused(tmp_path):
    server = single("oxkeeper", tmp_path)
    status, answer = restore(server, snapshot_file([node("/app", epoch=0x7FFFFFFF)]))
    assert status == 500 and "no higher epoch" in answer["error"]
    assert children(server, "/") == ["zookeeper"]


@contextmanager
def changing(server):
    """Keeps changing the ACL of /secret, and /first and /last together, and opening sessions."""
    stop = threading.Event()

    def change():
        with connect(server, wire.SUPER_PASSWORD) as client:
            number = 0
            while not stop.is_set():
                number += 1
                both = [wire.set_data(path, b"%d" % number) for path in ("/first", "/last")]
                for reply in client.call_all([wire.set_acl("/secret", only(f"u{number}")), wire.multi(both)]):
                    reply.ok()
                with connect(server) as owner:
                    owner.call(*wire.create(f"/e{number}", flags=wire.EPHEMERAL)).ok()

    with ThreadPoolExecutor(1) as pool:
        changes = pool.submit(change)
        try:
            yield
        finally:
            stop.set()
        changes.result()


@pytest.mark.slow
def test_a_backup_under_writes_is_exact_at_the_zxid_that_it_names(tmp_path):
    server = single("oxkeeper", tmp_path)
    with connect(server) as client:
        filler = [wire.create(f"/filler{number}", bytes(200_000)) for number in range(40)]
        ends = [wire.create("/last"), wire.create("/secret", acl=only("ben"))]
        for reply in client.call_all([wire.create("/first"), *filler, *ends]):
            reply.ok()
    overlapped = 0
    with changing(server):
        for _ in range(50):
            status, headers, file = ask(server, "/commands/snapshot", **SUPER)
            assert status == 200
            zxid = int(headers["last_zxid"], 16)
            overlapped += int(server.srvr()["Zxid"], 16) > zxid + 5
            nodes, sessions, digest, sections = parse(file)
            assert [entry.scheme for entry in nodes["/secret"][1]] == ["digest"]
            assert nodes["/first"][0] == nodes["/last"][0]
            assert {owner for _, _, owner, _ in nodes.values()} <= {0, *sessions}
            assert max(max(zxids) for *_, zxids in nodes.values()) <= zxid
            assert sections == (zxid, digest, zxid)
            assert (server.data / "version-2" / f"snapshot.{zxid:x}").exists()
            if overlapped == 3:
                break
    assert overlapped == 3


def begin_upload(server, backup, sent):
    """Starts a restore request and sends the first `sent` bytes of its body."""
    connection = http.client.HTTPConnection("127.0.0.1", server.settings["admin.serverPort"], timeout=60)
    connection.request("POST", "/commands/restore", backup[:sent], {**SUPER, "Content-Length": len(backup)})
    return connection


@pytest.mark.slow
def test_a_restore_is_refused_while_another_one_is_in_progress(tmp_path):
    server = single("oxkeeper", tmp_path)
    first, second = backup_of(["first"]), backup_of([f"n{number}" for number in range(20)], bytes(500_000))
    upload = begin_upload(server, first, 20)
    # The AdminServer has one thread, so it has taken the upload when it answers a later request.
    ask(server, "/commands/ruok")
    status, answer = restore(server, second)
    assert status == 409 and "another restore is in progress" in answer["error"]
    upload.send(first[20:])
    assert upload.getresponse().status == 200
    assert children(server, "/app") == ["first"]


@pytest.mark.slow
def test_restores_whose_clients_go_away_do_not_disturb_the_next_one(tmp_path):
    server = single("oxkeeper", tmp_path)
    abandoned = backup_of([f"n{number}" for number in range(10)], bytes(200_000))
    for number, sent in enumerate([20, len(abandoned), len(abandoned)]):
        upload = begin_upload(server, abandoned, sent)
        ask(server, "/commands/ruok")
        upload.close()
        backup = backup_of([f"kept{number}"])
        status = harness.until(lambda b=backup: {restore(server, b)[0]} - {409}, 60, "the next restore is taken")
        assert status == {200}
        assert children(server, "/app") == [f"kept{number}"]


@pytest.mark.slow
def test_an_observer_without_a_log_starts_again_after_a_backup(tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 4, tmp_path, {"syncEnabled": "false"})
    observer = open_ports(group[3])
    observer.role = "observer"
    group.start()
    with connect(observer) as client:
        client.call(*wire.create("/before")).ok()
    status, _, file = ask(observer, "/commands/snapshot", **SUPER)
    assert status == 200 and "/before" in parse(file)[0]
    observer.stop()
    with connect(group.leader()) as client:
        client.call(*wire.create("/meanwhile")).ok()
    assert children(observer.start().wait_serving(), "/") == ["before", "meanwhile", "zookeeper"]


@pytest.mark.slow
def test_a_member_without_a_quorum_takes_no_backup(tmp_path):
    """After a restart its tree may hold transactions that were never committed."""
    group = ensemble("oxkeeper", tmp_path)
    with connect(group.leader()) as client:
        client.call(*wire.create("/before")).ok()
    alone = group.leader()
    for server in group:
        if server is not alone:
            server.stop()
    harness.until(lambda: ask(alone, "/readyz")[0] == 503, 60, "the leader steps down")
    status, _, answer = ask(alone, "/commands/snapshot", **SUPER)
    assert status == 500 and "quorum" in json.loads(answer)["error"]


@pytest.mark.slow
def test_a_member_in_read_only_mode_takes_no_backup(tmp_path):
    """It serves readers, but no quorum vouches for its tree."""
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path)
    for server in group:
        open_ports(server).jvm_flags.append("-Dreadonlymode.enabled=true")
    group.start()
    alone, *others = group
    with connect(alone) as client:
        client.call(*wire.create("/before")).ok()
    status, _, file = ask(alone, "/commands/snapshot", **SUPER)
    assert status == 200 and "/before" in parse(file)[0], "with a quorum, the same request succeeds"

    for server in others:
        server.kill()
    harness.until(lambda: alone.mode() == "read-only", 60, "the member is read-only")
    status, _, reason = ask(alone, "/readyz")
    assert status == 503 and reason.startswith(b"not ready: no quorum: this server is looking for a leader")
    status, headers, answer = ask(alone, "/commands/snapshot", **SUPER)
    assert status == 500 and "has no quorum" in json.loads(answer)["error"]
    assert "last_zxid" not in headers
    assert alone.mode() == "read-only", "it served readers all the while"
    assert alone.metrics()["zk_snapshot_error_count"] == "1"
