"""A lost log volume is no fresh start, and a running server notices that its files were deleted."""

import shutil
import subprocess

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


def save(server):
    command = [harness.binary(), "save", server.config]
    return subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_S, check=False)


def test_members_save_their_deleted_files_on_request(site):
    for server in site:
        for file in [*server.directory.glob("*/version-2/[!.]*"), server.data / "myid"]:
            file.unlink(missing_ok=True)
    until(lambda: [kind for kind, _ in problems(site)].count("data-files-missing") == 3, LIMIT_S, "all report it")
    assert "oxkeeper save" in dict(problems(site))["data-files-missing"]
    assert not list(site[0].data.glob("version-2/snapshot.*"))
    assert [save(server).returncode for server in site] == [0] * 3
    assert {warning["kind"] for warning in site.status()["warnings"]} >= {"data-files-missing"}
    write(site[0], "/later")
    site.kill_all()
    for server in site:
        server.start(write_config=False)
    site.wait_for_data(["/precious", "/later"])


def test_a_directory_that_was_saved_anew_keeps_a_second_server_out(tmp_path):
    first, second = (harness.standalone("oxkeeper", tmp_path / name) for name in ("first", "second"))
    second.data.rmdir()
    second.data.symlink_to(first.data)
    write(first.start().wait_serving(), "/precious")
    (first.data / "version-2").rename(first.data / "old")
    (first.data / "version-2").mkdir()
    assert save(first).returncode == 0
    assert second.start().wait_exit(20) == 3
    assert "in use by another" in second.log_text()


@pytest.mark.parametrize("name", ["data", "logs"])
def test_a_missing_directory_is_reported_and_saved_once_it_is_back(site, name):
    member = site.followers()[0]
    directory = member.directory / name / "version-2"
    shutil.rmtree(directory)
    until(lambda: "data-files-missing" in dict(problems(site)), LIMIT_S, "status reports it")
    assert f"server {member.sid} is at risk" in site.status()["summary"]
    write(site.leader(), "/later")
    site.wait_for_data(["/precious", "/later"])
    assert not directory.exists()

    assert "create the directory" in save(member).stderr
    directory.mkdir()
    assert save(member).returncode == 0
    assert "data-files-missing" not in dict(problems(site))
    member.kill()
    for server in site.lose_all_but(member):
        lose_logs(server)
    site.recover(member)
    for server in site:
        server.start()
    site.wait_for_data(["/precious", "/later"])


def test_a_server_reports_a_copy_of_its_log_until_it_has_saved(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path)
    server.settings["dataLogDir"] = logs(server)
    write(server.start().wait_serving(), "/first")
    copy = shutil.copytree(logs(server) / "version-2", tmp_path / "copy")
    write(server, "/meanwhile")
    shutil.rmtree(logs(server) / "version-2")
    until(lambda: report(server)["evidence"].get("data_files"), LIMIT_S, "the server notices it")
    with connect(server) as client:
        assert client.call(*ops.create("/refused")).err == -8
    copy.rename(logs(server) / "version-2")
    until(lambda: report(server)["evidence"].get("data_files") == "replaced", LIMIT_S, "the server reports the copy")
    assert save(server).returncode == 0
    write(server, "/later")
    server.kill()
    assert {"/first", "/meanwhile", "/later"} <= paths(server.start().wait_serving())


def test_a_server_does_not_save_its_empty_tree_onto_a_volume_that_is_mounted_late(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path)
    write(server.start().wait_serving(), "/precious")
    server.stop()
    volume = server.data.rename(tmp_path / "volume")
    server.data.mkdir()
    server.start().wait_serving()
    server.data.rename(tmp_path / "below")
    volume.rename(server.data)
    until(lambda: report(server)["evidence"].get("data_files") == "replaced", LIMIT_S, "the server notices it")
    refused = save(server)
    assert refused.returncode == 1 and "restart the server" in refused.stderr
    server.kill()
    assert "/precious" in paths(server.start().wait_serving())


@pytest.mark.parametrize("restored", [1, 3])
def test_a_snapshot_with_znodes_is_not_empty_under_the_name_of_zxid_0(tmp_path, restored):
    source = harness.standalone("oxkeeper", tmp_path / "source")
    write(source.start().wait_serving(), "/precious")
    assert save(source).returncode == 0
    source.stop()
    snapshot = max(source.data.glob("version-2/snapshot.*"), key=lambda file: int(file.suffix[1:], 16))
    with Site(tmp_path / "site") as site:
        for server in site[:restored]:
            (server.data / "version-2").mkdir()
            shutil.copy(snapshot, server.data / "version-2/snapshot.0")
        site.form(site.servers[:2])
        site.form(site.servers[2:])
        site.wait_for_data(["/precious"])


def test_a_copy_of_a_running_server_is_named_as_the_first_cause(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path)
    write(server.start().wait_serving(), "/first")
    log = server.data / "version-2/log.1"
    copy = log.read_bytes()
    write(server, "/later")
    server.stop()
    log.write_bytes(copy)
    assert server.start().wait_exit(LIMIT_S) != 0
    verified = subprocess.run([harness.binary(), "log", "verify", log], capture_output=True, text=True, check=False)
    for text, other_cause in ((server.log_text(), "truncated"), (" ".join(verified.stdout.split()), "has lost")):
        assert text.index("copy of a running server") < text.index("acceptLostTail") < text.index(other_cause)
    server.jvm_flags = [ACCEPT]
    assert "/first" in paths(server.start().wait_serving())


def test_the_first_log_of_a_process_does_not_need_the_snapshot_directory(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path)
    server.settings["dataLogDir"] = logs(server)
    write(server.start().wait_serving(), "/first")
    server.stop()
    server.start().wait_serving()
    (server.data / "version-2").rename(tmp_path / "away")
    write(server, "/second")
    assert "/second" in paths(server)
