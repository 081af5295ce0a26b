"""A lost log volume is no fresh start, and a running server notices that its files were deleted."""

import shutil

import pytest

from compat.lost_disks.runbook import shell
from compat.lost_disks.site import LIMIT_S, Site, has_in_files, paths, report, write
from compat.support import harness
from compat.support.harness import until
from compat.support.manual import blocks
from compat.support.rawclient import ops
from compat.support.sessions import connect

ACCEPT = "-Doxkeeper.acceptLostTail=true"
(MOVE_AWAY,) = blocks("operations.md", "Replacing a member's data")


def logs(server):
    return server.directory / "logs"


def lose_logs(server):
    logs(server).rename(server.directory / "unmounted")


@pytest.fixture
def site(tmp_path):
    """Three running members with a dataLogDir, which have /precious in their logs."""
    with Site(tmp_path) as site:
        for server in site:
            server.settings["dataLogDir"] = logs(server)
        site.start()
        write(site[0], "/precious")
        until(lambda: all(has_in_files(server.directory, "/precious") for server in site), LIMIT_S, "all have it")
        yield site


def problems(site):
    return [(problem["kind"], problem["text"]) for problem in site.status()["problems"]]


def test_a_member_without_its_logs_does_not_lead_although_its_epoch_is_the_newest(site):
    behind = site.followers()[0]
    lost, other = (server for server in site if server is not behind)
    behind.kill()
    other.stop()
    site.form([other])
    write(lost, "/later")
    site.kill_all()
    lose_logs(lost)
    for server in (lost, behind):
        server.start()
    until(lambda: "lost-tail" in dict(problems(site)), LIMIT_S, "status reports the loss")
    assert not lost.serving() and not behind.serving()
    other.start()
    site.wait_for_data(["/precious", "/later"])
    lost.stop()
    site.form([lost])
    assert "lost-tail" not in dict(problems(site))


def test_all_members_accept_the_loss_of_their_logs_at_once(site):
    site.kill_all()
    for server in site:
        lose_logs(server)
        server.start()
    until(lambda: [kind for kind, _ in problems(site)].count("lost-tail") == 3, LIMIT_S, "all report the loss")
    for flags, path in (([ACCEPT], "/first"), ([], "/second")):
        site.kill_all()
        for server in site:
            server.jvm_flags = flags
        site.start()
        write(site[0], path)
    site.wait_for_data(["/first", "/second"], absent=["/precious"])


def test_the_only_member_with_logs_recovers_the_others(site):
    site.kill_all()
    for server in site[1:]:
        lose_logs(server)
    for server in site:
        server.start()
    until(lambda: all(report(server) for server in site), LIMIT_S, "all run")
    assert "rename its version-2 directories" in " ".join(site.recover(site[0])["warnings"])
    for server in site[1:]:
        server.stop()
        shell(site, server, MOVE_AWAY)
        server.start()
    site.wait_for_data(["/precious"])


def test_a_standalone_server_refuses_to_start_until_its_log_volume_is_back(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path)
    server.settings["dataLogDir"] = logs(server)
    write(server.start().wait_serving(), "/precious")
    server.stop()
    lose_logs(server)
    assert server.start().wait_exit(LIMIT_S) != 0
    assert "volume is mounted" in server.log_text()
    shutil.rmtree(logs(server))
    (server.directory / "unmounted").rename(logs(server))
    assert "/precious" in paths(server.start().wait_serving())


def test_members_save_their_deleted_files_again(site):
    for server in site:
        for file in [*server.directory.glob("*/version-2/[!.]*"), server.data / "myid"]:
            file.unlink(missing_ok=True)

    def all_have_saved():
        has_saved = ("data_files_saved_again_ms" in report(server)["evidence"] for server in site)
        return all(has_saved) and all((server.data / "myid").exists() for server in site)

    until(all_have_saved, LIMIT_S, "all have saved their data")
    assert {warning["kind"] for warning in site.status()["warnings"]} >= {"data-files-missing"}
    write(site[0], "/later")
    site.kill_all()
    for server in site:
        server.start(write_config=False)
    site.wait_for_data(["/precious", "/later"])


@pytest.mark.parametrize("name", ["data", "logs"])
def test_a_missing_directory_is_reported_and_not_created(site, name):
    member = site.followers()[0]
    directory = member.directory / name / "version-2"
    shutil.rmtree(directory)
    until(lambda: "data-files-missing" in dict(problems(site)), LIMIT_S, "status reports it")
    assert f"server {member.sid} is at risk" in site.status()["summary"]
    write(site.leader(), "/later")
    site.wait_for_data(["/precious", "/later"])
    assert not directory.exists()

    directory.mkdir()
    until(lambda: "data-files-missing" not in dict(problems(site)), LIMIT_S, "the member has saved its data")
    member.kill()
    for server in site.lose_all_but(member):
        lose_logs(server)
    site.recover(member)
    for server in site:
        server.start()
    site.wait_for_data(["/precious", "/later"])


def test_a_server_does_not_go_on_with_its_deleted_log_after_a_copy_is_put_back(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path)
    server.settings["dataLogDir"] = logs(server)
    write(server.start().wait_serving(), "/first")
    copy = shutil.copytree(logs(server) / "version-2", tmp_path / "copy")
    shutil.rmtree(logs(server) / "version-2")
    until(lambda: report(server)["evidence"].get("data_files"), LIMIT_S, "the server notices it")
    with connect(server) as client:
        client.call(*ops.create("/meanwhile")).ok()
    copy.rename(logs(server) / "version-2")
    until(lambda: "data_files" not in report(server)["evidence"], LIMIT_S, "the server has saved its data")
    write(server, "/later")
    server.kill()
    assert {"/first", "/meanwhile", "/later"} <= paths(server.start().wait_serving())
