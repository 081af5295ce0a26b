"""A server whose directory has no ensemble id keeps its data when new members join it, in any order of starts."""

import pytest

from compat.lost_disks.runbook import shell
from compat.lost_disks.site import LIMIT_S, Site, clone, has_in_files, paths, report, write
from compat.support import harness
from compat.support.harness import until
from compat.support.manual import blocks
from compat.support.rawclient import ops
from compat.support.sessions import connect

APACHE = "apache-3.9.7"


@pytest.fixture
def site(tmp_path):
    with harness.borrowed_ports(), Site(tmp_path) as site:
        yield site


def use(server, kind):
    if reason := harness.unavailable(kind):
        pytest.skip(reason)
    server.kind = kind


def run_alone(server, kind, epochs, znodes=("/precious",)):
    """Runs a server standalone, or for so many epochs as an ensemble of one. It ends as a stopped member of three."""
    use(server, kind)
    members, server.members = server.members, [server] if epochs else []
    server.settings["standaloneEnabled"] = "false" if epochs else "true"
    for start in range(max(epochs, 1)):
        server.start().wait_serving(LIMIT_S)
        assert paths(server)
        if znodes and start == 0:
            write(server, *znodes)
        server.kill()
    server.kind, server.members = "oxkeeper", members
    server.write_config()


def assert_refuses_until_recovered(site):
    old = site[0]
    for _ in range(2):
        if old.alive():
            old.kill()
        old.start()
        until(lambda: paths(old) or len(report(old).get("foreign_members", [])) == 2, LIMIT_S, "it meets the others")
        assert paths(old) is None and has_in_files(old.data, "/precious", "log.*")
    until(lambda: "run `oxkeeper recover`" in old.log_text(), LIMIT_S, "the log names the command")
    status = site.run("status", "--timeout", "20s")
    assert status.returncode == 1 and "oxkeeper recover" in status.stdout, status
    (recover,) = blocks("membership.md", "Growing a standalone server")
    assert "Recovered" in shell(site, old, recover)
    site.wait_for_data(["/precious"], absent=["/stray-0"])


@pytest.mark.slow(but="oxkeeper-0-0")
@pytest.mark.parametrize(
    ("writer", "epochs", "strays"),
    [("oxkeeper", 0, 0), ("oxkeeper", 1, 9), (APACHE, 0, 9), (APACHE, 1, 0), (APACHE, 1, 9), (APACHE, 2, 9)],
)
def test_the_old_server_starts_last(site, writer, epochs, strays):
    run_alone(site[0], writer, epochs)
    site.form(site[1:])
    if strays:
        write(site[1], *(f"/stray-{n}" for n in range(strays)))
    assert_refuses_until_recovered(site)


@pytest.mark.parametrize("copied", [False, True], ids=["separate", "copied"])
def test_servers_that_all_ran_standalone_serve_one_tree_and_keep_the_others(site, copied):
    for server in site[:1] if copied else site:
        run_alone(server, "oxkeeper", 0, znodes=[f"/only-on-{server.sid}"])
    for server in site[1:] if copied else []:
        clone(site[0].data, server)
    site.form(site)
    leader = site.leader()
    served = {"/zookeeper", f"/only-on-{1 if copied else leader.sid}"}
    assert [paths(server) for server in site] == [served] * 3
    for server in site.followers():
        own = f"/only-on-{1 if copied else server.sid}"
        assert has_in_files(server.data, own, "set-aside.*")
        assert ("may be the last copy" in server.log_text()) != copied


@pytest.mark.slow
def test_the_old_server_starts_first(site):
    run_alone(site[0], "oxkeeper", 0)
    site.form(site[:2])
    site.form(site[2:])
    site.wait_for_data(["/precious"])


@pytest.mark.slow
def test_recover_runs_before_the_old_server_has_met_the_others(site):
    run_alone(site[0], "oxkeeper", 0)
    site.form(site[1:])
    assert site.recover(site[0])["outcome"] == "requested"
    site[0].start()
    site.wait_for_data(["/precious"])


@pytest.mark.slow
def test_a_standalone_server_that_has_only_had_sessions_joins(site):
    run_alone(site[0], "oxkeeper", 0, znodes=())
    site.form(site[1:])
    write(site[1], "/theirs")
    site[0].start()
    site.wait_for_data(["/theirs"])


@pytest.mark.slow
def test_an_apache_directory_is_not_truncated_by_a_leader_without_transactions(site):
    run_alone(site[0], APACHE, 1)
    for _ in range(2):
        site.form(site[1:])
        site[1].kill()
        site[2].kill()
    site[0].start()
    site[1].start()
    until(lambda: paths(site[0]) or "began empty" in site[0].log_text(), LIMIT_S, "it meets the leader")
    assert site.recover(site[0])["outcome"] == "recovered"
    site[2].start()
    site.wait_for_data(["/precious"])


@pytest.mark.slow
def test_an_apache_directory_that_wins_the_election_replaces_the_tree_of_the_others(site):
    """Their last zxid occurs in its log too, so a DIFF would leave them with another tree."""
    run_alone(site[0], APACHE, 1, znodes=["/precious", *(f"/more-{n}" for n in range(9))])
    site.form(site[1:])
    write(site[1], "/stray-0")
    until(lambda: has_in_files(site[2].data, "/stray-0"), LIMIT_S, "both have the write")
    site[1].kill()
    site[2].kill()
    site.form(site[:2])
    site.form(site[2:])
    site.wait_for_data(["/precious"], absent=["/stray-0"])


@pytest.mark.slow
@pytest.mark.parametrize("deleted", [False, True])
def test_an_apache_member_of_an_ensemble_that_oxkeeper_founded_is_migrated(site, deleted):
    use(site[0], APACHE)
    site.form(site[1:])
    site.form(site[:1])
    write(site[0], "/early")
    site[0].kill()
    if deleted:
        with connect(site[1]) as client:
            client.call(*ops.delete("/early")).ok()
    write(site[1], "/late")
    site[0].kind = "oxkeeper"
    site[0].start()
    site.wait_for_data(["/late"])


@pytest.mark.slow
def test_the_old_server_starts_last_with_reconfiguration_enabled(site):
    run_alone(site[0], "oxkeeper", 0)
    for server in site:
        server.settings["reconfigEnabled"] = "true"
    site.form(site[1:])
    assert_refuses_until_recovered(site)


@pytest.mark.slow
def test_new_servers_that_have_only_had_sessions_count_as_empty(site):
    run_alone(site[0], "oxkeeper", 0)
    for server in site[1:]:
        run_alone(server, "oxkeeper", 0, znodes=())
    site.form(site[1:])
    assert_refuses_until_recovered(site)


@pytest.mark.slow
def test_the_writes_of_a_member_that_ran_standalone_are_kept_and_reported(site, monkeypatch):
    site.form(site[:])
    write(site[0], "/early")
    site.wait_for_data(["/early"])
    for server in site:
        server.stop()
    monkeypatch.setenv("OXKEEPER_ALLOW_STANDALONE", "yes")
    run_alone(site[0], "oxkeeper", 0)
    site.form(site[1:])
    site.form(site[:1])
    until(lambda: "has set aside history" in site.run("status").stdout, LIMIT_S, "status names the history")
    assert has_in_files(site[0].data, "/precious", "set-aside.*")
