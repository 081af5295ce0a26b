"""A member with a narrow link keeps its sessions, and a slow member neither delays writes nor is dropped early."""

import contextlib
import copy
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from compat.support import harness
from compat.support import rawclient as wire
from compat.support.servers import APACHE, LIMIT_S, PRODUCTION, connect, production, slow_disk, start_led_by_last

pytestmark = pytest.mark.slow


@contextlib.contextmanager
def narrow_link(port, bytes_per_s):
    """Yields a port that relays one connection to `port`, at this rate in each direction."""

    def carry(source, sink):
        with contextlib.suppress(OSError), source:
            while block := source.recv(1 << 16):
                time.sleep(len(block) / bytes_per_s)
                sink.sendall(block)

    def accept():
        near, far = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
        for ends in ((near, far), (far, near)):
            ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=carry, args=ends, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield listener.getsockname()[1]


def write(client, megabytes):
    client.call(*wire.create("/large"))
    for xid in [client.send(*wire.set_data("/large", bytes(250_000))) for _ in range(4 * megabytes)]:
        client.reply(xid, LIMIT_S).ok()


@pytest.mark.parametrize("leader_kind", ["oxkeeper", APACHE])
def test_an_upload_over_a_narrow_link_does_not_hold_up_another_session(leader_kind, tmp_path):
    group = harness.Ensemble(["oxkeeper", leader_kind, leader_kind], tmp_path, PRODUCTION)
    for server in group[1:]:
        server.start()
    remote, leader = group[0], group.wait_serving(LIMIT_S).leader()
    with narrow_link(leader.quorum_port, 500_000) as port, ThreadPoolExecutor() as pool:
        remote.members = [copy.copy(member) for member in group]
        remote.members[leader.sid - 1].quorum_port = port
        remote.start().wait_serving(LIMIT_S)
        with connect(remote, timeout_ms=8000) as other, connect(remote) as uploader:
            other.call(*wire.create("/lock", flags=wire.EPHEMERAL)).ok()
            upload = pool.submit(write, uploader, 6)
            while not upload.done():
                other.call(*wire.set_data("/lock"), timeout=5).ok()
            upload.result()


def test_writes_do_not_wait_for_the_disk_of_the_leader(tmp_path):
    group = production("oxkeeper", tmp_path, {"syncLimit": 150})
    disk = slow_disk(group[2])
    with connect(start_led_by_last(group)[2]) as client:
        disk.stall()
        write(client, 50)
        disk.restore()


def test_a_small_cache_for_observers_does_not_disconnect_a_paused_one(tmp_path):
    group = production("oxkeeper", tmp_path, {"syncLimit": 30, "observerMaster.sizeLimit": 1000}, members=4)
    observer = group[3]
    observer.role = "observer"
    for voter in group[:3]:
        voter.settings["observerMasterPort"] = harness.free_port()
        voter.start()
    master = group.wait_serving(LIMIT_S).followers()[0]
    observer.settings["observerMasterPort"] = master.settings["observerMasterPort"]
    observer.start().wait_serving(LIMIT_S)
    with connect(observer) as remote, connect(master) as local:
        observer.pause()
        write(local, 40)
        assert master.metrics()["zk_synced_observers"] == "1"
        observer.resume()
        write(remote, 5)
