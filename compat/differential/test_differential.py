"""A short differential run, bounded in time, for every change.

    python3 -m pytest compat/differential --kinds oxkeeper
"""

import os
import shutil
import time

import pytest

from compat.differential import generate, run, scenarios

BOUND_S = 25
OPS = 150
#: The scripts that say most in little time; `python3 -m compat.differential` runs all.
CHOSEN = ["s7_stat_after_each_change", "s7_sequential_names", "s8_get_ephemerals", "s9_multi",
          "s9_multi_headers", "s10_watches_side_by_side", "s10_watches_and_acls", "s10_set_watches",
          "s11_digest_ids", "s14_quota_0", "s2_sessions", "s3_xids", "s4_unknown_operations"]


@pytest.mark.parametrize("name", CHOSEN)
def test_says_what_the_reference_says_in_scenario(kind, name):
    scenario = scenarios.ALL[name]
    difference = run.fails(lambda: run.Pair(kind, scenario.settings), scenario.steps)
    assert difference is None, f"\n{difference}"


def test_says_what_the_reference_says_to_random_requests(kind):
    """As many seeds as fit in the time; FIRST_SEED chooses where to begin."""
    seed, end = int(os.environ.get("FIRST_SEED", "1")), time.monotonic() + BOUND_S
    with run.Pair(kind) as pair:
        while time.monotonic() < end:
            difference = pair.compare(generate.steps(seed, OPS))
            again = f"python3 -m compat.differential --target {kind} --seeds {seed} --ops {OPS}"
            assert difference is None, f"\n{difference}\nreplay: {again}"
            seed += 1


def test_a_run_may_last_longer_than_the_session_timeout(kind):
    with run.Pair(kind, {"minSessionTimeout": 6000, "maxSessionTimeout": 6000}, reference=kind) as pair:
        side = pair.sides[1]
        side.begin()
        side.run(("connect", "a", {}))
        for _ in range(16):
            time.sleep(0.5)
            side.run(("call", "a", [("exists", "/t")]))
        assert any(line.startswith("node '/t' ") for line in side.finish())


def test_a_side_that_ends_slowly_lets_no_session_of_the_other_expire(kind, monkeypatch):
    with run.Pair(kind, {"minSessionTimeout": 6000, "maxSessionTimeout": 6000}, reference=kind) as pair:
        slow, restore = pair.sides[0], pair.sides[0].restore

        def restore_slowly():
            for _ in range(16):
                time.sleep(0.5)
                slow.keeper.ping()
            restore()

        monkeypatch.setattr(slow, "restore", restore_slowly)
        assert pair.compare([("connect", "a", {})]) is None


@pytest.mark.parametrize("stopped", [False, True])
def test_the_files_are_kept_only_after_a_difference(kind, stopped, monkeypatch, capsys):
    with run.Pair(kind, reference=kind) as pair:
        if stopped:
            monkeypatch.setattr(pair.sides[1], "finish", lambda: [run.STOPPED])
        assert bool(pair.compare([("connect", "a", {})])) == stopped
    assert any(pair.directory.rglob("zoo.cfg")) == stopped
    assert (f"kept in {pair.directory}" in capsys.readouterr().out) == stopped
    shutil.rmtree(pair.directory, ignore_errors=True)
