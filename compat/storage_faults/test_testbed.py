"""The slow volume and the delayed link do what other tests rely on. A busy machine only lengthens the times."""

import mmap
import os
import signal
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from compat.support import harness, testbed

OLD, NEW, SECTOR, SIZE = b"o", b"n", 512, 256 << 10


def write_durably(volume, name):
    (volume.path / name).write_bytes(OLD * SIZE)
    volume.sync()
    return volume.path / name


def overwrite(path, flush):
    """Sends one write to the device, past the page cache."""
    with mmap.mmap(-1, SIZE) as aligned:
        aligned.write(NEW * SIZE)
        descriptor = os.open(path, os.O_WRONLY | os.O_DIRECT)
        os.pwrite(descriptor, aligned, 0)
        if flush:
            os.fdatasync(descriptor)
        os.close(descriptor)


def seconds_of(action):
    began = time.monotonic()
    action()
    return time.monotonic() - began


def test_a_cut_loses_the_sectors_that_no_flush_has_covered(volume):
    for flush, lost_share, expected in [(True, 1, {NEW}), (False, 1, {OLD}), (False, 0.5, {OLD, NEW})]:
        path = write_durably(volume, "file")
        before = volume.counters()
        overwrite(path, flush)
        added = volume.counters() - before
        assert added.written_bytes >= SIZE and (added.flushes > 0) == flush
        testbed.cut_power([volume], lost_share)
        testbed.restart([volume])
        data = path.read_bytes()
        assert {data[at : at + SECTOR] for at in range(0, SIZE, SECTOR)} == {byte * SECTOR for byte in expected}


def test_requests_run_in_parallel_unless_a_cap_holds_them_back(volume):
    paths = [write_durably(volume, f"file{number}") for number in range(32)]

    def overwrite_all():
        with ThreadPoolExecutor(len(paths)) as pool:
            list(pool.map(lambda path: overwrite(path, flush=False), paths))

    volume.set_speed(latency_ms=200)
    assert 0.2 <= seconds_of(overwrite_all) < 0.2 * len(paths) / 2
    volume.set_speed(bytes_per_s=4 * len(paths) * SIZE)
    assert seconds_of(overwrite_all) >= 0.2


@pytest.mark.parametrize("ending", [None, signal.SIGTERM, signal.SIGKILL])
def test_no_mount_and_no_loop_device_remains(volume, ending):
    device = volume.path.stat().st_dev
    backing_file = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/loop/backing_file")
    disk_number = backing_file.parents[1] / "diskseq"
    attached = disk_number.read_text()
    testbed.cut_power([volume])
    if ending:
        volume.process.send_signal(ending)
    volume.close()
    assert str(volume.path) not in Path("/proc/mounts").read_text()
    # The kernel gives a loop device a new number when it is detached.
    harness.until(lambda: disk_number.read_text() != attached, 60, "the loop device is detached")


def test_a_link_delays_both_directions_and_passes_on_the_end():
    port, target = harness.free_port(), harness.free_port()
    with (
        socket.create_server(("127.0.0.1", target)) as listener,
        testbed.Link({port: target}, round_trip_ms=100),
        socket.create_connection(("127.0.0.1", port), timeout=30) as client,
    ):
        began = time.monotonic()
        client.sendall(b"?")
        with listener.accept()[0] as server:
            assert server.recv(1) == b"?"
            server.sendall(b"!")
        assert (client.recv(1), client.recv(1)) == (b"!", b"")
        assert time.monotonic() - began >= 0.1
