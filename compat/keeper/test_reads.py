"""The lists and Keeper's form of multiRead, on a server in each role (section 2)."""

import pytest

from compat.keeper import wire
from compat.keeper.servers import connect
from compat.support.rawclient import ops

UNREADABLE = [ops.ACL(ops.ALL & ~ops.READ, "world", "anyone")]


@pytest.fixture(params=["alone", "in-multi-read"])
def read(request, client):
    """A function that sends a read, and returns its error code and its value."""

    def send(operation):
        if request.param == "alone":
            reply = client.call(*operation)
            return reply.err, reply.value
        before, result, after = client.ok(ops.multi_read([ops.exists("/"), operation, ops.exists("/")]))
        assert result.type == operation[0] and before == after
        return result.err, result.value

    return send


def test_a_filter_selects_children_and_the_stat_is_the_parents(client, root, read):
    client.create(f"{root}/a", f"{root}/a/grandchild")
    client.create(f"{root}/e", flags=ops.EPHEMERAL)
    client.ok(ops.create_container(f"{root}/c"))
    client.ok(ops.create_ttl(f"{root}/t", 3_600_000))
    for select, expected in ((wire.ALL, "acet"), (wire.PERSISTENT_ONLY, "act"), (wire.EPHEMERAL_ONLY, "e")):
        for build in (wire.filtered_list, wire.list_with_data):
            error, (names, stat, *_) = read(build(root, select))
            assert (error, sorted(names), stat) == (ops.OK, list(expected), client.ok(ops.exists(root)))


def test_stats_and_data_are_in_the_order_of_the_names(client, root, read):
    for number in range(12):
        client.create(f"{root}/{number}", data=bytes(number), flags=number % 2)
    client.ok(ops.set_data(f"{root}/3", b"changed"))
    client.create(f"{root}/4/child")
    for select, count in ((wire.ALL, 12), (wire.EPHEMERAL_ONLY, 6)):
        for stats, data in ((True, True), (True, False), (False, True), (False, False)):
            _, listing = read(wire.list_with_data(root, select, stats=stats, data=data))
            single = [client.ok(ops.get_data(f"{root}/{name}")) for name in listing.names]
            assert len(set(listing.names)) == count
            assert listing.data == [value for value, _ in single if data]
            assert listing.stats == [stat for _, stat in single if stats]


def test_a_recursive_list_goes_level_by_level_up_to_its_limit(client, root, read):
    levels = [{f"{root}/a", f"{root}/b"}, {f"{root}/a/x", f"{root}/a/y", f"{root}/b/x"}, {f"{root}/a/x/deep"}]
    for level in levels:
        client.create(*level)
    _, paths = read(wire.list_recursive(root))
    assert [set(paths[:2]), set(paths[2:5]), set(paths[5:])] == levels and len(paths) == 6
    for limit in (0, 1, 3, 6, 7):
        error, some = read(wire.list_recursive(root, limit))
        assert error == ops.OK and len(set(some) & set(paths)) == len(some)
        assert [path.count("/") for path in some] == [path.count("/") for path in paths[:limit]]
    assert read(wire.list_recursive(f"{root}/b/x")) == (ops.OK, [])
    assert {root, "/zookeeper", *paths} <= set(read(wire.list_recursive("/"))[1])


def test_a_list_of_an_absent_or_unreadable_znode_fails(client, root, read):
    client.create(f"{root}/secret", acl=UNREADABLE)
    for build in wire.READS:
        assert read(build(f"{root}/absent")) == (ops.NO_NODE, None)
        assert read(build(f"{root}/secret")) == (ops.NO_AUTH, None)


def test_no_list_reveals_more_than_the_name_of_an_unreadable_child(client, root, read):
    owner = [ops.ACL(ops.ALL, "digest", ops.digest_id(b"owner:password"))]
    client.create(f"{root}/open", f"{root}/secret", f"{root}/secret/open")
    client.ok(ops.set_acl(f"{root}/secret", owner))
    for request in (wire.filtered_list(root), wire.list_with_data(root, stats=False, data=False)):
        assert sorted(read(request)[1][0]) == ["open", "secret"]
    revealing = [
        wire.filtered_list(root, wire.PERSISTENT_ONLY),
        wire.filtered_list(root, wire.EPHEMERAL_ONLY),
        wire.list_with_data(root, stats=False),
        wire.list_with_data(root, data=False),
    ]
    assert [read(request) for request in revealing] == [(ops.NO_AUTH, None)] * 4
    assert read(wire.list_recursive(root)) == (ops.OK, [f"{root}/open"])
    client.ok(ops.auth("digest", b"owner:password"))
    assert [read(request)[0] for request in revealing] == [ops.OK] * 4
    assert len(read(wire.list_recursive(root))[1]) == 3


@pytest.mark.parametrize("build", [wire.filtered_list, wire.list_with_data, ops.get_children, ops.get_children2])
def test_the_watch_of_a_list_is_an_ordinary_child_watch(client, root, read, build):
    read(build(root))
    client.create(f"{root}/a")
    read(build(root, watch=True))
    client.ok(ops.set_data(f"{root}/a"))
    assert client.notifications() == []
    client.create(f"{root}/b", f"{root}/c")
    assert client.notifications() == [(ops.NODE_CHILDREN_CHANGED, root)]


def test_a_failed_read_sets_no_watch_except_for_exists(client, root, read):
    client.create(f"{root}/secret", acl=UNREADABLE)
    assert read(wire.list_with_data(root, watch=True))[0] == ops.NO_AUTH
    assert read(ops.get_data(f"{root}/secret", watch=True))[0] == ops.NO_AUTH
    assert read(wire.filtered_list(f"{root}/a", watch=True))[0] == ops.NO_NODE
    assert read(ops.get_data(f"{root}/a", watch=True))[0] == ops.NO_NODE
    assert read(ops.exists(f"{root}/b", watch=True))[0] == ops.NO_NODE
    client.create(f"{root}/a", f"{root}/a/child", f"{root}/b")
    client.ok(ops.set_data(f"{root}/secret"))
    assert client.notifications() == [(ops.NODE_CREATED, f"{root}/b")]


def test_a_multi_read_answers_each_read_as_if_it_stood_alone(client, root):
    client.create(f"{root}/a", data=b"value")
    client.create(f"{root}/secret", acl=UNREADABLE)
    builders = [ops.exists, ops.get_data, ops.get_children, ops.get_children2, *wire.READS]
    reads = [build(f"{root}/{name}") for name in ("a", "absent", "secret") for build in builders]
    alone = [ops.Result(reply.op, reply.err, reply.value) for reply in client.call_all(reads)]
    assert set(wire.errors(alone)) == {ops.OK, ops.NO_NODE, ops.NO_AUTH}
    assert client.ok(ops.multi_read(reads)) == alone
    assert client.ok(ops.multi_read([])) == []


def test_data_watches_of_a_multi_read_fire_once_for_a_change_on_another_server(every_role, client, root):
    paths = [f"{root}/{name}" for name in "abc"]
    client.create(*paths)
    client.ok(ops.multi_read([ops.get_data(paths[0], True), ops.exists(paths[1], True), ops.get_data(paths[2])]))
    with connect(every_role[1]) as other:
        other.ok(ops.multi([ops.set_data(path) for path in paths * 2]))
    client.ok(ops.sync())
    assert client.notifications() == [(ops.NODE_DATA_CHANGED, path) for path in paths[:2]]


def test_a_pipelined_read_sees_the_writes_before_it_and_none_after_it(client, root):
    requests = []
    for number in range(20):
        requests += [wire.create_if_not_exists(f"{root}/{number}"), wire.list_recursive(root)]
    assert [len(reply.ok()) for reply in client.call_all(requests)[1::2]] == list(range(1, 21))
