"""Servers for the tests of the extensions, and connections to them."""

from collections.abc import Mapping
from pathlib import Path

from compat.keeper import wire
from compat.support import harness, rawclient
from compat.support.checks import PATIENT
from compat.support.servers import LIMIT_S, SESSION_TIMEOUT_MS

EXTENSIONS = "oxkeeper.keeperExtensions"
ROLES = ("leader", "follower", "observer", "behind-observer-master")


def standalone(directory: Path, settings: Mapping[str, object] | None = None) -> harness.Server:
    return harness.Server("oxkeeper", directory, settings=settings).start().wait_serving(LIMIT_S)


def open_socket(server: harness.Server) -> wire.Connection:
    """Connects without sending a handshake."""
    return wire.Connection(("127.0.0.1", server.client_port), LIMIT_S)


def connect(
    server: harness.Server, detect: bool = True, xid_64: bool = False, read_only: bool | None = None
) -> wire.Connection:
    """Opens a session, and with `detect` reads the feature flags. It tries again while the server refuses clients."""

    def attempt() -> wire.Connection | None:
        connection = open_socket(server)
        try:
            if xid_64:
                connection.send_raw(wire.handshake(wire.XID_64, False))
                connection.read_handshake()
            else:
                connection.handshake(timeout_ms=SESSION_TIMEOUT_MS, read_only=read_only)
        except rawclient.Closed:
            connection.drop()
            return None
        return connection

    connection: wire.Connection = harness.until(attempt, LIMIT_S, f"{server} accepts a client")
    if detect:
        connection.read_flags()
    return connection


def wait_for_equal_zxids(group: harness.Ensemble) -> None:
    def are_equal() -> bool:
        zxids = {server.srvr().get("Zxid") for server in group.running()}
        return len(zxids) == 1 and None not in zxids

    harness.until(are_equal, LIMIT_S, "all members have applied the same transactions")


class EveryRole(harness.Ensemble):
    """Three voters, an observer of the leader, and an observer behind an observer master. Server 3 leads."""

    def __init__(self, directory: Path, settings: Mapping[str, object] | None = None) -> None:
        super().__init__(["oxkeeper"] * 5, directory, {**PATIENT, **(settings or {})})
        self.by_role = dict(zip(ROLES, (self[2], self[0], self[3], self[4]), strict=True))
        self[3].role = self[4].role = "observer"
        master_port = harness.free_port()
        for server in self:
            # All observer masters listen on the same port, so each needs an address of its own.
            server.host = f"127.0.0.{server.sid}"
            if server is not self[3]:
                server.settings["observerMasterPort"] = master_port

    def start(self, seconds: float = LIMIT_S) -> EveryRole:
        for batch in ((2, 1), (0,), (3, 4)):
            for index in batch:
                self[index].start()
            self.wait_serving(seconds)
        assert [server.mode() for server in self] == ["follower", "follower", "leader", "observer", "observer"]
        assert [server.metrics()["zk_observer_master_id"] in ("1", "2") for server in self[3:]] == [False, True]
        return self
