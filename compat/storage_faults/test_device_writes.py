"""A flush of the transaction log is one write to the device.

If the flush also commits the file system's journal, it is two or three writes in series, and a client on a network
volume waits that many times as long. The test counts writes, so it needs no idle machine.
"""

import time

import pytest

from compat.support import harness
from compat.support.rawclient import ops
from compat.support.sessions import connect

#: The margin is for background work: the journal commits of preallocation, and the file `acknowledged`.
MAX_WRITES_PER_FLUSH = 1.5
#: The load stays far below the throughput of a volume, near which the server stops preallocating.
BYTES_PER_S = 16_000_000
#: The harness's own preallocation is smaller than the default.
SETTINGS = {"preAllocSize": 65536}


@pytest.mark.parametrize(("size", "flushes"), [(100, 200), (64 << 10, 150), (256 << 10, 60)])
def test_a_flush_of_the_log_is_one_device_write(volume, file_system, tmp_path, summary, size, flushes):
    server = harness.standalone("oxkeeper", tmp_path, **SETTINGS).start().wait_serving()
    with connect(server) as client:

        def write(count):
            """The client waits for each reply, so each write is a batch with a flush of its own."""
            for _ in range(count):
                client.call(*ops.set_data("/value", b"x" * size)).ok()
                time.sleep(size / BYTES_PER_S)

        client.call(*ops.create("/value")).ok()
        volume.set_speed(latency_ms=1)
        write(20)
        volume.sync()
        before = volume.counters()
        write(flushes)
        added = volume.counters() - before

    assert added.flushes >= flushes, "a write was acknowledged without a flush of the device"
    per_flush = (added.writes - added.zero_writes) / flushes
    summary(f"{file_system}, batches of {size} bytes: {per_flush:.2f} device writes for each flush")
    assert per_flush <= MAX_WRITES_PER_FLUSH, added
