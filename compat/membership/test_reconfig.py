"""Dynamic reconfiguration (quorum-protocol.md 15, client-protocol.md 15, operations.md 1.9)."""

import re
import time

import pytest

from compat.membership import shown
from compat.membership.group import CONFIG, Group, member_lines, version_of
from compat.support import rawclient as wire
from compat.support.harness import free_port, standalone, until
from compat.support.sessions import address_of, connect

FOLLOWER, LEADER, OBSERVER = "follower", "leader", "observer"
RECONFIG_IN_PROGRESS, NEW_CONFIG_NO_QUORUM = -14, -13
SAME = {"leaving": "99"}  # nobody has this id: the same members under a new version
PATIENT_LEADER = {"oxkeeper.leaderTimeout": 0}  # it stays while its followers are stopped


@pytest.fixture
def group(kinds, tmp_path):
    """Three servers; the last one leads."""
    return Group(kinds, tmp_path).start()


def lines_of(*servers):
    return [server.member_line() for server in servers]


# Who belongs to the ensemble.


@pytest.mark.parametrize("role", ["participant", "observer"])
def test_a_server_that_knows_one_member_joins(group, role):
    """It finds the others, follows without a vote, and gets its role with the change."""
    first = group.config()
    joiner = group.joiner().start().wait_serving()
    assert joiner.mode() == FOLLOWER
    assert group.config(joiner) == first, "it has the configuration of the others, which does not name it"
    joiner.role = role
    with group.under_writes():
        group.change(joining=joiner.member_line())
        group.wait_modes(FOLLOWER, FOLLOWER, LEADER, FOLLOWER if role == "participant" else OBSERVER)
    assert member_lines(group.config()) == lines_of(*group)


def test_a_new_voter_counts(group, clients):
    """With two of four gone there is no quorum, whoever they are; with three of four there is one."""
    joiner = group.joiner().start().wait_serving()
    group.change(joining=joiner.member_line())
    group[0].kill()
    with connect(joiner) as client:
        client.call(*wire.create("/three-of-four")).ok()
    group[1].kill()
    until(lambda: not joiner.serving() and not group[2].serving(), 30, "two of four end their roles")
    group[0].start(write_config=False)
    group.wait_serving()
    assert clients.open(group[0]).exists("/three-of-four")


@pytest.mark.slow
@pytest.mark.parametrize("through", [FOLLOWER, LEADER])
def test_a_removed_follower_stays_without_a_vote_until_it_is_stopped(group, through):
    removed = group[0]
    with group.under_writes():
        group.change(through=group.leader() if through == LEADER else removed, leaving="1")
        time.sleep(1)  # time for it to leave, if it wanted to
        assert group.modes() == [FOLLOWER, FOLLOWER, LEADER]
        with connect(removed) as client:
            client.call(*wire.create("/through-the-removed")).ok()
    assert member_lines(group.config()) == lines_of(group[1], group[2])
    removed.stop()
    with connect(group[1]) as client:
        client.call(*wire.create("/without-it")).ok()
    # Its own files no longer name it.
    removed.start(write_config=False)
    assert removed.wait_exit(20) == 1
    # Told of a member again, it comes back.
    removed.members = [group[1], removed]
    removed.start().wait_serving()
    group.change(joining=removed.member_line())
    assert member_lines(group.config()) == lines_of(*group)


@pytest.mark.parametrize("through", [FOLLOWER, LEADER])
def test_a_removed_leader_hands_over_and_follows(group, through):
    with group.under_writes():
        group.change(through=group[2] if through == LEADER else group[0], leaving="3")
        until(lambda: sorted(group.modes()) == [FOLLOWER, FOLLOWER, LEADER], 30, group.modes)
        assert group[2].mode() == FOLLOWER
    assert member_lines(group.config()) == lines_of(group[0], group[1])
    group[2].stop()
    with connect(group[0]) as client:
        client.call(*wire.create("/without-it")).ok()


def test_a_follower_becomes_an_observer_and_a_participant_again(group):
    with group.under_writes():
        for role, mode in [("observer", OBSERVER), ("participant", FOLLOWER)]:
            group[0].role = role
            group.change(joining=group[0].member_line())
            group.wait_modes(mode, FOLLOWER, LEADER)
            assert member_lines(group.config()) == lines_of(*group)


def test_a_leader_becomes_an_observer(group):
    group[2].role = "observer"
    with group.under_writes():
        group.change(through=group[0], joining=group[2].member_line())
        until(lambda: sorted(group.modes()[:2]) == [FOLLOWER, LEADER] and group[2].mode() == OBSERVER, 30, group.modes)


def test_a_whole_new_list_replaces_the_old_one(group):
    """One server leaves, one comes, one changes its role; what `joining` and `leaving` say is not looked at."""
    joiner = group.joiner().start().wait_serving()
    group[1].role = "observer"
    members = [group[1], group[2], joiner]
    with group.under_writes():
        group.change(members=",".join(lines_of(*members)), joining="nonsense", leaving="3")
        group.wait_modes(FOLLOWER, OBSERVER, LEADER, FOLLOWER)
    assert member_lines(group.config()) == lines_of(*members)


def test_a_list_may_bring_groups_and_take_them_away(group):
    hierarchy = ["group.1=1:2:3", "weight.1=1", "weight.2=1", "weight.3=2"]
    group.change(members="\n".join([*hierarchy, *lines_of(*group)]))
    assert member_lines(group.config()) == [*lines_of(*group), *hierarchy]
    assert group.reconfig(**SAME).err == wire.BAD_ARGUMENTS, "with groups only a whole list will do"
    group.change(members="\n".join(lines_of(*group)))
    assert member_lines(group.config()) == lines_of(*group)


# Addresses.


def test_a_client_port_moves_and_connected_clients_stay(group):
    server, old = group[0], address_of(group[0])
    with connect(server) as connected, group.under_writes():
        server.client_port = free_port()
        group.change(joining=server.member_line())
        connected.call(*wire.create("/over-the-old-connection")).ok()
        with pytest.raises(ConnectionRefusedError):
            wire.Client.connect(old)
        resumed = connected.resume(address_of(server), timeout_ms=20000)
        assert resumed.session == connected.session
        resumed.close()


@pytest.mark.parametrize("port", ["quorum_port", "election_port"])
def test_ports_between_servers_move(group, port):
    """Followers keep their leader; a leader whose quorum port moves hands over. Then each must be found there."""
    with group.under_writes():
        for server in group:
            setattr(server, port, free_port())
            group.change(through=group[0], joining=server.member_line())
            until(lambda: sorted(group.modes()) == [FOLLOWER, FOLLOWER, LEADER], 30, group.modes)
        assert (group.leader() is group[2]) == (port == "election_port")
        for _ in range(2):
            leader = group.leader()
            leader.kill()
            until(group.leader, 30, "the others elect a leader")
            leader.start(write_config=False)
            group.wait_serving()
    assert member_lines(group.config()) == lines_of(*group)


# The request.


def test_a_change_may_be_bound_to_a_version(group):
    first = version_of(group.config())
    second = group.change(config_id=first, **SAME)
    assert group.reconfig(config_id=first, **SAME).err == wire.BAD_VERSION
    assert version_of(group.config()) == second
    assert group.change(config_id=second) > second, "a request that asks for nothing makes a new version too"


@pytest.mark.parametrize("through", [FOLLOWER, LEADER])
def test_errors_come_in_apaches_order(group, through):
    """One request with everything wrong; each error goes away with its reason, and the next one shows."""
    request = {"config_id": 5, "joining": "server.9=127.0.0.1:1:2", "leaving": "1,2"}
    with connect(group.leader() if through == LEADER else group[0]) as client:

        def answer():
            reply = client.call(*wire.reconfig(**request))
            assert reply.err == wire.OK or reply.body == b""
            return reply.err

        assert answer() == wire.BAD_VERSION
        request["config_id"] = version_of(group.config())
        assert answer() == wire.BAD_ARGUMENTS  # a joiner without a client port
        request["joining"] = None
        assert answer() == wire.BAD_ARGUMENTS  # a single voter
        request["joining"] = "server.8=127.0.0.1:1:2;3,server.9=127.0.0.1:4:5;6"
        assert answer() == NEW_CONFIG_NO_QUORUM  # one of three is connected
        request |= {"joining": None, "leaving": "1"}
        assert answer() == wire.NO_AUTH
        client.call(*wire.auth("digest", wire.SUPER_PASSWORD)).ok()
        assert answer() == wire.OK


@pytest.mark.parametrize(
    "error, change",
    [
        (wire.BAD_ARGUMENTS, {"joining": "server.9"}),
        (wire.BAD_ARGUMENTS, {"joining": "server.9=127.0.0.1:1:2"}),
        (wire.BAD_ARGUMENTS, {"joining": "server.9=127.0.0.1:1:1;3"}),
        (wire.BAD_ARGUMENTS, {"joining": "server.9=127.0.0.1:x:2;3"}),
        (wire.BAD_ARGUMENTS, {"joining": "server.9=127.0.0.1:1:2;x"}),
        (wire.BAD_ARGUMENTS, {"joining": "server.9=127.0.0.1:1:2:boss;3"}),
        # One address for two servers; among loopback addresses nobody minds.
        (wire.BAD_ARGUMENTS, {"joining": "server.8=192.0.2.1:1:2;3,server.9=192.0.2.1:2:4;5"}),
        (wire.BAD_ARGUMENTS, {"joining": "server.8=192.0.2.1:1:2;192.0.2.1:3,server.9=192.0.2.1:3:4;5"}),
        (wire.BAD_ARGUMENTS, {"leaving": "1, 2"}),
        (wire.BAD_ARGUMENTS, {"members": ""}),
        (wire.BAD_ARGUMENTS, {"members": "nonsense"}),
        (wire.BAD_ARGUMENTS, {"members": "server.1=127.0.0.1:1:2;3"}),
        (wire.BAD_ARGUMENTS, {"members": "server.1=127.0.0.1:1:2;3,server.2=127.0.0.1:1:2;3,tickTime=500"}),
        (wire.BAD_ARGUMENTS, {"members": "server.1=127.0.0.1:1:2;3,server.2=127.0.0.1:1:2;3,group.1=1"}),
        (NEW_CONFIG_NO_QUORUM, {"members": "server.8=127.0.0.1:1:2,server.9=127.0.0.1:1:2,version=7"}),
        # Java throws another exception for what is no number, or none of its kind.
        (wire.MARSHALLING_ERROR, {"leaving": "one"}),
        (wire.MARSHALLING_ERROR, {"joining": "server.nine=127.0.0.1:1:2;3"}),
        (wire.MARSHALLING_ERROR, {"joining": "server.9=127.0.0.1:1:70000;3"}),
        (wire.MARSHALLING_ERROR, {"members": "server.1=127.0.0.1:1:2:observer;3"}),
        (wire.MARSHALLING_ERROR, {"members": "server.1=127.0.0.1:1:2;3,server.2=127.0.0.1:1:2:observer;3"}),
    ],
)
def test_bad_arguments(shared, error, change):
    before = shared.config()
    assert shared.reconfig(**change).err == error
    assert shared.config() == before


@pytest.fixture(scope="module")
def shared(kinds, tmp_path_factory):
    """Three servers for requests that change nothing."""
    group = Group(kinds, tmp_path_factory.mktemp("shared")).start()
    yield group
    group.kill_all()


def test_one_change_at_a_time(kinds, tmp_path):
    """A second one that arrives while the first waits for its acknowledgements is refused, whatever else it lacks."""
    group = Group(kinds, tmp_path, **PATIENT_LEADER).start()
    leader, followers = group.leader(), group.followers()
    with connect(leader) as client:
        client.call(*wire.auth("digest", wire.SUPER_PASSWORD)).ok()
        for follower in followers:
            follower.pause()
        asked = client.send_all([wire.reconfig(**SAME), wire.reconfig(**SAME), wire.reconfig(config_id=5)])
        until((leader.directory / "zoo.cfg.dynamic.next").exists, 5, "the leader keeps what it proposes")
        time.sleep(0.3)
        for follower in followers:
            follower.resume()
        assert [client.reply(xid).err for xid in asked] == [wire.OK, RECONFIG_IN_PROGRESS, RECONFIG_IN_PROGRESS]
    until(lambda: not list(group.directory.glob("*/zoo.cfg.dynamic.next")), 5, "what is pending is gone")


@pytest.mark.parametrize("seen", ["by the others", "by nobody else"])
def test_a_leader_that_dies_amid_a_change_leaves_one_configuration(kinds, tmp_path, seen):
    """Who leads next completes the change if its log has it; either way all agree, and the next one goes through."""
    group = Group(kinds, tmp_path, **PATIENT_LEADER).start()
    leader, followers = group.leader(), group.followers()
    before = version_of(group.config())
    with connect(leader) as client:
        client.call(*wire.auth("digest", wire.SUPER_PASSWORD)).ok()
        for follower in followers:
            follower.pause()
        client.send(*wire.reconfig(**SAME))
        until((leader.directory / "zoo.cfg.dynamic.next").exists, 5, "the leader keeps what it proposes")
        time.sleep(0.3)
        leader.kill()
    for follower in followers:
        if seen == "by the others":
            follower.resume()
        else:  # what waits in their sockets is lost
            follower.kill()
            follower.start(write_config=False)
    until(group.leader, 30, "the others elect a leader")
    group.wait_serving()
    version = version_of(group.config())
    assert (version > before) == (seen == "by the others")
    leader.start(write_config=False)
    group.wait_serving()
    assert {version_of(group.config(server)) for server in group} == {version}
    group.change(**SAME)
    until(lambda: not list(group.directory.glob("*/zoo.cfg.dynamic.next")), 5, "what is pending is gone")


@pytest.mark.parametrize("enabled, error", [("true", wire.UNIMPLEMENTED), ("false", wire.RECONFIG_DISABLED)])
def test_a_single_server_refuses(kind, enabled, error, tmp_path):
    server = standalone(kind, tmp_path, reconfigEnabled=enabled).start().wait_serving()
    with connect(server) as client:
        assert client.call(*wire.reconfig(leaving="x", config_id=5)).err == error
        assert client.call(*wire.get_data(CONFIG)).ok()[0] == b""


def test_an_ensemble_without_the_setting_refuses_and_leaves_the_files_alone(kinds, tmp_path):
    group = Group(kinds, tmp_path, reconfigEnabled="false").start()
    for server in group:
        assert group.reconfig(server, leaving="x", config_id=5).err == wire.RECONFIG_DISABLED
        assert [path.name for path in server.directory.glob("zoo.cfg*")] == ["zoo.cfg"]
        assert server.config.read_text() == server.config_text()


# What clients see.


def test_a_watch_on_the_configuration_fires_once(group):
    watching = [connect(server) for server in group]
    for client in watching:
        client.call(*wire.get_data(CONFIG, watch=True)).ok()
    version = group.change(**SAME)
    for client in watching:
        [event] = client.take_events()
        assert (event.type, event.path, event.zxid) == (wire.NODE_DATA_CHANGED, CONFIG, version)
        text, stat = client.call(*wire.get_data(CONFIG)).ok()
        assert version_of(text.decode()) == stat.mzxid == version
        assert (stat.czxid, stat.pzxid, stat.ctime) == (0, 0, 0)
        assert (stat.version, stat.aversion, stat.cversion) == (-1, -1, 0)
        client.drop()


# Files.

SETTINGS = [
    "4lw.commands.whitelist=*",
    "admin.enableServer=false",
    "dataDir=DIR/data",
    "extendedTypesEnabled=true",
    "initLimit=20",
    "maxClientCnxns=0",
    "maxSessionTimeout=60000",
    "preAllocSize=1024",
    "reconfigEnabled=true",
    "syncLimit=6",
    "tickTime=500",
]
MEMBERS = [f"server.{sid}=127.0.0.1:quorum{sid}:election{sid}:participant;127.0.0.1:client{sid}" for sid in range(1, 5)]


def test_every_version_has_its_file_and_zoo_cfg_points_to_the_newest(group):
    first = version_of(group.config())
    known = shown.names(group, FIRST=first)
    for server in group:
        files = shown.files(server, known)
        assert sorted(files.pop("zoo.cfg.bak")) == sorted(["", *SETTINGS, *MEMBERS[:3]])
        assert files == {
            "zoo.cfg": [*SETTINGS, "dynamicConfigFile=DIR/zoo.cfg.dynamic.FIRST"],
            "zoo.cfg.dynamic.FIRST": MEMBERS[:3],
        }
    joiner = group.joiner().start().wait_serving()
    second = group.change(joining=joiner.member_line())
    third = group.change(leaving="1")
    known = shown.names(group, FIRST=first, SECOND=second, THIRD=third)
    for server in group:
        # A member other than the one that answered may still be writing its files.
        pending = server.config.with_name("zoo.cfg.dynamic.next")
        until(lambda: f"dynamic.{third:x}" in server.config.read_text() and not pending.exists(), 30, "the files")
        files = shown.files(server, known)
        # The backup is what the server was first started with.
        before = MEMBERS[:3] if server is not joiner else [MEMBERS[0], MEMBERS[3]]
        assert sorted(files.pop("zoo.cfg.bak")) == sorted(["", *SETTINGS, *before])
        assert files == {
            "zoo.cfg": [*SETTINGS, "dynamicConfigFile=DIR/zoo.cfg.dynamic.THIRD"],
            "zoo.cfg.dynamic.FIRST": MEMBERS[:3],
            "zoo.cfg.dynamic.SECOND": MEMBERS,
            "zoo.cfg.dynamic.THIRD": MEMBERS[1:],
        }


def test_a_client_port_of_zoo_cfg_stays_there_until_a_change_names_it(kinds, tmp_path):
    group = Group(kinds, tmp_path)
    for server in group:
        server.settings |= {"clientPort": server.client_port, "clientPortAddress": "127.0.0.1"}
        server.settings["peerType"] = "participant"
        server.write_config()
        server.config.write_text(re.sub(";.*", "", server.config.read_text()))
    group.start(write_config=False)
    own = ["clientPort=client1", "clientPortAddress=127.0.0.1"]
    bare = [line.partition(";")[0] for line in MEMBERS[:3]]
    first = version_of(group.config())
    known = shown.names(group, FIRST=first)
    pointer = "dynamicConfigFile=DIR/zoo.cfg.dynamic.FIRST"
    assert [shown.named(line, known) for line in member_lines(group.config())] == bare
    assert shown.files(group[0], known)["zoo.cfg"] == [*sorted([*SETTINGS, *own]), pointer]
    second = group.change(joining=group[0].member_line())
    known = shown.names(group, FIRST=second)
    assert shown.files(group[0], known)["zoo.cfg"] == [*SETTINGS, pointer]
    assert shown.files(group[0], known)["zoo.cfg.dynamic.FIRST"] == [MEMBERS[0], *bare[1:]]


def test_all_of_them_start_again_with_the_files_they_have_written(group):
    joiner = group.joiner().start().wait_serving()
    joiner.role = "observer"
    with group.under_writes() as writers:
        group.change(joining=joiner.member_line())
        group[0].client_port, group[1].quorum_port = free_port(), free_port()
        group.change(joining=",".join(lines_of(group[0], group[1])))
        group.wait_modes(FOLLOWER, FOLLOWER, LEADER, OBSERVER)
        before = group.config()
        group.restart()
        assert {group.config(server) for server in group} == {before}
        assert joiner.mode() == OBSERVER
        writers.wait_for_progress(seconds=30)
        group.change(leaving=str(joiner.sid))
