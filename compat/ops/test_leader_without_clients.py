"""The tools accept an ensemble with leaderServes=no, whose leader answers srvr like a member without a quorum."""

import subprocess

import pytest

from compat.ops.shapes import APACHE, OURS, Layout, Shape, Site
from compat.support import harness

EXTRA = ("leaderServes=no",)
WEIGHTS = ("group.1=1:2:3", "weight.1=2", "weight.2=2", "weight.3=1")
SHAPES = {
    "classic": Shape(Layout.CLASSIC, extra=EXTRA),
    "one-host": Shape(Layout.CLASSIC_ONE_HOST, whitelist="*", extra=EXTRA),
    "admin": Shape(Layout.PORTS_IN_LINES, admin=True, extra=EXTRA),
    "tls-observer-weights": Shape(Layout.CLASSIC, tls_only=True, observer=True, extra=EXTRA + WEIGHTS),
}


def started(name, product, directory):
    """Returns the site and its leader."""
    if reason := harness.unavailable(product):
        pytest.skip(reason)
    site = Site(SHAPES[name], (product,), directory)
    for member in site.members:
        member.jvm_flags = []
        member.start()
    harness.until(lambda: sum(not member.serving() for member in site.members) == 1, 100, "all learners serve")
    return site, next(member for member in site.members if not member.serving())


@pytest.mark.slow
@pytest.mark.parametrize("name", SHAPES)
@pytest.mark.parametrize("product", [OURS, APACHE])
def test_the_ensemble_is_healthy_until_a_follower_stops(run, tmp_path, product, name):
    site, leader = started(name, product, tmp_path)
    flags, expected = site.inspect_flags(), "oxkeeper" if product == OURS else "apache"
    said = run("migrate", "verify", *flags, "--wait", "10s", "--expect", expected)
    assert said.code == 0 and f"server {leader.sid} is the leader" in said.text, said
    row = run("status", *flags, "-o", "json").json["servers"][leader.sid - 1]
    assert row["role"] == "leader" and (not site.shape.admin or row["watches"] == 0), row
    assert run("members", *site.flags(), "-o", "json").json["leader"] == leader.sid
    plan = run("migrate", "plan", *flags, "-o", "json").json
    assert [step["role"] for step in plan["steps"][-1:]] == ["leader"] * (product == APACHE), plan
    assert "Do not start" not in str(plan)
    assert (said := run("migrate", "check", leader.config, *flags)).code < 2, said
    if site.shape.lists_clients:
        assert (said := run("sessions", *flags)).code == 0, said
        assert (said := run("top", "--once", *flags)).code == 0, said

    assert run("migrate", "verify", *site.inspect_flags([leader]), "--wait", "1ms").code == 2
    next(member for member in site.voters if member is not leader).kill()
    assert run("migrate", "verify", *flags, "--wait", "1ms").code == 2


def test_the_leader_is_ready_and_can_be_backed_up(run, clients, tmp_path):
    site, leader = started("one-host", OURS, tmp_path)
    followers = [member for member in site.members if member is not leader]
    clients.open(followers[0]).create("/kept")
    clients.close()
    local = [*site.flags([leader]), "--data-dir", leader.data]
    now = ["backup", "now", "--file", tmp_path / "saved", *local]
    for words in (["ready", *site.flags()], ["metrics", *site.flags()], now):
        assert (said := run(*words)).code == 0, said
    store = tmp_path / "store"
    store.mkdir()
    with subprocess.Popen([harness.binary(), "backup", "run", "--store", store, *local]) as uploader:
        try:
            harness.until(lambda: run("backup", "verify", "--store", store).code == 0, 30, "the backup is valid")
        finally:
            uploader.kill()
    for follower in followers:
        follower.kill()
    harness.until(lambda: run("ready", *site.flags([leader])).code == 1, 40, "the leader is no longer ready")
