"""A leader that goes silent is replaced long before `syncLimit`, and a silent follower disturbs nobody."""

import time
from pathlib import Path

import pytest

from compat.support import links
from compat.support.checks import LEADER_TIMEOUT, PATIENT, StaleReadCheck, check_a_stopped_leader_stays
from compat.support.commands import oxkeeper
from compat.support.harness import Ensemble, until
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, connect, epoch, leader_of, slow_disk
from compat.support.writers import Writers

either_fault = pytest.mark.parametrize("fault", ["stopped", "cut off"])


@either_fault
def test_a_silent_leader_is_replaced_and_gives_no_stale_answer_after_a_sync(fault, tmp_path):
    """ZOOKEEPER-1675"""
    group = Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT)
    with links.between(group) as proxies, Writers.pinned(group.start(LIMIT_S)) as writers:
        leader = leader_of(group)
        survivors, check = writers.without(leader), StaleReadCheck(leader)
        leader.pause() if fault == "stopped" else proxies.cut_off(leader)
        writers.wait_for_progress(survivors)
        assert [writer.disconnects for writer in survivors] == [0, 0]
        writers.pause()
        check.send(survivors[0].home)
        leader.resume() if fault == "stopped" else proxies.restore()
        assert check.outcome() != "stale"
        writers.resume()
        writers.assert_sound(group)


@either_fault
def test_one_silent_follower_causes_no_election(fault, tmp_path):
    timeout_s = 2
    group = Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT | {LEADER_TIMEOUT: 1000 * timeout_s})
    with links.between(group) as proxies, Writers.pinned(group.start(LIMIT_S)) as writers:
        leader, follower = leader_of(group), group.followers()[-1]
        before, others = epoch(leader), writers.without(follower)
        follower.pause() if fault == "stopped" else proxies.cut_off(follower)
        writers.wait_for_progress(others)
        # An idle ensemble depends on its heartbeats alone.
        writers.pause()
        time.sleep(2 * timeout_s)
        follower.resume() if fault == "stopped" else proxies.restore()
        writers.resume()
        assert [epoch(server) for server in group] == [before] * 3
        assert [writer.disconnects for writer in others] == [0, 0]
        writers.assert_sound(group)


def test_with_a_leader_timeout_of_0_a_stopped_leader_stays(tmp_path):
    check_a_stopped_leader_stays(Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT | {LEADER_TIMEOUT: 0}).start(LIMIT_S))


def written_bytes(server):
    return int(Path(f"/proc/{server.process.pid}/io").read_text().split("wchar:")[1].split()[0])


def test_a_replaced_leader_drops_its_uncommitted_tail_without_copying_its_log(tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT | {"snapCount": 100_000, "preAllocSize": 64})
    with links.between(group) as proxies:
        leader, others = leader_of(group.start(LIMIT_S)), group.followers()
        with connect(leader) as client:
            client.call(*ops.create("/x")).ok()
            for _ in range(20):
                client.call(*ops.set_data("/x", bytes(1_000_000))).ok()
            proxies.cut_off(leader)
            client.send(*ops.create("/tail"))
            leader_of(others)
            before = written_bytes(leader)
            proxies.restore()
            until(lambda: leader.mode() == "follower", LIMIT_S, "the replaced leader follows")
        assert written_bytes(leader) - before < 1_000_000
        assert oxkeeper("log", "set-aside", "list", leader.data, "-o", "json").json["only_tail"]


def test_followers_with_slow_fsyncs_sit_out_a_pause_of_the_leader(tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT | {LEADER_TIMEOUT: 500})
    disks = {server: slow_disk(server) for server in group}
    leader = leader_of(group.start(LIMIT_S))
    before, slow = epoch(leader), group.followers()[0]
    disks[slow].delay(0.2)
    with connect(leader) as client:
        for number in range(5):
            client.call(*ops.create(f"/{number}")).ok()
            time.sleep(0.25)
        leader.pause()
        time.sleep(2)
        leader.resume()
        client.call(*ops.create("/after")).ok()
    assert [epoch(server) for server in group] == [before] * 3


def test_a_sync_waits_for_a_quorum_even_right_after_a_write(tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT | {LEADER_TIMEOUT: 0})
    with links.between(group) as proxies:
        leader = leader_of(group.start(LIMIT_S))
        with connect(leader) as client:
            client.call(*ops.create("/x")).ok()
            proxies.cut_off(leader)
            xid = client.send(*ops.sync())
            with pytest.raises(TimeoutError):
                client.recv(1)
            proxies.restore()
            client.reply(xid, LIMIT_S).ok()


@either_fault
def test_a_replaced_leader_keeps_its_clients_and_its_return_ends_the_expiry_delay(fault, tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT)
    with links.between(group) as proxies, Writers.pinned(group.start(LIMIT_S)) as writers:
        leader, others = leader_of(group), group.followers()
        leader.pause() if fault == "stopped" else proxies.cut_off(leader)
        successor = leader_of(others)
        writers.wait_for_progress(writers.without(leader))

        def is_delayed():
            status = oxkeeper("status", "--connect", f"127.0.0.1:{successor.client_port}", "-o", "json")
            return any("Session expiry is delayed" in hint for hint in status.json["hints"])

        assert is_delayed()
        assert "Session expiry is delayed" in successor.log_text()
        leader.resume() if fault == "stopped" else proxies.restore()
        writers.wait_for_progress(list(writers))
        assert [writer.disconnects for writer in writers] == [0, 0, 0]
        assert not is_delayed()
        writers.assert_sound(group)
