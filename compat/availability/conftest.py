"""Fixtures of the availability tests."""

from blackbox.conftest import (  # noqa: F401  (fixtures and hooks that work here as they do there)
    _end_servers,
    _ports_of_the_module,
    pytest_configure,
    pytest_runtest_call,
    pytest_runtest_makereport,
)
from differential.conftest import pytest_addoption  # noqa: F401
