"""Writes are refused while no quorum has an intact open log, and a member's data is not served alone."""

import os

import pytest

from compat.support import disk, harness
from compat.support.commands import oxkeeper
from compat.support.rawclient import ops
from compat.support.sessions import connect

LIMIT_S = 40


def error_of_write(server):
    with connect(server) as client:
        assert client.call(*ops.get_data("/")).err == ops.OK
        return client.call(*ops.set_data("/", b"x")).err


def delete_logs(server):
    harness.until(lambda: disk.log_files(server.data), LIMIT_S, "the server has a log")
    for file in disk.log_files(server.data):
        file.unlink()
    harness.until(lambda: "were deleted" in server.log_text(), LIMIT_S, "the server notices")


def wait_for_error(servers, error):
    harness.until(lambda: all(error_of_write(it) == error for it in servers), LIMIT_S, f"writes end with {error}")


@pytest.mark.parametrize("guard", ["enforce", "off"])
def test_a_standalone_server_refuses_writes_until_it_is_saved(tmp_path, guard):
    server = harness.Server("oxkeeper", tmp_path, settings={"oxkeeper.guard": guard}).start().wait_serving()
    assert error_of_write(server) == ops.OK
    delete_logs(server)
    assert error_of_write(server) == ops.BAD_ARGUMENTS
    oxkeeper("save", server.config).ok()
    assert error_of_write(server) == ops.OK


@pytest.mark.parametrize("with_leader", [True, False])
def test_an_ensemble_refuses_writes_only_without_a_quorum_of_logs(tmp_path, with_leader):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path).start()
    leader = group.leader()
    followers = [server for server in group if server is not leader]
    first, second = (leader if with_leader else followers[1]), followers[0]
    wait_for_error(group, ops.OK)
    delete_logs(first)
    assert [error_of_write(server) for server in group] == [ops.OK] * 3
    delete_logs(second)
    wait_for_error(group, ops.BAD_ARGUMENTS)
    oxkeeper("save", second.config).ok()
    wait_for_error(group, ops.OK)


def test_the_directory_of_a_member_is_served_alone_only_with_consent(tmp_path):
    server = harness.Server("oxkeeper", tmp_path)
    server.data.mkdir(parents=True, exist_ok=True)
    (server.data / "voters").write_text("1\n2\n3\n")
    server.start()
    assert server.wait_exit(LIMIT_S) == 2 and "OXKEEPER_ALLOW_STANDALONE" in server.log_text()
    server.start(env={**os.environ, "OXKEEPER_ALLOW_STANDALONE": "yes"}).wait_serving()
