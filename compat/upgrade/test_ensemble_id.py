"""Data directories of a release without ensemble ids get one, and no operator has to do anything."""

import pytest

from compat.lost_disks.site import LIMIT_S, Site, report, write
from compat.support.harness import PREVIOUS, until


@pytest.fixture
def site(tmp_path):
    with Site(tmp_path, [PREVIOUS] * 3) as site:
        site.start()
        write(site[0], "/precious")
        yield site


def shared_id(site):
    """Waits until all members report the same id, and returns it."""

    def agreed():
        ids = {report(server).get("ensemble_id") for server in site}
        return len(ids) == 1 and ids.pop()

    return until(agreed, LIMIT_S, lambda: f"one id in {[report(server) for server in site]}")


def roll(site, kind, leader_first=False):
    leader = site.leader()
    for server in sorted(site, key=lambda server: (server is leader) != leader_first):
        server.stop()
        server.kind = kind
        server.start()
        site.wait_serving()


@pytest.mark.parametrize("leader_first", [False, True], ids=["leader-last", "leader-first"])
def test_a_rolling_upgrade_gives_an_id_that_outlasts_a_downgrade(site, leader_first):
    roll(site, "oxkeeper", leader_first)
    first = shared_id(site)
    roll(site, PREVIOUS, leader_first)
    write(site[0], "/meanwhile")
    roll(site, "oxkeeper", leader_first)
    assert shared_id(site) == first
    site.wait_for_data(["/precious", "/meanwhile"])


def test_a_stopped_ensemble_gets_an_id_at_its_first_start(site):
    site.kill_all()
    for server in site:
        server.kind = "oxkeeper"
    site.start()
    assert shared_id(site) == site.status()["ensemble_id"]
    site.wait_for_data(["/precious"])


def test_a_survivor_without_an_id_is_recovered_over_an_empty_pair(site):
    survivor = site[0]
    survivor.stop()
    pair = site.lose_all_but(survivor)
    for server in site:
        server.kind = "oxkeeper"
    site.form(pair)
    write(pair[0], "/stray")
    warnings = site.recover(survivor)["warnings"]
    assert "has no ensemble id" not in "".join(warnings), warnings
    survivor.start()
    site.wait_for_data(["/precious"], absent=["/stray"])
    shared_id(site)
