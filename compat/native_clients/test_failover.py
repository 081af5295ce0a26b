"""A session of either library keeps its ephemerals and watches when a member is killed."""

import pytest

from compat.native_clients.drivers import EPHEMERAL, LIMIT_S, NO_NODE, OK, PERSISTENT, SESSION_TIMEOUT_MS
from compat.support.harness import Ensemble, until

pytestmark = pytest.mark.parametrize(
    ("connected", "killed"),
    [("follower", "leader"), ("follower", "follower"), ("leader", "leader")],
    ids=["leader", "connected-follower", "connected-leader"],
)

EVENTS = ["changed /data", "children /parent", "created /absent", "deleted /doomed"]


@pytest.fixture
def group(kind, tmp_path):
    return Ensemble([kind] * 3, tmp_path).start()


@pytest.fixture
def roles(group):
    return {"leader": group.leader(), "follower": group.followers()[0]}


@pytest.fixture
def driver(program, group, roles, connected, launch):
    """A driver that knows all members, owns `/ephemeral`, and has a watch for each of `EVENTS`."""
    first = roles[connected]
    hosts = [first, *(server for server in group if server is not first)]
    driver = launch(program, ",".join(server.address for server in hosts)).wait_state("connected")
    assert driver.ok("server") == [first.address]
    driver.ok(f"create /ephemeral mine {EPHEMERAL}")
    for path in ("/data", "/parent", "/doomed"):
        driver.ok(f"create {path} old {PERSISTENT}")
    driver.ok("watch-data /data")
    driver.ok("watch-children /parent")
    driver.ok("watch-exists /doomed")
    assert driver.call("watch-exists /absent") == (NO_NODE, [])
    return driver


def trigger_watches(client):
    client.set("/data", b"new")
    client.create("/parent/child")
    client.create("/absent")
    client.delete("/doomed")


def test_a_session_keeps_its_ephemerals_and_watches(program, group, roles, killed, driver, launch, clients):
    session = driver.session()
    roles[killed].kill()
    other = clients.open(group.wait_serving().leader())
    other.create("/after", b"kill")
    until(lambda: driver.call("get /after") == (OK, ["kill"]), LIMIT_S, "the driver reads a write made after the kill")
    assert driver.ok("server") != [roles[killed].address]

    # When a younger session with the same timeout has expired, only pings can have kept the driver's session alive.
    younger = launch(program, group.leader().address).wait_state("connected")
    younger.ok(f"create /younger x {EPHEMERAL}")
    younger.kill()
    other.sync("/")
    until(lambda: not other.exists("/younger"), LIMIT_S, "the session of the killed driver expires")
    assert other.exists("/ephemeral").ephemeralOwner == session

    trigger_watches(other)
    assert driver.events(len(EVENTS)) == EVENTS
    assert driver.ok("set /ephemeral still-mine 0") == ["1"]
    assert driver.session() == session
    assert "expired" not in driver.states

    driver.close()
    # The limit is half of the session timeout, so an expiry cannot satisfy it.
    until(lambda: not other.exists("/ephemeral"), SESSION_TIMEOUT_MS / 2000, "closing the session deletes its znode")


def test_watches_report_the_changes_that_a_client_missed_during_the_kill(group, roles, killed, driver, clients):
    session = driver.session()
    driver.pause()
    roles[killed].kill()
    other = clients.open(group.wait_serving().leader())
    trigger_watches(other)
    driver.resume()
    # A server reports missed changes in the order in which the client lists its watches.
    assert sorted(driver.events(len(EVENTS))) == EVENTS
    assert driver.ok("get /data") == ["new"]
    assert driver.session() == other.exists("/ephemeral").ephemeralOwner == session
