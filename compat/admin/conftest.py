"""Servers with an AdminServer.

python -m pytest compat/admin [--kinds oxkeeper,apache-3.9.7]
"""

import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

import harness  # noqa: E402
from differential.conftest import pytest_addoption, pytest_generate_tests  # noqa: E402,F401  (hooks that work here too)


@pytest.fixture(autouse=True)
def _end_servers():
    yield
    harness.end_all()
