"""An ensemble with a member of the previous release keeps that release's timing, and its elections lose nothing."""

import pytest

from compat.support.checks import PATIENT, check_a_killed_leader_loses_nothing
from compat.support.harness import PREVIOUS, Ensemble
from compat.support.servers import start_led_by_last
from compat.support.writers import Writers


@pytest.fixture(params=["previous follows", "previous leads"])
def group(request, tmp_path):
    kinds = ["oxkeeper"] * 3
    kinds[2 if request.param == "previous leads" else 0] = PREVIOUS
    return start_led_by_last(Ensemble(kinds, tmp_path, PATIENT))


def test_a_stopped_leader_that_has_announced_a_timeout_is_replaced(group):
    with Writers.pinned(group) as writers:
        group[2].pause()
        writers.wait_for_progress(writers.without(group[2]))
        group[2].resume()
        writers.wait_for_progress()
    writers.assert_sound(group)


def test_no_write_is_lost_or_repeated_when_the_leader_is_killed(group):
    check_a_killed_leader_loses_nothing(group)
