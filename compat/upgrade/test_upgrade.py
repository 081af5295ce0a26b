"""Servers of the release before are replaced one at a time, and come back: nothing is lost, nobody notices."""


import pytest

from compat.support.commands import oxkeeper
from compat.support.harness import PREVIOUS, Ensemble
from compat.support.writers import Writers

SETTINGS = {"snapCount": 500}


def verify(group):
    """All members serve and hold the same."""
    oxkeeper("migrate", "verify", "--connect", group.hosts, "--walk", seconds=90).ok()


def replace(server, kind, kill):
    server.kill() if kill else server.stop()
    server.kind = kind
    server.start().wait_serving()


@pytest.mark.parametrize("kill", [False, True], ids=["stopped", "killed"])
def test_an_ensemble_is_updated_and_taken_back_under_load(kill, tmp_path, summary):
    group = Ensemble([PREVIOUS] * 3, tmp_path, SETTINGS).start()
    with Writers.roaming(group) as writers:
        for kind in ("oxkeeper", PREVIOUS):
            leader = group.leader()
            for server in sorted(group, key=lambda server: server is leader):
                replace(server, kind, kill)
            group.wait_serving()
    writers.assert_sound(group)
    verify(group)
    summary(f"{writers.acknowledged()} writes, 0 lost, longest gap {1000 * writers.longest_gap_s():.0f} ms")


@pytest.mark.parametrize("feeds", [PREVIOUS, "oxkeeper"])
def test_a_member_without_data_is_fed_by_either(feeds, tmp_path):
    """The two that have data are of one release, and the one that has lost it of the other."""
    learns = "oxkeeper" if feeds == PREVIOUS else PREVIOUS
    group = Ensemble([feeds] * 3, tmp_path, SETTINGS).start()
    with Writers.roaming(group) as writers:
        empty = group.followers()[0]
        empty.stop()
        empty.wipe()
        empty.kind = learns
        empty.start().wait_serving()
    writers.assert_sound(group)
    verify(group)
