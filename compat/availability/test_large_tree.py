"""A tree that takes most of the memory limit can still be loaded, sent, received and saved."""

import shutil

import pytest

from compat.support import harness, memory_limit
from compat.support import rawclient as wire
from compat.support.measure import memory_mib
from compat.support.servers import LIMIT_S, connect, production, start_led_by_last

pytestmark = [pytest.mark.slow, pytest.mark.limit(900)]
LIMIT_MIB = 256


def with_acl(path):
    return wire.create(path, acl=[*wire.OPEN_ACL, *((1, "digest", f"{path}:{n}") for n in range(8))])


#: The number of znodes in one request, and the request that creates one.
SHAPES = {
    "znodes": (4000, lambda path: wire.create(path, bytes(100))),
    "acls": (1000, with_acl),
    "names": (10, lambda path: wire.create(path + "n" * 50_000)),
    "values": (1, lambda path: wire.create(path, bytes(1_000_000))),
}


@pytest.fixture
def group(tmp_path):
    parent = memory_limit.own_cgroup()
    if parent is None:
        pytest.skip(memory_limit.NEEDS_CGROUP)
    group = production("oxkeeper", tmp_path, {"autopurge.purgeInterval": 1, "initLimit": 60})
    with memory_limit.limited(group, parent, LIMIT_MIB):
        yield group
    for server in group:
        shutil.rmtree(server.data, ignore_errors=True)


def fill(group, shape):
    """Grows the tree until the guard refuses that, at about 70% of the limit, and counts the znodes."""
    (batch, create), count = SHAPES[shape], 0
    with connect(group[2]) as client:
        while (created := client.call(*wire.exists("/")).ok().numChildren - 1) == count:
            client.call(*wire.multi([create(f"/{count + n}") for n in range(batch)]))
            count += batch
    return created


def peak(server):
    """The highest resident memory in MiB, without the program's file, which the kernel can drop."""
    return memory_limit.peak_mebibytes(server) - int(memory_mib(server, "RssFile"))


def assert_whole(group, count):
    for server in group:
        server.wait_serving(3 * LIMIT_S)
        with connect(server) as client:
            assert client.call(*wire.exists("/")).ok().numChildren == count + 1


@pytest.mark.parametrize("shape", SHAPES)
def test_members_restart_and_synchronize(group, shape, summary):
    for server in group:
        server.settings["forceSnapshotSync"] = "true"
    count = fill(start_led_by_last(group), shape)
    tree = int(float(group[0].metrics()["zk_guard_used_bytes"])) >> 20
    peaks = []
    # The first start replays the log, and the last one loads a snapshot.
    for is_emptied in (False, True, False):
        group[0].kill()
        if is_emptied:
            group[0].wipe()
        earlier = len(group[0].log_text())
        group[0].start()
        assert_whole(group, count)
        assert "Getting a snapshot from" in group[0].log_text()[earlier:]
        peaks.append(peak(group[0]))
    summary(f"{shape}: {tree} MiB, peaks of {peaks}, and {peak(group[2])} on the leader")


def test_a_former_leader_truncates_its_history(group, summary):
    count, leader = fill(start_led_by_last(group), "values"), group[2]
    with connect(leader) as client:
        for server in group[:2]:
            server.pause()
        client.send_all([wire.create("/uncommitted")])
        harness.until(lambda: not leader.serving(), LIMIT_S, "the leader gives up")
        group.kill_all()
        client.drop()
    for server in group[:2]:
        server.start()
    # A write in the new epoch would lead to a SNAP.
    group.wait_serving(LIMIT_S)
    leader.start().wait_serving(3 * LIMIT_S)
    assert_whole(group, count)
    assert "Truncating log" in leader.log_text()
    summary(f"TRUNC: a peak of {peak(leader)} MiB")


@pytest.mark.parametrize("force_sync", ["yes", "no"])
def test_snapshots_run_beside_rewrites_and_deletes(group, force_sync, summary):
    for server in group:
        server.settings |= {"snapCount": 300, "forceSync": force_sync}
    count = fill(start_led_by_last(group), "values")
    paths = [f"/{number}" for number in reversed(range(count))]
    group[0].kill()
    group[0].wipe()
    earlier = len(group[0].log_text())
    group[0].start()
    with connect(group[2]) as client:
        for request in [lambda path: wire.set_data(path, bytes(1_000_000))] * 3 + [wire.delete]:
            assert request is not wire.delete or "received UPTODATE" in group[0].log_text()[earlier:]
            for first in range(0, count, 20):
                for xid in client.send_all([request(path) for path in paths[first : first + 20]]):
                    client.reply(xid, LIMIT_S).ok()
    assert_whole(group, 0)
    summary(f"rewrites: peaks of {[peak(server) for server in group]} MiB")
