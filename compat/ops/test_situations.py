"""`status` names a split, a cut-off leader and lost data, and gives the next command."""

import shutil

import pytest

from compat.lost_disks.site import LIMIT_S, Site, clone, report, write
from compat.support import harness
from compat.support.harness import until
from compat.support.servers import slow_disk

APACHE = "apache-3.9.7"


def status(run, servers, timeout="20s"):
    return run("status", "--connect", ",".join(it.address for it in servers), "--timeout", timeout, "-o", "json")


def named(run, servers, situation, code, command, timeout="20s"):
    """Waits until `status` names the situation, checks what it says, and returns its output."""
    results = []

    def is_named():
        results.append(status(run, servers, timeout))
        return results[-1].json["situation"] == situation

    until(is_named, LIMIT_S, lambda: results[-1])
    result = results[-1]
    # A member that is down comes before the empty ones that wait for it.
    first = next(it for it in result.json["problems"] if situation != "empty-members" or it["kind"] != "member-down")
    assert result.code == code and f"`oxkeeper {command}" in first["text"], result
    assert "fail" not in f"{result.json['summary']} {result.json['margin']}", result
    return result.json


def test_empty_members_become_a_lost_majority_and_the_advice_repairs_it(run, tmp_path):
    site = Site(tmp_path).start()
    write(site[0], "/kept")
    site.lose_all_but(site[0])
    until(lambda: report(site[0]).get("phase") == "election", LIMIT_S, "the survivor has no leader")
    site[1].start()
    assert "server 2 is empty" in named(run, site, "empty-members", 3, "recover` on server 1")["summary"]
    until(lambda: report(site[1]).get("phase") == "election", LIMIT_S, "the empty member votes")
    site[2].start()
    assert "servers 2 and 3 are empty" in named(run, site, "lost-majority", 3, "recover` on server 1")["summary"]
    site.recover(site[0])
    site.wait_for_data(["/kept"])
    assert status(run, site).json["situation"] is None


def test_empty_members_name_the_voter_that_they_wait_for(run, tmp_path):
    site = Site(tmp_path).start()
    write(site[0], "/kept")
    site.lose_all_but(site[0])
    site[1].start()
    until(lambda: "Cannot elect a leader" in site[0].log_text(), LIMIT_S, "the empty member has voted for the survivor")
    site[0].kill()
    site[2].start()
    line = "! servers 2 and 3: does not serve: it is empty, and is waiting for server 1, which may have the data"
    until(lambda: line in site.run("status").stdout, LIMIT_S, lambda: site.run("status").stdout)
    assert "forms as soon as" not in site.run("status").stdout


def test_a_member_that_waits_for_its_disk_comes_before_the_timeouts_of_an_election(run, tmp_path):
    site = Site(tmp_path, initLimit=10)
    disks = {server: slow_disk(server) for server in site}
    stalled = site.start().followers()[0]
    # Errors from the first seconds of a server are no findings.
    until(lambda: all(report(it)["evidence"]["uptime_ms"] > 4000 for it in site), LIMIT_S, "the start is over")
    disks[stalled].delay(3600)
    site.leader().kill()

    def problems_with_a_failed_join():
        problems = status(run, site).json["problems"]
        return any(it["kind"] == "join-failed" for it in problems) and problems

    problems = until(problems_with_a_failed_join, LIMIT_S, "a member cannot join")
    disks[stalled].restore()
    assert problems[0]["of"] == f"server {stalled.sid}" and "its disk" in problems[0]["text"], problems
    assert any("has been waiting for its disk" in it["text"] for it in problems), problems


@pytest.mark.slow
def test_a_leader_whose_followers_are_silent_is_cut_off(run, tmp_path):
    site = Site(tmp_path, syncLimit=1000).start()
    for follower in site.followers():
        follower.pause()
    assert named(run, site, "cut-off-leader", 3, "check", timeout="500ms")["availability"] == "unknown"


@pytest.mark.slow(but="false-oxkeeper-split")
@pytest.mark.parametrize(("product", "situation"), [("oxkeeper", "split"), (APACHE, "two-leaders")])
@pytest.mark.parametrize("standalone", ["true", "false"])
def test_a_member_that_lists_only_itself_does_not_hide_the_others(product, situation, standalone, run, tmp_path):
    if reason := harness.unavailable(product):
        pytest.skip(reason)
    site = Site(tmp_path, [product] * 3, standaloneEnabled=standalone)
    site.form(site[1:])
    # With other ports for its peers, it stays apart as if the network separated them.
    site[0].members, site[0].election_port, site[0].quorum_port = site[:1], harness.free_port(), harness.free_port()
    site.form(site[:1])
    for servers in (site[:], site[::-1], site[:2]):
        result = status(run, servers)
        assert result.code == 1 and "split" in result.json["summary"], result
        assert result.json["situation"] == ("split" if standalone == "true" else situation), result


@pytest.mark.slow
def test_two_standalone_servers_are_a_split_but_two_names_of_one_are_not(run, tmp_path):
    one, other = (harness.standalone("oxkeeper", tmp_path / name).start().wait_serving() for name in ("one", "other"))
    for alias in (one.address, f"localhost:{one.client_port}"):
        connect = ["--connect", f"{one.address},{alias}"]
        assert run("status", *connect, "-o", "json").json["situation"] is None
        assert run("migrate", "verify", *connect).code == 0
    assert status(run, [one, other]).json["situation"] == "split"


@pytest.mark.slow
def test_a_clone_is_a_second_leader_but_another_name_of_a_member_is_not(run, tmp_path):
    site, copy = Site(tmp_path / "site").start(), Site(tmp_path / "copy")
    write(site[0], "/kept")
    site.kill_all()
    for server in copy:
        clone(site[0].data, server)
    site.start()
    copy.start()
    shown = named(run, [site[0], copy[0]], "two-leaders", 1, "members")
    assert len(shown["servers"]) == 6 and "member lists differ" in shown["problems"][0]["text"], shown
    aliases = run("status", "--connect", site.hosts.replace("127.0.0.1", "localhost"), "-o", "json")
    assert aliases.json["situation"] is None and len(aliases.json["servers"]) == 3, aliases


@pytest.mark.slow
def test_a_member_refuses_a_leader_that_has_started_from_an_old_copy(run, tmp_path):
    site = Site(tmp_path).start()
    write(site[1], "/old")
    site.kill_all()
    old = shutil.copytree(site[1].data, tmp_path / "old")
    for epoch in range(3):
        write(site.start()[0], f"/new-{epoch}")
        site.kill_all()
    for server in site[1:]:
        clone(old, server)
    site.form(site[1:])
    site[0].start()
    assert "than that of server 1" in named(run, site, "refused-leader", 1, "recover` on server 1")["summary"]
    lost = site.lose_all_but(site[0])
    site.recover(site[0])
    site.form(lost)
    site.wait_for_data(["/new-2"])
