"""Fixtures of this suite."""

import pytest

from compat.support import harness


def pytest_addoption(parser):
    parser.addoption("--record", action="store_true", help="write what the reference's shell answers")


@pytest.fixture
def server(tmp_path):
    """A new server of ours, serving."""
    running = harness.standalone("oxkeeper", tmp_path)
    running.start().wait_serving()
    yield running
    if running.process:
        running.kill()
