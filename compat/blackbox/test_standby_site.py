"""The runbook that promotes a standby site of observers works, also when the old site returns."""

import json
import re

import pytest

from compat.lost_disks.runbook import shell
from compat.lost_disks.site import LIMIT_S, Site, has_in_files, paths, report, write
from compat.support.harness import until
from compat.support.manual import blocks

(RECOVER,) = blocks("operations.md", "Promoting a standby site")


def set_members(servers, members):
    for server in servers:
        server.members = members
        server.write_config()


@pytest.fixture
def promoted(tmp_path):
    """Servers 4 to 6 have taken over, and have written /new. Only the stopped servers 1 to 3 have /unseen."""
    with Site(tmp_path, ["oxkeeper"] * 6) as site:
        main, standby = site[:3], site[3:]
        for server in standby:
            server.role = "observer"
        site.start()
        write(main[0], "/shared")
        until(lambda: all(has_in_files(server.data, "/shared") for server in site), LIMIT_S, "all have it")
        for server in standby:
            server.kill()
        # The main site enters an epoch of which the observers know nothing.
        for server in main:
            server.stop()
        site.form(main)
        write(main[0], "/unseen")
        until(lambda: all(has_in_files(server.data, "/unseen") for server in main), LIMIT_S, "the voters have it")
        site.kill_all()

        for server in standby:
            server.start()
        until(lambda: all(report(server) for server in standby), LIMIT_S, "the observers run")
        hosts = ",".join(server.address for server in standby)
        rows = json.loads(site.run("status", "--connect", hosts, "-o", "json").stdout)["servers"]
        assert len([row for row in rows if row["zxid"]]) == 3, "status shows the zxids without a quorum"
        for server in standby:
            server.stop()
            server.role = "participant"
        set_members(standby, standby)
        shell(site, standby[0], RECOVER, OXKEEPER_CONNECT=hosts)
        site.form(standby[:2])
        site.form(standby[2:])
        write(standby[0], "/new")
        yield site


def test_the_old_site_returns_as_observers_and_gets_the_leaders_tree(promoted):
    main, standby = promoted[:3], promoted[3:]
    for server in main:
        server.role = "observer"
    set_members(promoted, list(promoted))
    for server in standby:
        server.stop()
        promoted.form([server])
    promoted.form(main)
    promoted.wait_for_data(["/shared", "/new"], absent=["/unseen"])

    number = re.search(r"Server 1 has set aside history (\d+)", promoted.run("status", "--timeout", "20s").stdout)[1]
    look = blocks("operations.md", "History was set aside")[0]
    assert "- /unseen\n" in shell(promoted, main[0], look, code=1, N=number)


def test_old_voters_that_return_with_the_new_list_cannot_overrule_the_new_site(promoted):
    set_members(promoted, list(promoted))
    promoted.kill_all()
    promoted.start()
    promoted.wait_for_data(["/shared", "/new"], absent=["/unseen"])


def test_an_old_voter_with_the_old_list_neither_serves_nor_disturbs_the_new_site(promoted):
    old, standby = promoted[0], promoted[3:]
    old.start(write_config=False)
    until(lambda: report(old), LIMIT_S, "the old voter runs")
    write(standby[0], "/later")
    assert not old.serving()
    assert all({"/new", "/later"} <= paths(server) for server in standby)
    assert has_in_files(old.data, "/unseen")


def test_a_recovery_that_is_dropped_is_reported_and_can_be_repeated(tmp_path):
    with Site(tmp_path) as site:
        site.start()
        write(site[0], "/shared")
        until(lambda: all(has_in_files(server.data, "/shared") for server in site), LIMIT_S, "all have it")
        site.kill_all()
        steps = site.recover(site[0])["next_steps"]
        assert steps[0].startswith("Start this server first")
        assert "one at a time" in steps[1]

        site.form(site[1:])
        site.form(site[:1])
        until(lambda: report(site[0]).get("recovery_dropped"), LIMIT_S, "the request is dropped")
        assert "recovery-dropped" in [problem["kind"] for problem in site.status()["problems"]]
        assert re.search(r"ERROR.*`oxkeeper recover` was dropped", site[0].log_tail(200))

        site.kill_all()
        site.recover(site[0])
        site[0].start()
        until(lambda: report(site[0]), LIMIT_S, "the recovered server runs")
        site.form(site[1:2])
        site.form(site[2:])
        site.wait_for_data(["/shared"])
        assert report(site[0])["epoch"] > 1000
        assert "recovery_dropped" not in report(site[0])
