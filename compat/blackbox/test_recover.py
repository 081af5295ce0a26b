"""A lost majority: the survivor keeps its data, says why it does not serve, and `oxkeeper recover` brings it back.

All servers have the default whitelist. `test_runbooks.py` runs the same procedures from the docs.
"""

import os
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from compat.lost_disks.campaign import Run
from compat.lost_disks.site import LIMIT_S, Site, clone, files, has_in_files, paths, report, write
from compat.security.certificates import Authority
from compat.support import harness
from compat.support.harness import standalone, until
from compat.support.rawclient import ops
from compat.support.sessions import connect


@pytest.fixture(autouse=True)
def _ports():
    with harness.borrowed_ports():
        yield


@pytest.fixture
def site(tmp_path):
    with Site(tmp_path) as site:
        yield site


@pytest.fixture(scope="module")
def survivor_data(tmp_path_factory):
    """The directory of a member that has /precious."""
    with Site(tmp_path_factory.mktemp("original")) as original:
        original.start()
        write(original[0], "/precious")
    return original[0].data


@pytest.fixture
def survivor(site, survivor_data):
    """Server 1 has /precious, the others are empty, and nobody runs."""
    clone(survivor_data, site[0])
    return site[0]


def http(port, path):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(f"http://127.0.0.1:{port}{path}", timeout=10) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def test_an_empty_pair_never_destroys_the_survivors_data(site, survivor):
    site.form(site[1:])
    write(site[1], *(f"/stray-{n}" for n in range(10)))
    admin, metrics = harness.free_port(), harness.free_port()
    survivor.settings |= {
        "admin.enableServer": "true",
        "admin.serverAddress": "127.0.0.1",
        "admin.serverPort": admin,
        "metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        "metricsProvider.httpHost": "127.0.0.1",
        "metricsProvider.httpPort": metrics,
        "oxkeeper.acceptEmptyVoters": "true",
    }
    survivor.start()
    until(lambda: len(report(survivor).get("foreign_members", [])) == 2, 20, "it refuses the pair")
    own, other = report(survivor)["ensemble_id"], report(site[1])["ensemble_id"]
    assert own and other and own != other

    def logged():
        return [line for line in survivor.log_text().splitlines() if "ERROR" in line and own in line and other in line]

    until(logged, 20, "an ERROR names both ensembles")
    code, why = http(admin, "/readyz")
    assert code == 503 and own in why and f"another ensemble ({other})" in why, why
    assert "\nforeign_members 2.0\n" in http(metrics, "/metrics")[1]
    status = site.run("status", "--timeout", "20s")
    assert status.returncode == 1, status
    assert f"{own} (server 1)" in status.stdout and f"{other} (servers 2 and 3)" in status.stdout, status
    assert "! server 1: does not serve: it refuses servers 2 and 3" in status.stdout, status
    assert paths(survivor) is None and has_in_files(survivor.data, "/precious", "log.*")

    wrong_place = site.recover(site[1])
    assert wrong_place["outcome"] == "not-needed" and "server 1 belongs to another" in wrong_place["warnings"][0]

    done = site.recover(survivor)
    assert done["outcome"] == "recovered" and "has taken writes" in done["warnings"][0], done
    site.wait_for_data(["/precious"], absent=["/stray-0"])
    status = site.status()
    assert status["ensemble_id"] == own and status["problems"] == [], status
    assert [any(kept["needs_attention"] for kept in row["set_aside"]) for row in status["servers"]] == [0, 1, 1]
    again = site.recover(survivor)
    assert again["outcome"] == "not-needed" and again["copy"] is None, again


def test_a_survivor_without_an_id_sets_its_history_aside_instead_of_getting_a_diff(site, survivor):
    """The pair is further in the same epoch, so the survivor's last zxid looks like one of its own."""
    (survivor.data / "version-2/ensemble").unlink()
    site.form(site[1:])
    write(site[1], *(f"/stray-{n}" for n in range(10)))
    survivor.start()
    site.wait_for_data(["/stray-0"], absent=["/precious"])
    assert [kept["needs_attention"] for kept in report(survivor)["set_aside"]] == [True]
    assert has_in_files(survivor.data, "/precious", "set-aside.*")


def test_a_member_whose_digest_differs_sets_its_history_aside_although_the_ids_are_equal(site, tmp_path):
    site.start()
    for server in site:
        server.kill()
    with Site(tmp_path / "twin") as twin:
        for source, server in zip(site, twin, strict=True):
            clone(source.data, server)
        for group, path in ((twin, "/twin"), (site, "/real")):
            group.start()
            write(group[0], path)
            for server in group.followers() + [group.leader()]:
                server.stop()
    clone(twin[0].data, site[0])
    site.form(site[1:])
    site.form(site[:1])
    write(site[0], "/next")
    until(lambda: "digest" in site[0].log_text().lower().partition("error")[2], 20, "it logs the mismatch")
    for server in site:
        server.kill()
        server.settings["forceSnapshotSync"] = "true"
    site.form(site[1:])
    site.form(site[:1])
    site.wait_for_data(["/real"], absent=["/twin"])
    assert [kept["needs_attention"] for kept in report(site[0])["set_aside"]] == [True]
    assert has_in_files(site[0].data, "/twin", "set-aside.*")


def test_recover_shows_what_it_has_and_does_nothing_without_a_yes(site, survivor):
    before = files(survivor)
    for answer in ("", "no\n", "\n", "yesterday\n"):
        done = site.run("recover", survivor.config, answer=answer)
        assert done.returncode == 1 and "not confirmed" in done.stderr, done
    assert files(survivor) == before
    assert "last zxid    0x1000000" in done.stdout and ", written at 2" in done.stdout, done
    assert "znodes       6\n" in done.stdout, done


def test_the_copy_is_a_data_directory_and_a_second_run_changes_nothing(site, survivor, tmp_path):
    first = site.recover(survivor, "--copy-to", tmp_path)
    assert first["outcome"] == "requested" and Path(first["copy"]).parent == tmp_path, first
    after = files(survivor)
    assert site.recover(survivor)["outcome"] == "requested" and files(survivor) == after

    survivor.start()
    until(lambda: report(survivor).get("recovering"), LIMIT_S, "it has taken the request up")
    status = site.status()
    assert status["servers"][0]["recovering"] and "recovery" in status["problems"][0]["text"], status

    alone = standalone("oxkeeper", tmp_path / "alone")
    clone(Path(first["copy"]), alone)
    assert "/precious" in paths(alone.start(env={**os.environ, "OXKEEPER_ALLOW_STANDALONE": "yes"}).wait_serving())


def test_recover_refuses_what_it_cannot_recover_from(site, survivor, tmp_path):
    def refusal(server):
        before = files(server)
        done = site.run("recover", "--yes", server.config)
        assert done.returncode == 1 and files(server) == before, done
        return done.stderr

    assert "has no data to recover from" in refusal(site[1])

    alone = standalone("oxkeeper", tmp_path / "alone").start().wait_serving()
    write(alone, "/alone")
    alone.kill()
    assert "configuration of a standalone server" in refusal(alone)
    clone(alone.data, site[2])
    assert "data of a standalone server" in refusal(site[2])

    (log,) = survivor.data.glob("version-2/log.*")
    log.write_bytes(log.read_bytes().replace(b"/precious", b"/preciouS"))
    assert "cannot be used for a recovery" in refusal(survivor)
    assert site.run("recover", tmp_path / "missing.cfg").returncode == 2


def test_recover_refuses_a_survivor_of_weight_0(site, survivor):
    survivor.settings |= {"group.1": "1:2:3", "weight.1": 0, "weight.2": 1, "weight.3": 1}
    survivor.start()
    until(lambda: report(survivor), LIMIT_S, "the survivor runs")
    done = site.run("recover", "--yes", survivor.config)
    assert done.returncode == 1 and "weight 0" in done.stderr, done


def test_recover_reads_znodes_that_only_the_servers_flags_allow(site):
    for server in site:
        server.jvm_flags = ["-Djute.maxbuffer=8000000"]
    site.start()
    with connect(site[0]) as client:
        client.call(*ops.create("/large", b"x" * 5_000_000)).ok()
    write(site[0], "/precious")
    site.lose_all_but(site[0])
    site[0].kill()
    assert site.recover(site[0])["outcome"] == "requested"


def test_recover_leaves_a_stopped_member_of_a_healthy_ensemble_alone(site):
    site.start()
    stopped = site.followers()[0]
    write(stopped, "/precious")
    stopped.stop()
    before = files(stopped)
    assert site.recover(stopped)["outcome"] == "not-needed" and files(stopped) == before


def test_recover_asks_members_that_speak_only_tls_with_the_servers_own_keys(site, survivor, tmp_path):
    """The `server.N` lines have no client address either, so the members are found by OXKEEPER_CONNECT."""
    authority = Authority(tmp_path / "authority")
    keys = authority.settings("ssl", authority.issue("server"))
    for server in site:
        line = server.member_line().partition(";")[0]
        server.member_line = lambda line=line: line
        server.settings |= {**keys, "secureClientPort": server.client_port, "secureClientPortAddress": "127.0.0.1"}
    survivor.start()
    until(lambda: "New election" in survivor.log_text(), LIMIT_S, "the survivor runs")
    site[1].start()
    until(lambda: "have no data" in survivor.log_text(), LIMIT_S, "the survivor has heard the empty member")
    done = site.recover(survivor)
    assert done["outcome"] == "recovered", done
    assert [other["state"] for other in done["others"]] == ["not serving", "address unknown"], done


@pytest.mark.slow
def test_the_campaign_passes_in_each_of_its_four_kinds_of_run(tmp_path):
    """`python3 -m compat.lost_disks` makes many more."""
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda number: Run(1, number).play(tmp_path / str(number)), range(4)))
