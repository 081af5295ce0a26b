"""Measures how long clients wait while a diagnostic command runs on a large tree with many watches."""

import time
from collections import defaultdict

from compat.availability.bystanders import bystanders
from compat.console.bench.servers import WIDE, ask, checked, child
from compat.support import bulk, harness, rawclient, report
from compat.support.rawclient import ops
from compat.support.servers import connect

CONTROL = "no command"
COMMANDS = [
    "events",
    "zabstate",
    "ended_sessions",
    "activity",
    "hot_paths?seconds=1",
    "watchers",
    f"watchers?path={child(0)}",
    "subtree_sizes?path=/",
    f"subtree_sizes?path={WIDE}",
]
#: Each command is repeated for at least this long, with a pause between the calls.
WINDOW_S, PAUSE_S = 1, 0.05
TARGET_MS = 20
_SESSIONS = 10
_BATCH = 1000


def _watch(server: harness.Server, watches: int) -> list[rawclient.Client]:
    clients = [connect(server) for _ in range(_SESSIONS)]
    for index, start in enumerate(range(0, watches, _BATCH)):
        numbers = range(start, min(start + _BATCH, watches))
        bulk.call_all(clients[index % _SESSIONS], [ops.exists(child(number), True) for number in numbers])
    return clients


def _observe(server: harness.Server, command: str) -> dict[str, float]:
    """Returns the figures of one window, in seconds."""
    body, calls_s = b"{}", [0.0]
    with bystanders(server) as waits:
        harness.four_letter_word(server.client_port, "srst")
        end = time.monotonic() + WINDOW_S
        while (began := time.monotonic()) < end:
            if command != CONTROL:
                body = ask(server, command)
                calls_s.append(time.monotonic() - began)
            time.sleep(PAUSE_S)
    checked(body)
    hold_s = float(server.metrics()["zk_state_lock_hold_seconds_max"])
    return {"call": max(calls_s), "read": max(waits.reads_s), "write": max(waits.writes_s), "hold": hold_s}


def measure(ensemble: harness.Ensemble, children: int, watches: int, rounds: int) -> None:
    leader = ensemble.leader()
    watchers = _watch(leader, watches)
    found: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for _ in range(rounds):
        for command in [CONTROL, *COMMANDS]:
            for client in watchers:
                bulk.call_all(client, [ops.ping()])
            for figure, seconds in _observe(leader, command).items():
                found[command][figure].append(seconds * 1000)
    assert int(leader.metrics()["zk_watch_count"]) >= watches
    for client in watchers:
        client.drop()
    report.table(
        f"The longest waits of two clients of the leader, in ms, with {children:,} znodes and {watches:,} watches. "
        f"Each command is repeated for {WINDOW_S} s in each of {rounds} rounds; the figures are medians and ranges. "
        f"The target is that no command makes a client wait for {TARGET_MS} ms. Writes include the disk's own pauses.",
        ["command", "its longest call", "a read", "a write", "`state_lock_hold_seconds_max`"],
        [[command, *(report.spread(values, ".1f") for values in row.values())] for command, row in found.items()],
    )
