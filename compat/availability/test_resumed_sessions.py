"""The first read of a resumed session shows whether its unanswered write has happened. Lock recipes rely on that."""

import socket
import threading

import pytest

from compat.support import harness, links
from compat.support.checks import PATIENT
from compat.support.rawclient import ops
from compat.support.rawclient.client import Client, Closed, connect_request, frame, request
from compat.support.servers import (
    APACHE,
    LIMIT_S,
    connect,
    leader_of,
    production,
    slow_disk,
    start_led_by_last,
)

CREATE = ops.create("/lock/mine", flags=ops.EPHEMERAL)
STALL_S = 0.7


def break_during_a_create(client):
    client.send(*CREATE)
    with client, pytest.raises(TimeoutError):
        client.recv(0.3)


def resume_on(server, client):
    return client.resume(("127.0.0.1", server.client_port))


def check_the_create_is_seen(home, destination, disks):
    client = connect(home)
    client.call(*ops.create("/lock")).ok()
    with connect(destination) as other:
        other.call(*ops.exists("/lock")).ok()
    for disk in disks:
        disk.stall()
    break_during_a_create(client)
    recovery = threading.Timer(STALL_S, lambda: [disk.restore() for disk in disks])
    recovery.start()
    with resume_on(destination, client) as resumed:
        children = resumed.call(*ops.get_children("/lock")).ok()
    recovery.join()
    assert children == ["mine"]


def test_a_standalone_server_shows_a_create_that_waited_for_its_disk(tmp_path):
    server = production("oxkeeper", tmp_path, members=1)[0]
    disk = slow_disk(server)
    check_the_create_is_seen(server.start().wait_serving(LIMIT_S), server, [disk])


@pytest.mark.slow(but="follower-leader")
@pytest.mark.parametrize(
    ("home", "destination"),
    [
        ("leader", "leader"),
        ("follower", "follower"),
        ("observer", "observer"),
        ("leader", "follower"),
        ("follower", "leader"),
        ("follower", "other follower"),
        ("follower", "observer"),
        ("observer", "leader"),
    ],
)
def test_every_member_shows_a_create_that_waited_for_a_quorum(home, destination, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 4, tmp_path, PATIENT)
    group[3].role = "observer"
    disks = [slow_disk(server) for server in group[:3]]
    servers = [leader_of(group.start(LIMIT_S)), *group.followers(), group[3]]
    members = dict(zip(["leader", "follower", "other follower", "observer"], servers, strict=True))
    check_the_create_is_seen(members[home], members[destination], disks)


@pytest.mark.slow
@pytest.mark.parametrize("home", [0, 1, 2], ids=["same follower", "other follower", "leader"])
def test_a_follower_of_apache_shows_a_create_that_waited_for_a_quorum(home, tmp_path):
    if reason := harness.unavailable(APACHE):
        pytest.fail(reason)
    # If a slow JVM opens its quorum port late, the first election is repeated only after initLimit.
    group = harness.Ensemble(["oxkeeper", "oxkeeper", APACHE], tmp_path, PATIENT | {"initLimit": 10})
    disks = [slow_disk(server) for server in group[:2]]
    start_led_by_last(group)
    check_the_create_is_seen(group[home], group[0], disks)


@pytest.mark.slow
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_create_that_reaches_the_leader_after_the_session_has_moved_is_not_applied(role, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT)
    with links.between(group) as proxies:
        leader, (home, follower) = leader_of(group.start(LIMIT_S)), group.followers()
        client = connect(home)
        client.call(*ops.create("/lock")).ok()
        proxies.cut([(home, leader)])
        break_during_a_create(client)
        with resume_on(leader if role == "leader" else follower, client) as resumed:
            assert resumed.call(*ops.get_children("/lock")).ok() == []
            proxies.restore()
            # The creation of this session follows the delayed create on the same link.
            with connect(home) as later:
                assert later.call(*ops.get_children("/lock")).ok() == []


@pytest.mark.slow
@pytest.mark.parametrize("write", [ops.set_data("/lock", b"new"), ops.close_session()], ids=["setData", "closeSession"])
def test_the_refusal_of_a_late_create_does_not_close_the_new_connection(write, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT)
    with links.between(group) as proxies:
        leader, (home, follower) = leader_of(group.start(LIMIT_S)), group.followers()
        client = connect(home)
        client.call(*ops.create("/lock")).ok()
        proxies.cut([(home, leader)])
        xid = client.next_xid
        break_during_a_create(client)
        with resume_on(follower, client) as resumed:
            resumed.call(*ops.exists("/lock")).ok()
            proxies.cut([(home, leader), (follower, leader)])
            # kazoo restarts its xids on each connection, so two writes can have the same one.
            resumed.send(*write, xid=xid)
            with pytest.raises(TimeoutError):
                resumed.recv(0.3)
            proxies.cut([(follower, leader)])
            # The refusal of the create is committed before this session is.
            connect(home).close()
            proxies.restore()
            assert resumed.reply(xid).err == 0


@pytest.mark.parametrize("requests", [b"", request(*ops.exists("/lock"), 1)], ids=["alone", "with a request"])
def test_a_handshake_that_is_given_up_during_an_election_does_not_move_the_session(requests, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT)
    leader, (home, other) = leader_of(group.start(LIMIT_S)), group.followers()
    with connect(home) as client:
        client.call(*ops.create("/lock")).ok()
        home.pause()
        leader.kill()
        harness.until(lambda: not other.serving(), LIMIT_S, "the beginning of the election")
        with Client(("127.0.0.1", other.client_port)) as abandoned:
            abandoned.send_raw(frame(connect_request(session=client.session, passwd=client.passwd)) + requests)
            with pytest.raises(TimeoutError):
                abandoned.recv_frame(0.3)
            abandoned.sock.shutdown(socket.SHUT_WR)
            with pytest.raises(Closed):
                abandoned.read_handshake()
        home.resume()
        # The creation of this session follows the abandoned handshake.
        connect(other.wait_serving(LIMIT_S)).close()
        client.call(*ops.set_data("/lock", b"new")).ok()


def test_a_handshake_that_is_given_up_at_a_paused_member_does_not_move_the_session(tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT)
    home, other = group.start(LIMIT_S).followers()
    clients = [connect(home) for _ in range(20)]
    other.pause()
    for client in clients:
        with Client(("127.0.0.1", other.client_port)) as abandoned:
            abandoned.send_raw(frame(connect_request(session=client.session, passwd=client.passwd)))
    other.resume()
    connect(other).close()
    for client in clients:
        with client:
            client.call(*ops.set_data("/", b"new")).ok()
