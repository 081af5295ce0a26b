"""Read-only mode: a server that has lost its quorum still shows its tree (client-protocol.md 17.1)."""

import re
import time

import pytest
from kazoo.exceptions import NotReadOnlyCallError
from kazoo.protocol.states import KeeperState

from compat.membership.group import CONFIG, Group, sessions
from compat.support import rawclient as wire
from compat.support.harness import four_letter_word, until
from compat.support.sessions import address_of, connect

#: What a server waits after it has lost its quorum, if its tickTime is not longer.
GRACE_S = 2
READ_ONLY_FLAG = "-Dreadonlymode.enabled=true"

local_sessions = pytest.mark.parametrize("local", ["true", "false"], ids=["local sessions", "global sessions"])


def start(kinds, directory, local, flags=(READ_ONLY_FLAG,)):
    group = Group(kinds, directory, localSessionsEnabled=local, localSessionsUpgradingEnabled=local)
    for server in group:
        server.jvm_flags += flags
    group.start()
    with connect(group[0]) as client:
        client.call(*wire.create("/node", b"seen by all")).ok()
    for server in group:
        group.config(server)  # comes with a sync, so each has the node
    return group


def isro(server):
    return four_letter_word(server.client_port, "isro")


def isolate(group, survivor):
    """Ends all others and waits until the survivor serves readers; returns how long that took."""
    since = time.monotonic()
    for server in group.running():
        if server is not survivor:
            since = time.monotonic()
            server.kill()
    until(lambda: isro(survivor) == "ro", 20, "the server is read-only")
    return time.monotonic() - since


def start_ended(group):
    for server in group:
        if not server.alive():
            server.start(write_config=False)


def bring_back(group):
    start_ended(group)
    # One that serves readers meanwhile counts as serving.
    until(lambda: all(isro(server) == "rw" for server in group), 30, "all serve everybody again")


def served(server, **fields):
    """The answer to a connect request, or None if the server closes or says nothing that a client could read.

    Apache refuses some with the header of an error reply and others by closing: to a client both are the same.
    """
    client = wire.Client(address_of(server))
    try:
        return client.handshake(timeout_ms=20000, **fields)
    except (wire.Closed, wire.Malformed):
        return None
    finally:
        client.drop()


def credentials(client):
    return {"session": client.session, "passwd": client.passwd}


@pytest.fixture(scope="module")
def alone(kinds, tmp_path_factory):
    """A server that is read-only for all tests of the module that need no quorum; it makes local sessions."""
    group = start(kinds, tmp_path_factory.mktemp("alone"), "true")
    isolate(group, group[2])
    yield group[2]
    group[2].kill()


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 2], ids=["a follower", "the leader"])
def test_a_server_that_is_left_alone_becomes_read_only_after_a_while(kinds, survivor, tmp_path):
    group = start(kinds, tmp_path, "true")
    server = group[survivor]
    assert [isro(each) for each in group] == ["rw"] * 3
    assert isolate(group, server) >= GRACE_S
    words = four_letter_word(server.client_port, "srvr").splitlines()
    assert words[1] == "READ-ONLY mode; serving only read-only clients"
    assert server.mode() == "read-only"
    assert "zk_server_state\tread-only\n" in four_letter_word(server.client_port, "mntr")
    bring_back(group)


def test_read_only_mode_allows_isro_and_logs_when_it_begins_and_ends(kinds, tmp_path):
    group = Group(kinds, tmp_path, **{"4lw.commands.whitelist": "srvr"})
    for server in group:
        server.jvm_flags += [READ_ONLY_FLAG]
    group.start()
    server = group[0]
    isolate(group, server)
    bring_back(group)
    if server.kind == "oxkeeper":
        pattern = re.compile("Read-only server started.*Read-only server stopped", re.S)
        until(lambda: pattern.search(server.log_text()), 10, "the log has both lines")


def test_an_observer_that_is_left_alone_becomes_read_only_too(kinds, tmp_path):
    group = start(kinds, tmp_path, "true")
    group[0].role = "observer"
    group.change(joining=group[0].member_line())
    group.wait_modes("observer", "follower", "leader")
    isolate(group, group[0])
    with connect(group[0], read_only=True) as client:
        assert client.call(*wire.get_data("/node")).ok()[0] == b"seen by all"


def test_without_the_setting_a_server_alone_serves_nobody(kinds, tmp_path):
    group = start(kinds, tmp_path, "true", flags=())
    group[0].kill()
    group[1].kill()
    until(lambda: isro(group[2]) == "null", 20, "the server has left its role")
    time.sleep(GRACE_S + 1)
    assert isro(group[2]) == "null"
    assert served(group[2], read_only=True) is None


# Who is served.


def test_new_clients_must_say_that_they_only_read(alone):
    assert served(alone, read_only=False) is None
    assert served(alone, read_only=None) is None, "a client of 3.3 does not know the question"
    accepted = served(alone, read_only=True)
    assert accepted.timeout == 20000 and accepted.session and accepted.read_only == 1


def test_a_client_that_has_seen_more_goes_elsewhere(alone):
    assert served(alone, read_only=True, last_zxid=1 << 40) is None


def test_a_session_made_here_can_be_resumed_by_readers_only(alone):
    with connect(alone, read_only=True) as client:
        assert served(alone, read_only=False, **credentials(client)) is None
        resumed = served(alone, read_only=True, **credentials(client))
        assert (resumed.session, resumed.read_only) == (client.session, 1)
        assert client.until_closed() == [], "the newer connection has the session"


def test_who_is_refused_is_told_of_the_mode_too(alone):
    refused = served(alone, read_only=True, session=1, passwd=b"x" * 16)
    assert (refused.timeout, refused.session, refused.read_only) == (0, 0, 1)


def test_without_local_sessions_there_are_no_new_clients(kinds, tmp_path):
    """A new session would need a transaction, so read-only mode then only answers four-letter words."""
    group = start(kinds, tmp_path, "false")
    isolate(group, group[2])
    assert served(group[2], read_only=True) is None
    assert served(group[2], read_only=False) is None


@pytest.mark.slow
@local_sessions
def test_a_global_session_waits_for_the_quorum_and_lives_on(kinds, local, tmp_path):
    """No leader counts its time, so it survives even when that was longer than its timeout."""
    group = start(kinds, tmp_path, local)
    survivor = group[2]
    client = connect(survivor, read_only=True, timeout_ms=2000)
    # With local sessions this makes the session a global one.
    client.call(*wire.create("/ephemeral", flags=wire.EPHEMERAL)).ok()
    isolate(group, survivor)
    assert client.until_closed() == []
    assert served(survivor, read_only=True, **credentials(client)) is None
    time.sleep(2)
    start_ended(group)
    # Its time runs again from when there is a leader, so the client tries all the while, as any client does.
    accepted = until(lambda: served(survivor, read_only=True, **credentials(client)), 20, "the session is resumed")
    assert (accepted.session, accepted.read_only) == (client.session, 0)
    resumed = client.resume(address_of(survivor), timeout_ms=2000)
    assert resumed.call(*wire.exists("/ephemeral")).ok().ephemeralOwner == client.session
    resumed.close()


def test_local_sessions_end_with_each_change_of_mode(kinds, tmp_path):
    group = start(kinds, tmp_path, "true")
    survivor = group[2]
    before = connect(survivor, read_only=True)
    isolate(group, survivor)
    assert before.until_closed() == []
    assert served(survivor, read_only=True, **credentials(before)).timeout == 0
    during = connect(survivor, read_only=True)
    bring_back(group)
    assert during.until_closed() == []
    assert served(survivor, read_only=True, **credentials(during)).timeout == 0


# What they can do.

WRITES = {
    "create": wire.create("/new"),
    "create2": wire.create2("/new"),
    "createTTL": wire.create_ttl("/new", 1000),
    "createContainer": wire.create_container("/new"),
    "ephemeral": wire.create("/new", flags=wire.EPHEMERAL),
    "delete": wire.delete("/node"),
    "setData": wire.set_data("/node"),
    "setACL": wire.set_acl("/node"),
    "multi": wire.multi([wire.create("/new")]),
    "multi that only checks": wire.multi([wire.check("/node")]),
    "reconfig": wire.reconfig(leaving="9"),
    "sync": wire.sync("/"),
}
READS = {
    "getData": wire.get_data("/node"),
    "exists": wire.exists("/node"),
    "getChildren": wire.get_children("/"),
    "getChildren2": wire.get_children2("/"),
    "getACL": wire.get_acl("/node"),
    "multiRead": wire.multi_read([wire.get_data("/node")]),
    "getEphemerals": wire.get_ephemerals(),
    "getAllChildrenNumber": wire.get_all_children_number("/"),
    "configuration": wire.get_data(CONFIG),
    "watch": wire.get_data("/node", watch=True),
    "addWatch": wire.add_watch("/node"),
    "setWatches": wire.set_watches(0),
    "auth": wire.auth("digest", b"alice:secret"),
    "whoAmI": wire.who_am_i(),
    "ping": wire.ping(),
}


@pytest.mark.parametrize("request_of", WRITES.values(), ids=WRITES)
def test_writes_are_refused(alone, request_of):
    with connect(alone, read_only=True) as client:
        shown = client.call(*wire.get_data("/node"))
        reply = client.call(*request_of)
        assert (reply.err, reply.zxid, reply.body) == (wire.NOT_READ_ONLY, shown.zxid, b"")
        assert client.call(*wire.get_data("/node")).value == shown.value


@pytest.mark.parametrize("request_of", READS.values(), ids=READS)
def test_reads_are_answered(alone, request_of):
    with connect(alone, read_only=True) as client:
        assert client.call(*request_of).err == wire.OK


def test_a_client_can_leave(alone):
    assert connect(alone, read_only=True).close().err == wire.OK


def test_a_silent_session_expires(alone):
    with connect(alone, read_only=True, timeout_ms=1000) as client:
        until(lambda: client.session not in sessions(alone)[0], 5, "the session has expired")
        assert client.until_closed() == []
        assert served(alone, read_only=True, **credentials(client)).timeout == 0


# Back to normal.


def test_watches_of_a_read_only_time_are_made_good_when_they_are_set_again(kinds, tmp_path):
    """The connection ends with the mode; a change meanwhile shows when the client sets its watches anew."""
    group = start(kinds, tmp_path, "true")
    survivor = group[2]
    isolate(group, survivor)
    client = connect(survivor, read_only=True)
    seen = client.call(*wire.get_data("/node", watch=True)).zxid
    bring_back(group)
    assert client.until_closed() == []
    with connect(group[0]) as writer:
        writer.call(*wire.set_data("/node", b"new")).ok()
    again = connect(survivor, read_only=True, last_zxid=seen)
    again.call(*wire.sync("/")).ok()
    again.call(*wire.set_watches(seen, data=["/node"])).ok()
    [event] = again.take_events()
    assert (event.type, event.path) == (wire.NODE_DATA_CHANGED, "/node")
    again.close()


def test_a_kazoo_client_goes_read_only_and_back(kinds, clients, tmp_path):
    group = start(kinds, tmp_path, "true")
    reader = clients.open(group, read_only=True)
    assert reader.client_state == KeeperState.CONNECTED
    isolate(group, group[2])
    until(lambda: reader.client_state == KeeperState.CONNECTED_RO, 30, "the client is connected for reading")
    assert reader.get("/node")[0] == b"seen by all"
    with pytest.raises(NotReadOnlyCallError):
        reader.create("/new")
    bring_back(group)
    until(lambda: reader.client_state == KeeperState.CONNECTED, 30, "the client is connected for writing")
    reader.create("/new")
