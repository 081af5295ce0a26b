"""An ensemble with an Apache ZooKeeper member keeps Apache ZooKeeper's timing, and its elections lose nothing."""

import pytest

from compat.support import harness
from compat.support.checks import PATIENT, check_a_killed_leader_loses_nothing, check_a_stopped_leader_stays
from compat.support.servers import APACHE, start_led_by_last

either_role = pytest.mark.parametrize("apache_leads", [False, True], ids=["apache follows", "apache leads"])


def start(apache_leads, directory):
    if reason := harness.unavailable(APACHE):
        pytest.fail(reason)
    kinds = ["oxkeeper", "oxkeeper", APACHE] if apache_leads else [APACHE, "oxkeeper", "oxkeeper"]
    return start_led_by_last(harness.Ensemble(kinds, directory, PATIENT))


@pytest.mark.slow(but="apache follows")
@either_role
def test_a_leader_that_is_stopped_for_less_than_the_sync_limit_stays(apache_leads, tmp_path):
    check_a_stopped_leader_stays(start(apache_leads, tmp_path))


@pytest.mark.slow
@either_role
def test_no_write_is_lost_or_repeated_when_the_leader_is_killed(apache_leads, tmp_path):
    check_a_killed_leader_loses_nothing(start(apache_leads, tmp_path))
