"""Fixtures of the tests of ClickHouse Keeper's extensions."""

import itertools

import pytest

from compat.keeper.servers import ROLES, EveryRole, connect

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
