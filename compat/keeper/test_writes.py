"""The five writes, alone and in a multi, through a server in each role (section 3)."""

import pytest

from compat.keeper import wire, workload
from compat.keeper.servers import connect
from compat.support.rawclient import ops


def without(permission):
    return [ops.ACL(ops.ALL & ~permission, "world", "anyone")]


@pytest.fixture(params=["alone", "in-multi"])
def write(request, client):
    """A function that sends a write, checks the form of its reply, and returns its error code."""

    def send(operation):
        if request.param == "alone":
            reply = client.call(*operation)
            error, value = reply.err, reply.value
        else:
            results = client.ok(ops.multi([ops.check("/"), operation, ops.check("/")]))
            _, error, value = results[1]
            assert wire.errors(results) == [ops.OK, error, ops.RUNTIME_INCONSISTENCY if error else ops.OK]
            types = [ops.ERROR] * 3 if error else [ops.CHECK, operation[0], ops.CHECK]
            assert [result.type for result in results] == types
        if not error:
            assert value == workload.value_of(operation)
        return error

    return send


def test_check_not_exists_fails_only_for_a_znode_of_the_given_version(client, root, write):
    client.ok(ops.set_data(root))
    client.create(f"{root}/secret", acl=without(ops.READ))
    assert write(wire.check_not_exists(f"{root}/absent")) == ops.OK
    assert write(wire.check_not_exists(f"{root}/absent/child", 3)) == ops.OK
    assert write(wire.check_not_exists(root)) == ops.NODE_EXISTS
    assert write(wire.check_not_exists(root, 1)) == ops.NODE_EXISTS
    assert write(wire.check_not_exists(root, 0)) == ops.OK
    assert write(wire.check_not_exists(f"{root}/secret", 7)) == ops.NO_AUTH


def test_check_stat_compares_the_version_and_each_field(client, root, write):
    client.create(f"{root}/a", f"{root}/b", f"{root}/secret", acl=without(ops.READ))
    client.ok(ops.delete(f"{root}/a"))
    client.ok(ops.set_acl(root))
    stat = client.ok(ops.set_data(root, b"value"))
    assert write(wire.check_stat(root)) == ops.OK
    assert write(wire.check_stat(root, stat.version, stat)) == ops.OK
    assert write(wire.check_stat(root, stat.version + 1)) == ops.BAD_VERSION
    for field, value in stat._asdict().items():
        assert write(wire.check_stat(root, stat=stat._replace(**{field: value + 1}))) == ops.BAD_VERSION, field
    assert write(wire.check_stat(f"{root}/absent")) == ops.NO_NODE
    assert write(wire.check_stat(f"{root}/secret", 7)) == ops.NO_AUTH


def test_create_if_not_exists_creates_once_and_then_changes_nothing(client, root, write):
    path = f"{root}/a"
    assert write(wire.create_if_not_exists(path, b"first", without(ops.WRITE), ops.EPHEMERAL)) == ops.OK
    reads = [ops.get_data(path), ops.get_acl(path), ops.exists(root)]
    (data, stat), (acl, _), _ = before = [client.ok(read) for read in reads]
    assert (data, stat.ephemeralOwner, acl) == (b"first", client.session, without(ops.WRITE))
    assert write(wire.create_if_not_exists(path, b"second")) == ops.OK
    assert write(wire.create_if_not_exists(path, acl=[])) == ops.OK
    assert [client.ok(read) for read in reads] == before


def test_create_if_not_exists_makes_the_checks_of_create(client, root, write):
    client.create(f"{root}/ephemeral", flags=ops.EPHEMERAL)
    client.create(f"{root}/closed", f"{root}/closed/a")
    client.ok(ops.set_acl(f"{root}/closed", without(ops.CREATE_PERM)))
    assert write(wire.create_if_not_exists(f"{root}/absent/a")) == ops.NO_NODE
    assert write(wire.create_if_not_exists(f"{root}/closed/a")) == ops.OK
    assert write(wire.create_if_not_exists(f"{root}/closed/b")) == ops.NO_AUTH
    assert write(wire.create_if_not_exists(f"{root}/ephemeral/a")) == ops.NO_CHILDREN_FOR_EPHEMERALS
    assert write(wire.create_if_not_exists(f"{root}/new", acl=[])) == ops.INVALID_ACL
    for flags in (ops.SEQUENTIAL, ops.EPHEMERAL_SEQUENTIAL, ops.CONTAINER, ops.TTL, 99, -1):
        assert write(wire.create_if_not_exists(f"{root}/closed", flags=flags)) == ops.BAD_ARGUMENTS, flags
    assert len(client.ok(wire.list_recursive(root))) == 3


def test_existing_ancestors_need_no_permission(client, root):
    paths = [root, f"{root}/shared", f"{root}/shared/app", f"{root}/shared/app/table"]
    client.create(*paths[1:3])
    for path in paths[:2]:
        client.ok(ops.set_acl(path, [ops.ACL(ops.WRITE, "world", "anyone")]))
    assert not any(wire.errors(client.ok(ops.multi([wire.create_if_not_exists(path) for path in paths]))))
    assert client.has(paths[-1])


def test_try_remove_deletes_only_what_delete_would(client, root, write):
    client.create(f"{root}/a", f"{root}/a/b")
    for path, version in (("absent", -1), ("absent/child", -1), ("a", -1), ("a/b", 1)):
        assert write(wire.try_remove(f"{root}/{path}", version)) == ops.OK
    assert client.has(f"{root}/a/b")
    assert write(wire.try_remove(f"{root}/a/b", 0)) == ops.OK
    assert not client.has(f"{root}/a/b")
    client.ok(ops.set_acl(root, without(ops.DELETE_PERM)))
    assert write(wire.try_remove(f"{root}/a")) == ops.NO_AUTH
    assert client.has(f"{root}/a")


def test_remove_recursive_deletes_all_or_nothing_up_to_its_limit(member, client, root, write):
    top = f"{root}/top"
    client.create(top, f"{top}/a", f"{top}/a/x", f"{top}-sibling", f"{root}/leaf")
    with connect(member) as owner:
        owner.create(f"{top}/ephemeral", flags=ops.EPHEMERAL)
        assert write(wire.remove_recursive(top, 3)) == ops.NOT_EMPTY
        assert len(client.ok(wire.list_recursive(top))) == 3
        assert write(wire.remove_recursive(top, 4)) == ops.OK
        assert owner.ok(ops.get_ephemerals("/")) == []
        # The end of the former owner's session must not delete a new znode with the same path.
        client.create(top, f"{top}/ephemeral")
        owner.close()
    for path in ("leaf", "absent", "absent/child"):
        assert write(wire.remove_recursive(f"{root}/{path}", 0)) == ops.OK
    assert sorted(client.ok(wire.list_recursive(root))) == [top, f"{top}-sibling", f"{top}/ephemeral"]


@pytest.mark.parametrize("protected", ["", "/a", "/a/b", "/a/b/c"], ids=["parent", "top", "inner", "leaf"])
def test_remove_recursive_needs_delete_on_the_parent_and_on_every_znode(client, root, write, protected):
    client.create(f"{root}/a", f"{root}/a/b", f"{root}/a/b/c")
    client.ok(ops.set_acl(root + protected, [ops.ACL(ops.ALL, "digest", ops.digest_id(b"owner:password"))]))
    assert write(wire.remove_recursive(f"{root}/a")) == ops.NO_AUTH
    client.ok(ops.auth("digest", b"owner:password"))
    assert len(client.ok(wire.list_recursive(root))) == 3
    assert write(wire.remove_recursive(f"{root}/a")) == ops.OK
    assert not client.has(f"{root}/a")


def test_invalid_paths_and_built_in_znodes_are_refused(client, write):
    for build in wire.WRITES:
        for path in ("", "relative", "/trailing/", "/a//b", "/a/../b", "/a\0"):
            assert write(build(path)) == ops.BAD_ARGUMENTS, (build.__name__, path)
    for path in ("/", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"):
        assert write(wire.remove_recursive(path)) == ops.BAD_ARGUMENTS, path
    assert client.has("/zookeeper/quota")


def test_watches_see_ordinary_creates_and_deletes_and_no_write_without_effect(client, root, write):
    top, child, grandchild = f"{root}/a", f"{root}/a/b", f"{root}/a/b/c"
    client.ok(ops.add_watch(root, mode=1))
    for path in (top, child, grandchild, f"{root}/other"):
        write(wire.create_if_not_exists(path))
        assert client.notifications() == [(ops.NODE_CREATED, path)]
    client.ok(ops.get_children(root, watch=True))
    for request in (
        wire.create_if_not_exists(top),
        wire.try_remove(top),
        wire.remove_recursive(f"{root}/absent"),
        wire.check_not_exists(f"{root}/absent"),
        wire.check_stat(top),
    ):
        assert write(request) == ops.OK
    assert client.notifications() == []
    write(wire.remove_recursive(top))
    deleted = [(ops.NODE_DELETED, path) for path in (grandchild, child, top)]
    assert client.notifications() == [*deleted, (ops.NODE_CHILDREN_CHANGED, root)]
    write(wire.try_remove(f"{root}/other"))
    assert client.notifications() == [(ops.NODE_DELETED, f"{root}/other")]


def test_operations_of_a_multi_see_earlier_ones_and_have_one_result_each(client, root):
    top = f"{root}/top"
    client.create(top, f"{top}/old", f"{top}/gone")
    operations = [
        wire.create_if_not_exists(f"{top}/old/new"),
        ops.delete(f"{top}/gone"),
        wire.check_stat(top, stat=wire.ANY_STAT._replace(numChildren=1)),
        wire.remove_recursive(top, 3),
        wire.remove_recursive(top),
        wire.check_not_exists(f"{top}/old/new"),
        wire.create_if_not_exists(top, b"again"),
        wire.create_if_not_exists(top, b"ignored"),
        wire.try_remove(f"{top}/old"),
    ]
    failed = client.ok(ops.multi([*operations, wire.check_not_exists(top), wire.try_remove(top)]))
    assert wire.errors(failed) == [ops.OK] * len(operations) + [ops.NODE_EXISTS, ops.RUNTIME_INCONSISTENCY]
    assert sorted(client.ok(ops.get_children(top))) == ["gone", "old"]
    reply = client.call(*ops.multi([*operations, ops.create(f"{top}/n-", flags=ops.SEQUENTIAL)]))
    assert reply.ok()[:-1] == [ops.Result(request[0], ops.OK, workload.value_of(request)) for request in operations]
    assert reply.ok()[-1] == ops.Result(ops.CREATE, ops.OK, f"{top}/n-0000000000")
    data, stat = client.ok(ops.get_data(top))
    assert (data, stat.czxid) == (b"again", reply.zxid)


def test_each_write_uses_one_zxid(client, root):
    client.create(f"{root}/a", f"{root}/a/b", f"{root}/a/c")
    requests = [build(f"{root}/a") for build in wire.WRITES]
    zxids = [reply.zxid for reply in client.call_all(requests)]
    assert zxids == sorted(set(zxids))
    assert client.ok(ops.exists(root)).pzxid == zxids[wire.WRITES.index(wire.remove_recursive)]


def test_pipelined_random_writes_have_the_results_of_the_model(client, root):
    model = workload.Model(root, seed=1)
    workload.send_and_check(client, model.steps(600))
    model.check_tree(client)
