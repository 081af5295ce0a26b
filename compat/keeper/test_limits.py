"""Size limits, quotas and local sessions apply to the extensions as they do to the standard operations."""

import pytest

from compat.keeper import wire
from compat.keeper.servers import connect, standalone
from compat.support import rawclient
from compat.support.checks import PATIENT
from compat.support.harness import Ensemble
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S


def create_children(client, parent, count, data=b"", width=8):
    """Creates `parent` with children whose names have `width` characters, and returns their paths."""
    paths = [f"{parent}/{number:0{width}}" for number in range(count)]
    client.create(parent)
    for start in range(0, count, 50):
        results = client.ok(ops.multi([ops.create(path, data) for path in paths[start : start + 50]]))
        assert not any(wire.errors(results))
    return paths


def test_a_reply_above_max_response_bytes_fails_as_a_whole(tmp_path):
    with connect(standalone(tmp_path, {"multiRead.maxResponseBytes": 10_000})) as client:
        large = create_children(client, "/data", 11, bytes(1000))
        create_children(client, "/stats", 200)
        create_children(client, "/names", 100, width=120)
        for request in (
            wire.list_with_data("/data", stats=False, watch=True),
            wire.list_with_data("/stats", data=False, watch=True),
            wire.list_recursive("/names"),
            ops.multi_read([ops.get_data(path, watch=True) for path in large]),
            ops.multi_read([wire.filtered_list("/names", watch=True)]),
            ops.multi_read([wire.list_recursive("/names", 50)] * 2),
        ):
            assert client.error(request) == ops.BAD_ARGUMENTS
        assert len(client.ok(wire.list_with_data("/data", data=False)).stats) == 11
        assert len(client.ok(wire.list_with_data("/stats", stats=False)).data) == 200
        assert len(client.ok(wire.list_recursive("/names", 50))) == 50
        assert wire.errors(client.ok(ops.multi_read([ops.get_data(path) for path in large[:9]]))) == [ops.OK] * 9
        # A list of names alone has no limit, like getChildren.
        assert len(client.ok(wire.filtered_list("/names"))[0]) == 100
        client.ok(wire.remove_recursive("/data"))
        assert client.notifications() == []


def test_a_multi_read_may_have_any_number_of_reads_unless_max_ops_is_set(tmp_path):
    def reads(count):
        return ops.multi_read([ops.get_data("/absent")] * count)

    default = standalone(tmp_path / "default")
    with connect(default) as client, connect(default, detect=False) as other:
        assert len(client.ok(reads(70_000))) == 70_000
        assert other.error(reads(1001)) == ops.BAD_ARGUMENTS
    with connect(standalone(tmp_path / "set", {"multiRead.maxOps": 1000})) as client:
        assert len(client.ok(reads(1000))) == 1000
        assert client.error(reads(1001)) == ops.BAD_ARGUMENTS


@pytest.mark.parametrize("xid_64", [False, True], ids=["xid-32", "xid-64"])
def test_only_keepers_multi_read_may_exceed_max_buffer(tmp_path, xid_64):
    def reads(size):
        """A multiRead of this many bytes, including its header."""
        most = [ops.get_data("/a/".ljust(100_000, "x"))] * (size // 100_100)
        rest = size - (12 if xid_64 else 8) - len(ops.multi_read([*most, ops.get_data("")])[1])
        return ops.multi_read([*most, ops.get_data("/".ljust(rest, "x"))])

    server = standalone(tmp_path)
    with connect(server, xid_64=xid_64) as client:
        assert set(wire.errors(client.ok(reads(128 << 20)))) == {ops.NO_NODE}
    for detect, request in (
        (True, reads((128 << 20) + 1)),
        (False, reads(2 << 20)),
        (True, ops.create("/a", bytes(8 << 20))),
        (False, ops.create("/a", bytes(2 << 20))),
    ):
        with connect(server, detect, xid_64) as client, pytest.raises(rawclient.Closed):
            client.call(*request)


@pytest.mark.parametrize("xid_64", [False, True], ids=["xid-32", "xid-64"])
def test_a_write_above_max_buffer_closes_the_connection(tmp_path, xid_64):
    server, fits = standalone(tmp_path), 1_048_575 - 8 - len(ops.create("/a", b"")[1])
    for request in (
        ops.create("/b", bytes(fits + 1)),
        ops.multi([wire.create_if_not_exists(f"/{name}", bytes(600_000)) for name in "cd"]),
    ):
        with connect(server, xid_64=xid_64) as client, pytest.raises(rawclient.Closed):
            client.call(*request)
    with connect(server, xid_64=xid_64) as client:
        client.create("/a", data=bytes(fits))
        assert sorted(client.ok(ops.get_children("/"))) == ["a", "zookeeper"]


def test_a_subtree_whose_deletes_do_not_fit_into_a_transaction_is_not_removed(tmp_path):
    server = standalone(tmp_path, {"jute.maxbuffer": 10_000})
    with connect(server) as client:
        # A delete takes 12 bytes and the path, which makes 100 here. A transaction holds 20,000 bytes.
        create_children(client, "/a", 201, width=85)
        create_children(client, "/b", 110, width=85)
        create_children(client, "/c", 110, width=85)
        create_children(client, "/d", 195, width=85)
        assert client.error(wire.remove_recursive("/a")) == ops.NOT_EMPTY
        both = ops.multi([wire.remove_recursive("/b"), wire.remove_recursive("/c")])
        assert wire.errors(client.ok(both)) == [ops.OK, ops.NOT_EMPTY]
        client.ok(wire.remove_recursive("/d"))
    server.kill()
    with connect(server.start().wait_serving(LIMIT_S)) as client:
        assert [client.ok(ops.exists(path)).numChildren for path in ("/a", "/b", "/c")] == [201, 110, 110]
        assert not client.has("/d")


def test_a_long_read_shows_the_tree_at_one_zxid_while_it_changes(tmp_path):
    server = standalone(tmp_path)
    with connect(server) as reader, connect(server) as writer:
        paths = create_children(reader, "/many", 6000, b"0")
        changed = paths[::500]
        for _ in range(3):
            writes = [ops.multi([ops.set_data(path, b"%d" % number) for path in changed]) for number in range(100)]
            reads = [wire.list_with_data("/many"), ops.multi_read([ops.exists(path) for path in paths])]
            read_xids, write_xids = reader.send_all(reads), writer.send_all(writes)
            listed, read = map(reader.reply, read_xids)
            zxids = [writer.reply(xid).zxid for xid in write_xids]
            by_name = dict(zip(listed.ok().names, listed.ok().stats, strict=True))
            for reply, stats in (
                (listed, [by_name[path.rpartition("/")[2]] for path in changed]),
                (read, [result.value for result in read.ok()[::500]]),
            ):
                [mzxid] = {stat.mzxid if stat.version else 0 for stat in stats}
                assert mzxid <= reply.zxid and not any(mzxid < zxid <= reply.zxid for zxid in zxids)


def test_quotas_count_and_limit_the_extension_writes(tmp_path):
    quota = "/zookeeper/quota/app"
    with connect(standalone(tmp_path, {"enforceQuota": "true"})) as client:

        def usage():
            return client.ok(ops.get_data(f"{quota}/zookeeper_stats"))[0].decode()

        client.create("/app", quota)
        client.create(f"{quota}/zookeeper_limits", data=b"count=-1,bytes=-1=;byteHardLimit=100;countHardLimit=4")
        client.create(f"{quota}/zookeeper_stats", data=b"count=0,bytes=0")
        assert client.error(wire.create_if_not_exists("/app/a", bytes(101))) == ops.QUOTA_EXCEEDED
        for path in ("/app/a", "/app/a/b", "/app/c", "/app/c"):
            client.ok(wire.create_if_not_exists(path, bytes(10)))
        assert usage() == "count=4,bytes=30"
        assert client.error(wire.create_if_not_exists("/app/d")) == ops.QUOTA_EXCEEDED
        assert wire.errors(client.ok(ops.multi([wire.create_if_not_exists("/app/d")]))) == [ops.QUOTA_EXCEEDED]
        client.ok(wire.remove_recursive("/app/a"))
        assert usage() == "count=2,bytes=10"
        client.ok(wire.try_remove("/app/c"))
        assert usage() == "count=1,bytes=0"


@pytest.mark.parametrize("upgrading", [True, False], ids=["upgrading", "not-upgrading"])
def test_an_ephemeral_create_if_not_exists_needs_a_global_session(tmp_path, upgrading):
    settings = {**PATIENT, "localSessionsEnabled": "true", "localSessionsUpgradingEnabled": str(upgrading).lower()}
    group = Ensemble(["oxkeeper"] * 3, tmp_path, settings).start(LIMIT_S)
    leader = group.leader()
    for server in (leader, group.followers()[0]):
        for wrap in (lambda request: request, lambda request: ops.multi([request])):
            with connect(server) as client, connect(server) as other:
                client.ok(wrap(wire.create_if_not_exists("/persistent")))
                reply = client.call(*wrap(wire.create_if_not_exists("/persistent/e", flags=ops.EPHEMERAL)))
                if upgrading:
                    assert other.ok(ops.exists("/persistent/e")).ephemeralOwner == client.session
                else:
                    # As for a create in Apache ZooKeeper, a multi through a learner has another error.
                    in_multi = ops.EPHEMERAL_ON_LOCAL_SESSION if server is leader else ops.SESSION_EXPIRED
                    assert reply.err == ops.EPHEMERAL_ON_LOCAL_SESSION or wire.errors(reply.ok()) == [in_multi]
                client.close()
                assert other.ok(ops.get_children("/persistent")) == []
