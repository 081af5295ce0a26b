"""The browser, the staged ensemble and the visitors of the console's tests."""

import pytest
from playwright.sync_api import expect

from compat.console.browser import LIMIT_MS, Visitor, chromium
from compat.console.world import World
from compat.support.commands import oxkeeper

expect.set_options(timeout=LIMIT_MS / 2)


@pytest.fixture(scope="session")
def browser():
    with chromium() as started:
        yield started


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    with World(tmp_path_factory.mktemp("world"), pace=0.5) as started:
        yield started


@pytest.fixture(scope="module")
def console(world):
    with world.console("--allow-writes") as started:
        yield started


@pytest.fixture(scope="module")
def console_with_users(world):
    """A read-only console with the user `ann`, who is no admin. Her password is `ann-secret`."""
    users = world.directory / "users"
    users.write_text(oxkeeper("console", "user", "ann", "--role", "user", stdin="ann-secret\n").ok().text)
    with world.console("--users", users) as started:
        yield started


@pytest.fixture
def visit(browser):
    """Makes visitors who have not signed in. The test fails if one of their pages has logged an error."""
    visitors = []

    def new_visitor(console, **options):
        visitors.append(Visitor(browser, console, **options))
        return visitors[-1]

    yield new_visitor
    for visitor in visitors:
        visitor.close()
    assert not [error for visitor in visitors for error in visitor.errors]


@pytest.fixture
def admin(visit, console):
    return visit(console).sign_in()
