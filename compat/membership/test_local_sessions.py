"""Local sessions (client-protocol.md 17.2, quorum-protocol.md 13.5): known only to the server that made them."""

import pytest

from compat.membership.group import Group, sessions
from compat.support import rawclient as wire
from compat.support.disk import log_files, log_records
from compat.support.harness import until
from compat.support.sessions import address_of, connect

ROLES = ("follower", "leader", "observer")


class Sessions(Group):
    """A follower, an observer and the leader; sessions are local, and may become global if `upgrading`."""

    def __init__(self, kinds, directory, upgrading, **settings):
        super().__init__(
            kinds, directory, localSessionsEnabled="true", localSessionsUpgradingEnabled=upgrading, **settings
        )
        self[1].role = "observer"
        self.joiner()  # a third voter, so that a leader may go
        for server in self:
            server.members = list(self)

    def start(self):
        """Up to a first transaction a new server may show the zxid that it had before it followed."""
        super().start()
        with connect(self[0]) as client:
            client.call(*wire.set_data("/")).ok()
        return self

    def of_role(self, role):
        return next(server for server in self if server.mode() == role)

    def zxid(self):
        """The newest transaction, which all servers have."""

        def agreed():
            found = {server.srvr()["Zxid"] for server in self}
            return found if len(found) == 1 else None

        return int(until(agreed, 10, "all have the same transactions").pop(), 16)


@pytest.fixture(scope="module")
def fixed(kinds, tmp_path_factory):
    """Servers whose local sessions stay local."""
    group = Sessions(kinds, tmp_path_factory.mktemp("fixed"), "false").start()
    yield group
    group.kill_all()


@pytest.fixture(scope="module")
def upgrading(kinds, tmp_path_factory):
    """Servers that turn a local session into a global one for its first ephemeral."""
    group = Sessions(kinds, tmp_path_factory.mktemp("upgrading"), "true").start()
    yield group
    group.kill_all()


@pytest.fixture(params=ROLES)
def role(request):
    return request.param


def refused(server, client):
    """Whether this server answers that the client's session has expired."""
    accepted = client.resume(address_of(server), timeout_ms=20000).accepted
    return (accepted.timeout, accepted.session, accepted.passwd) == (0, 0, wire.client.NO_PASSWORD)


def test_a_local_session_leaves_no_trace_in_the_history(fixed, role):
    """Neither its beginning nor its end is a transaction; what it writes is."""
    server, before = fixed.of_role(role), fixed.zxid()
    client = connect(server)
    assert client.session >> 56 == server.sid
    assert client.passwd == wire.password(client.session)
    assert [client.session in known for known in sessions(server)] == [True, False]
    assert fixed.zxid() == before
    assert client.call(*wire.create(f"/by-{role}")).zxid == before + 1
    assert client.close().err == wire.OK
    assert client.session not in set.union(*sessions(server))
    assert fixed.zxid() == before + 1


def test_it_expires_where_it_was_made_without_a_transaction(fixed, role):
    server, before = fixed.of_role(role), fixed.zxid()
    with connect(server, timeout_ms=1000) as silent:
        until(lambda: silent.session not in sessions(server)[0], 5, "the session has expired")
        assert silent.until_closed() == []
        assert refused(server, silent)
    assert fixed.zxid() == before


def test_only_the_server_that_made_it_takes_it_back(fixed, role):
    home = fixed.of_role(role)
    client = connect(home)
    for other in fixed:
        if other is not home:
            assert refused(other, client)
    client.ping()  # what others were asked does not touch it
    resumed = client.resume(timeout_ms=20000)
    assert resumed.session == client.session
    assert client.until_closed() == []
    resumed.close()


@pytest.mark.parametrize("create", [wire.create, wire.create2], ids=["create", "create2"])
@pytest.mark.parametrize("flags", [wire.EPHEMERAL, wire.EPHEMERAL_SEQUENTIAL])
def test_no_ephemerals_without_upgrading(fixed, role, create, flags):
    """The refusal is an error transaction, and comes before all other reasons."""
    before = fixed.zxid()
    with connect(fixed.of_role(role)) as client:
        for path in ("/ephemeral", "/missing/ephemeral"):
            reply = client.call(*create(path, flags=flags))
            assert (reply.err, reply.body) == (wire.EPHEMERAL_ON_LOCAL_SESSION, b"")
        assert client.call(*wire.exists("/ephemeral")).err == wire.NO_NODE
        client.close()
    assert fixed.zxid() == before + 2


def test_no_ephemerals_in_a_multi_without_upgrading(fixed, role):
    """A learner does not tell the leader why it refused, so the leader misses a global session."""
    with connect(fixed.of_role(role)) as client:
        request = wire.multi([wire.create("/together"), wire.create("/ephemeral", flags=wire.EPHEMERAL)])
        results = client.call(*request).ok()
        error = wire.EPHEMERAL_ON_LOCAL_SESSION if role == "leader" else wire.SESSION_EXPIRED
        assert [result.err for result in results] == [wire.OK, error]
        assert client.call(*wire.exists("/together")).err == wire.NO_NODE
        client.close()


FIRST_EPHEMERALS = {
    "create": (wire.OK, lambda path: wire.create(path, flags=wire.EPHEMERAL)),
    "create2": (wire.OK, lambda path: wire.create2(path, flags=wire.EPHEMERAL)),
    "multi": (wire.OK, lambda path: wire.multi([wire.create(path, flags=wire.EPHEMERAL)])),
    # Upgraded before anyone looks whether the create can be done.
    "one that fails": (wire.NO_NODE, lambda path: wire.create(f"{path}/missing/e", flags=wire.EPHEMERAL)),
}


@pytest.mark.parametrize("error, create", FIRST_EPHEMERALS.values(), ids=FIRST_EPHEMERALS)
def test_the_first_ephemeral_makes_the_session_global(upgrading, role, error, create):
    """Two transactions: the session under the id it has, then the create. From then on it is like any other."""
    server, before = upgrading.of_role(role), upgrading.zxid()
    client = connect(server)
    reply = client.call(*create("/first"))
    assert (reply.err, reply.zxid) == (error, before + 2)
    assert upgrading.zxid() == before + 2
    for each in upgrading:
        assert [client.session in known for known in sessions(each)] == [False, True]
    assert client.call(*wire.create("/second", flags=wire.EPHEMERAL)).zxid == before + 3
    for other in upgrading:
        client = client.resume(address_of(other), timeout_ms=20000)
        assert client.accepted.timeout == 20000
        client.call(*wire.set_data("/second")).ok()
    client.close()
    with connect(server) as viewer:
        viewer.call(*wire.sync("/")).ok()
        assert viewer.call(*wire.get_children("/")).ok() == ["zookeeper"]


def test_nothing_else_makes_it_global(upgrading, role):
    server, before = upgrading.of_role(role), upgrading.zxid()
    with connect(server) as client:
        for request in [
            wire.create("/plain"),
            wire.create_container("/plain/container"),
            wire.create_ttl("/plain/ttl", 3600000),
            wire.delete("/plain/container"),
            wire.multi([wire.delete("/plain/ttl"), wire.delete("/plain")]),
        ]:
            client.call(*request).ok()
        assert [client.session in known for known in sessions(server)] == [True, False]
        client.close()
    assert upgrading.zxid() == before + 5


def test_an_upgraded_session_is_expired_by_the_leader(upgrading, role):
    """With its own timeout, not one of the upgrade."""
    server = upgrading.of_role(role)
    client = connect(server, timeout_ms=1000)
    client.call(*wire.create("/silent", flags=wire.EPHEMERAL)).ok()
    before = upgrading.zxid()
    with connect(server) as viewer:
        until(lambda: viewer.call(*wire.exists("/silent")).err == wire.NO_NODE, 5, "the session has expired")
    client.until_closed()
    assert refused(server, client)
    assert upgrading.zxid() == before + 1


def test_the_log_knows_only_sessions_that_were_upgraded(kinds, tmp_path):
    group = Sessions(kinds, tmp_path, "true").start()
    clients = [connect(server) for server in group for _ in range(2)]
    for client in clients[::2]:
        client.call(*wire.create(f"/{client.session}", flags=wire.EPHEMERAL)).ok()
    for client in clients:
        client.close()
    last = group.zxid()

    def logged(server):
        return [record for path in log_files(server.data) for record in log_records(path)]

    def behind():
        return [server for server in group if last not in (zxid for zxid, _, _ in logged(server))]

    # A server applies a transaction once a quorum has logged it, which may be before its own log has it.
    until(lambda: not behind(), 30, lambda: f"{last:#x} is in the logs of {behind()}")
    group.kill_all()
    for server in group:
        records = logged(server)
        for kind in (wire.CREATE_SESSION, wire.CLOSE_SESSION):
            sessions = [int.from_bytes(payload[:8], "big") for _, found, payload in records if found == kind]
            assert sorted(sessions) == sorted(client.session for client in clients[::2])


def test_local_sessions_end_with_the_role_of_their_server(kinds, tmp_path):
    """Another leader, and all of them are gone on all servers; upgraded ones go on."""
    group = Sessions(kinds, tmp_path, "true", **{"oxkeeper.electionHoldTime": 0}).start()
    staying = group.of_role("follower")
    local, upgraded = connect(staying), connect(staying)
    upgraded.call(*wire.create("/ephemeral", flags=wire.EPHEMERAL)).ok()
    group.leader().kill()
    assert local.until_closed() == []
    group.wait_serving()
    assert refused(staying, local)
    resumed = upgraded.resume(timeout_ms=20000)
    assert resumed.session == upgraded.session
    assert resumed.call(*wire.exists("/ephemeral")).ok().ephemeralOwner == upgraded.session
    resumed.close()
