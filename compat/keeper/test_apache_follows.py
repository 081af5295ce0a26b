"""A short run of `python -m compat.keeper`."""

import pytest

from compat.keeper import apache_follows
from compat.keeper.workload import CHANGED, FAILED, UNCHANGED
from compat.support import harness
from compat.support.servers import APACHE


@pytest.mark.limit(280)
def test_apache_follows_extension_writes_and_starts_from_the_resulting_directories(tmp_path):
    if reason := harness.unavailable(APACHE):
        pytest.fail(reason)
    counts = apache_follows.run(tmp_path, writes=2000, seed=1).model.counts
    outcomes = {
        "CheckNotExists": (UNCHANGED, FAILED),
        "CheckStat": (UNCHANGED, FAILED),
        "CreateIfNotExists": (CHANGED, UNCHANGED, FAILED),
        "RemoveRecursive": (CHANGED, UNCHANGED, FAILED),
        "TryRemove": (CHANGED, UNCHANGED),
    }
    cases = {(name, it, in_multi) for name in outcomes for it in outcomes[name] for in_multi in (False, True)}
    assert cases <= counts.keys()
