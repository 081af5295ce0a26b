"""Settings and checks that several test files share, including those of `compat/upgrade`."""

import time

from compat.availability.history import Defects, History
from compat.availability.servers import LIMIT_S, epoch, leader_of
from compat.support import harness

HOLD_TIME, LEADER_TIMEOUT = "oxkeeper.electionHoldTime", "oxkeeper.leaderTimeout"
#: Settings under which a busy machine changes no result. `syncLimit` is longer than any test, a slow election ends
#: within the hold time, and a follower that lags gets a DIFF, because a SNAP would close its connections.
PATIENT = {"tickTime": 2000, "initLimit": 150, "syncLimit": 150, HOLD_TIME: 20_000, "commitLogCount": 200_000}
#: A silence after which a leader with the default timeout would have been replaced.
SILENCE_S = 3


def check_a_stopped_leader_stays(group: harness.Ensemble) -> None:
    """Stops the leader for much less than `syncLimit`, and checks that nobody notices more than a pause."""
    leader = leader_of(group)
    with History(group) as history:
        before = epoch(leader)
        leader.pause()
        time.sleep(SILENCE_S)
        leader.resume()
        history.wait_for_progress(history.writers)
    assert [epoch(server) for server in group] == [before] * 3
    assert [writer.disconnects for writer in history.writers] == [0] * 3
    assert history.defects(group) == Defects()


def check_a_killed_leader_loses_nothing(group: harness.Ensemble) -> None:
    """Kills two leaders in a row. The clients of this release's members may be disconnected."""
    with History([server for server in group if server.kind == "oxkeeper"]) as history:
        for _ in range(2):
            leader = leader_of(group)
            leader.kill()
            leader_of(group)
            history.wait_for_progress(history.without(leader))
            history.pause()
            leader.start()
            group.wait_serving(LIMIT_S)
            history.resume()
    assert history.defects(group) == Defects()
    assert not any(writer.expired_sessions for writer in history.writers)
