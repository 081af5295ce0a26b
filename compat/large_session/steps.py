"""Steps that the command and `compat/blackbox/test_size_limits.py` share."""

import time
from functools import partial
from pathlib import Path
from typing import Any

from compat.support import rawclient, sessions
from compat.support.harness import Ensemble, until
from compat.support.rawclient import ops

#: Creates per multi. The request stays below the default jute.maxbuffer.
BATCH = 5000
WAIT_S = 120
connect = partial(sessions.connect, wait_s=WAIT_S, timeout_ms=40000)


def call(client: rawclient.Client, request: tuple[int, bytes]) -> Any:
    """Sends a request, and waits for its reply as long as a large close may take."""
    return client.call(request[0], request[1], timeout=WAIT_S)


def start_mixed(kind: str, partner: str, directory: Path, settings: dict[str, object]) -> Ensemble:
    """Starts a `partner` follower (index 0), a `kind` follower (index 1) and a `kind` leader (index 2)."""
    group = Ensemble([partner, kind, kind], directory, settings)
    group[0].jvm_flags = ["-Xmx1000m"]  # The default of zkServer.sh.
    # With equal histories the highest id wins.
    group[2].start()
    group[1].start()
    group.wait_serving()
    group[0].start()
    group.wait_serving(WAIT_S)
    assert group.leader() is group[2]
    return group


def ephemeral(parent: str, number: int) -> str:
    """A path of 100 bytes."""
    return f"{parent}/{number:0{99 - len(parent)}d}"


def fill(client: rawclient.Client, parent: str, count: int) -> None:
    """Creates `parent` with `count` ephemeral children."""
    client.call(*ops.create(parent)).ok()
    # All paths have the same length, so one encoded request serves as a template.
    first = ephemeral(parent, 0)
    before, after = ops.create(first, flags=ops.EPHEMERAL)[1].split(first.encode())
    for start in range(0, count, BATCH):
        paths = (ephemeral(parent, number).encode() for number in range(start, min(start + BATCH, count)))
        creates = [(ops.CREATE, before + path + after) for path in paths]
        assert call(client, ops.multi(creates)).ok()[0].err == ops.OK


def synced_stat(client: rawclient.Client, path: str) -> ops.Stat:
    call(client, ops.sync()).ok()
    stat: ops.Stat = call(client, ops.exists(path)).ok()
    return stat


def assert_no_mismatch(group: Ensemble) -> None:
    assert [server.metrics()["zk_digest_mismatches_count"] for server in group] == ["0"] * 3


def close_large_session(group: Ensemble, parent: str, count: int, expire: bool, timeout_ms: int) -> float:
    """Fills and ends a session, then checks watches, the parent's stat and digests on every server.

    The owner uses the partner; `timeout_ms` is its timeout if it is to expire. Returns the seconds from
    the close request, or from the loss of the connection, until every server has applied the close.
    """
    # The owner sends no pings while it waits for the reply to its close.
    owner = connect(group[0], timeout_ms=timeout_ms if expire else WAIT_S * 1000)
    fill(owner, parent, count)
    watchers = [connect(server, timeout_ms=WAIT_S * 1000) for server in group]
    watched = [ephemeral(parent, number) for number in (0, count // 2, count - 1)]
    for watcher in watchers:
        assert synced_stat(watcher, parent).numChildren == count
        watcher.call(*ops.add_watch(watched[0])).ok()  # A persistent watch would show a second event.
        for path in watched[1:]:
            watcher.call(*ops.exists(path, watch=True)).ok()
    epoch = int(group[2].srvr()["Zxid"], 16) >> 32
    began = time.monotonic()
    if not expire:
        call(owner, ops.close_session()).ok()
    owner.drop()

    def gone() -> bool:
        children = [synced_stat(watcher, parent).numChildren for watcher in watchers]
        assert set(children) <= {0, count}, f"the close is not atomic: {children}"
        return not any(children)

    until(gone, WAIT_S, "the ephemerals are deleted")
    seconds = time.monotonic() - began
    # A write waits for the repeated deletes, which change the parent's pzxid.
    call(watchers[2], ops.set_data("/")).ok()
    stats = {synced_stat(watcher, parent) for watcher in watchers}
    assert [stat.cversion for stat in stats] == [2 * count], stats
    for watcher in watchers:
        events = sorted((event.path, event.type) for event in watcher.take_events())
        assert events == [(path, ops.NODE_DELETED) for path in watched]
        assert watcher.close().zxid >> 32 == epoch, "the leader was deposed"
    assert_no_mismatch(group)
    return seconds
