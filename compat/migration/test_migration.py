"""A short part of the matrix for every change: an ensemble of Apache's is replaced under load, and comes back.

    python3 -m pytest compat/migration
"""


import pytest

from compat.migration import cells, table
from compat.migration.final import OURS
from compat.migration.steps import Migration
from compat.support import harness  # noqa: E402  (the package above shows where)

SEED, LOAD_S = 1, 0.3


@pytest.mark.slow(but="3.9.5 with SASL, there")
@pytest.mark.parametrize(
    "cell, targets",
    [
        (cells.Cell("3.10.0", cells.LEADER_LAST, cells.SMALL, cells.TLS_AND_SASL), [OURS, "apache-3.10.0"]),
        (cells.Cell("3.9.7", cells.LEADER_LAST, cells.SMALL, cells.PLAIN), [OURS, "apache-3.9.7"]),
        (cells.Cell("3.9.5", cells.LEADER_LAST, cells.SMALL, cells.SASL), [OURS]),
        (cells.Cell("3.8.6", cells.LEADER_FIRST, cells.SMALL, cells.TLS), [OURS]),
    ],
    ids=["3.10.0 with TLS and SASL, there and back", "3.9.7, there and back", "3.9.5 with SASL, there", "3.8.6 over TLS, there"],
)
def test_an_ensemble_of_apache_is_replaced_and_nothing_is_lost(cell, targets, tmp_path):
    migrate(cell, targets, tmp_path)


@pytest.mark.slow
@pytest.mark.limit(600)
@pytest.mark.parametrize("order", cells.ORDERS)
@pytest.mark.parametrize("reconfig", ["false", "true"], ids=["static", "reconfig"])
def test_apache_3_7_1_is_replaced_and_comes_back(order, reconfig, tmp_path):
    cell = cells.Cell("3.7.1", order, cells.SMALL, cells.PLAIN)
    migrate(cell, [OURS, cell.kind], tmp_path, reconfigEnabled=reconfig)


def migrate(cell, targets, directory, **settings):
    if reason := harness.unavailable(cell.kind) or harness.unavailable(OURS):
        pytest.fail(reason)
    run = Migration(cell.group(directory, **settings), SEED, LOAD_S, cell.order)
    try:
        run.run(targets)
    finally:
        harness.end_all()
    print("\n".join([table.head(), table.line(str(cell), run), *map(table.step, run.waits)]))
    assert run.judge.sound(), "\n".join(run.judge.texts())
