"""A check of changes between leaders with and without the writes (section 4). `compat/upgrade` uses it too."""

import contextlib
from collections.abc import Mapping
from pathlib import Path

from compat.keeper import wire
from compat.keeper.servers import connect, open_socket, wait_for_equal_zxids
from compat.support import harness
from compat.support.checks import PATIENT
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, leader_of, start_led_by_last


def check_the_writes_follow_the_leader(
    directory: Path, kind: str, settings: Mapping[str, object] | None = None, keeps_clients: bool = False
) -> None:
    """Lets a server of this kind, which cannot serve the writes, take the lead and lose it again.

    With `keeps_clients`, connections without a promise of the writes must also survive both elections. Elections that
    involve Apache ZooKeeper or Oxkeeper 0.1.0 as a leader close all connections.
    """
    group = harness.Ensemble(["oxkeeper", kind, "oxkeeper"], directory, PATIENT)
    home, other, first_leader = group
    other.settings |= settings or {}
    start_led_by_last(group)
    with contextlib.ExitStack() as stack:
        promised, reader = stack.enter_context(connect(home)), stack.enter_context(connect(home, detect=False))
        reader.ok(ops.get_data(wire.API_VERSION))
        promised.ok(wire.create_if_not_exists("/ephemeral", flags=ops.EPHEMERAL))
        # With equal histories, the survivor with the higher id wins the election.
        wait_for_equal_zxids(group)
        first_leader.kill()
        assert leader_of(group) is other
        assert promised.until_closed(LIMIT_S) == []

        later = stack.enter_context(connect(home))
        assert later.read_flags() == wire.READS_ONLY
        resumed = stack.enter_context(open_socket(home))
        assert resumed.handshake(session=promised.session, passwd=promised.passwd).session == promised.session
        assert resumed.read_flags() == wire.READS_ONLY
        assert resumed.error(ops.multi([wire.try_remove("/ephemeral")])) == ops.MARSHALLING_ERROR
        assert resumed.error(wire.try_remove("/ephemeral")) == ops.UNIMPLEMENTED
        for client in (later, reader) if keeps_clients else (later,):
            client.ok(ops.set_data("/"))
            assert client.ok(wire.filtered_list("/", wire.EPHEMERAL_ONLY))[0] == ["ephemeral"]

        first_leader.start().wait_serving(LIMIT_S)
        later.ok(ops.set_data("/"))
        wait_for_equal_zxids(group)
        other.kill()
        assert leader_of(group).kind == "oxkeeper"
        if keeps_clients:
            later.ok(ops.sync())
            assert later.ok(wire.filtered_list("/", wire.EPHEMERAL_ONLY))[0] == ["ephemeral"]
            # The connection was not promised the writes, and gets them only by reading the flags again.
            assert later.error(ops.multi([wire.try_remove("/absent")])) == ops.MARSHALLING_ERROR
            assert later.read_flags() == wire.READS_AND_WRITES
            later.ok(wire.try_remove("/absent"))
        for server in (home, first_leader):
            with connect(server) as client:
                assert client.read_flags() == wire.READS_AND_WRITES
                client.ok(wire.remove_recursive("/ephemeral"))
                assert not client.has("/ephemeral")
