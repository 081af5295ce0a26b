"""A member whose files are damaged rejoins without an operator, and never at the cost of a write."""

import os
import shutil
import subprocess
import time

import pytest

from compat.support import harness
from compat.support.commands import oxkeeper
from compat.support.disk import log_files
from compat.support.harness import until
from compat.support.manual import blocks
from compat.support.rawclient import ops
from compat.support.sessions import connect

LIMIT_S = 60
#: Longer than the periods of the purge, the preparation of epoch files and the check of the files.
IDLE_S = 2.5
EPOCH_FILES = ("acceptedEpoch", "currentEpoch")
#: With these, a server that has no quorum could change its files or show its tree.
BUSY = {"autopurge.purgeInterval": 1, "readonlymode.enabled": "true"}
with_busy_settings = pytest.mark.parametrize("group", [BUSY], ids=["busy"], indirect=True)


def flip(path, offset):
    data = bytearray(path.read_bytes())
    data[offset] ^= 1
    path.write_bytes(data)


def damage_log(server):
    """Damages the first record of the newest log, and removes the snapshots that would cover it."""
    log = log_files(server.data)[-1]
    for snapshot in server.data.glob("version-2/snapshot.*"):
        if int(log.suffix[1:], 16) <= int(snapshot.suffix[1:], 16):
            snapshot.unlink()
    flip(log, 40)


def damage_snapshots(server):
    for snapshot in server.data.glob("version-2/snapshot.*"):
        flip(snapshot, 30)


def damage_epoch(server):
    (server.data / "version-2/acceptedEpoch").write_bytes(b"\0")


def write(server, *names, size=1):
    with connect(server, wait_s=LIMIT_S, retry=True) as client:
        for name in names:
            client.call(*ops.create(f"/{name}", bytes(size))).ok()
        client.close()


def names(server):
    with connect(server.wait_serving(LIMIT_S), wait_s=LIMIT_S, retry=True, sync=True) as client:
        found = set(client.call(*ops.get_children("/")).ok()) - {"zookeeper"}
        client.close()
    return found


def files(server):
    return {path: path.read_bytes() for path in server.data.rglob("*") if path.is_file()}


def status(servers):
    return oxkeeper("status", "--connect", ",".join(it.address for it in servers), "-o", "json").json


def wait_for_problem(servers, kind, text=""):
    def find():
        return [it for it in status(servers)["problems"] if it["kind"] == kind and text in it["text"]]

    return until(find, LIMIT_S, lambda: f"{kind} in {status(servers)}")[0]


def wait_for_member(server):
    until(lambda: server.mode() in ("follower", "leader", "observer"), LIMIT_S, server.log_tail)


def entries(server):
    listed = oxkeeper("log", "set-aside", "list", server.data, "-o", "json").ok()
    return [line for line in listed.text.splitlines() if '"evidence":"damaged"' in line]


@pytest.fixture
def group(tmp_path, request):
    started = harness.Ensemble(["oxkeeper"] * 3, tmp_path, getattr(request, "param", None)).start()
    write(started.leader(), "first")
    for server in started:
        names(server)
    return started


@pytest.mark.parametrize("damage", [damage_log, damage_snapshots, damage_epoch])
def test_a_damaged_member_rejoins_and_keeps_its_old_files(group, damage):
    member, other = group.followers()
    member.kill()
    damage(member)
    old = {path.name: data for path, data in files(member).items()}
    write(group.leader(), "second")
    wait_for_member(member.start(write_config=False))
    assert names(member) == {"first", "second"}

    kept = {path.name.removeprefix("set-aside.1."): path.read_bytes() for path in member.data.glob("*/set-aside.1.*")}
    wanted = [name for name in old if name.startswith(("log.", "snapshot.", "acceptedEpoch", "acknowledged"))]
    assert {name: kept.get(name) for name in wanted} == {name: old[name] for name in wanted}
    shown = ",".join(it.address for it in group)
    until(lambda: "its files were damaged" in " ".join(oxkeeper("status", "--connect", shown).text.split()), 20, "note")
    assert member.metrics()["zk_set_aside_histories"] == "1"

    # It counts again, also after a restart.
    other.kill()
    member.kill()
    wait_for_member(member.start())
    write(member, "third")
    assert len(entries(member)) == 1


@with_busy_settings
def test_a_damaged_member_does_not_elect_one_that_lacks_writes_and_changes_no_file(group):
    leader, (member, late) = group.leader(), group.followers()
    late.kill()
    write(leader, "second")
    group.kill_all()
    damage_log(member)
    before = files(member)
    member.start(write_config=False)
    late.start()
    wait_for_problem([member, late], "damaged-files", log_files(member.data)[-1].name)
    time.sleep(IDLE_S)
    assert not member.serving() and late.mode() in ("", "read-only")
    assert oxkeeper("save", member.config).code != 0
    member.stop()
    assert files(member) == before

    member.start()
    leader.start()
    for server in group:
        wait_for_member(server)
        assert names(server) == {"first", "second"}


def test_a_damaged_majority_waits_until_the_operator_recovers_as_the_manual_says(group):
    group.kill_all()
    survivor, *damaged = group
    damage_log(damaged[0])
    damage_epoch(damaged[1])
    before = [files(server) for server in damaged]
    for server in group:
        server.start(write_config=False)
    wait_for_problem(group, "damaged-majority")
    assert status(group)["situation"] == "damaged-majority"
    time.sleep(IDLE_S)
    assert oxkeeper("log", "verify", damaged[0].data / "version-2").code == 1
    assert [files(server) for server in damaged] == before

    [rename] = blocks("operations.md", "Replacing a member's data")
    for server in damaged:
        server.stop()
        variables = os.environ | {"DATA": str(server.data), "LOGS": str(server.data)}
        subprocess.run(["sh", "-ec", rename], env=variables, check=True, timeout=LIMIT_S)
        server.start()
    oxkeeper("recover", "--yes", survivor.config).ok()
    for server in group:
        wait_for_member(server)
        assert names(server) == {"first"}


def test_a_majority_with_damaged_epoch_files_loses_no_write_by_the_steps_of_the_manual(group):
    leader, (member, late) = group.leader(), group.followers()
    late.kill()
    write(leader, "second")
    group.kill_all()
    for server in (leader, member):
        damage_epoch(server)
        assert "acceptedEpoch: it contains" in " ".join(oxkeeper("check", server.config).text.split())
    for server in group:
        server.start()
    wait_for_problem(group, "damaged-majority")
    unconfirmed = oxkeeper("recover", late.config)
    rows = [line.split() for line in unconfirmed.text.splitlines()]
    assert unconfirmed.code != 0 and [row[-2:] for row in rows if row[2:3] == ["damaged"]] == [["-", "-"]] * 2, rows
    group.kill_all()
    for file in [server.data / "version-2" / name for server in (leader, member) for name in EPOCH_FILES]:
        file.rename(file.with_name(f"old-{file.name}"))
    for server in group:
        server.start()
    assert [names(server) for server in group] == [{"first", "second"}] * 3


def test_a_member_that_has_lost_its_promise_names_the_voter_that_it_waits_for(tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 5, tmp_path, {"initLimit": 1000}).start()
    member, absent = group.followers()[:2]
    member.kill()
    absent.kill()
    damage_epoch(member)
    member.start()
    wait_for_problem(group, "member-not-serving", f"also waits for an answer from server {absent.sid}")
    absent.start()
    wait_for_member(member)


def test_a_damaged_member_keeps_its_files_from_another_ensemble(group):
    group.kill_all()
    member, *others = group
    damage_epoch(member)
    before = files(member)
    for server in others:
        server.wipe()
        server.start()
    write(others[0].wait_serving(LIMIT_S), "other")
    member.start(write_config=False)
    until(lambda: "belongs to another ensemble" in member.log_text(), LIMIT_S, member.log_tail)
    time.sleep(IDLE_S)
    assert not member.serving() and files(member) == before


def test_a_damaged_member_without_an_ensemble_id_rejoins(group):
    member = group.followers()[0]
    member.kill()
    damage_log(member)
    for name in ("voters", "version-2/ensemble"):
        (member.data / name).unlink()
    wait_for_member(member.start())
    assert names(member) == {"first"}


def test_a_damaged_standalone_server_keeps_its_files_from_an_ensemble_that_began_empty(group, tmp_path):
    alone = harness.Server("oxkeeper", tmp_path / "alone").start().wait_serving()
    write(alone, "only-copy")
    alone.kill()
    damage_log(alone)
    member = group.followers()[0]
    member.kill()
    member.wipe()
    shutil.copytree(alone.data / "version-2", member.data / "version-2")
    member.start()
    until(lambda: "began empty" in member.log_text(), LIMIT_S, member.log_tail)
    assert not member.serving() and not entries(member)


@with_busy_settings
def test_empty_members_found_no_ensemble_beside_a_damaged_one(group):
    group.kill_all()
    member, *others = group
    damage_epoch(member)
    (member.data / "version-2/currentEpoch").write_bytes(b"")
    (member.data / "version-2/acknowledged").unlink()
    member.start()
    wait_for_problem([member], "damaged-files")
    for server in others:
        server.wipe()
        server.start()
        # An empty server that has never reached the damaged one would take the ensemble for new.
        until(lambda it=server: f"n.sid:{member.sid}," in it.log_text().rpartition("=== ")[2], LIMIT_S, "a vote")
    time.sleep(IDLE_S)
    assert not any(server.serving() for server in group)


def test_a_member_whose_peers_are_no_quorum_still_refuses_to_start(tmp_path):
    pair = harness.Ensemble(["oxkeeper"] * 2, tmp_path).start()
    pair[0].stop()
    damage_epoch(pair[0])
    assert pair[0].start().wait_exit(LIMIT_S) == 1


def test_a_damaged_list_of_voters_is_written_again(group):
    member = group.followers()[0]
    member.stop()
    (member.data / "voters").write_bytes(b"1\n\xff\x00")
    wait_for_member(member.start())
    assert (member.data / "voters").read_text() == "1\n2\n3\n" and not entries(member)


def test_a_damaged_member_rejoins_an_apache_zookeeper_leader(tmp_path):
    group = harness.Ensemble(["oxkeeper", "apache-3.10.0", "apache-3.10.0"], tmp_path)
    member = group[0]
    for server in group[1:]:
        server.start()
    group.wait_serving(LIMIT_S)
    write(member.start().wait_serving(LIMIT_S), "first")
    member.kill()
    damage_epoch(member)
    assert names(member.start()) == {"first"} and len(entries(member)) == 1

    # Apache ZooKeeper can use the new files.
    member.stop()
    member.kind = "apache-3.10.0"
    assert names(member.start()) == {"first"}


@pytest.mark.external("root")
@pytest.mark.skipif(os.geteuid() != 0, reason="mounting a tmpfs needs root")
def test_a_damaged_member_waits_for_room(tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path).start()
    member = group.followers()[0]
    write(member, *(f"large-{number}" for number in range(8)), size=500_000)
    member.kill()
    damage_epoch(member)
    old = shutil.move(member.data, tmp_path / "old")
    member.data.mkdir()
    size = sum(path.stat().st_size for path in (tmp_path / "old").rglob("*")) + 1_000_000
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", member.data], check=True)
    try:
        shutil.copytree(old, member.data, dirs_exist_ok=True)
        before = {path: data for path, data in files(member).items() if not path.name.startswith("tmp-")}
        member.start(write_config=False)
        wait_for_problem(group, "damaged-files", "no room")
        assert all(path.read_bytes() == data for path, data in before.items()) and not entries(member)
        subprocess.run(["mount", "-o", "remount,size=64m", member.data], check=True)
        assert len(names(member)) == 8
    finally:
        harness.end_all()
        subprocess.run(["umount", "--lazy", member.data], check=True)
