"""A server reports its disk space, and answers a scrape while its disk hangs."""

import os
import shutil
import tempfile
from pathlib import Path

import pytest

from compat.admin.servers import ask, ensemble, open_ports
from compat.support import harness

PENDING = "disk_probe_pending_seconds"


def scrape(server):
    status, _, body = ask(server, "/metrics", port="metricsProvider.httpPort")
    assert status == 200, body
    samples = (line.rsplit(" ", 1) for line in body.decode().splitlines() if not line.startswith("#"))
    return {name.replace(",}", "}"): float(value) for name, value in samples}


def test_each_directory_reports_the_space_of_its_own_file_system(tmp_path):
    with tempfile.TemporaryDirectory(dir="/dev/shm") as logs:
        server = harness.standalone("oxkeeper", tmp_path, dataLogDir=logs, preAllocSize=64)
        open_ports(server, prometheus=True).start().wait_serving()
        for key, directory in [("data", server.data), ("log", logs)]:
            metrics, expected = scrape(server), shutil.disk_usage(directory)
            assert metrics[f'disk_total_bytes{{key="{key}"}}'] == expected.total
            # Other tests write to the same file systems.
            assert metrics[f'disk_free_bytes{{key="{key}"}}'] == pytest.approx(expected.free, abs=1 << 29)
            assert metrics[f'disk_used_bytes{{key="{key}"}}'] == pytest.approx(expected.used, abs=1 << 29)
        server.stop()


def test_a_hung_disk_blocks_neither_a_scrape_nor_mntr(tmp_path):
    server = ensemble("oxkeeper", tmp_path, prometheus=True).leader()
    before = scrape(server)
    # Opening a FIFO blocks until it has a writer, as opening a file on a hung disk does.
    note = server.data / "version-2/set-aside.1.note"
    os.mkfifo(note)

    first, *_, last = [scrape(server) for _ in range(5)]
    assert 1 <= first[PENDING] < last[PENDING]
    assert last['disk_free_bytes{key="log"}'] == before['disk_free_bytes{key="log"}']
    assert float(server.metrics()[f"zk_{PENDING}"]) >= 1
    threads = [name.read_text() for name in Path(f"/proc/{server.process.pid}/task").glob("*/comm")]
    assert threads.count("probe\n") == 1

    with note.open("w"):
        note.unlink()
    harness.until(lambda: scrape(server)[PENDING] == 0, 10, "the disk answers again")
