"""A session does not expire while its client can believe that it is connected. All servers have the default timing."""

import contextlib
import time

import pytest

from compat.availability.short_sessions import ShortSession
from compat.support import harness, links, rawclient
from compat.support.rawclient import ops
from compat.support.servers import (
    LIMIT_S,
    PRODUCTION,
    SHORT_SESSION_S,
    connect,
    epoch,
    leader_of,
    production,
    slow_disk,
)

TICK_S = PRODUCTION["tickTime"] / 1000
SYNC_LIMIT_S = PRODUCTION["syncLimit"] * TICK_S


def with_observer(directory):
    group = production("oxkeeper", directory, members=4)
    group[3].role = "observer"
    return group


def lock_holder(server):
    client = rawclient.Client.connect(("127.0.0.1", server.client_port), timeout_ms=1000 * SHORT_SESSION_S)
    client.call(*ops.create("/lock", flags=ops.EPHEMERAL)).ok()
    return client


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["stopped", "cut off", "stopped, and its successor killed"])
def test_after_a_silent_leader_no_session_expires_earlier_than_on_apache(fault, tmp_path):
    group = production("oxkeeper", tmp_path, members=5)
    with links.between(group) as proxies:
        leader, others = leader_of(group.start(LIMIT_S)), group.followers()
        with lock_holder(leader):
            began = time.monotonic()
            proxies.cut_off(leader) if fault == "cut off" else leader.pause()
            if "successor" in fault:
                successor = leader_of(others)
                for server in others:
                    connect(server).close()
                successor.kill()
            with connect(leader_of(others)) as rival:
                assert time.monotonic() - began < SYNC_LIMIT_S / 2, "writes must not wait for syncLimit"
                rival.call(*ops.exists("/lock", watch=True)).ok()
                assert rival.wait_event(2 * SYNC_LIMIT_S + SHORT_SESSION_S).type == ops.NODE_DELETED
    # Apache ZooKeeper's followers count syncLimit from the last packet, which is the create just before the fault.
    assert time.monotonic() - began > SYNC_LIMIT_S + SHORT_SESSION_S - 0.2


def check_clients_move_in_time(home, refuge, cut):
    """The idle client has just pinged at the cut, so the leader's last news of it is as old as it can be."""
    with ShortSession([home, refuge]) as idle, ShortSession([home, refuge], is_busy=True) as busy:
        idle.wait_for_reply()
        idle.wait_for_reply()
        assert (idle.disconnects, busy.disconnects) == (0, 0)
        cut()
        harness.until(lambda: idle.disconnects and busy.disconnects, SHORT_SESSION_S, "both clients are disconnected")
        for session in (idle, busy):
            session.wait_for_reply()
        with connect(refuge) as witness:
            for session in (idle, busy):
                assert (session.disconnects, session.expiries) == (1, 0)
                witness.call(*ops.exists(session.path)).ok()


every_way = pytest.mark.parametrize("way", ["both", "incoming", "outgoing"])


@pytest.mark.slow(but="follower-both")
@every_way
@pytest.mark.parametrize("role", ["follower", "observer", "leader"])
def test_clients_of_a_member_that_is_cut_off_move_and_keep_their_sessions(role, way, tmp_path):
    group = with_observer(tmp_path)
    with links.between(group) as proxies:
        leader, (follower, refuge) = leader_of(group.start(LIMIT_S)), group.followers()
        home = {"follower": follower, "observer": group[3], "leader": leader}[role]
        check_clients_move_in_time(home, refuge, lambda: proxies.cut(links.around(group, [home], way)))


@pytest.mark.slow
def test_clients_of_a_follower_that_is_cut_off_with_its_leader_move_and_keep_their_sessions(tmp_path):
    group = production("oxkeeper", tmp_path, members=5)
    with links.between(group) as proxies:
        leader, (home, refuge, *_) = leader_of(group.start(LIMIT_S)), group.followers()
        check_clients_move_in_time(home, refuge, lambda: proxies.cut(links.around(group, [leader, home])))


@pytest.mark.slow
@every_way
@pytest.mark.parametrize("side", ["observer", "observer and master"])
def test_clients_behind_an_observer_master_move_and_keep_their_sessions(side, way, tmp_path):
    group = with_observer(tmp_path)
    observer, proxies, routes = group[3], links.between(group), {}
    for voter in group[:3]:
        voter.settings["observerMasterPort"] = port = harness.free_port()
        routes[voter] = links.Route(port, (observer.sid, voter.sid))
    proxies.routes += routes.values()
    with proxies:
        for voter in routes:
            voter.start()
        master, refuge = group.wait_serving(LIMIT_S).followers()
        # All members have one host, so this port leads to the same master whichever one the observer chooses.
        observer.settings["observerMasterPort"] = routes[master].port
        observer.start().wait_serving(LIMIT_S)
        assert master.metrics()["zk_synced_observers"] == "1"
        directions = links.around(group, [observer] if side == "observer" else [observer, master], way)
        check_clients_move_in_time(observer, refuge, lambda: proxies.cut(directions))


@pytest.mark.slow
@pytest.mark.parametrize("role", ["follower", "observer", "leader", "all"])
def test_a_stalled_disk_disconnects_nobody(role, tmp_path):
    group = with_observer(tmp_path)
    disks = {server: slow_disk(server) for server in group}
    leader = leader_of(group.start(LIMIT_S))
    stalled = {"follower": group.followers()[:1], "observer": group[3:], "leader": [leader], "all": list(group)}[role]
    before = epoch(leader)
    with contextlib.ExitStack() as stack:
        sessions = [stack.enter_context(ShortSession([server], busy)) for server in group for busy in (False, True)]
        for server in stalled:
            disks[server].stall()
        time.sleep((SHORT_SESSION_S + SYNC_LIMIT_S) / 2)
        for server in stalled:
            disks[server].restore()
        for session in sessions:
            session.wait_for_reply()
    assert [(session.closes, session.expiries) for session in sessions] == [(0, 0)] * len(sessions)
    # Replies keep their order, so a client whose write has no quorum gets no answer to its pings and gives up.
    assert not any(session.timeouts for session in sessions if not (session.is_busy and role == "all"))
    assert epoch(leader) == before


@pytest.mark.slow
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_session_is_reported_as_expired_only_after_its_close_is_committed(role, tmp_path):
    """If the close is lost, kazoo's Lock finds the old session's znode in its new session, and takes it for its own."""
    group = production("oxkeeper", tmp_path, {"syncLimit": 30})
    disks = [slow_disk(server) for server in group]
    leader = leader_of(group.start(LIMIT_S))
    address = ("127.0.0.1", (leader if role == "leader" else group.followers()[0]).client_port)
    with connect(leader) as witness, lock_holder(leader) as holder:
        for disk in disks:
            disk.stall()
        time.sleep(2 * SHORT_SESSION_S + TICK_S)
        witness.call(*ops.exists("/lock", watch=True)).ok()
        with contextlib.suppress(rawclient.Closed, TimeoutError), holder.resume(address, wait_s=1) as early:
            assert early.accepted.timeout > 0
        for disk in disks:
            disk.restore()
        assert witness.wait_event(LIMIT_S).type == ops.NODE_DELETED
        with holder.resume(address) as late:
            assert late.accepted.timeout == 0
