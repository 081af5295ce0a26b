"""Fixtures of the tests of ClickHouse Keeper's extensions."""

import itertools

import pytest
from blackbox.conftest import (  # noqa: F401  (fixtures and hooks that work here as they do there)
    _end_servers,
    _ports_of_the_module,
    pytest_configure,
    pytest_runtest_call,
    pytest_runtest_makereport,
    pytest_terminal_summary,
    summary,
)
from differential.conftest import pytest_addoption  # noqa: F401

from .servers import ROLES, EveryRole, connect

_numbers = itertools.count()


@pytest.fixture(scope="module")
def every_role(tmp_path_factory):
    group = EveryRole(tmp_path_factory.mktemp("every-role")).start()
    yield group
    group.kill_all()


@pytest.fixture(params=ROLES)
def member(request, every_role):
    """A test with this fixture runs once for each role of a server."""
    return every_role.by_role[request.param]


@pytest.fixture
def client(member):
    """A connection to `member` that has read the feature flags."""
    with connect(member) as connection:
        yield connection


@pytest.fixture
def root(client):
    """The path of a new, empty znode."""
    path = f"/test-{next(_numbers)}"
    client.create(path)
    return path
