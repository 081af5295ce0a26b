"""A member keeps its clients through an election, and disconnects them if no leader is found."""

import pytest

from compat.support import links
from compat.support.checks import HOLD_TIME, PATIENT
from compat.support.harness import Ensemble, until
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, connect, epoch, leader_of
from compat.support.writers import Writers


class Watcher:
    """A client with an ephemeral znode and one watch of each sort."""

    def __init__(self, server, root):
        self.client, self.root = connect(server), root
        requests = [
            ops.create(root),
            ops.create(f"{root}/ephemeral", flags=ops.EPHEMERAL),
            ops.get_data(root, watch=True),
            ops.get_children(root, watch=True),
            ops.add_watch(f"{root}/persistent"),
        ]
        for reply in self.client.call_all(requests):
            reply.ok()
        assert self.client.call(*ops.exists(f"{root}/new", watch=True)).err == ops.NO_NODE

    def check(self, other_server):
        """The first connection still works, and each watch fires once, for changes made on `other_server`."""
        root = self.root
        with self.client, connect(other_server) as other:
            for change in (ops.set_data(root), ops.create(f"{root}/new"), ops.create(f"{root}/persistent")):
                other.call(*change).ok()
            self.client.call(*ops.sync()).ok()
            assert self.client.call(*ops.exists(f"{root}/ephemeral")).ok().ephemeralOwner == self.client.session
            assert sorted((event.path, event.type) for event in self.client.take_events()) == [
                (root, ops.NODE_DATA_CHANGED),
                (root, ops.NODE_CHILDREN_CHANGED),
                (f"{root}/new", ops.NODE_CREATED),
                (f"{root}/persistent", ops.NODE_CREATED),
            ]


def test_clients_of_surviving_members_keep_their_connections_and_watches(tmp_path):
    group = Ensemble(["oxkeeper"] * 4, tmp_path, PATIENT)
    group[3].role = "observer"
    with Writers.pinned(group.start(LIMIT_S)) as writers:
        for number in range(3):
            leader = leader_of(group)
            survivors = writers.without(leader)
            watchers = [Watcher(writer.home, f"/watched-{number}-{writer.home.sid}") for writer in survivors]
            disconnects = [writer.disconnects for writer in survivors]
            leader.kill()
            successor = leader_of(group)
            writers.wait_for_progress(survivors)
            assert [writer.disconnects for writer in survivors] == disconnects
            for watcher in watchers:
                watcher.check(successor)
            writers.pause()
            leader.start().wait_serving(LIMIT_S)
            writers.resume()
    writers.assert_sound(group)


def test_requests_that_arrive_during_an_election_are_answered_in_order_after_it(tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT).start(LIMIT_S)
    leader, (home, other) = leader_of(group), group.followers()
    with connect(home) as client:
        client.call(*ops.create("/x", b"old")).ok()
        # No election can end while the only other voter is stopped.
        other.pause()
        leader.kill()
        xids = client.send_all([ops.set_data("/x", b"new"), ops.get_data("/x"), ops.sync(), ops.delete("/x", 1)])
        with pytest.raises(TimeoutError):
            client.recv(0.5)
        other.resume()
        replies = [client.recv() for _ in xids]
    assert [(reply.xid, reply.err) for reply in replies] == [(xid, ops.OK) for xid in xids]
    assert replies[1].value[0] == b"new"


def test_the_end_of_the_zxid_counter_disconnects_nobody(tmp_path):
    settings = PATIENT | {"oxkeeper.testingonly.lastZxidCounter": 500}
    group = Ensemble(["oxkeeper"] * 3, tmp_path, settings).start(LIMIT_S)
    watchers = [Watcher(server, f"/watched-{server.sid}") for server in group]
    first = epoch(group[0])
    with Writers.pinned(group) as writers:
        until(lambda: writers.acknowledged() > 2000, LIMIT_S, "the writes need five epochs")
    assert epoch(group[0]) >= first + 3
    assert [writer.disconnects for writer in writers] == [0] * 3
    for watcher in watchers:
        watcher.check(group[0])
    writers.assert_sound(group)


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_member_without_a_quorum_disconnects_its_clients_after_the_hold_time(role, tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT | {HOLD_TIME: 500}).start(LIMIT_S)
    home = leader_of(group) if role == "leader" else group.followers()[0]
    with connect(home) as client:
        for server in group:
            if server is not home:
                server.kill()
        client.send(*ops.create("/never"))
        # Half of the session timeout: the connection is not closed for being idle.
        assert client.until_closed(30) == []


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_no_hold_time_lets_a_member_that_is_cut_off_keep_its_clients_for_long(role, tmp_path):
    """Lock recipes need the disconnect after `syncLimit`, which is 3 s here."""
    group = Ensemble(["oxkeeper"] * 3, tmp_path, {HOLD_TIME: 50_000})
    with links.between(group) as proxies:
        leader = leader_of(group.start(LIMIT_S))
        home = leader if role == "leader" else group.followers()[0]
        with connect(home) as client:
            proxies.cut_off(home)
            assert client.until_closed(15) == []


def test_with_a_hold_time_of_0_an_election_disconnects_all_clients(tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT | {HOLD_TIME: 0}).start(LIMIT_S)
    with Writers.pinned(group) as writers:
        leader = leader_of(group)
        leader.kill()
        leader_of(group)
        writers.wait_for_progress(writers.without(leader))
    assert all(writer.disconnects and not writer.expired for writer in writers)
    writers.assert_sound(group.running())
