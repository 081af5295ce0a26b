"""Observers that a follower serves in the leader's stead (quorum-protocol.md 16.1)."""

import socket
import struct
import time

import pytest

from compat.membership.group import Group
from compat.support import rawclient as wire
from compat.support.disk import log_files
from compat.support.harness import free_port, until
from compat.support.sessions import address_of, connect

FOLLOWER_INFO, OBSERVER_INFO = 11, 16


class Observed(Group):
    """Three voters and two observers, of the kinds of the last two; each has an address of its own."""

    def __init__(self, kinds, directory):
        self.master_port = free_port()
        super().__init__(kinds, directory, observerMasterPort=self.master_port)
        self.kinds = kinds[::-1]
        self.observers = [self.joiner(), self.joiner()]
        for server in self.observers:
            server.role = "observer"
        for server in self:
            server.host = f"127.0.0.{server.sid}"
            server.members = list(self)

    def master_of(self, observer):
        """The follower that serves an observer; None while there is none."""
        sid = observer.metrics().get("zk_observer_master_id")
        return next((server for server in self.followers() if str(server.sid) == sid), None)

    def wait_observed(self, observers=None, seconds=40):
        """Waits until all serve, and followers serve the observers."""
        self.wait_serving(seconds)
        for observer in observers or self.observers:
            until(lambda: observer.mode() == "observer" and self.master_of(observer), seconds, f"{observer} observes")
        return self


@pytest.fixture(scope="module")
def group(kinds, tmp_path_factory):
    """Every test leaves it complete."""
    group = Observed(kinds, tmp_path_factory.mktemp("observed")).start().wait_observed()
    yield group
    group.kill_all()


def test_the_leader_has_no_observers(group):
    assert group.leader().metrics()["zk_synced_observers"] == "0"
    assert sum(int(server.metrics()["zk_synced_observers"]) for server in group.followers()) == 2


def test_with_syncEnabled_off_an_observer_writes_no_log(group):
    """It stays so for the tests that follow."""
    observer = group.observers[0]
    observer.stop()
    observer.wipe()
    observer.settings = {**observer.settings, "syncEnabled": "false"}
    for data in (b"first", b"second"):
        observer.start()
        group.wait_observed()
        with connect(observer) as client:
            client.call(*wire.create("/kept", data))
            client.call(*wire.set_data("/kept", data)).ok()
            assert client.call(*wire.get_data("/kept")).ok()[0] == data
        if data == b"first":
            observer.kill()
    assert log_files(observer.data) == []
    assert log_files(group.observers[1].data) != []


def test_clients_of_an_observer_read_write_and_watch(group):
    with connect(group.observers[0]) as client, connect(group.observers[1]) as other, connect(group.leader()) as third:
        client.call(*wire.create("/seen", b"0")).ok()
        for number in range(1, 30):
            third.call(*wire.set_data("/seen", b"%d" % number)).ok()
            other.call(*wire.sync("/seen")).ok()
            assert other.call(*wire.get_data("/seen", watch=True)).ok()[0] == b"%d" % number
        client.call(*wire.set_data("/seen", b"last")).ok()
        event = other.wait_event()
        assert (event.type, event.path) == (wire.NODE_DATA_CHANGED, "/seen")
        assert client.call(*wire.create("/seen")).err == wire.NODE_EXISTS
        replies = client.call_all([wire.create(f"/seen/{number}") for number in range(100)] + [wire.sync()] * 100)
        assert all(reply.err == wire.OK for reply in replies)
        for session in (client, other, third):
            session.close()


def test_a_session_lives_as_long_as_its_client_speaks_and_moves_with_it(group):
    """The leader hears of it through the follower; a silent one expires."""
    client = connect(group.observers[0], timeout_ms=1200)
    silent = connect(group.observers[1], timeout_ms=1200)
    for session, path in (client, "/speaks"), (silent, "/silent"):
        session.call(*wire.create(path, flags=wire.EPHEMERAL)).ok()
    places = [*group.observers, *group.followers(), group.leader()] * 2
    for place in places:
        end = time.monotonic() + 0.4
        while time.monotonic() < end:
            client.ping()
            time.sleep(0.1)
        client = client.resume(address_of(place), timeout_ms=1200)
        assert client.accepted.timeout == 1200
        client.call(*wire.set_data("/speaks")).ok()
    client.call(*wire.sync()).ok()
    assert client.call(*wire.exists("/speaks")).ok().ephemeralOwner == client.session
    assert client.call(*wire.exists("/silent")).err == wire.NO_NODE
    assert silent.until_closed() == []
    client.close()


def observers_go_on(group, server):
    """Kills a server: the observers find another master, and sessions go on."""
    sessions = [connect(observer, timeout_ms=20000) for observer in group.observers]
    for session in sessions:
        session.call(*wire.create(f"/{session.session}", flags=wire.EPHEMERAL)).ok()
    server.kill()
    group.wait_observed()
    for session in sessions:
        resumed = session.resume(timeout_ms=20000)
        assert resumed.session == session.session
        assert resumed.call(*wire.exists(f"/{session.session}")).ok().ephemeralOwner == session.session
        resumed.close()
    server.start(write_config=False)
    group.wait_observed()


def test_an_observer_whose_master_is_gone_finds_another(group):
    observers_go_on(group, group.master_of(group.observers[0]))


def test_an_observer_follows_to_the_next_leader(group):
    observers_go_on(group, group.leader())


def test_an_observer_leaves_and_comes_back(group):
    """Without a place among the members it follows the leader itself."""
    observer, staying = group.observers[1], group.observers[0]
    with group.under_writes():
        group.change(leaving=str(observer.sid))
        until(lambda: observer.mode() == "follower", 20, "it is no observer any more")
        assert group.master_of(staying)
        group.change(joining=observer.member_line())
        group.wait_observed()


def packet(kind, server=9, data=None):
    """A packet of the quorum port."""
    data = struct.pack(">qiq", server, 0x10000, 0) if data is None else data
    return struct.pack(">iqi", kind, 0, len(data)) + data + struct.pack(">i", -1)


BAD_INPUT = {
    "a participant": packet(FOLLOWER_INFO),
    "another protocol": b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
    "no observer's words": packet(OBSERVER_INFO) + packet(1),
    "a request too early": packet(OBSERVER_INFO) + packet(1, data=b""),
    "a length without end": struct.pack(">iqi", OBSERVER_INFO, 0, 0x7FFFFFFF),
}


@pytest.mark.parametrize("data", BAD_INPUT.values(), ids=BAD_INPUT)
def test_bad_input_ends_its_connection_and_nothing_else(group, data):
    masters = [group.master_of(observer) for observer in group.observers]
    with connect(group.observers[0]) as client, connect(group.observers[1]) as other:
        for master in set(masters):
            # One that says nothing, one that stops in the middle, and the bad one.
            address = (master.host, group.master_port)
            with (
                socket.create_connection(address),
                socket.create_connection(address) as cut,
                socket.create_connection(address, timeout=10) as bad,
            ):
                cut.sendall(packet(OBSERVER_INFO)[:20])
                bad.sendall(data)
                while bad.recv(4096):
                    pass
                client.call(*wire.set_data("/")).ok()
                other.call(*wire.set_data("/")).ok()
    assert [group.master_of(observer) for observer in group.observers] == masters
