"""A few power cuts of each kind. `python -m compat.power_cuts` makes hundreds."""

import pytest

from compat.power_cuts.campaign import Campaign
from compat.power_cuts.load import LostWrites
from compat.support import testbed


@pytest.fixture(params=testbed.FILE_SYSTEMS)
def file_system(request):
    if reason := testbed.unavailable(request.param):
        pytest.skip(reason)
    return request.param


@pytest.mark.parametrize("members", [1, 3])
def test_servers_start_with_every_acknowledged_write(file_system, members, tmp_path):
    result = Campaign(tmp_path, file_system, members, seed=1).run(cuts=4)
    assert result.acknowledged > 0


def test_without_force_sync_a_cut_loses_acknowledged_writes(file_system, tmp_path):
    with pytest.raises(LostWrites):
        Campaign(tmp_path, file_system, members=1, seed=1, settings={"forceSync": "no"}).run(cuts=30)
