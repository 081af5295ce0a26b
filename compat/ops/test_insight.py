"""`events`, `top --hot-paths`, `sessions`, `watches`, `sizes` and `locks`, against Oxkeeper and Apache ZooKeeper."""

import json
import select
import subprocess
import threading
import time

import pytest
from kazoo.security import make_digest_acl

from compat.ops.shapes import APACHE, OURS, Layout, Shape, Site
from compat.support import commands, harness
from compat.support import rawclient as wire

pytestmark = pytest.mark.slow

SUPER = ["--auth", "digest:" + wire.SUPER_PASSWORD.decode()]
WITHOUT_FEATURE = "Apache ZooKeeper does not have this feature"
#: The kind of the servers and their shape. The first two are the two ways to ask Oxkeeper.
SITES = {
    "client-port": (OURS, Shape(Layout.PORTS_IN_LINES)),
    "admin-server": (OURS, Shape(Layout.PORTS_IN_LINES, admin=True)),
    "apache": (APACHE, Shape(Layout.STANDALONE, whitelist="*", admin=True)),
}


@pytest.fixture(scope="module", params=SITES)
def site(request, tmp_path_factory):
    kind, shape = SITES[request.param]
    if reason := harness.unavailable(kind):
        pytest.skip(reason)
    site = Site(shape, (kind,), tmp_path_factory.mktemp("insight")).start()
    site.is_ours = kind == OURS
    yield site
    for member in site.members:
        member.kill()
        assert "Unknown command" not in member.log_text() and "Len error" not in member.log_text()


@pytest.fixture
def ask(site, run):
    """Runs a command as the super user, and waits until all members have applied the earlier writes."""

    def ask(*words):
        harness.until(lambda: len({member.srvr()["Zxid"] for member in site.members}) == 1, 20, "equal zxids")
        return run(*words, *site.inspect_flags(), *SUPER)

    return ask


def session_of(client):
    return f"{client.client_id[0]:#x}"


def test_events_show_the_election(site, ask):
    result = ask("events", "--since", "1h", "-o", "json")
    if not site.is_ours:
        assert result.code == 3 and WITHOUT_FEATURE in result.errors, result
        return
    events = result.ok().json["events"]
    assert [event["time_ms"] for event in events] == sorted(event["time_ms"] for event in events)
    assert {event["server"] for event in events if event["kind"] in ("leading", "following")} == {
        f"server {member.sid}" for member in site.members
    }
    assert events[0]["message"] in ask("events").ok().text
    assert not any(event["kind"] == "started" for event in ask("events", "--since", "1ms", "-o", "json").json["events"])


def test_hot_paths_add_up_the_members(site, ask, clients):
    readers = [clients.open(member) for member in site.members]
    readers[0].create("/hot/deep/path", b"x", makepath=True)
    stop = threading.Event()

    def read():
        while not stop.wait(0.005):
            for reader in readers:
                reader.get("/hot/deep/path")

    for reader in readers:
        reader.sync("/hot")
    thread = threading.Thread(target=read)
    thread.start()
    try:
        hot = ask("top", "--hot-paths", "--every", "1s", "-o", "json").ok().json
    finally:
        stop.set()
        thread.join()
    first = hot["paths"][0]
    assert first["share"] > 0.5 and first["counts"]["reads"] > 0 and hot["is_top_level_only"] != site.is_ours, hot
    if site.is_ours:
        assert first["path"] == "/hot/deep/path" and not hot["problems"], hot
        assert {client["session"] for client in first["clients"]} == set(map(session_of, readers))
    else:
        assert first["path"] == "/hot" and WITHOUT_FEATURE in hot["problems"][0], hot
    assert ask("top", "--hot-paths", "--every", "61s").code == 2


def test_one_session_shows_its_identities_and_watches(site, ask, clients):
    client, other = (
        clients.open(site.members[0], auth_data=[("digest", "alice:secret")]),
        clients.open(site.members[-1]),
    )
    for path in ("/w/a b&c", "/w/parent", "/wide"):
        client.create(path, makepath=True)
    client.get("/w/a b&c", watch=print)
    client.get("/wide", watch=print)
    client.get_children("/w/parent", watch=print)
    other.sync("/w")
    other.get("/w/a b&c", watch=print)

    result = ask("sessions", "--session", session_of(client))
    assert "/wide" in result.ok().text and session_of(other) not in result.text, result
    assert ("digest:alice" if site.is_ours else WITHOUT_FEATURE) in result.text and "secret" not in result.text, result

    result = ask("watches", "--path", "/w/", "--session", session_of(client), "-o", "json")
    kinds = {row["path"]: [watch["kind"] for watch in row["watches"]] for row in result.ok().json}
    if site.is_ours:
        assert kinds == {"/w/a b&c": ["data"], "/w/parent": ["children"]} and not result.warnings, result
    else:
        assert kinds == {"/w/a b&c": [None]} and "child watches" in result.errors, result
    assert "2 sessions" in ask("watches", "--path", "/w").ok().text


def test_sessions_of_a_path_count_all_that_they_hold(site, ask, clients):
    owner, watcher, other = (clients.open(site.members[at % len(site.members)]) for at in range(3))
    owner.create("/held/here", ephemeral=True, makepath=True)
    for client in (owner, watcher, other):
        client.create("/elsewhere/e-", ephemeral=True, sequence=True, makepath=True)
        client.exists("/elsewhere", watch=print)
    watcher.sync("/held")
    watcher.exists("/held/here", watch=print)

    result = ask("sessions", "--path", "/held").ok()
    header, *rows = (line.split() for line in result.text.splitlines()[:3])
    # An age may consist of several words, so the columns are counted from the right.
    columns = [header.index(name) - len(header) for name in ("EPHEMERALS", "WATCHES")]
    counts = {row[0]: [row[column] for column in columns] for row in rows}
    assert counts == {session_of(owner): ["2", "1"], session_of(watcher): ["1", "2"]}, result
    assert session_of(other) not in result.text and result.text.count("127.0.0.1:") >= 2, result
    listed = ask("sessions", "--path", "/held", "-o", "json").ok().json
    assert {row["id"]: [str(len(row["ephemerals"])), str(len(row["watches"]))] for row in listed} == counts
    assert all(row["from"] and row["timeout_ms"] for row in listed), listed


def test_an_ended_session_is_listed_once_with_its_address(site, ask, clients):
    client = clients.open(site.members[0])
    client.create("/ended", ephemeral=True)
    session = session_of(client)
    client.stop()
    result = ask("sessions", "--ended", "-o", "json")
    if not site.is_ours:
        assert result.code == 3 and WITHOUT_FEATURE in result.errors, result
        return
    (ended,) = (row for row in result.ok().json if row["id"] == session)
    assert (ended["reason"], ended["server"], ended["ephemerals"]) == ("closed", "server 1", 1), ended
    assert ended["from"] in ask("sessions", "--ended", "--session", session).ok().text
    assert "--ended" in ask("sessions", "--session", session).ok().text


def test_sizes_are_exact_for_the_super_user_and_follow_acls_for_others(site, ask, run, clients):
    client = clients.open(site.members[0])
    client.create("/sized/big", b"x" * 1000, makepath=True)
    for number in range(5):
        client.create(f"/sized/many/{number}", b"ab", makepath=True)
    client.create("/sized/secret", b"abc", acl=[make_digest_acl("alice", "secret", all=True)])

    sizes = ask("sizes", "/sized", "--limit", "1", "-o", "json").ok().json
    assert (sizes["znodes"], sizes["bytes"], sizes["children"]) == (9, 1013, 3), sizes
    assert [(row["name"], row["znodes"], row["bytes"]) for row in sizes["largest"]] == [
        ("big", 1, 1000),
        ("many", 6, 10),
    ]
    if site.is_ours:
        assert sizes["server"] in [f"server {member.sid}" for member in site.members if member.mode() == "follower"]
    partial = run("sizes", "/sized", *site.inspect_flags())
    assert partial.code == 1 and "at least 9 znodes" in partial.text and "ACL of /sized/secret" in partial.text, partial
    limited = run("sizes", "/sized/many", "--max-znodes", "2", *site.inspect_flags())
    assert limited.code == 1 and "5 children of /sized/many were not visited" in limited.text, limited
    missing = ask("sizes", "/none")
    assert missing.code == 1 and "/none does not exist" in missing.errors, missing


def test_locks_show_the_holders_and_the_waiters_of_kazoo(site, ask, run, clients):
    owners = [clients.open(site.members[index % len(site.members)]) for index in range(4)]
    kinds = ("ReadLock", "ReadLock", "WriteLock", "ReadLock")
    locks = [
        getattr(owner, kind)("/locks/rw", f"host-{at}\x1b")
        for at, (owner, kind) in enumerate(zip(owners, kinds, strict=True))
    ]
    assert locks[0].acquire(timeout=20) and locks[1].acquire(timeout=20)
    waiters = [threading.Thread(target=lock.acquire, kwargs={"timeout": 60}, daemon=True) for lock in locks[2:]]
    for count, waiter in enumerate(waiters, 3):
        waiter.start()
        harness.until(lambda count=count: len(owners[0].get_children("/locks/rw")) == count, 20, "a new contender")

    queue = ask("locks", "/locks/rw", "-o", "json").ok().json
    rows = [(row["session"], row["holds"], row["data"], row["is_connected"]) for row in queue["contenders"]]
    assert rows == [(session_of(owner), at < 2, f"host-{at}\x1b", True) for at, owner in enumerate(owners)]
    assert queue["recipe"] == "kazoo_lock"
    text = ask("locks", "/locks/rw", "--limit", "3").ok().text
    assert "2 holders and 1 waiter" in text and "1 later znode" in text and "host-0?" in text, text
    # Without credentials and an AdminServer, the second list comes from a walk.
    expected = [{"path": "/locks/rw", "recipe": "kazoo_lock", "contenders": 4}]
    assert ask("locks", "-o", "json").ok().json["queues"] == expected
    assert run("locks", *site.inspect_flags(), "-o", "json").json["queues"] == expected

    for lock, waiter in zip(locks, [None, *waiters, None], strict=True):
        lock.release()
        if waiter:
            waiter.join(20)
    assert "No contender" in ask("locks", "/locks/rw").ok().text


def test_without_credentials_the_missing_setting_is_named(run, tmp_path):
    site = Site(Shape(Layout.STANDALONE), (OURS,), tmp_path).start()
    for words, missing in (
        (["events"], "mntr"),
        (["sessions", "--ended"], "--auth"),
        (["top", "--hot-paths", "--every", "1s"], "--auth"),
    ):
        result = run(*words, *site.inspect_flags())
        assert result.code == 3 and missing in result.errors and not result.text, result


def test_events_follow_a_lost_quorum_and_a_restart(run, tmp_path):
    site = Site(Shape(Layout.PORTS_IN_LINES, whitelist="srvr,mntr"), (OURS,), tmp_path).start()
    (leader,) = (member for member in site.members if member.mode() == "leader")
    survivor, other = (member for member in site.members if member is not leader)
    command = [harness.binary(), "events", "--follow", "-o", "json", *site.inspect_flags()]
    follower = subprocess.Popen(command, stdout=subprocess.PIPE, bufsize=0, env=commands.environment())
    seen = []

    def wait_for(member, kind, since_ms=0):
        deadline = time.monotonic() + 30
        while not any((it["server_id"], it["kind"]) == (member.sid, kind) and it["time_ms"] >= since_ms for it in seen):
            assert select.select([follower.stdout], [], [], max(0, deadline - time.monotonic()))[0], seen
            seen.append(json.loads(follower.stdout.readline()))

    try:
        wait_for(leader, "leading")
        killed_ms = time.time_ns() // 10**6
        other.kill()
        leader.kill()
        wait_for(survivor, "election_started", killed_ms)
        harness.until(lambda: not survivor.serving(), 30, "the loss of the quorum")
        # The only named server has no quorum, and still supplies the other members.
        result = run("events", *site.inspect_flags([survivor]))
        names = f"servers {min(leader.sid, other.sid)} and {max(leader.sid, other.sid)}: connection refused"
        assert result.code == 1 and names in result.text and "election" in result.text, result
        leader.start()
        wait_for(leader, "started", killed_ms)
    finally:
        follower.kill()
        follower.communicate()
    assert len({(it["server"], it["seq"], it["time_ms"]) for it in seen}) == len(seen), "no event is repeated"
