"""Backups over HTTP: `snapshot` and `restore`."""

import json

import pytest
from kazoo.client import KazooClient
from kazoo.security import make_digest_acl

from compat.admin.servers import ask, ensemble, open_ports, single
from compat.support import harness
from compat.support import rawclient as wire

SUPER = {"Authorization": f"digest {wire.SUPER_PASSWORD.decode()}"}


def tree(server):
    """Paths, data, ACLs and stats of all but what belongs to the server."""
    client = KazooClient(hosts=server.address, auth_data=[("digest", SUPER["Authorization"].split()[1])])
    client.start()
    found, paths = {}, ["/"]
    for path in paths:
        children = sorted(name for name in client.get_children(path) if (path, name) != ("/", "zookeeper"))
        paths += [f"{path.rstrip('/')}/{name}" for name in children]
        if path != "/":
            data, stat = client.get(path)
            found[path] = (data, client.get_acls(path)[0], stat)
    client.stop()
    return found


def fill(server, count, name="n"):
    client = KazooClient(hosts=server.address)
    client.start()
    client.ensure_path("/data")
    for number in range(count):
        client.create(f"/data/{name}{number}", b"x" * number)
    client.create(f"/data/{name}-closed", b"secret", acl=[make_digest_acl("ben", "pw", all=True)])
    client.stop()


@pytest.mark.slow(only=("apache-3.9.7-apache-3.9.7", "apache-3.9.7-oxkeeper"))
@pytest.mark.parametrize("to", ["oxkeeper", "apache-3.9.7"])
@pytest.mark.parametrize("source", ["oxkeeper", "apache-3.9.7"])
def test_a_snapshot_of_either_kind_is_restored_by_the_other(source, to, tmp_path):
    first = single(source, tmp_path / "first")
    fill(first, 50)
    status, headers, snapshot = ask(first, "/commands/snapshot", **SUPER)
    assert (status, int(headers["snapshot_size"])) == (200, len(snapshot))
    assert headers["last_zxid"].startswith("0x")
    before = tree(first)
    second = single(to, tmp_path / "second")
    fill(second, 3, name="other")
    status, _, answer = ask(second, "/commands/restore", snapshot, **SUPER)
    assert status == 200 and json.loads(answer)["error"] is None, answer
    second.wait_serving()
    assert tree(second) == before
    fill(second, 2, name="later")


def test_what_is_restored_at_the_leader_is_what_all_members_have_also_after_a_restart(tmp_path):
    group = ensemble("oxkeeper", tmp_path, observers=1)
    leader = group.leader()
    fill(leader, 50)
    _, _, snapshot = ask(leader, "/commands/snapshot", **SUPER)
    before = tree(leader)
    fill(leader, 20, name="later")
    follower = group.followers()[0]
    status, _, answer = ask(follower, "/commands/restore", snapshot, **SUPER)
    assert status == 500 and "restore at the leader" in json.loads(answer)["error"]
    assert len(tree(follower)) > len(before)
    assert ask(leader, "/commands/restore", snapshot, **SUPER)[0] == 200
    group.wait_serving()
    assert [tree(server) == before for server in group] == [True] * 4
    fill(group.leader(), 5, name="newest")
    after = tree(group.leader())
    group.kill_all()
    group.start()
    assert [tree(server) == after for server in group] == [True] * 4


def test_damaged_snapshots_change_nothing(kind, tmp_path):
    server = single(kind, tmp_path)
    fill(server, 30)
    _, _, snapshot = ask(server, "/commands/snapshot", **SUPER)
    before = tree(server)
    flipped = bytearray(snapshot)
    flipped[len(flipped) // 2] ^= 1
    for wrong in (b"Invalid snapshot data", b"", snapshot[:-200], bytes(flipped)):
        assert ask(server, "/commands/restore", wrong, **SUPER)[0] == 500
    assert tree(server) == before


def test_only_who_has_all_rights_on_the_root_may(kind, tmp_path):
    server = open_ports(harness.standalone(kind, tmp_path))
    server.settings["admin.snapshot.enabled"] = "true"
    server.start().wait_serving()
    root = KazooClient(hosts=server.address, auth_data=[("digest", SUPER["Authorization"].split()[1])])
    root.start()
    root.set_acls("/", [make_digest_acl("ben", "pw", all=True), make_digest_acl("eve", "pw", read=True, write=True)])
    statuses = {
        None: 401,
        "digest eve:pw": 403,
        "nonsense x": 401,
        "digest a b": 401,
        "digest ben:pw": 200,
    }
    for proof, status in statuses.items():
        headers = {"Authorization": proof} if proof else {}
        assert ask(server, "/commands/snapshot?streaming=false", **headers)[0] == status, proof


def test_too_many_restores_and_what_is_switched_off_are_refused(kind, tmp_path):
    for key, status in {"admin.restore.enabled": 503, "serializeLastProcessedZxid.enabled": 500}.items():
        server = open_ports(harness.standalone(kind, tmp_path / key))
        server.settings[key] = "false"
        server.start().wait_serving()
        assert ask(server, "/commands/restore", b"x", **SUPER)[0] == status
        server.stop()


def test_clients_that_are_shed_come_back(tmp_path):
    server = single("oxkeeper", tmp_path)
    clients = [KazooClient(hosts=server.address) for _ in range(8)]
    states = []
    for client in clients:
        client.start()
        client.add_listener(states.append)
    sessions = {client.client_id for client in clients}
    wrong = ask(server, "/commands/shed_connections", b'{"percentage": 101}', **SUPER)
    assert wrong[0] == 400
    status, _, answer = ask(server, "/commands/shed_connections", b'{"percentage": 100}', **SUPER)
    assert (status, json.loads(answer)["connections_shed"]) == (200, 8)
    harness.until(lambda: len(states) >= 16 and all(client.connected for client in clients), 20, "all are back")
    assert {client.client_id for client in clients} == sessions


def test_that_the_root_is_open_is_not_enough_unless_it_was_asked_for(tmp_path):
    anybody = {"Authorization": "digest any:body"}
    server = single("oxkeeper", tmp_path / "guarded")
    for command, data in (("snapshot", None), ("restore", b"x"), ("shed_connections", b"{}")):
        assert ask(server, f"/commands/{command}", data, **anybody)[0] == 403
    server = open_ports(harness.standalone("oxkeeper", tmp_path / "asked"))
    server.settings["admin.snapshot.enabled"] = "true"
    server.start().wait_serving()
    assert ask(server, "/commands/snapshot?streaming=false", **anybody)[0] == 200
