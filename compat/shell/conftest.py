"""Fixtures of this suite."""

import pytest

from compat.shell import shell_runner
from compat.support import harness


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """A server of ours, serving, for all tests of a file: each works below a znode of its own."""
    running = harness.standalone("oxkeeper", tmp_path_factory.mktemp("server"), extendedTypesEnabled="true")
    running.start().wait_serving()
    yield running
    running.kill()


@pytest.fixture
def own(tmp_path):
    """The shell with a server of its own, for tests that export or delete the root."""
    running = harness.standalone("oxkeeper", tmp_path / "server")
    running.start().wait_serving()
    yield shell_runner.Shell(running.address, tmp_path)
    running.kill()
