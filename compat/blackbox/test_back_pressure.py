"""Clients that send, ask for or connect too much are made to wait or refused; nobody else suffers."""

import contextlib
import resource
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from compat.support import rawclient, sessions, slow_link
from compat.support.harness import Ensemble, free_port, standalone, until

connect = partial(sessions.connect, wait_s=60)


@pytest.fixture(autouse=True)
def _only_oxkeeper(kind):
    if kind != "oxkeeper":
        pytest.skip("Apache ZooKeeper has no such limits")


@pytest.mark.slow
def test_a_burst_of_large_writes_waits_and_keeps_its_sessions(kind, tmp_path):
    # The leader must stay while both followers are stopped.
    ensemble = Ensemble([kind] * 3, tmp_path, {"syncLimit": 120, "oxkeeper.leaderTimeout": 0}).start()
    leader, followers = ensemble.leader(), ensemble.followers()
    light = connect(leader)
    light.call(*rawclient.create("/x")).ok()
    writers = [connect(leader, timeout_ms=2000) for _ in range(24)]
    write = rawclient.set_data("/x", bytes(1_000_000))
    for follower in followers:
        follower.pause()

    def burst(client):
        xids = [client.send(*write) for _ in range(3)]
        # These pings are stuck behind the writes that the server does not take.
        while len([reply for reply in client.replies if reply.xid in xids]) < len(xids):
            try:
                client.recv(0.3)
            except TimeoutError:
                client.send(*rawclient.ping())
        return [reply.err for reply in client.replies if reply.xid in xids]

    def proposed():
        return int(leader.metrics()["zk_proposal_count"]) - before

    before = int(leader.metrics()["zk_proposal_count"])
    with ThreadPoolExecutor(len(writers)) as pool:
        try:
            results = pool.map(burst, writers)
            until(lambda: proposed() >= 30, 30, "the first writes")
            time.sleep(3)
            assert proposed() <= 35
            xid = light.send(*rawclient.set_data("/x", b"light"))
        finally:
            for follower in followers:
                follower.resume()
        assert list(results) == [[0, 0, 0]] * len(writers)
    assert light.reply(xid).ok().version <= 36, "the light client waited for the heavy ones"
    assert ensemble.leader() is leader


@pytest.mark.parametrize("first", [rawclient.sync(), rawclient.set_data("/")], ids=["sync", "write"])
def test_large_reads_between_two_requests_are_all_answered_in_order(kind, tmp_path, first):
    server = standalone(kind, tmp_path).start().wait_serving()
    with connect(server) as client:
        client.call(*rawclient.create("/large", bytes(500_000))).ok()
        reads = [rawclient.get_data("/large")] * 200
        # The first write keeps the sync from being answered before the reads have arrived.
        requests = [rawclient.set_data("/"), first, *reads, rawclient.set_data("/large"), reads[0]]
        xids = client.send_all(requests)
        frames = (client.recv_frame() for _ in xids)
        replies = [(int.from_bytes(reply[:4], "big"), len(reply) > 500_000) for reply in frames]
    assert replies == list(zip(xids, [False] * 2 + [True] * 200 + [False] * 2, strict=True))


@pytest.mark.slow
def test_only_a_client_that_reads_keeps_its_session(kind, tmp_path):
    server = standalone(kind, tmp_path, **slow_link.SETTINGS).start().wait_serving()
    slow_link.check_only_the_reader_survives(server.client_port, server.client_port)


@pytest.mark.slow
def test_a_session_outlives_the_slow_upload_of_a_large_write(kind, tmp_path):
    server = standalone(kind, tmp_path, **slow_link.SETTINGS).start().wait_serving()
    with connect(server, timeout_ms=1000) as client:
        xid, frame = client.encode(*rawclient.create("/slow", bytes(200_000)))
        for start in range(0, len(frame), 10_000):
            client.send_raw(frame[start : start + 10_000])
            time.sleep(0.08)
        client.reply(xid).ok()


@pytest.mark.slow
def test_connections_to_every_port_leave_descriptors_for_the_disk_and_the_peers(kind, tmp_path):
    ensemble = Ensemble([kind] * 3, tmp_path, {"snapCount": 20})
    for server in ensemble:
        server.settings.update(
            {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.serverPort": free_port()}
        )
    leader = ensemble.start().leader()
    first, second = ensemble.followers()
    client = connect(leader)
    client.call(*rawclient.create("/x")).ok()
    first.kill()
    resource.prlimit(leader.process.pid, resource.RLIMIT_NOFILE, (200, 200))
    ports = [leader.client_port, leader.settings["admin.serverPort"], leader.election_port, leader.quorum_port]
    with contextlib.ExitStack() as stack:
        for port in ports:
            for _ in range(200):
                with contextlib.suppress(ConnectionError):
                    stack.enter_context(socket.create_connection(("127.0.0.1", port), 10))
        # The leader rolls its log, takes snapshots, and lets a follower join.
        for _ in range(60):
            client.call(*rawclient.set_data("/x")).ok()
        first.start().wait_serving()
        second.kill()
        client.call(*rawclient.set_data("/x")).ok()
        refusals = [line for line in leader.log_text().splitlines() if "on the client port" in line]
        assert 1 <= len(refusals) <= 5
        assert "The limit is 200 (RLIMIT_NOFILE)" in refusals[0]
    until(leader.serving, 20, "service for new connections")
    connect(leader).close()
