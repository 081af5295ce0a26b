"""A disk that fills up: with purging on, the writes go on, and with purging off, the reads do."""

import contextlib
import os
import shutil
import subprocess

import pytest

from compat.hostile.limited import small_disk
from compat.support import commands, harness
from compat.support import rawclient as wire
from compat.support.servers import APACHE, LIMIT_S, connect, production

pytestmark = [
    pytest.mark.slow,
    pytest.mark.external("root"),
    pytest.mark.skipif(os.geteuid() != 0, reason="mounting a tmpfs needs root"),
]
PURGING = {"autopurge.purgeInterval": 1}
REFUSED = -8
REFUSALS = "zk_guard_refused_writes_total"


@pytest.fixture
def on_disks(tmp_path):
    with contextlib.ExitStack() as stack:

        def mount(directory, mebibytes):
            directory.mkdir(exist_ok=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mebibytes}m", "tmpfs", directory], check=True)
            stack.callback(subprocess.run, ["umount", "--lazy", directory], check=True)
            return directory

        def make(settings, data, log=None, members=1):
            group = production("oxkeeper", tmp_path, settings, members)
            for server in group:
                mount(server.data, data)
                if log:
                    server.settings["dataLogDir"] = mount(server.directory / "txlog", log)
            stack.callback(group.kill_all)
            return group

        yield make


def start(group):
    for server in group:
        server.start()
    for server in group:
        server.wait_serving(LIMIT_S)


def rewrite(client, count, data, znodes=1):
    """Yields the error code of each write. Ten writes are in flight."""
    for first in range(0, count, 10):
        xids = client.send_all([wire.set_data(f"/{n % znodes}", data) for n in range(first, first + 10)])
        yield from (client.reply(xid, LIMIT_S).err for xid in xids)


def version(server):
    with connect(server) as client:
        client.call(*wire.sync("/")).ok()
        return client.call(*wire.exists("/0")).ok().version


def is_disconnected_by(client, request):
    """Whether the guard closes the connection for this write. A bystander never gets an error."""
    try:
        assert client.call(*request).err != REFUSED
    except wire.Closed:
        return True
    return False


def takes_writes(server):
    with connect(server) as client:
        return not is_disconnected_by(client, wire.set_data("/0"))


def fill_up(path):
    with contextlib.suppress(OSError), path.open("ab", buffering=0) as file:
        while True:
            file.write(bytes(1 << 20))


@pytest.mark.limit(600)
@pytest.mark.parametrize(
    ("members", "data", "log", "znodes", "writes"),
    [(1, 32, None, 1, 200), (3, 64, None, 1, 600), (3, 32, 48, 10, 600), (3, 1024, None, 150, 3000)],
)
def test_rewrites_go_on_for_ever(on_disks, members, data, log, znodes, writes):
    group = on_disks(PURGING, data, log, members)
    start(group)
    with connect(group[0]) as client:
        for number in range(znodes):
            client.call(*wire.create(f"/{number}")).ok()
        assert set(rewrite(client, writes, os.urandom(1_000_000), znodes)) == {wire.OK}
    assert all(server.alive() for server in group)
    group.kill_all()
    start(group)
    assert {version(server) for server in group} == {writes // znodes}


@pytest.mark.parametrize("log", [None, 32])
@pytest.mark.parametrize(("filler", "members"), [("oxkeeper", 1), ("oxkeeper", 3), (APACHE, 1)])
def test_a_server_starts_on_a_disk_that_one_log_has_filled(on_disks, filler, members, log):
    if reason := harness.unavailable(APACHE):
        pytest.skip(reason)
    group = on_disks({**PURGING, "oxkeeper.guard": "off"}, 32, log, members)
    group[0].kind, acknowledged = filler, 0
    start(group)
    with contextlib.suppress(OSError, wire.Closed), connect(group[0]) as client:
        client.call(*wire.create("/0")).ok()
        for error in rewrite(client, 1000, b"some text " * 10_000):
            acknowledged += error == wire.OK
    for server in group:
        server.kill() if server.alive() else server.wait_exit(LIMIT_S)
    assert 200 < acknowledged < 400
    for server in group:
        fill_up(server.settings.get("dataLogDir", server.data) / "foreign")
        server.kind, server.settings["oxkeeper.guard"] = "oxkeeper", "enforce"
    start(group)
    assert version(group[0]) >= acknowledged
    with connect(group[0]) as client:
        last = client.call(*wire.set_data("/0")).ok().version
    group.kill_all()
    for server in group:
        server.kind = APACHE
    start(group)
    assert version(group[0]) == last


@pytest.mark.parametrize("members", [1, 3])
def test_without_purging_writes_are_refused_until_there_is_room(on_disks, members):
    group = on_disks({}, 128, members=members)
    for server in group:
        (server.data / "foreign").write_bytes(bytes(30 << 20))
    start(group)
    with connect(group[0]) as client:
        client.call(*wire.create("/0")).ok()
        errors = []
        assert {version(server) for server in group} == {0}
        files = [file for it in group for kind in ("log", "snapshot") for file in it.data.glob(f"*/{kind}.*")]
        while REFUSED not in errors:
            errors += rewrite(client, 10, bytes(300_000))
    assert all(file.exists() for file in files)
    assert set(errors) == {wire.OK, REFUSED}
    assert min(shutil.disk_usage(server.data).free for server in group) < 32 << 20
    assert {version(server) for server in group} == {errors.count(wire.OK)}
    group.kill_all()
    start(group)
    for server in group:
        (server.data / "foreign").unlink()
    harness.until(lambda: takes_writes(group[0]), LIMIT_S, "writes pass")


@pytest.mark.parametrize("members", [1, 3])
def test_a_disk_that_another_program_fills_serves_reads_and_restarts(on_disks, members):
    group = on_disks(PURGING, 64, members=members)
    start(group)
    with connect(group[0]) as client:
        client.call(*wire.create("/0")).ok()
        for server in group:
            ballast = server.data / "version-2/tmp-ballast"
            harness.until(lambda it=ballast: it.exists() and it.stat().st_size >= 512 << 10, LIMIT_S, "a ballast")
            server.pause()
            fill_up(server.data / "foreign")
            server.resume()
        harness.until(lambda: is_disconnected_by(client, wire.set_data("/0")), LIMIT_S, "writes are stopped")
    before = version(group[0])
    group.kill_all()
    start(group)
    assert version(group[0]) == before
    for server in group:
        (server.data / "foreign").unlink()
    harness.until(lambda: takes_writes(group[0]), LIMIT_S, "writes pass")


def leave_free(server, kibibytes):
    with (server.data / "foreign").open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(server.data).free - (kibibytes << 10))


@contextlib.contextmanager
def lock_holder(server, timeout):
    """Runs `oxkeeper lock` with a command that ends when it has read a line."""
    script = "trap 'echo terminated; exit' TERM; echo started; read line; echo finished"
    words = [harness.binary(), "lock", "-c", server.address, "--session-timeout", timeout, "/l", "--", "sh", "-c"]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen([*words, script], **pipes, text=True, env=commands.environment()) as holder:
        try:
            assert holder.stdout.readline() == "started\n"
            yield holder
        finally:
            holder.kill()


@pytest.mark.parametrize("members", [1, 3])
def test_a_full_disk_takes_no_confirmations_and_the_lock_holder_stops_in_order(on_disks, members):
    group = on_disks({}, 64, members=members)
    start(group)
    member = (group.followers() or group)[0]
    with lock_holder(member, "10s") as holder:
        for server in group:
            leave_free(server, 300)
        holder.wait(40)
        output, errors = holder.communicate()
    assert (holder.returncode, output) == (125, "terminated\n") and "could not be confirmed" in errors, errors
    assert all(server.alive() for server in group)
    with connect(member) as client:
        assert client.call(*wire.get_children("/l")).ok() == []


def test_a_lock_holder_keeps_running_if_the_disks_have_room_again_in_time(on_disks):
    group = on_disks({}, 64, members=3)
    start(group)
    member = group.followers()[0]
    with lock_holder(member, "30s") as holder:
        for server in group:
            leave_free(server, 300)
        harness.until(lambda: float(member.metrics()[REFUSALS]) > 0, 20, "a confirmation is refused")
        for server in group:
            (server.data / "foreign").unlink()
        # Without a new confirmation, the command would be stopped within 15 seconds.
        with pytest.raises(subprocess.TimeoutExpired):
            holder.wait(20)
        output, errors = holder.communicate("\n", timeout=20)
    assert (holder.returncode, output) == (0, "finished\n"), errors


def test_root_does_not_count_on_the_blocks_that_ext4_keeps_for_itself(tmp_path):
    server = production("oxkeeper", tmp_path, {}, 1)[0]
    with small_disk(server, 256), contextlib.ExitStack() as stack:
        leave_free(server, 1024)
        stack.callback(server.start().kill)
        server.wait_serving(LIMIT_S)
        with connect(server) as client:
            harness.until(lambda: is_disconnected_by(client, wire.create("/lock")), 20, "locks are stopped")


def test_a_restart_remembers_how_well_the_snapshots_compress(on_disks):
    settings = {**PURGING, "snapshot.compression.method": "gz", "snapCount": 50, "oxkeeper.guard": "off"}
    group = on_disks(settings, 512)
    server, data = group[0], bytes(1_000_000)
    start(group)
    with connect(server) as client:
        for number in range(60):
            client.call(*wire.create(f"/{number}", data)).ok()
        filled = client.call(*wire.exists("/59")).ok().czxid

        def has_later_snapshots():
            client.call(*wire.set_data("/")).ok()
            return sum(int(it.name.split(".")[1], 16) > filled for it in server.data.glob("*/snapshot.*.gz")) > 3

        harness.until(has_later_snapshots, LIMIT_S, "the log of the creates can be purged")
    server.stop()
    commands.oxkeeper("purge", server.data, "-n", 3).ok()
    server.settings["snapCount"] = 100_000
    start(group)
    with connect(server) as client:
        assert set(rewrite(client, 50, data)) == {wire.OK}
    server.stop()
    leave_free(server, 45 << 10)
    server.settings["oxkeeper.guard"] = "enforce"
    start(group)
    with connect(server) as client:
        assert set(rewrite(client, 20, data)) == {wire.OK}
