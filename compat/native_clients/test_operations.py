"""Watches and multi with both libraries. The driver is connected to a follower, and kazoo to the leader."""

import uuid

import pytest

from compat.native_clients.drivers import (
    BAD_VERSION,
    EPHEMERAL,
    NO_NODE,
    NODE_EXISTS,
    NOT_EMPTY,
    OK,
    PERSISTENT,
    RUNTIME_INCONSISTENCY,
    SEQUENTIAL,
)
from compat.support.clients import walk


@pytest.fixture
def driver(program, ensemble, launch):
    return launch(program, ensemble.followers()[0].address).wait_state("connected")


@pytest.fixture
def other(ensemble, clients):
    return clients.open(ensemble.leader())


@pytest.fixture
def root(driver):
    """A new znode with the data `old`."""
    return driver.ok(f"create /{uuid.uuid4().hex} old {PERSISTENT}")[0]


def assert_no_further_event(driver, other):
    """Events arrive in the order of the writes, so the event of a later write must be the next one."""
    marker = f"/{uuid.uuid4().hex}"
    assert driver.call(f"watch-exists {marker}") == (NO_NODE, [])
    other.create(marker)
    assert driver.events(1) == [f"created {marker}"]


def test_a_data_watch_fires_once_for_a_change_and_for_a_deletion(driver, other, root):
    assert driver.ok(f"watch-data {root}") == ["old"]
    other.set(root, b"new")
    assert driver.events(1) == [f"changed {root}"]
    other.set(root, b"newer")
    assert_no_further_event(driver, other)

    assert driver.ok(f"watch-data {root}") == ["newer"]
    other.delete(other.create(f"{root}/child"))
    other.delete(root)
    assert driver.events(1) == [f"deleted {root}"]


def test_a_child_watch_fires_once_for_children_and_not_for_data(driver, other, root):
    assert driver.ok(f"watch-children {root}") == []
    other.set(root, b"new")
    assert_no_further_event(driver, other)
    other.create(f"{root}/a")
    other.create(f"{root}/b")
    assert driver.events(1) == [f"children {root}"]
    assert_no_further_event(driver, other)

    assert sorted(driver.ok(f"watch-children {root}")) == ["a", "b"]
    other.delete(f"{root}/a")
    other.delete(f"{root}/b")
    assert driver.events(1) == [f"children {root}"]
    assert_no_further_event(driver, other)

    assert driver.ok(f"watch-children {root}") == []
    other.delete(root)
    assert driver.events(1) == [f"deleted {root}"]


def test_an_exists_watch_fires_for_a_creation_a_change_and_a_deletion(driver, other, root):
    path = f"{root}/node"
    assert driver.call(f"watch-exists {path}") == (NO_NODE, [])
    other.create(path)
    assert driver.events(1) == [f"created {path}"]
    driver.ok(f"watch-exists {path}")
    other.set(path, b"new")
    assert driver.events(1) == [f"changed {path}"]
    driver.ok(f"watch-exists {path}")
    other.delete(path)
    assert driver.events(1) == [f"deleted {path}"]
    other.create(path)
    assert_no_further_event(driver, other)


def test_a_multi_commits_in_one_transaction_with_a_result_for_each_operation(driver, other, root):
    driver.ok(f"create {root}/gone x {PERSISTENT}")
    driver.ok(f"watch-data {root}")
    operations = [
        f"check {root} 0",
        f"create {root}/item- first {EPHEMERAL | SEQUENTIAL}",
        f"set {root} new 0",
        f"check {root} 1",
        f"delete {root}/gone 0",
    ]
    item = f"{root}/item-0000000001"
    assert driver.ok(f"multi {' '.join(operations)}") == ["0", f"0:{item}", "0:1", "0", "0"]
    assert driver.events(1) == [f"changed {root}"]

    other.sync(root)
    assert other.get_children(root) == ["item-0000000001"]
    (root_data, root_stat), (item_data, item_stat) = other.get(root), other.get(item)
    assert (root_data, item_data) == (b"new", b"first")
    assert root_stat.mzxid == root_stat.pzxid == item_stat.czxid
    assert item_stat.ephemeralOwner == driver.session()


@pytest.mark.parametrize(
    ("failing", "error"),
    [
        pytest.param("check {root} 0", BAD_VERSION, id="bad-version"),
        pytest.param("create {root}/new x 0", NODE_EXISTS, id="node-exists"),
        pytest.param("set {root}/kept x -1", NO_NODE, id="no-node"),
        pytest.param("delete {root} -1", NOT_EMPTY, id="not-empty"),
    ],
)
def test_a_failed_multi_names_the_operation_and_changes_nothing(driver, other, root, failing, error):
    driver.ok(f"create {root}/kept x {PERSISTENT}")
    driver.ok(f"watch-data {root}")
    driver.ok(f"watch-children {root}")
    before = walk(other, root)
    # Each failing operation fails because of an earlier operation of the same multi.
    operations = [
        f"create {root}/new x {PERSISTENT}",
        f"set {root} new 0",
        f"delete {root}/kept 0",
        failing.format(root=root),
        f"create {root}/last x {PERSISTENT}",
    ]
    code, results = driver.call(f"multi {' '.join(operations)}")
    assert code == error
    assert [int(result) for result in results] == [OK, OK, OK, error, RUNTIME_INCONSISTENCY]
    assert walk(other, root) == before
    assert_no_further_event(driver, other)
    assert driver.ok(f"set {root} new 0") == ["1"]
