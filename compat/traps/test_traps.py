"""One test for each trap of section 21 of docs/spec/client-protocol.md."""

import time

import pytest

from compat.support import harness
from compat.support import rawclient as wire
from compat.support.harness import until
from compat.support.rawclient import (
    ACL,
    ADMIN,
    ALL,
    CREATE_PERM,
    DELETE_PERM,
    NODE_CHILDREN_CHANGED,
    NODE_CREATED,
    NODE_DATA_CHANGED,
    NODE_DELETED,
    OPEN_ACL,
    READ,
    WRITE,
    Client,
    Closed,
    Event,
    Out,
)
from compat.support.rawclient.client import NO_PASSWORD, connect_request, frame, request
from compat.support.rawclient.digest_md5 import digest_md5_response

BEN = ACL(ALL, "digest", wire.digest_id(b"ben:passwd"))


def world(perms):
    return ACL(perms, "world", "anyone")


def events(client):
    """(type, path) of the notifications so far."""
    return [(event.type, event.path) for event in client.take_events()]


def stat(client, path):
    return client.call(*wire.exists(path)).ok()


# zxids and multi


def test_trap_01_failed_writes_use_up_a_zxid(fresh):
    client = Client.connect(("127.0.0.1", fresh.client_port))
    last = client.ping().zxid
    assert last == 1, "the first session of a new server takes zxid 1"

    failing = [wire.create("/"), wire.create2("/no/child"), wire.create_container("/"),
               wire.create_ttl("/", 1000), wire.delete("/none"), wire.set_data("/none"),
               wire.set_acl("/none"), wire.set_data("/", version=7), wire.create("bad"),
               wire.multi([wire.check("/none")]), wire.multi([])]
    for op, body in failing:
        reply = client.call(op, body)
        last += 1
        assert reply.zxid == last, reply
    for op, body in [wire.exists("/none"), wire.get_data("/none"), wire.sync(),
                     wire.get_children("/"), wire.add_watch("/x"), wire.who_am_i(),
                     wire.auth("digest", b"a:b"), wire.set_watches(0), wire.ping(),
                     wire.multi_read([wire.get_data("/none")])]:
        client.call(op, body)
    assert client.ping().zxid == last, "reads use none"

    assert client.call(wire.CREATE, b"\0\0").err == wire.MARSHALLING_ERROR
    assert client.ping().zxid == last, "a body that cannot be read uses none"
    reply = client.call(wire.MULTI, b"\0\0")
    assert (reply.err, reply.zxid) == (wire.MARSHALLING_ERROR, last + 1), "except a multi"

    other = Client.connect(("127.0.0.1", fresh.client_port))
    assert other.ping().zxid == last + 2, "a new session uses one"
    assert other.close().zxid == last + 3, "and its end another"


def test_trap_02_failed_multi_has_header_err_0(client, root):
    path = f"{root}/n"
    reply = client.call(*wire.multi([
        wire.create(path), wire.set_data(path, b"x"), wire.delete(f"{root}/none"),
        wire.check(path), wire.create(f"{root}/later")]))
    assert reply.err == 0
    assert [result.err for result in reply.value] == [0, 0, -101, -2, -2]
    assert [result.type for result in reply.value] == [-1] * 5
    assert [result.value for result in reply.value] == [0, 0, -101, -2, -2]
    assert client.call(*wire.exists(path)).err == wire.NO_NODE


def test_trap_03_containers_and_ttl_nodes_are_typed_15_in_a_multi(client, root):
    reply = client.call(*wire.multi([
        wire.create(f"{root}/a"), wire.create2(f"{root}/b"),
        wire.create_container(f"{root}/c"), wire.create_ttl(f"{root}/d", 60000)]))
    assert [result.type for result in reply.ok()] == [1, 15, 15, 15]
    for result, name in list(zip(reply.value, "abcd"))[1:]:
        path, made = result.value
        assert path == f"{root}/{name}"
        assert made == stat(client, path)


def test_trap_04_null_data_is_not_empty_data(fresh):
    client = Client.connect(("127.0.0.1", fresh.client_port))
    client.call(*wire.create("/null", None)).ok()
    client.call(*wire.create("/empty", b"")).ok()
    client.call(*wire.create("/set", b"x")).ok()
    assert client.call(*wire.set_data("/set", None)).ok().dataLength == 0

    def check(client):
        for path, want in (("/null", None), ("/empty", b""), ("/set", None)):
            data, node = client.call(*wire.get_data(path)).ok()
            assert data == want, path
            assert node.dataLength == 0
        results = client.call(*wire.multi_read([wire.get_data("/null"),
                                                wire.get_data("/empty")])).ok()
        assert [result.value[0] for result in results] == [None, b""]

    check(client)
    client.close()
    fresh.kill()
    fresh.start().wait_serving()
    check(Client.connect(("127.0.0.1", fresh.client_port)))


# Stat


def test_trap_05_cversion_is_derived(fresh):
    client = Client.connect(("127.0.0.1", fresh.client_port))
    assert stat(client, "/")._replace(ctime=0) == wire.Stat(0, 0, 0, 0, 0, -1, 0, 0, 0, 1, 0)
    node = stat(client, "/zookeeper")
    assert (node.cversion, node.numChildren) == (-2, 2)
    client.call(*wire.create("/p")).ok()
    for name in "abc":
        client.call(*wire.create(f"/p/{name}")).ok()
    assert stat(client, "/p").cversion == 3
    client.call(*wire.delete("/p/a")).ok()
    assert (stat(client, "/p").cversion, stat(client, "/p").numChildren) == (4, 2)
    made = client.call(*wire.create("/p/s", flags=wire.SEQUENTIAL)).ok()
    assert made == "/p/s0000000003", "the deletion did not move the create counter"
    assert stat(client, "/p").cversion == 5


def test_trap_06_sequence_numbers_count_every_child_ever_created(client, root):
    def make(prefix="s"):
        path = client.call(*wire.create(f"{root}/{prefix}", flags=wire.SEQUENTIAL)).ok()
        return path[len(root) + 1:]

    assert make() == "s0000000000"
    client.call(*wire.create(f"{root}/plain")).ok()
    assert make("other") == "other0000000002"
    client.call(*wire.delete(f"{root}/s0000000000")).ok()
    client.call(*wire.delete(f"{root}/plain")).ok()
    assert make() == "s0000000003"
    assert make("") == "0000000004"
    client.call(*wire.create(f"{root}/plain/x")), "a failed create does not count"
    assert make() == "s0000000005"


def test_trap_07_container_and_ttl_nodes_show_no_owner(client, root):
    client.call(*wire.create_container(f"{root}/c")).ok()
    client.call(*wire.create_ttl(f"{root}/t", 60000)).ok()
    client.call(*wire.create(f"{root}/e", flags=wire.EPHEMERAL)).ok()
    assert stat(client, f"{root}/c").ephemeralOwner == 0
    assert stat(client, f"{root}/t").ephemeralOwner == 0
    assert stat(client, f"{root}/e").ephemeralOwner == client.session


def test_trap_08_set_acl_changes_only_aversion_and_fires_nothing(client, root):
    for op, body in (wire.get_data(root, True), wire.get_children(root, True),
                     wire.add_watch(root, 0), wire.add_watch(root, 1)):
        client.call(op, body).ok()
    before = stat(client, root)
    client.call(*wire.set_acl(root, [world(ALL)])).ok()
    assert stat(client, root) == before._replace(aversion=before.aversion + 1)
    assert events(client) == []

    zxid = client.call(*wire.create(f"{root}/child")).zxid
    node = stat(client, root)
    assert node == before._replace(aversion=1, cversion=1, numChildren=1, pzxid=zxid)


# Which error comes first


def test_trap_09_delete_checks_the_parent_before_the_node(client, root):
    client.call(*wire.set_acl(root, [world(READ | WRITE | CREATE_PERM | ADMIN)])).ok()
    assert client.call(*wire.delete(f"{root}/none")).err == wire.NO_AUTH
    client.call(*wire.create(f"{root}/n", acl=[world(ALL)])).ok()
    assert client.call(*wire.delete(f"{root}/n")).err == wire.NO_AUTH
    client.call(*wire.set_acl(root, [world(DELETE_PERM | ADMIN)])).ok()
    assert client.call(*wire.delete(f"{root}/none")).err == wire.NO_NODE
    assert client.call(*wire.delete(f"{root}/n")).err == 0


def test_trap_10_which_of_two_errors_wins(client, root, connect, variant):
    client.call(*wire.create(f"{root}/p")).ok()
    client.call(*wire.create(f"{root}/p/c")).ok()
    assert client.call(*wire.delete(f"{root}/p", 9)).err == wire.BAD_VERSION
    assert client.call(*wire.delete(f"{root}/p", 0)).err == wire.NOT_EMPTY
    assert client.call(*wire.create(f"{root}/p/")).err == wire.BAD_ARGUMENTS
    client.call(*wire.set_acl(f"{root}/p", [world(READ | ADMIN)])).ok()
    assert client.call(*wire.create(f"{root}/p/")).err == wire.NO_AUTH
    assert client.call(*wire.create(f"{root}/none/")).err == wire.NO_NODE

    other = connect(variant("quota"))
    other.call(*wire.create("/q10", b"12345")).ok()
    make_quota(other, "/q10", b"count=-1,bytes=-1=;byteHardLimit=8;countHardLimit=-1")
    assert other.call(*wire.set_data("/q10", b"x" * 9, 77)).err == wire.QUOTA_EXCEEDED
    assert other.call(*wire.set_data("/q10", b"x" * 8, 77)).err == wire.BAD_VERSION


def make_quota(client, path, limits):
    """The nodes that a client makes to put `path` (one component) under quota."""
    base = f"/zookeeper/quota{path}"
    client.call(*wire.create(base, None)).ok()
    client.call(*wire.create(f"{base}/zookeeper_limits", limits)).ok()
    client.call(*wire.create(f"{base}/zookeeper_stats", b"count=0,bytes=0")).ok()


# Watches


def test_trap_11_only_exists_leaves_a_watch_on_an_absent_node(client, root):
    path = f"{root}/n"
    assert client.call(*wire.get_data(path, True)).err == wire.NO_NODE
    assert client.call(*wire.get_children(path, True)).err == wire.NO_NODE
    assert client.call(*wire.get_children2(path, True)).err == wire.NO_NODE
    client.call(*wire.create(path)).ok()
    assert events(client) == []
    client.call(*wire.delete(path)).ok()
    assert client.call(*wire.exists(path, True)).err == wire.NO_NODE
    client.call(*wire.create(path)).ok()
    assert events(client) == [(NODE_CREATED, path)]


def test_trap_12_one_node_deleted_live_but_two_from_set_watches(client, root):
    path = f"{root}/n"
    client.call(*wire.create(path)).ok()
    client.call(*wire.get_data(path, True)).ok()
    client.call(*wire.exists(path, True)).ok()
    client.call(*wire.get_children(path, True)).ok()
    zxid = client.call(*wire.delete(path)).zxid
    assert events(client) == [(NODE_DELETED, path)]
    assert client.call(*wire.check_watches(path, 3)).err == wire.NO_WATCHER

    client.call(*wire.set_watches(zxid - 1, data=[path], child=[path])).ok()
    assert events(client) == [(NODE_DELETED, path)] * 2


def test_trap_13_notification_before_the_reply_that_caused_it(client, root):
    path = f"{root}/n"
    client.call(*wire.create(path)).ok()
    client.log.clear()
    read, write, again = client.call_all([wire.get_data(path, True), wire.set_data(path, b"x"),
                                          wire.get_data(path)])
    assert client.log[0] is read, "the reply of the read that set the watch comes first"
    assert isinstance(client.log[1], Event)
    assert client.log[2:] == [write, again]
    assert read.value[0] == b"" and again.value[0] == b"x"


def test_trap_14_notifications_carry_the_zxid_of_the_change(client, connect, root):
    other = connect()
    client.call(*wire.get_data(root, True)).ok()
    client.call(*wire.add_watch(root, 1)).ok()
    first = other.call(*wire.set_data(root, b"1")).zxid
    second = other.call(*wire.multi([wire.create(f"{root}/a"), wire.create(f"{root}/b")])).zxid
    other.call(*wire.set_data("/zookeeper/quota", b"")), "something later"
    assert client.take_events() == [
        Event(NODE_DATA_CHANGED, 3, root, first, 0),
        Event(NODE_CREATED, 3, f"{root}/a", second, 0),
        Event(NODE_CREATED, 3, f"{root}/b", second, 0)]

    client.log.clear()
    reply = client.call(*wire.set_watches(first - 1, data=[root], exist=[root], child=[root]))
    assert client.take_events() == [
        Event(NODE_DATA_CHANGED, 3, root, -1, 0), Event(NODE_CREATED, 3, root, -1, 0),
        Event(NODE_CHILDREN_CHANGED, 3, root, -1, 0)]
    assert client.log[3] is reply, "events of setWatches come before its reply"


def test_trap_15_recursive_watches(client, connect, root):
    other = connect()
    top = f"{root}/top"
    client.call(*wire.add_watch(top, 1)).ok()
    deep = f"{top}/a/b/c"
    for path in (top, f"{top}/a", f"{top}/a/b", deep):
        other.call(*wire.create(path)).ok()
    other.call(*wire.set_data(deep, b"x")).ok()
    other.call(*wire.create(f"{root}/topmost")).ok()
    for path in (deep, f"{top}/a/b", f"{top}/a", top):
        other.call(*wire.delete(path)).ok()
    assert events(client) == [
        (NODE_CREATED, top), (NODE_CREATED, f"{top}/a"), (NODE_CREATED, f"{top}/a/b"),
        (NODE_CREATED, deep), (NODE_DATA_CHANGED, deep), (NODE_DELETED, deep),
        (NODE_DELETED, f"{top}/a/b"), (NODE_DELETED, f"{top}/a"), (NODE_DELETED, top)]

    client.call(*wire.remove_watches(top, 5)).ok()
    client.call(*wire.add_watch("/", 1)).ok()
    other.call(*wire.create(top)).ok()
    other.call(*wire.set_data("/", b"")).ok()
    seen = [event for event in events(client) if event[1] in (top, "/")]
    assert seen == [(NODE_CREATED, top), (NODE_DATA_CHANGED, "/")]


def test_trap_16_filtered_watches_are_used_up(client, connect, root):
    path = f"{root}/n"
    owner = connect()
    owner.call(*wire.auth("digest", b"ben:passwd")).ok()
    owner.call(*wire.create(path)).ok()
    client.call(*wire.get_data(path, True)).ok()
    owner.call(*wire.set_acl(path, [BEN])).ok()
    owner.call(*wire.set_data(path, b"1")).ok()
    assert events(client) == [], "no READ at the time of the change"
    owner.call(*wire.set_acl(path, OPEN_ACL)).ok()
    owner.call(*wire.set_data(path, b"2")).ok()
    assert events(client) == [], "the watch was used up"

    client.call(*wire.add_watch(root, 1)).ok()
    owner.call(*wire.create(f"{root}/secret", acl=[BEN])).ok()
    owner.call(*wire.set_data(path, b"3")).ok()
    owner.call(*wire.delete(f"{root}/secret")).ok()
    assert events(client) == [(NODE_DATA_CHANGED, path)], "the changed node decides"
    client.call(*wire.auth("digest", b"ben:passwd")).ok()
    owner.call(*wire.create(f"{root}/secret", acl=[BEN])).ok()
    assert events(client) == [(NODE_CREATED, f"{root}/secret")], "identities of that moment"


def test_trap_17_remove_watches_sends_no_event(client, root):
    for kind, (op, body) in ((2, wire.get_data(root, True)), (1, wire.get_children(root, True)),
                             (4, wire.add_watch(root, 0)), (5, wire.add_watch(root, 1)),
                             (3, wire.get_data(root, True))):
        client.call(op, body).ok()
        assert client.call(*wire.check_watches(root, kind)).err == 0
        assert client.call(*wire.remove_watches(root, kind)).err == 0
        assert client.call(*wire.check_watches(root, kind)).err == wire.NO_WATCHER
        assert client.call(*wire.remove_watches(root, kind)).err == wire.NO_WATCHER
    client.call(*wire.set_data(root, b"x")).ok()
    client.call(*wire.create(f"{root}/child")).ok()
    assert events(client) == []


def test_trap_18_which_replies_have_a_body(connect, root):
    client = connect()
    assert client.call(*wire.add_watch(root, 1)).body == bytes(4)
    client.call(*wire.create(f"{root}/n")).ok()
    for op, body in (wire.check_watches(root, 5), wire.remove_watches(root, 5),
                     wire.set_watches(0), wire.set_watches2(0), wire.delete(f"{root}/n"),
                     wire.auth("digest", b"a:b"), wire.ping(), wire.close_session()):
        reply = client.call(op, body)
        assert (reply.err, reply.body) == (0, b""), reply


def test_trap_19_error_replies_are_16_bytes(client, root):
    path = f"{root}/none"
    for op, body in (wire.create(f"{path}/x"), wire.create2("/"), wire.delete(path),
                     wire.exists(path), wire.get_data(path), wire.set_data(path),
                     wire.get_acl(path), wire.set_acl(path), wire.get_children(path),
                     wire.get_children2(path), wire.create_ttl(root, 5), wire.add_watch(root, 9),
                     wire.create_container(root), wire.get_all_children_number(path),
                     wire.check_watches(path, 1), wire.remove_watches(path, 1),
                     (wire.MULTI, b"\0"), (wire.MULTI_READ, b"\0"), (wire.GET_DATA, b"")):
        xid = client.send(op, body)
        payload = client.recv_frame()
        assert len(payload) == 16, (wire.OP_NAMES[op], payload.hex())
        assert payload[:4] == xid.to_bytes(4, "big")
        assert payload[12] == 0xFF, "a negative err"


# Sessions


def raw_handshake(address, **fields):
    """The reply to a ConnectRequest, or None if the server just closed; and the client."""
    client = Client(address)
    try:
        return client.handshake(**fields), client
    except Closed:
        return None, client


def test_trap_20_refused_sessions_and_bare_closes(client, connect, variant):
    address = variant("main")
    gone = connect(timeout_ms=5000)
    gone.close()
    alive = connect()
    for session, passwd in ((gone.session, gone.passwd), (alive.session, NO_PASSWORD),
                            (alive.session, b"short"), (alive.session, None),
                            (0x7777, wire.password(0x7777))):
        answer, other = raw_handshake(address, session=session, passwd=passwd)
        assert answer == (0, 0, 0, NO_PASSWORD, 0, 37)
        assert other.until_closed() == []
    for fields in ({}, {"session": client.session, "passwd": client.passwd}):
        answer, _ = raw_handshake(address, last_zxid=client.ping().zxid + 1000, **fields)
        assert answer is None, "seen a newer zxid: no reply"
    assert wire.password(client.session) == client.passwd


def test_trap_21_moved_and_dying_sessions_end_without_a_code(connect, ensemble, variant):
    first, second = (ensemble[0], ensemble[1])
    old = connect(first)
    old.call(*wire.create("/trap-21", flags=wire.EPHEMERAL)).ok()
    moved = old.resume(second)
    old.send(*wire.set_data("/trap-21", b"x"))
    assert old.until_closed() == [], "a request of the former owner gets no reply"
    assert moved.call(*wire.exists("/trap-21")).ok().version == 0
    moved.close()

    silent = connect(variant("main"), timeout_ms=400)
    assert silent.until_closed() == [], "an expired session ends without a message"


def test_trap_22_the_old_connection_is_closed_at_once(connect, variant):
    old = connect()
    new = old.resume()
    assert (new.session, new.passwd) == (old.session, old.passwd)
    assert old.until_closed(1.0) == []
    assert new.ping().err == 0

    answer, _ = raw_handshake(variant("main"), session=new.session, passwd=b"x" * 16)
    assert answer.session == 0
    assert new.until_closed(1.0) == [], "closed before the password is looked at"
    new.resume().close()


def test_trap_23_no_read_only_byte_unless_the_client_sent_one(variant):
    for read_only, size in ((None, 36), (False, 37), (True, 37)):
        answer, client = raw_handshake(variant("main"), read_only=read_only)
        assert answer.size == size
        assert answer.read_only == (None if read_only is None else 0)
        again, _ = raw_handshake(variant("main"), read_only=read_only, session=answer.session,
                                 passwd=NO_PASSWORD)
        assert (again.size, again.timeout) == (size, 0), "in a refusal too"
        client.drop()


def test_trap_24_unknown_opcodes_close_but_ttl_while_off_does_not(connect, variant, root):
    for op in (0, 10, 13, 23, 99, 108, 1000, -1, -7):
        client = connect()
        xid = client.next_xid
        client.send(op, wire.check("/")[1])
        replies = client.until_closed()
        assert [(r.xid, r.zxid, r.err, r.body) for r in replies] == \
            [(xid, -1, wire.UNIMPLEMENTED, b"")], f"op {op}"

    client = connect(variant("no-ttl"))
    for flags in (wire.TTL, wire.TTL_SEQUENTIAL):
        assert client.call(*wire.create_ttl("/ttl", 1000, flags=flags)).err == wire.UNIMPLEMENTED
    assert client.ping().err == 0


# Authentication and ACLs


def test_trap_25_auth_affects_later_packets_and_has_zxid_0(connect, root):
    client = connect()
    path = f"{root}/n"
    client.call(*wire.create(path, b"x", [BEN])).ok()
    xids = client.send_all([wire.get_data(path), wire.auth("digest", b"ben:passwd"),
                            wire.get_data(path)])
    before, auth, after = (client.reply(xid) for xid in xids)
    assert (before.err, after.err) == (wire.NO_AUTH, 0)
    assert (auth.xid, auth.zxid, auth.err, auth.body) == (-4, 0, 0, b"")
    for data in (b"", b"nocolon", b":", b"a:b:c", b"\xff\xfe"):
        assert client.call(*wire.auth("digest", data)).err == 0, data
    assert client.call(*wire.auth("ip", b"")).err == 0

    for scheme in ("world", "auth", "super", "nosuch", "sasl", ""):
        client = connect()
        client.send(*wire.auth(scheme, b"x"))
        client.send(*wire.ping())
        replies = client.until_closed()
        assert [(r.xid, r.zxid, r.err, r.body) for r in replies] == \
            [(-4, 0, wire.AUTH_FAILED, b"")], scheme
    client = connect()
    client.send(*wire.auth("digest", None))
    assert [r.err for r in client.until_closed()] == [wire.AUTH_FAILED]


def test_trap_26_auth_acls_expand_to_all_authenticating_identities(client, root):
    mine = [ACL(READ | ADMIN, "auth", "")]
    assert client.call(*wire.create(f"{root}/n", acl=mine)).err == wire.INVALID_ACL
    assert client.call(*wire.set_acl(root, mine)).err == wire.INVALID_ACL
    both = [world(ALL), ACL(READ, "auth", "x")]
    assert client.call(*wire.create(f"{root}/n", acl=both)).err == wire.INVALID_ACL

    client.call(*wire.auth("digest", b"ben:passwd")).ok()
    client.call(*wire.auth("digest", b"a:b")).ok()
    client.call(*wire.auth("ip", b"")).ok()
    client.call(*wire.create(f"{root}/n", acl=[ACL(ALL, "auth", None)])).ok()
    acl, _ = client.call(*wire.get_acl(f"{root}/n")).ok()
    assert sorted(acl) == sorted([BEN, ACL(ALL, "digest", wire.digest_id(b"a:b"))])


def test_trap_27_duplicates_go_and_digests_are_hidden(client, connect, root):
    path = f"{root}/n"
    client.call(*wire.create(path, acl=[BEN, world(READ), BEN, world(READ)])).ok()
    hidden, _ = client.call(*wire.get_acl(path)).ok()
    assert hidden == [ACL(ALL, "digest", "ben:x"), world(READ)]
    owner = connect()
    owner.call(*wire.auth("digest", b"ben:passwd")).ok()
    assert owner.call(*wire.get_acl(path)).ok()[0] == [BEN, world(READ)]
    open_to_us = [BEN, world(READ), ACL(ALL, "ip", "127.0.0.1")]
    owner.call(*wire.set_acl(path, [*open_to_us, BEN, world(READ)])).ok()
    assert client.call(*wire.get_acl(path)).ok()[0] == open_to_us, "the ip entry gives ADMIN"

    chief = connect()
    owner.call(*wire.set_acl(path, [BEN])).ok()
    assert client.call(*wire.get_acl(path)).err == wire.NO_AUTH
    chief.call(*wire.auth("digest", wire.SUPER_PASSWORD)).ok()
    assert chief.call(*wire.get_acl(path)).ok()[0] == [BEN], "the super user sees all"


def test_trap_28_addresses_of_identities(variant):
    port = variant("dual-stack")[1]
    over_4 = Client.connect(("127.0.0.1", port))
    assert over_4.call(*wire.who_am_i()).ok() == [("ip", "127.0.0.1")]
    over_4.call(*wire.create("/v4", acl=[ACL(ALL, "ip", "127.0.0.1")])).ok()
    assert over_4.call(*wire.get_data("/v4")).err == 0
    over_4.close()
    try:
        over_6 = Client.connect(("::1", port))
    except OSError:
        pytest.skip("this machine has no IPv6 loopback; the IPv4 half passed")
    assert over_6.call(*wire.who_am_i()).ok() == [("ip", "0:0:0:0:0:0:0:1")]
    over_6.call(*wire.create("/v6", acl=[ACL(ALL, "ip", "::1")])).ok()
    assert over_6.call(*wire.get_data("/v6")).err == 0
    assert over_6.call(*wire.get_data("/v4")).err == wire.NO_AUTH
    over_6.close()


# Names


def test_trap_29_paths_are_judged_in_utf16_units(client, root):
    for name in ("é", "ü-日本", "\u00a0", "\ufdd0", "…", "..a", ".a", "a.", "\uf900"):
        assert client.call(*wire.create(f"{root}/{name}")).err == 0, ascii(name)
    for name in ("😀", "\ue000", "\uf8ff", "\ufff0", "\uffff", "\ufffd", "\x01", "\x1f", "\x7f",
                 "\x9f", "\0", ".", "..", "a/", "\U00020000"):
        parent = f"{root}/a"
        client.call(*wire.create(parent))
        assert client.call(*wire.create(f"{root}/{name}")).err == wire.BAD_ARGUMENTS, ascii(name)
    assert client.call(*wire.create(f"{root}/a//b")).err == wire.NO_NODE, "no parent named /a/"
    bad = root.encode() + b"/\xc3("
    assert client.call(*wire.create(bad)).err == wire.BAD_ARGUMENTS, "malformed UTF-8"
    for name in ("", ".", ".."):
        path = f"{root}/a/{name}"
        made = client.call(*wire.create(path, flags=wire.SEQUENTIAL)).ok()
        assert made[:-10] == path


def test_trap_30_order_of_children_is_stable(client, connect, root):
    names = [f"n{i * 7919 % 1000}" for i in range(60)]
    for name in names:
        client.call(*wire.create(f"{root}/{name}")).ok()
    first = client.call(*wire.get_children(root)).ok()
    assert sorted(first) == sorted(names)
    client.call(*wire.create(f"{root}/n1/below")), client.call(*wire.set_data(root, b"x"))
    other = connect()
    for reader in (client, other):
        assert reader.call(*wire.get_children(root)).ok() == first
        assert reader.call(*wire.get_children2(root)).ok()[0] == first
        results = reader.call(*wire.multi_read([wire.get_children(root)])).ok()
        assert results[0].value == first


def test_trap_31_get_ephemerals_uses_string_prefixes(client, connect, root):
    other = connect()
    paths = [f"{root}/ab", f"{root}/abc", f"{root}/x"]
    for path in paths:
        client.call(*wire.create(path, flags=wire.EPHEMERAL)).ok()
    other.call(*wire.create(f"{root}/ab-other", flags=wire.EPHEMERAL)).ok()

    def mine(prefix):
        return sorted(client.call(*wire.get_ephemerals(prefix)).ok())

    assert mine(f"{root}/ab") == paths[:2]
    assert mine(f"{root}/abcd") == [] == mine("/nowhere")
    for prefix in ("/", "", " ", None):
        assert mine(prefix) == paths, repr(prefix)
    assert other.call(*wire.get_ephemerals(root)).ok() == [f"{root}/ab-other"]
    resumed = client.resume()
    assert sorted(resumed.call(*wire.get_ephemerals(root)).ok()) == paths
    resumed.close()


# Sessions in time


def test_trap_32_requests_refresh_a_session_but_auth_does_not(connect):
    timeout, tick = 0.6, 0.2
    pinged, reading, idle = (connect(timeout_ms=600) for _ in range(3))
    assert idle.accepted.timeout == 600
    started = last_touch = time.monotonic()
    while time.monotonic() < started + 1.5:
        pinged.ping()
        reading.call(*wire.exists("/none"))
        last_touch = time.monotonic()
        time.sleep(0.1)
    assert idle.until_closed() == []
    pinged.ping(), reading.ping()

    last_touch = time.monotonic()
    try:
        while time.monotonic() < last_touch + 4:
            pinged.call(*wire.auth("digest", b"a:b"))
            time.sleep(0.05)
        raise AssertionError("auth packets kept the session alive")
    except Closed:
        silence = time.monotonic() - last_touch
    assert timeout - 0.05 <= silence <= timeout + tick + 1.0


def test_trap_33_requests_behind_the_connect_request_wait(variant, root):
    client = Client(variant("main"))
    path = f"{root}/n"
    xids, data = [], frame(connect_request(timeout_ms=20000))
    for op, body in (wire.create(path, b"x", flags=wire.EPHEMERAL), wire.get_data(path),
                     wire.ping(), wire.auth("digest", b"ben:passwd"), wire.who_am_i()):
        xid, encoded = client.encode(op, body)
        xids.append(xid)
        data += encoded
    client.send_raw(data)
    client.read_handshake()
    replies = [client.reply(xid) for xid in xids]
    assert [reply.err for reply in replies] == [0] * 5
    assert replies[1].value[1].ephemeralOwner == client.session
    client.close()


def test_trap_34_any_non_zero_byte_is_true_and_trailing_bytes_are_ignored(client, root, variant):
    client.call(wire.GET_DATA, Out().string(root).raw(b"\x7f").bytes()).ok()
    client.call(wire.SET_DATA, wire.set_data(root, b"x")[1] + b"trailing").ok()
    assert events(client) == [(NODE_DATA_CHANGED, root)]
    assert client.call(wire.PING, b"bytes").err == 0
    assert client.call(wire.WHO_AM_I, b"bytes").err == 0
    assert client.call(wire.CREATE, wire.create(f"{root}/n")[1] + bytes(8)).err == 0
    assert client.call(wire.MULTI, wire.multi([])[1] + b"\1").err == 0

    other = Client(variant("main"))
    other.send_raw(frame(connect_request(read_only=None) + b"\x05tail"))
    assert other.read_handshake().size == 37
    other.close()


# Built-in nodes, quota, words


def test_trap_35_the_config_node(fresh, ensemble):
    node = "/zookeeper/config"
    client = Client.connect(("127.0.0.1", fresh.client_port))
    data, read = client.call(*wire.get_data(node)).ok()
    assert (data, read.version, read.aversion) == (b"", 0, -1)
    assert client.call(*wire.get_acl(node)).ok()[0] == [world(READ)]
    assert client.call(*wire.set_data(node, b"x")).err == wire.NO_AUTH
    assert client.call(*wire.set_acl(node)).err == wire.NO_AUTH
    assert client.call(*wire.delete(node)).err == wire.BAD_ARGUMENTS

    for address in ensemble:
        client = Client.connect(address)
        data, read = client.call(*wire.get_data(node)).ok()
        assert (read.version, read.aversion) == (-1, -1)
        lines = data.decode().split("\n")
        assert len(lines) == 4 and lines[3].startswith("version=")
        assert all(line.startswith(f"server.{i}=") and ":participant;" in line
                   for i, line in enumerate(lines[:3], 1))
        assert client.call(*wire.get_acl(node)).ok()[0] == [world(READ)]
        client.close()


def test_trap_36_quota_usage_counts_the_node_itself(client, root):
    client.call(*wire.set_data(root, b"123")).ok()
    client.call(*wire.create(f"{root}/c", b"45")).ok()
    make_quota(client, root, b"count=100,bytes=100")
    usage = f"/zookeeper/quota{root}/zookeeper_stats"
    client.call(*wire.get_data(usage, True)).ok()
    data, before = client.call(*wire.get_data(usage)).ok()
    assert data.startswith(b"count=2,bytes=5")
    client.call(*wire.create(f"{root}/d", b"6789")).ok()
    data, after = client.call(*wire.get_data(usage)).ok()
    assert data.startswith(b"count=3,bytes=9")
    client.call(*wire.delete(f"{root}/c")).ok()
    client.call(*wire.set_data(root, None)).ok()
    data, after = client.call(*wire.get_data(usage)).ok()
    assert data.startswith(b"count=2,bytes=4")
    assert after._replace(dataLength=0) == before._replace(dataLength=0)
    assert events(client) == []
    for name in ("zookeeper_stats", "zookeeper_limits"):
        client.call(*wire.delete(f"/zookeeper/quota{root}/{name}")).ok()
    client.call(*wire.delete(f"/zookeeper/quota{root}")).ok()


def test_trap_37_four_letter_words(variant):
    closed, opened = variant("main"), variant("all-words")
    refusal = b"%b is not executed because it is not in the whitelist.\n"
    for word in (b"ruok", b"isro", b"stat", b"mntr", b"conf", b"envi", b"wchs", b"dump"):
        assert wire.four_letter_word(closed, word) == refusal % word
    assert wire.four_letter_word(closed, "srvr").startswith(b"Zookeeper version: ")
    for half_close in (False, True):
        assert wire.four_letter_word(opened, "ruok", half_close=half_close) == b"imok"
        assert wire.four_letter_word(opened, "isro", half_close=half_close) == b"rw"
    assert wire.four_letter_word(opened, "envi").startswith(b"Environment:\nzookeeper.version=")


def test_trap_38_too_long_requests_close_and_too_long_fields_do_not(connect, root):
    limit = 1048575

    def create_of(size):
        """A create request whose length prefix is `size`."""
        overhead = len(request(*wire.create(f"{root}/big", b""), 1)) - 4
        return wire.create(f"{root}/big", bytes(size - overhead))

    def refuses(client, data):
        try:
            client.send_raw(data)
        except wire.Closed:
            pass  # it refuses by the length alone, so the connection may end while we still send
        assert client.until_closed() == []

    client = connect()
    assert client.call(*create_of(limit)).err == 0
    client.call(*wire.delete(f"{root}/big")).ok()
    refuses(client, request(*create_of(limit + 1), 3))
    for prefix in (b"\xff\xff\xff\xff", b"\x7f\xff\xff\xff", b"ruok"):
        refuses(connect(), prefix)

    client = connect()
    for length in (1000, 2**31 - 1, -2, -2**31):
        body = Out().string(root).int(length).raw(b"abc").bytes()
        assert client.call(wire.SET_DATA, body).err == wire.MARSHALLING_ERROR, length
        body = Out().int(length).raw(b"abc").bytes()
        assert client.call(wire.GET_DATA, body).err == wire.MARSHALLING_ERROR, length
    assert client.ping().err == 0


def test_trap_39_ephemerals_of_a_session_die_under_one_zxid(client, connect, root):
    dying = connect()
    for parent in "ab":
        client.call(*wire.create(f"{root}/{parent}")).ok()
        for i in range(5):
            path = f"{root}/{parent}/e{i}"
            dying.call(*wire.create(path, flags=wire.EPHEMERAL)).ok()
    client.call(*wire.add_watch(root, 1)).ok()
    zxid = dying.close().zxid
    seen = client.take_events()
    assert {event.zxid for event in seen} == {zxid}
    assert sorted((event.type, event.path) for event in seen) == \
        [(NODE_DELETED, f"{root}/{parent}/e{i}") for parent in "ab" for i in range(5)]
    for parent in "ab":
        node = stat(client, f"{root}/{parent}")
        assert (node.pzxid, node.numChildren, node.cversion) == (zxid, 0, 10)


JAAS = """
Server {
  org.apache.zookeeper.server.auth.DigestLoginModule required
  user_bob="bobsecret";
};
"""


def test_trap_40_digest_md5_of_java_contains_authzid(kind, targets, tmp_path):
    if targets:
        pytest.skip("needs a server with logins")
    jaas = tmp_path / "jaas.conf"
    jaas.write_text(JAAS)
    provider = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
    server = harness.standalone(kind, tmp_path / "server", **{"authProvider.1": provider})
    server.jvm_flags = [f"-Djava.security.auth.login.config={jaas}"]
    server.start().wait_serving()
    try:
        for authzid in ("bob", None):
            with Client.connect(("127.0.0.1", server.client_port)) as client:
                challenge = client.call(*wire.sasl(b"")).ok()
                proof = digest_md5_response(challenge, "bob", "bobsecret", authzid)
                assert client.call(*wire.sasl(proof)).ok().startswith(b"rspauth=")
                assert ("sasl", "bob") in [tuple(who) for who in client.call(*wire.who_am_i()).ok()]
    finally:
        server.stop()


def test_trap_41_times_of_a_multi_are_equal_and_the_same_on_all_servers(connect, ensemble):
    writer = connect(ensemble[0])
    base = "/trap-41"
    writer.call(*wire.create(base)).ok()
    paths = [f"{base}/{i}" for i in range(50)]
    reply = writer.call(*wire.multi([wire.create2(path) for path in paths]
                                    + [wire.set_data(base, b"x")]))
    made = [result.value[1] for result in reply.ok()[:-1]]
    times = {time for node in made for time in (node.ctime, node.mtime)}
    times.add(reply.value[-1].value.mtime)
    assert len(times) == 1
    assert abs(times.pop() - time.time() * 1000) < 5000
    for address in ensemble:
        reader = connect(address)
        reader.call(*wire.sync(base)).ok()
        assert [stat(reader, path) for path in paths] == made
    writer.call(*wire.multi([wire.delete(path) for path in paths + [base]])).ok()


def test_trap_42_multi_read_sets_no_watch_and_runs_every_op(client, root):
    reply = client.call(*wire.multi_read([
        wire.get_data(root, True), wire.get_data(f"{root}/none", True),
        wire.get_children(root, True), wire.get_children(f"{root}/none")]))
    assert reply.err == 0
    assert [(result.type, result.err) for result in reply.value] == \
        [(4, 0), (-1, -101), (8, 0), (-1, -101)]
    assert reply.value[1].value == -101
    client.call(*wire.set_data(root, b"x")).ok()
    client.call(*wire.create(f"{root}/none")).ok()
    assert events(client) == []


def test_trap_43_reaping_of_containers_and_ttl_nodes(client, root):
    used, unused, ttl = f"{root}/used", f"{root}/unused", f"{root}/ttl"
    client.call(*wire.create_container(unused)).ok()
    client.call(*wire.create_container(used)).ok()
    client.call(*wire.create(f"{used}/child")).ok()
    client.call(*wire.create_ttl(ttl, 1000)).ok()
    client.call(*wire.create_ttl(f"{root}/parent", 1000)).ok()
    client.call(*wire.create(f"{root}/parent/child")).ok()
    client.call(*wire.exists(used, True)).ok()
    started = touched = time.monotonic()
    while time.monotonic() < started + 1.6:
        client.call(*wire.set_data(ttl, b"")).ok()
        touched = time.monotonic()
        time.sleep(0.1)
    assert stat(client, used) and stat(client, f"{root}/parent"), "nodes with children stay"
    client.call(*wire.delete(f"{used}/child")).ok()
    event = client.wait_event()
    assert (event.type, event.path) == (NODE_DELETED, used)
    until(lambda: client.call(*wire.exists(ttl)).err == wire.NO_NODE, 5, "the znode is deleted")
    assert time.monotonic() - touched >= 1.0, "the age counts from mtime"
    assert client.call(*wire.exists(unused)).err == 0, "a container that never had a child stays"
    client.call(*wire.delete(f"{root}/parent/child")).ok()
    until(lambda: client.call(*wire.exists(f"{root}/parent")).err == wire.NO_NODE, 5, "the znode is deleted")


def test_trap_44_ping_replies_have_xid_minus_2_and_the_last_zxid(fresh):
    client, other = (Client.connect(("127.0.0.1", fresh.client_port)) for _ in range(2))
    zxid = other.call(*wire.create("/n")).zxid
    for xid in (-2, 1, 77, 0):
        client.send_raw(request(wire.PING, b"", xid))
        payload = client.recv_frame()
        assert payload == Out().int(-2).long(zxid).int(0).bytes()
