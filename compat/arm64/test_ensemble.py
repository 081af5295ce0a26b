"""One arm64 member, $OXKEEPER_ARM64_BIN, in an ensemble with two x86-64 members."""

import os

import pytest

from compat.support.clients import differences
from compat.support.harness import Ensemble, four_letter_word, until
from compat.support.population import populate, shown
from compat.support.writers import Writers

ARM64 = os.environ.get("OXKEEPER_ARM64_BIN")
#: More than the 500 proposals that a leader keeps in memory, so that an emptied member needs a snapshot.
FAR_BEHIND = 700
#: A member records its digest once in this many transactions.
DIGEST_INTERVAL = 128

pytestmark = [
    pytest.mark.skipif(not ARM64, reason="run these tests with `cargo xtask arm64 ensemble`"),
    pytest.mark.parametrize("arm_leads", [True, False], ids=["arm64 leads", "x86-64 leads"]),
]


def is_arm(server):
    return "os.arch=aarch64" in four_letter_word(server.client_port, "envi", seconds=20)


@pytest.fixture
def group(arm_leads, tmp_path):
    """The last member leads, and the first one has the other processor."""
    # Emulation is slow, and must not cause an election.
    settings = {"tickTime": 2000, "oxkeeper.leaderTimeout": 0, "snapCount": 100, "snapshotSizeFactor": -1}
    group = Ensemble(["oxkeeper"] * 3, tmp_path, settings)
    # The wrapper replaces the first word of the command line.
    group[2 if arm_leads else 0].wrapper = ["sh", "-c", 'shift; exec "$0" "$@"', ARM64]
    group[2].start()
    group[1].start()
    group.wait_serving()
    group[0].start()
    assert group.wait_serving().leader() is group[2]
    assert [is_arm(server) for server in group] == [not arm_leads, False, arm_leads]
    return group


def equal_digest(group, clients):
    """Compares the members' trees, and the digests that they compute after new writes. Returns the last digest."""
    populate(group[0], 9, writes=2 * DIGEST_INTERVAL).close()

    def trees_are_equal():
        first, *others = (shown(clients, server) for server in group)
        return not any(differences(first, other) for other in others)

    def common_digest():
        last = {four_letter_word(server.client_port, "hash").strip().rpartition("\n")[2] for server in group}
        return len(last) == 1 and last.pop()

    until(trees_are_equal, 30, "all members show the same tree")
    digest = until(common_digest, 30, "all members have computed the same digest")
    assert [server.metrics()["zk_digest_mismatches_count"] for server in group] == ["0"] * 3
    return digest


def test_no_write_is_lost_when_the_leader_is_killed(group, clients, summary, request):
    with Writers.roaming(group) as writers:
        writers.wait_for_progress(seconds=60)
        assert group.leader() is group[2]
        group[2].kill()
        writers.wait_for_progress(seconds=60)
        group[2].start()
        group.wait_serving()
        writers.wait_for_progress(seconds=60)
    writers.assert_sound(group)
    summary(f"{request.node.name}: {writers.acknowledged()} writes, digest at 0x{equal_digest(group, clients)}")


def test_an_emptied_member_gets_a_snapshot_from_the_other_processor(group, clients, summary, request):
    member, leader = group[0], group[2]
    session = populate(leader, writes=FAR_BEHIND)
    snapshots = int(leader.metrics()["zk_snap_count"])
    member.kill()
    member.wipe()
    member.start()
    assert group.wait_serving().leader() is leader
    assert int(leader.metrics()["zk_snap_count"]) == snapshots + 1
    resumed = session.resume(("127.0.0.1", member.client_port), timeout_ms=20000)
    assert resumed.session == session.session
    resumed.close()
    summary(f"{request.node.name}: digest at 0x{equal_digest(group, clients)}")
