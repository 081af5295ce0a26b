"""The fixtures of the tests on a slow volume."""

import pytest

from compat.support import harness, testbed


@pytest.fixture(params=testbed.FILE_SYSTEMS)
def file_system(request):
    if reason := testbed.unavailable(request.param):
        pytest.skip(reason)
    return request.param


@pytest.fixture
def volume(file_system, tmp_path):
    """A slow volume, which is the data directory of a server in `tmp_path`."""
    with testbed.Volume(tmp_path / "data", file_system) as mounted:
        yield mounted
        harness.end_all()
