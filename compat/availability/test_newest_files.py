"""The newest snapshot and the newest log are a whole history, unless a snapshot was skipped."""

import shutil
import tarfile

from compat.support import harness
from compat.support.checks import PATIENT
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, connect, leader_of

SNAP_COUNT = 200
#: Two snapshots are at least half of `snapCount` apart, so a step never makes a server skip one.
STEP = 40


def counter(file):
    """The counter in a file's name. All files are of the first epoch."""
    return int(file.suffix[1:], 16) & 0xFFFF_FFFF


def newest_files(server):
    """Returns the newest snapshot and log, once that snapshot reaches that log."""

    def newest(prefix):
        return max((server.data / "version-2").glob(f"{prefix}.*"), key=counter)

    def pair():
        snapshot, log = newest("snapshot"), newest("log")
        return (snapshot, log) if counter(log) - 1 <= counter(snapshot) else None

    return harness.until(pair, LIMIT_S, f"the newest snapshot of server {server.sid} reaches its newest log")


def test_the_newest_snapshot_and_log_of_each_role_hold_all_writes(tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 4, tmp_path, PATIENT | {"snapCount": SNAP_COUNT})
    group[3].role = "observer"
    names = [f"n{number}" for number in range(3 * SNAP_COUNT)]
    with connect(leader_of(group.start(LIMIT_S))) as client:
        for first in range(0, len(names), STEP):
            for reply in client.call_all([ops.create(f"/{name}") for name in names[first : first + STEP]]):
                reply.ok()
            for server in group:
                # A member answers a write only after it has applied all earlier writes.
                with connect(server) as writer:
                    writer.call(*ops.set_data("/n0")).ok()
                newest_files(server)
    for server in group:
        copy = harness.standalone("oxkeeper", tmp_path / f"copy{server.sid}")
        (copy.data / "version-2").mkdir(parents=True)
        snapshot, log = newest_files(server)
        assert counter(snapshot) > SNAP_COUNT
        for file in (snapshot, log):
            shutil.copy(file, copy.data / "version-2")
        with connect(copy.start().wait_serving(LIMIT_S)) as client:
            assert set(client.call(*ops.get_children("/")).ok()) == {*names, "zookeeper"}
        copy.stop()


def snapshots(server):
    return sorted((server.data / "version-2").glob("snapshot.*"), key=lambda file: int(file.suffix[1:], 16))


def test_only_the_leader_takes_a_snapshot_at_its_start_and_its_logs_can_replace_it(tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT)
    client = connect(leader_of(group.start(LIMIT_S)))
    last = client.call(*ops.create("/precious")).zxid
    harness.until(lambda: {int(it.srvr()["Zxid"], 16) for it in group} == {last}, LIMIT_S, "all have the write")
    for server in sorted(group, key=lambda server: server.mode() == "leader"):
        server.pause()
    group.kill_all()
    before = {server: snapshots(server) for server in group}
    leader = leader_of(group.start(LIMIT_S))
    harness.until(lambda: snapshots(leader) != before[leader], LIMIT_S, "the leader has a new snapshot")
    newest = snapshots(leader)[-1]
    assert newest.name == f"snapshot.{last:x}"

    followers = group.followers()
    leader.kill()
    newest.write_bytes(newest.read_bytes().replace(b"precious", b"previous"))
    successor = leader_of(followers)
    with connect(leader.start().wait_serving(LIMIT_S)) as reader:
        reader.call(*ops.exists("/precious")).ok()
    harness.until(lambda: snapshots(successor) != before[successor], LIMIT_S, "the next leader has a new snapshot")
    (follower,) = set(followers) - {successor}
    assert snapshots(follower) == before[follower]


def test_dated_archives_among_the_files_do_no_harm(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path, snapCount=20).start().wait_serving(LIMIT_S)
    directory = server.data / "version-2"
    archives = [directory / f"{kind}.202701051200.tar.gz" for kind in ("snapshot", "log")]
    for archive in archives:
        with tarfile.open(archive, "w:gz") as file:
            file.add(directory / "snapshot.0", "snapshot.0")
    for start in range(2):
        with connect(server) as client:
            for number in range(60):
                client.call(*ops.create(f"/n{start}-{number}")).ok()
            assert len(client.call(*ops.get_children("/")).ok()) == 60 * (start + 1) + 1
        server.stop()
        server.start().wait_serving(LIMIT_S)
    assert "ERROR" not in server.log_text() and all(archive.exists() for archive in archives)
