"""A server with little memory serves thousands of pipelines in turn."""

import pytest

from compat.availability.bench import crowds
from compat.support import memory_limit

LOADS = crowds.named_loads(2000) | {"seed-0": crowds.generated_load(0, 2000)}


@pytest.mark.slow(but="small-writes")
@pytest.mark.parametrize("name", LOADS)
def test_a_crowd_costs_no_server_no_session_and_no_turn(tmp_path, name):
    if memory_limit.own_cgroup() is None:
        pytest.skip(memory_limit.NEEDS_CGROUP)
    assert crowds.judge("oxkeeper", tmp_path, LOADS[name], 192, 12).faults == []


@pytest.mark.slow
def test_a_lock_holder_is_served_while_no_memory_limit_holds_the_crowd_back(tmp_path):
    if memory_limit.own_cgroup() is None:
        pytest.skip(memory_limit.NEEDS_CGROUP)
    assert crowds.judge("oxkeeper", tmp_path, crowds.named_loads(8000)["medium-reads"], 4096, 15).faults == []
