"""The tests with a memory limit pass on a kernel that has only cgroup v2, which also charges socket buffers."""

import re
import sys

import pytest

from compat.cgroup_v2 import guest
from compat.support import harness

LIMIT_S = 1200
TESTS = [
    "compat/availability/test_guard.py::test_a_leak_is_refused_and_named_and_counted_as_it_is_resident[data]",
    "compat/availability/test_guard.py::test_the_sockets_of_stalled_readers_fit_into_the_limit",
]


@pytest.mark.limit(LIMIT_S + 60)
def test_a_leak_and_stalled_readers_kill_no_server(tmp_path, summary):
    if reason := guest.unavailable():
        pytest.skip(reason)
    words = [sys.executable, "-m", "pytest", "-q", "--color=no", "-p", "no:cacheprovider", *TESTS]
    code, console = guest.run(tmp_path, words, {"OXKEEPER_BIN": str(harness.binary().resolve())}, LIMIT_S)
    assert code == 0 and f"{len(TESTS)} passed" in console, console
    for line in re.findall(r".*MiB.*", console):
        summary(f"cgroup v2: {line.strip()}")
