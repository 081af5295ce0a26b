"""Clients detect the extensions through paths below /keeper, and nothing changes for other clients (section 1)."""

import pytest

from compat.keeper import wire
from compat.keeper.servers import EXTENSIONS, connect, open_socket, standalone
from compat.support.harness import Ensemble, four_letter_word, until
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S

PATHS = (wire.FEATURE_FLAGS, wire.API_VERSION, wire.MAX_REQUEST_SIZE, wire.AVAILABILITY_ZONE)
APACHE_NO_NODE = ops.Result(ops.ERROR, ops.NO_NODE, ops.NO_NODE)
KEEPER_NO_NODE = ops.Result(ops.GET_DATA, ops.NO_NODE, None)


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    started = standalone(tmp_path_factory.mktemp("server"))
    yield started
    started.kill()


def assert_refused(client, request):
    """Apache ZooKeeper answers an unknown operation with UNIMPLEMENTED, and closes the connection."""
    client.send(*request)
    assert [reply.err for reply in client.until_closed(LIMIT_S)] == [ops.UNIMPLEMENTED]


def assert_no_extensions(open_connection):
    for build in wire.READS + wire.WRITES:
        with open_connection() as client:
            multi = ops.multi if build in wire.WRITES else ops.multi_read
            assert client.error(multi([build("/absent")])) == ops.MARSHALLING_ERROR, build.__name__
            assert_refused(client, build("/absent"))
    with open_connection() as client:
        assert client.error(ops.multi_read([ops.exists("/")])) == ops.MARSHALLING_ERROR
        results = client.ok(ops.multi_read([ops.get_data("/absent"), ops.get_data("/", watch=True)]))
        assert results[0] == APACHE_NO_NODE
        client.ok(ops.set_data("/"))
        assert client.notifications() == []


def test_the_four_paths_have_their_default_values(server):
    with connect(server, detect=False) as client:
        for path, expected in zip(PATHS, (wire.READS_AND_WRITES, b"2", b"134217728", b""), strict=True):
            stat = ops.Stat(*[0] * 11)._replace(dataLength=len(expected))
            assert client.ok(ops.get_data(path)) == (expected, stat)


def test_settings_give_the_request_size_and_the_zone(tmp_path):
    server = standalone(tmp_path, {"jute.maxbuffer": 160_000_000, "oxkeeper.availabilityZone": "zone-b"})
    with connect(server) as client:
        assert client.ok(ops.get_data(wire.MAX_REQUEST_SIZE))[0] == b"160000000"
        assert client.ok(ops.get_data(wire.AVAILABILITY_ZONE))[0] == b"zone-b"


def test_the_recursive_removal_is_advertised_only_on_request(server, tmp_path):
    with connect(server) as client:
        assert client.read_flags() == wire.READS_AND_WRITES
        xid = client.send(*ops.get_data(wire.FEATURE_FLAGS), xid=wire.ALL_FEATURES_XID)
        assert client.reply(xid).ok()[0] == wire.ALL_FEATURES
    with connect(standalone(tmp_path, {"oxkeeper.keeperRemoveRecursive": "true"})) as client:
        assert client.read_flags() == wire.ALL_FEATURES


def test_the_paths_are_not_znodes(server):
    with connect(server) as client:
        assert "keeper" not in client.ok(ops.get_children("/"))
        assert not [path for path in client.ok(wire.list_recursive("/")) if path.startswith("/keeper")]
        for path in ("/keeper", *PATHS):
            for build in (ops.exists, ops.get_children, ops.get_acl, ops.set_data, ops.delete, wire.filtered_list):
                assert client.error(build(path)) == ops.NO_NODE, (build.__name__, path)
            assert client.ok(ops.multi_read([ops.get_data(path)])) == [KEEPER_NO_NODE]
        for path in ("/keeper", "/keeper/config", f"{wire.FEATURE_FLAGS}/child"):
            assert client.error(ops.get_data(path)) == ops.NO_NODE


def test_the_paths_need_no_permission_and_set_no_watch(tmp_path):
    server = standalone(tmp_path)
    with connect(server, detect=False) as client:
        client.ok(ops.set_acl("/", [ops.ACL(ops.CREATE_PERM, "world", "anyone")]))
        assert client.ok(ops.get_data(wire.FEATURE_FLAGS, watch=True))[0] == wire.READS_AND_WRITES
        client.create("/keeper", wire.FEATURE_FLAGS)
        assert client.notifications() == []


def test_a_real_keeper_znode_wins_until_it_is_deleted(tmp_path):
    server = standalone(tmp_path)
    with connect(server) as earlier:
        earlier.create("/keeper")
        assert [earlier.error(ops.get_data(path)) for path in PATHS] == [ops.NO_NODE] * 4
        earlier.create(wire.FEATURE_FLAGS, data=b"mine")

        def read_the_real_znode():
            client = connect(server, detect=False)
            assert client.read_flags() == b"mine"
            return client

        assert_no_extensions(read_the_real_znode)
        # A connection keeps the extensions that it has already detected.
        earlier.ok(wire.remove_recursive("/keeper"))
    with connect(server, detect=False) as client:
        assert client.read_flags() == wire.READS_AND_WRITES


def test_a_connection_that_has_not_read_the_flags_gets_no_extensions(server):
    def read_the_other_paths():
        client = connect(server, detect=False)
        client.ok(ops.get_data(wire.MAX_REQUEST_SIZE))
        client.ok(ops.get_data(wire.AVAILABILITY_ZONE))
        return client

    with connect(server):
        assert_no_extensions(read_the_other_paths)


def test_the_api_version_enables_only_the_reads(server):
    with connect(server, detect=False) as client:
        client.ok(ops.get_data(wire.API_VERSION))
        assert "zookeeper" in client.ok(wire.filtered_list("/"))[0]
        assert client.ok(ops.multi_read([ops.get_data("/absent")])) == [KEEPER_NO_NODE]
        assert client.error(ops.multi([wire.try_remove("/absent")])) == ops.MARSHALLING_ERROR
        assert_refused(client, wire.try_remove("/absent"))


@pytest.mark.parametrize("path", [wire.FEATURE_FLAGS, wire.API_VERSION])
@pytest.mark.parametrize("count", [1, 5000], ids=["at-once", "in-steps"])
def test_a_handshake_with_read_only_false_keeps_apaches_form_of_a_failed_read(server, path, count):
    for read_only, failure in ((False, APACHE_NO_NODE), (True, KEEPER_NO_NODE), (None, KEEPER_NO_NODE)):
        with connect(server, detect=False, read_only=read_only) as client:
            client.ok(ops.get_data(path))
            *failed, last = client.ok(ops.multi_read([ops.get_data("/absent")] * count + [ops.exists("/")]))
            assert (failed, last.err) == ([failure] * count, ops.OK)


def test_a_resumed_session_must_read_the_flags_again(server):
    with connect(server) as first, open_socket(server) as second:
        assert second.handshake(session=first.session, passwd=first.passwd).session == first.session
        assert_refused(second, wire.filtered_list("/"))


def test_pipelined_requests_change_their_form_exactly_at_the_read_of_the_flags(server):
    read = ops.multi_read([ops.get_data("/absent")])
    requests = [ops.set_data("/"), read, ops.get_data(wire.FEATURE_FLAGS), read, wire.try_remove("/absent")]
    with connect(server, detect=False) as client:
        _, before, _, after, write = (reply.ok() for reply in client.call_all(requests))
    assert (before, after, write) == ([APACHE_NO_NODE], [KEEPER_NO_NODE], None)


def test_the_setting_turns_everything_off(tmp_path):
    server = standalone(tmp_path, {EXTENSIONS: "false"})

    def try_to_detect():
        client = connect(server, detect=False)
        assert [client.error(ops.get_data(path)) for path in PATHS] == [ops.NO_NODE] * 4
        return client

    assert_no_extensions(try_to_detect)
    # Like Apache ZooKeeper, the server ignores the version. ClickHouse then gives up.
    with open_socket(server) as client:
        client.send_raw(wire.handshake(wire.XID_64, False))
        assert client.read_handshake().version == 0


def test_a_server_in_read_only_mode_offers_only_the_reads(tmp_path):
    alone = Ensemble(["oxkeeper"] * 3, tmp_path, {"localSessionsEnabled": "true"})[0]
    alone.jvm_flags = ["-Dreadonlymode.enabled=true"]
    alone.start()
    until(lambda: four_letter_word(alone.client_port, "isro") == "ro", LIMIT_S, "the server is read-only")
    with open_socket(alone) as client:
        assert client.handshake(read_only=True).read_only
        assert client.read_flags() == wire.READS_ONLY
        assert "/zookeeper/quota" in client.ok(wire.list_recursive("/"))
