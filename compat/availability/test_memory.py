"""Members stay within their memory limit, however much one of them misses."""

import contextlib
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from compat.support import memory_limit
from compat.support import rawclient as wire
from compat.support.commands import oxkeeper
from compat.support.measure import bench, memory_mib
from compat.support.servers import LIMIT_S, connect, production, slow_disk, start_led_by_last

LIMIT_MIB = 256


def write(servers, megabytes, size):
    """Overwrites one znode through one connection to each of `servers`. Returns the number of writes."""
    batch = [wire.set_data("/state", bytes(size))] * (5_000_000 // size)
    batches = megabytes // 5 // len(servers)

    def through(server):
        with connect(server) as client:
            for _ in range(batches):
                for xid in client.send_all(batch):
                    client.reply(xid, LIMIT_S).ok()

    with connect(servers[0]) as client:
        client.call(*wire.create("/state")).ok()
    with ThreadPoolExecutor(len(servers)) as pool:
        list(pool.map(through, servers))
    return len(batch) * batches * len(servers)


def assert_caught_up(group, version):
    assert all(server.alive() for server in group), "a member was killed"
    group.wait_serving(LIMIT_S)
    for server in group:
        with connect(server) as client:
            client.call(*wire.sync("/")).ok()
            assert client.call(*wire.exists("/state")).ok().version == version


@pytest.fixture
def group(tmp_path):
    group = production("oxkeeper", tmp_path / "servers")
    yield group
    group.kill_all()
    # The logs take gigabytes.
    for server in group:
        shutil.rmtree(server.data, ignore_errors=True)


@pytest.fixture
def limited(group, summary, request):
    parent = memory_limit.own_cgroup()
    if parent is None:
        pytest.skip(memory_limit.NEEDS_CGROUP)
    disk = slow_disk(group[0])
    with memory_limit.limited(group, parent, LIMIT_MIB):
        yield start_led_by_last(group), disk
        peaks = [memory_limit.peak_mebibytes(server) for server in group if server.alive()]
        summary(f"{request.node.name}: peak memory of {peaks} MiB")


@pytest.mark.slow(but="50-snapshot")
@pytest.mark.parametrize(("megabytes", "sent"), [(30, "diff"), (50, "snapshot")])
def test_a_follower_of_a_small_tree_gets_only_a_small_diff(group, megabytes, sent):
    """The leader has the last 25 MB in its cache."""
    start_led_by_last(group)
    with connect(group[0]) as client:
        client.call(*wire.create("/before")).ok()
    group[0].stop()
    earlier = len(group[0].log_text())
    version = write([group[2]], megabytes, 50_000)
    group[0].start()
    assert_caught_up(group, version)
    assert f"Getting a {sent} from" in group[0].log_text()[earlier:]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "megabytes", "size"),
    [("stopped", 1000, 50_000), ("frozen", 400, 10_000), ("frozen", 400, 1_000_000), ("stalled", 400, 10_000)],
)
def test_no_member_is_killed_while_a_follower_misses_writes(limited, fault, megabytes, size):
    group, disk = limited
    late = group[0]
    begin, end = {
        "stopped": (late.stop, late.start),
        "frozen": (late.pause, late.resume),
        "stalled": (disk.stall, disk.restore),
    }[fault]
    with connect(late) as client:
        client.call(*wire.create("/before")).ok()
    begin()
    version = write(group[1:] * 10, megabytes, size)
    end()
    assert_caught_up(group, version)


@pytest.mark.slow
def test_a_follower_keeps_its_clients_while_its_disk_is_80_megabytes_behind(limited):
    group, disk = limited
    with connect(group[0]) as client:
        disk.stall()
        write([group[2]], 80, 100_000)
        disk.restore()
        for _ in range(100):
            client.call(*wire.set_data("/state")).ok()
    assert memory_limit.peak_mebibytes(group[0]) < LIMIT_MIB * 2 // 3, "the log has copied its whole queue"


@pytest.mark.slow
def test_no_member_is_killed_when_it_replays_large_transactions(limited):
    group, _ = limited
    version = write([group[2]], 300, 1_000_000)
    group[0].stop()
    group[0].start()
    assert_caught_up(group, version)


@pytest.mark.slow
def test_no_member_is_killed_by_clients_that_do_not_read_their_notifications(limited):
    group, _ = limited
    path = "/" + "x" * 20_000
    with contextlib.ExitStack() as stack, connect(group[2]) as writer:
        writer.call(*wire.create(path)).ok()
        for _ in range(20):
            stack.enter_context(connect(group[2])).call(*wire.add_watch(path)).ok()
        for _ in range(1500):
            writer.call(*wire.set_data(path)).ok()
        assert memory_limit.peak_mebibytes(group[2]) < LIMIT_MIB // 2


@pytest.mark.slow
def test_a_follower_whose_data_does_not_fit_twice_gets_a_diff(limited):
    group, _ = limited
    bench(group.hosts, 0.1, "--znodes", 12_000, "--size", 10_000, "--keep")
    group[0].stop()
    earlier = len(group[0].log_text())
    version = write([group[2]], 30, 2000)
    group[0].start()
    assert_caught_up(group, version)
    assert "Getting a diff from" in group[0].log_text()[earlier:]


@pytest.mark.slow
def test_no_member_is_killed_by_many_connections_with_large_writes(limited):
    group, _ = limited
    load = ["--workload", "write", "--connections", 240, "--outstanding", 2, "--size", 1_000_000, "--znodes", 4]
    report = bench(group.hosts, 2, *load, "--timeout", "60s")
    assert all(server.alive() for server in group), "a member was killed"
    assert not report["errors"]


@pytest.mark.slow
def test_listing_the_watches_takes_little_memory(tmp_path):
    digest = oxkeeper("digest", "super:secret").ok().text.split("->")[-1].strip()
    settings = {"4lw.commands.whitelist": "srvr", "DigestAuthenticationProvider.superDigest": digest}
    server = production("oxkeeper", tmp_path, settings, members=1)[0].start().wait_serving()
    paths = [f"/services/discovery/instances/{number}" for number in range(10_000)]
    with contextlib.ExitStack() as stack:
        for _ in range(50):
            stack.enter_context(connect(server)).call(*wire.set_watches(0, exist=paths)).ok()
        before = memory_limit.peak_mebibytes(server)
        words = ["--connect", server.address, "--admin", server.client_port, "--auth", "digest:super:secret"]
        assert paths[0] in oxkeeper("watches", *words, "--timeout", "30s", seconds=120).ok().text
        assert memory_limit.peak_mebibytes(server) - before < 50


@pytest.mark.slow
def test_a_follower_gives_back_the_memory_of_the_tree_that_a_snapshot_has_replaced(group):
    for server in group:
        server.settings["forceSnapshotSync"] = "true"
    start_led_by_last(group)
    empty = memory_mib(group[0], "VmRSS")
    bench(group.hosts, 0.1, "--znodes", 100_000, "--size", 900, "--keep")
    group[0].stop()
    group[0].start().wait_serving(LIMIT_S)
    assert memory_mib(group[0], "VmRSS") - empty < 150, "the data takes about 100 MiB"


@pytest.mark.slow
def test_the_mapped_executable_does_not_make_a_small_container_look_full(tmp_path):
    group = production("oxkeeper", tmp_path, {"4lw.commands.whitelist": "*"}, members=1)
    parent = memory_limit.own_cgroup()
    if parent is None:
        pytest.skip(memory_limit.NEEDS_CGROUP)
    with memory_limit.limited(group, parent, 48):
        server = group[0].start().wait_serving()
        assert int(server.metrics()["zk_memory_used_bytes"]) < 28 << 20
