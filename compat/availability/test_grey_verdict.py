"""The verdicts of the campaign that compares Oxkeeper with Apache ZooKeeper. These tests start no server."""

import pytest

from compat.availability.grey import campaign, tables
from compat.availability.grey.cells import ACCEPTED_LOSSES, CELLS, SAMPLE, AcceptedLoss
from compat.availability.grey.results import OTHERS, VICTIM, Run, Suffered
from compat.availability.grey.verdict import Comparison, measures


def run(lock=1.0, victims_gap_s=0, **suffered):
    clients = [Suffered("a", OTHERS, **suffered), Suffered("b", VICTIM, gap_s=victims_gap_s)]
    return Run("cell", clients=clients, locks={"dead": lock})


def compare(oxkeeper, apache):
    return Comparison(oxkeeper, apache, measures(tick_s=2))


@pytest.mark.parametrize(
    "field, oxkeeper, apache, verdict",
    [
        ("disconnects", [0], [0], "equal"),
        ("disconnects", [1, 1, 0], [0, 0, 0], "worse"),
        ("disconnects", [1, 0, 0], [0, 0, 0], "equal"),
        ("disconnects", [19], [18], "equal"),
        ("disconnects", [6, 6], [18, 18], "better"),
        ("failures", [2], [1], "equal"),
        ("failures", [4, 4, 4], [1, 5, 1], "equal"),
        ("failures", [4, 4, 4], [1, 2, 1], "worse"),
        ("expiries", [1, 0, 0], [0, 0, 0], "worse"),
        ("expiries", [1, 0, 0], [0, 1, 0], "equal"),
        ("gap_s", [0.9], [0.1], "equal"),
        ("gap_s", [3, 3, 3], [1, 1, 1], "worse"),
        ("lock", [2.0], [0.1], "equal"),
        ("lock", [-3.0], [1.0], "equal"),
        ("lock", [9, 9, 9], [1, 2, 1], "worse"),
        ("lock", [None, 1, 1], [1, 1, 1], "worse"),
        ("lock", [None], [None], "equal"),
        # A difference needs further runs.
        ("disconnects", [6], [0], "no verdict"),
        ("disconnects", [0], [6], "no verdict"),
    ],
)
def test_only_a_difference_beyond_the_noise_counts(field, oxkeeper, apache, verdict):
    sides = ([run(**{field: value}) for value in values] for values in (oxkeeper, apache))
    assert compare(*sides).verdict == verdict


def test_neither_a_gain_nor_the_victims_wait_hides_a_loss():
    comparison = compare([run(victims_gap_s=8, gap_s=5)] * 3, [run(victims_gap_s=8, disconnects=9)] * 3)
    assert comparison.verdict == "worse"
    assert tables.losses(comparison) == "gap elsewhere 5 s against 0 s (better: disconnects)"


def test_a_run_without_a_fault_is_reported_and_fails(capsys):
    comparison = compare([run()], [Run("cell", problem="no packet was lost")])
    assert not campaign.passes(SAMPLE[0], comparison)
    tables.print_summary({SAMPLE[0]: comparison})
    assert "has no verdict (Apache ZooKeeper: no packet was lost)" in capsys.readouterr().out


def test_an_accepted_loss_covers_only_its_cell_and_measures(monkeypatch):
    monkeypatch.setitem(ACCEPTED_LOSSES, "accepted", AcceptedLoss(("disconnects",), "It is safer."))
    apache = [run()] * 3
    assert campaign.passes("accepted", compare([run(disconnects=2)] * 3, apache))
    assert not campaign.passes("another", compare([run(disconnects=2)] * 3, apache))
    assert not campaign.passes("accepted", compare([run(disconnects=2, expiries=1)] * 3, apache))


def test_the_lists_name_existing_cells_and_measures():
    assert {CELLS[name].fault.family for name in SAMPLE} == {cell.fault.family for cell in CELLS.values()}
    for name, loss in ACCEPTED_LOSSES.items():
        assert name in CELLS and set(loss.measures) <= {measure.name for measure in measures(2)}


def test_a_stored_run_is_loaded_unchanged(tmp_path):
    stored = run(lock=None, failures=3)
    stored.save(tmp_path / "run.json")
    assert Run.load(tmp_path / "run.json") == stored
