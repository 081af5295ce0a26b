"""`oxkeeper members`: the members in plain words, and changes that do not end in a loss of the quorum."""

import json
import os
import shutil
import subprocess

import pytest

from compat.support import links
from compat.membership.group import Group
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.harness import until
from compat.support.sessions import connect


@pytest.fixture
def group(kinds, tmp_path):
    return Group(kinds, tmp_path).start()


def members(group, *words, code=0):
    """Runs the command and returns what it says."""
    servers = ",".join(f"127.0.0.1:{server.client_port}" for server in group.running())
    command = [harness.binary(), "members", "--server", servers, "--timeout", "20s", *words]
    environment = {**os.environ, "OXKEEPER_AUTH": "digest:" + wire.SUPER_PASSWORD.decode()}
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, env=environment)
    assert done.returncode == code, done.stderr + done.stdout
    return done.stdout if code == 0 else done.stderr


def test_it_shows_who_does_what(group):
    lines = members(group).splitlines()
    assert [line.split()[2] for line in lines[1:4]] == group.modes()
    is_tested = all(server.kind == "oxkeeper" for server in group.running())
    margin = "any one of them may fail." if is_tested else "a quorum can spare any one, but the links from"
    assert lines[-1].startswith(f"3 of 3 participants serve: {margin}")
    group[0].kill()
    assert "no answer" in members(group)


def test_servers_are_added_changed_and_removed(group):
    joiner = group.joiner()
    assert "server 4 does not answer: nothing was changed" in members(
        group, "add", joiner.member_line(), "--timeout", "1s", code=1
    )
    joiner.start()
    assert "4 of 4 participants serve" in members(group, "add", joiner.member_line())
    joiner.role = "observer"
    assert "3 of 3 participants serve" in members(group, "change", joiner.member_line())
    assert joiner.mode() == "observer"
    assert "3 of 3 participants serve" in members(group, "remove", "4")
    assert "server 4 is not a member" in members(group, "remove", "4", code=2)


def test_a_change_that_would_lose_the_quorum_is_refused(group):
    """With one of three down the ensemble serves; without another it would not."""
    down, other = group.followers()
    down.kill()
    text = members(group, "remove", str(other.sid), code=1)
    assert "there would be no quorum" in text and "Nothing was changed" in text
    with connect(group.leader()) as client:
        client.call(*wire.create("/still")).ok()


def test_the_leader_is_named_by_hand(group):
    leader, heir = group.leader(), group.followers()[0]
    if {leader.kind, heir.kind} != {"oxkeeper"}:
        pytest.skip("one of them is not ours")
    text = members(group, "transfer-leader", str(heir.sid))
    assert text.startswith(f"server {heir.sid} leads, ")
    until(lambda: group.leader() is heir, 5, "it leads")
    assert "leads already" in members(group, "transfer-leader", str(heir.sid))


def test_a_joiner_that_was_restarted_can_be_added_as_the_error_advises(group):
    joiner = group.joiner().start().wait_serving()
    backup = joiner.config.with_name("zoo.cfg.bak")
    until(lambda: "dynamicConfigFile" in joiner.config.read_text(), 20, "it stores the member list")
    joiner.stop()
    assert joiner.start(write_config=False).wait_exit(30) == 1
    assert "zoo.cfg.bak" in members(group, "add", joiner.member_line(), "--timeout", "100ms", code=1)
    shutil.copy(backup, joiner.config)
    joiner.start(write_config=False)
    added = json.loads(members(group, "add", joiner.member_line(), "-o", "json"))
    assert [member["id"] for member in added["members"]] == [1, 2, 3, 4]


def test_leadership_is_transferred_to_a_distant_follower_at_the_first_try(kinds, tmp_path):
    if set(kinds) != {"oxkeeper"}:
        pytest.skip("only ours hand over")
    group = Group(kinds, tmp_path, reconfigEnabled="false")
    with links.between(group, delay_s=0.04):
        follower = group.start().followers()[0]
        members(group, "transfer-leader", str(follower.sid))
        assert group.leader() is follower
