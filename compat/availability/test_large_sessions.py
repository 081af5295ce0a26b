"""A session with very many ephemerals ends in steps, and clients still see one atomic change."""

import pytest

from compat.support import rawclient
from compat.support.bulk import create_many, name
from compat.support.checks import PATIENT
from compat.support.disk import CLOSE_SESSION, log_files, log_records
from compat.support.harness import Ensemble, standalone, unavailable, until
from compat.support.rawclient import ops
from compat.support.rawclient.client import connect_request, frame
from compat.support.servers import APACHE, LIMIT_S, connect, leader_of, start_led_by_last

#: Ephemerals below each of the two parents. Together they are more than one transaction deletes.
COUNT = 8000
PARENTS = ("/a", "/b")
NO_SNAPSHOTS = {"snapCount": 1_000_000}


def large_session(server):
    owner = connect(server)
    for parent in PARENTS:
        owner.call(*ops.create(parent)).ok()
        create_many(owner, COUNT, ops.create(f"{parent}/########", flags=ops.EPHEMERAL))
    return owner


def children(client):
    return [client.call(*ops.exists(parent), timeout=LIMIT_S).ok().numChildren for parent in PARENTS]


def wait_until_gone(readers):
    """No reader may see a part of the ephemerals, nor any of them after it has seen some gone."""
    seen = [[] for _ in readers]

    def are_gone():
        for counts, reader in zip(seen, readers, strict=True):
            counts += children(reader)
        return not any(counts[-1] for counts in seen)

    until(are_gone, LIMIT_S, "the ephemerals are deleted")
    for counts in seen:
        assert set(counts) <= {0, COUNT} and counts == sorted(counts, reverse=True), counts


def records(server):
    return [record for path in log_files(server.data) for record in log_records(path)]


def truncate(server, kept):
    (log,) = log_files(server.data)
    log.write_bytes(log.read_bytes()[: 16 + sum(13 + len(payload) for _, _, payload in kept)])
    (log.parent / "acknowledged").unlink()


@pytest.mark.parametrize("kill_leader", [False, True])
def test_all_members_show_one_atomic_change(tmp_path, kill_leader):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, {**PATIENT, **NO_SNAPSHOTS}).start(LIMIT_S)
    leader = leader_of(group)
    followers = [server for server in group if server is not leader]
    owner, last = large_session(followers[0]), f"/b/{name(COUNT - 1)}"
    readers = [connect(server) for server in (followers if kill_leader else group)]
    for reader in readers:
        reader.call(*ops.sync()).ok()
        reader.call(*ops.add_watch(last)).ok()
    owner.send_raw(rawclient.client.request(*ops.close_session(), 1))
    for server in followers:
        until(lambda server=server: int(server.metrics()["zk_ephemerals_count"]) < 2 * COUNT, LIMIT_S, "deletes begin")
    if kill_leader:
        leader.kill()
        readers = [connect(server) for server in followers]
    else:
        # This znode is deleted last, but it counts as gone already.
        readers[0].call(*ops.create(last), timeout=LIMIT_S).ok()
        readers[0].call(*ops.delete(last)).ok()
        for reader in readers:
            reader.call(*ops.sync()).ok()
            events = [event.type for event in reader.take_events()]
            assert events == [ops.NODE_DELETED, ops.NODE_CREATED, ops.NODE_DELETED]
    assert [children(reader) for reader in readers] == [[0, 0]] * len(readers)
    assert [server.metrics()["zk_digest_mismatches_count"] for server in followers] == ["0", "0"]
    assert "ephemeral znodes of a session in steps" in leader.log_text()


def test_the_close_is_answered_when_all_ephemerals_are_deleted(tmp_path):
    server = standalone("oxkeeper", tmp_path, **NO_SNAPSHOTS).start().wait_serving(LIMIT_S)
    owner, reader = large_session(server), connect(server)
    owner.send_raw(rawclient.client.request(*ops.close_session(), 1))
    wait_until_gone([reader])
    other = connect(server)
    create_many(other, 2 * COUNT, ops.create("/a/########", flags=ops.EPHEMERAL))
    zxid = other.call(*ops.close_session(), timeout=LIMIT_S).zxid
    assert server.metrics()["zk_ephemerals_count"] == "0"
    assert records(server)[-1][:2] == (zxid, CLOSE_SESSION)


def test_a_member_neither_waits_for_nor_resumes_a_session_that_an_apache_leader_keeps(tmp_path):
    if reason := unavailable(APACHE):
        pytest.skip(reason)
    # The long tick keeps Apache ZooKeeper from expiring the session during the test.
    group = Ensemble(
        ["oxkeeper"] * 2,
        tmp_path,
        {**NO_SNAPSHOTS, "tickTime": 36_000_000, "minSessionTimeout": 4000, "initLimit": 2, "syncLimit": 2},
    )
    owner = large_session(leader_of(group.start(LIMIT_S)))
    owner.call(*ops.close_session(), timeout=LIMIT_S).ok()
    for server in group:
        server.kill()
    kept = records(group[0])[:-3]
    for server in group:
        truncate(server, kept)
    group[1].kind = APACHE
    assert leader_of(group.start(LIMIT_S)) is group[1]
    assert 0 < sum(children(connect(group[0]))) < 2 * COUNT
    with rawclient.Client(("127.0.0.1", group[0].client_port), LIMIT_S) as again:
        again.send_raw(frame(connect_request(60_000, session=owner.session, passwd=owner.passwd)))
        again.read_handshake()
        assert again.session == 0


@pytest.mark.parametrize("successor", ["oxkeeper", APACHE])
def test_a_close_that_a_crash_has_interrupted_is_finished(tmp_path, successor):
    if reason := unavailable(successor):
        pytest.skip(reason)
    server = standalone("oxkeeper", tmp_path, **NO_SNAPSHOTS).start().wait_serving(LIMIT_S)
    owner = large_session(server)
    owner.call(*ops.close_session(), timeout=LIMIT_S).ok()
    server.kill()
    # The log is truncated to what it was before the last two steps and the closeSession.
    truncate(server, records(server)[:-3])
    server.kind = successor
    reader = connect(server.start().wait_serving(LIMIT_S))
    if successor == APACHE:
        until(lambda: children(reader) == [0, 0], LIMIT_S, "Apache ZooKeeper expires the session")
    assert children(reader) == [0, 0]
    assert server.metrics()["zk_digest_mismatches_count"] == "0"
    until(lambda: CLOSE_SESSION in [op for _, op, _ in records(server)], LIMIT_S, "the session is closed")


@pytest.mark.slow
def test_closes_that_take_turns_keep_the_order_that_an_apache_follower_needs(tmp_path):
    if reason := unavailable(APACHE):
        pytest.skip(reason)
    group = start_led_by_last(Ensemble([APACHE, "oxkeeper", "oxkeeper"], tmp_path, {**PATIENT, **NO_SNAPSHOTS}))
    writers = [connect(server) for server in group]
    for index, writer in enumerate(writers):
        writer.call(*ops.create(f"/writer{index}")).ok()
    owners = [connect(server) for _ in range(10) for server in group]
    for index, owner in enumerate(owners):
        owner.call(*ops.create(f"/owner{index}")).ok()
        # Two such closes in flight make the next one wait.
        create_many(owner, 700, ops.create(f"/owner{index}/########", flags=ops.EPHEMERAL))
    closes = []
    for owner in owners:
        closes.append(owner.send(*ops.close_session()))
        for index, writer in enumerate(writers):
            writer.send_all([ops.set_data(f"/writer{index}"), ops.get_data(f"/writer{index}")])
    for owner, xid in zip(owners, closes, strict=True):
        owner.reply(xid, LIMIT_S).ok()
    for server, writer in zip(group, writers, strict=True):
        versions = [(writer.recv(LIMIT_S).ok().version, writer.recv(LIMIT_S).ok()[1].version) for _ in owners]
        assert versions == [(version, version) for version in range(1, len(owners) + 1)]
        writer.call(*ops.sync()).ok()
        metrics = server.metrics()
        assert (metrics["zk_ephemerals_count"], metrics["zk_digest_mismatches_count"]) == ("0", "0")
