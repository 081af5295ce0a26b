"""Settings and checks that several test files share, including those of `compat/upgrade`."""

import time

from compat.support import harness, rawclient
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, connect, epoch, leader_of
from compat.support.writers import Writers

HOLD_TIME, LEADER_TIMEOUT = "oxkeeper.electionHoldTime", "oxkeeper.leaderTimeout"
#: Settings under which a busy machine changes no result. `syncLimit` is longer than any test, a slow election ends
#: within the hold time, and a follower that lags gets a DIFF, because a SNAP would close its connections.
PATIENT = {"tickTime": 2000, "initLimit": 150, "syncLimit": 150, HOLD_TIME: 20_000, "commitLogCount": 200_000}
#: A silence after which a leader with the default timeout would have been replaced.
SILENCE_S = 3


def check_a_stopped_leader_stays(group: harness.Ensemble) -> None:
    """Stops the leader for much less than `syncLimit`, and checks that nobody notices more than a pause."""
    leader = leader_of(group)
    with Writers.pinned(group) as writers:
        before = epoch(leader)
        leader.pause()
        time.sleep(SILENCE_S)
        leader.resume()
        writers.wait_for_progress()
    assert [epoch(server) for server in group] == [before] * 3
    assert [writer.disconnects for writer in writers] == [0] * 3
    writers.assert_sound(group)


def check_a_killed_leader_loses_nothing(group: harness.Ensemble) -> None:
    """Kills two leaders in a row. The clients of this release's members may be disconnected."""
    with Writers.pinned([server for server in group if server.kind == "oxkeeper"]) as writers:
        for _ in range(2):
            leader = leader_of(group)
            leader.kill()
            leader_of(group)
            writers.wait_for_progress(writers.without(leader))
            writers.pause()
            leader.start()
            group.wait_serving(LIMIT_S)
            writers.resume()
    writers.assert_sound(group)
    assert not any(writer.expired for writer in writers)


class StaleReadCheck:
    """Checks that a sync followed by a read at a deposed leader shows a write that its successor has committed.

    Create it while `leader` still leads. Call `send` when another server leads, and `outcome` once `leader` can answer.
    """

    PATH = "/stale-read-check"

    def __init__(self, leader: harness.Server) -> None:
        self.client = connect(leader)
        self.client.call(*ops.create(self.PATH))
        self.version = self.xid = 0

    def send(self, survivor: harness.Server) -> None:
        with connect(survivor) as writer:
            self.version = writer.call(*ops.set_data(self.PATH)).ok().version
            writer.close()
        try:
            self.xid = self.client.send_all([ops.sync(self.PATH), ops.exists(self.PATH)])[1]
        except rawclient.Closed:
            pass  # `outcome` finds the connection closed too.

    def outcome(self) -> str:
        """Returns `current`, `stale`, or `refused` for an error or a closed connection."""
        with self.client:
            try:
                read = self.client.reply(self.xid, LIMIT_S)
            except rawclient.Closed:
                return "refused"
        if any(reply.err for reply in self.client.log):
            return "refused"
        return "current" if read.value.version >= self.version else "stale"
