"""A few power cuts of each kind. `python -m compat.power_cuts` makes hundreds."""

import pytest

from compat.power_cuts.campaign import Campaign, Variants
from compat.power_cuts.load import LostWrites
from compat.support import testbed


@pytest.fixture(params=testbed.FILE_SYSTEMS)
def file_system(request):
    if reason := testbed.unavailable(request.param):
        pytest.skip(reason)
    return request.param


@pytest.mark.parametrize(("members", "has_log_volume"), [(1, False), (1, True), (3, False)])
def test_servers_start_with_every_acknowledged_write(file_system, members, has_log_volume, tmp_path):
    variants = Variants(has_log_volume, default_rule_share=0.5)
    result = Campaign(tmp_path, file_system, members, seed=1, variants=variants).run(cuts=4)
    assert result.acknowledged > 0
    assert result.default_rule == 2


def test_files_deleted_on_one_member_lose_no_acknowledged_write(file_system, tmp_path):
    variants = Variants(has_log_volume=file_system == "xfs", deletion_share=1)
    result = Campaign(tmp_path, file_system, members=3, seed=1, variants=variants).run(cuts=2)
    assert result.acknowledged > 0
    assert len(result.deletions) == 2


def test_without_force_sync_a_cut_loses_acknowledged_writes(file_system, tmp_path):
    with pytest.raises(LostWrites):
        Campaign(tmp_path, file_system, members=1, seed=1, settings={"forceSync": "no"}).run(cuts=30)
