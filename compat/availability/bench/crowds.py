"""Judges a server with little memory under thousands of pipelines. It needs root.

Beside each load, a lock holder with a timeout of 4 s sends bursts of small reads, and a quiet client sends single
requests of the load's last kind. A load fails if the server is killed, a session expires, a client that reads is
disconnected, the holder hears nothing for a third of its timeout, a request waits for more than two rounds of the
others, or a pipeline gets less than half the replies of another one in its group.
"""

import argparse
import contextlib
import random
import shutil
import signal
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from compat.availability import crowd
from compat.availability.crowd import Group, Member
from compat.support import bulk, harness, memory_limit, report
from compat.support.rawclient import Closed, ops
from compat.support.servers import connect, production

HOLDER_TIMEOUT_S = 4
CROWD_TIMEOUT_S = 15
#: The time that scheduling and the test's own clients may add to two rounds.
SLACK_S = 1
#: Fewer replies than this show nothing about a session's share.
MIN_REPLIES = 8
KILLED = "the server was killed"
CHILDREN = 30_000
SIZES = {"/small": 100, "/medium": 10_000, "/wide": 60_000, "/large": 1_000_000}
WRITE = ops.set_data("/small", bytes(SIZES["/small"]))
LIST = ops.get_children("/list")

type Load = list[Group]


def named_loads(sessions: int) -> dict[str, Load]:
    return {
        "small-writes": [Group(sessions, WRITE, 1000)],
        "stalled-readers": [Group(sessions, ops.get_data("/wide"), 8, stall_s=6)],
        "medium-reads": [Group(sessions, ops.get_data("/medium"), 200)],
        "lists": [Group(sessions - 40, ops.get_data("/small"), 1000), Group(40, LIST, 50)],
        "large-reads": [Group(sessions, ops.get_data("/large"), 4)],
        "large-writes": [Group(sessions // 10, ops.set_data("/wide", bytes(SIZES["/wide"])), 1)],
    }


def generated_load(seed: int, sessions: int) -> Load:
    """Two or three groups with requests, depths and stalls of any kind."""
    draw = random.Random(seed)
    requests = [WRITE, ops.sync(), ops.exists("/small"), *map(ops.get_data, SIZES)]
    groups = draw.randint(2, 3)
    load = [
        Group(sessions // groups, draw.choice(requests), draw.choice([1, 8, 200, 1000]), draw.choice([0, 0, 6]))
        for _ in range(groups)
    ]
    return load + [Group(40, LIST, 50)] * draw.randint(0, 1)


@dataclass
class Verdict:
    faults: list[str] = field(default_factory=list)
    cells: dict[str, str] = field(default_factory=dict)


def socket_mebibytes(server: harness.Server, after_s: float) -> int:
    """The bytes in the queues of the server's client sockets, which cgroup v2 charges to its limit."""
    time.sleep(after_s)
    tables = (Path("/proc/net", name).read_text() for name in ("tcp", "tcp6") if Path("/proc/net", name).exists())
    rows = (line.split() for table in tables for line in table.splitlines()[1:])
    own = (row[4] for row in rows if row[1].endswith(f":{server.client_port:04X}"))
    return sum(int(size, 16) for queues in own for size in queues.split(":")) >> 20


def longest_wait(
    server: harness.Server, requests: list[bulk.Request], timeout_s: int, goes_on: Callable[[], bool]
) -> float:
    """Repeats a burst of `requests` while the load lasts. Returns the longest time without a reply."""
    longest = 0.0
    with connect(server, timeout_ms=timeout_s * 1000, retry=False) as client:
        while goes_on():
            heard = time.monotonic()
            for _ in client.send_all(requests):
                bulk.read_reply(client)
                longest, heard = max(longest, time.monotonic() - heard), time.monotonic()
            time.sleep(0.1)
    return longest


def prepare(server: harness.Server, load: Load) -> list[Member]:
    with connect(server) as client:
        bulk.call_all(client, [ops.create(path, bytes(size)) for path, size in SIZES.items()] + [ops.create("/list")])
        bulk.create_many(client, CHILDREN, ops.create("/list/########"))
        sizes = [20 + len(reply) for reply in bulk.call_all(client, [group.request for group in load])]
    joined = (crowd.join(server, group, size, CROWD_TIMEOUT_S * 1000) for group, size in zip(load, sizes, strict=True))
    return [member for members in joined for member in members]


def judge_shares(members: list[Member], quiet_s: float, verdict: Verdict) -> None:
    readers = [member for member in members if not member.group.stall_s]
    if closed := sum(member.is_closed for member in readers):
        verdict.faults.append(f"{closed} clients that read were disconnected")
    served = [member for member in members if not member.is_closed]
    verdict.cells["stalled clients disconnected"] = str(len(members) - len(served) - closed)
    shares, rounds_s = [], []
    for group in dict.fromkeys(member.group for member in served):
        own = [member for member in served if member.group == group]
        replies = [it.replies - it.early_replies for it in own]
        least, most = min(replies), max(replies)
        shares.append(f"{least} to {most}")
        if 2 * least < most and MIN_REPLIES <= most and 1 < group.depth and not group.stall_s:
            verdict.faults.append(f"the sessions of one group got {least} to {most} replies")
        # A few sessions that all wait for too long must not define the round.
        if len(members) <= 10 * len(own):
            rounds_s.append(statistics.median(it.longest_wait_s for it in own))
    round_s, longest_s = max(rounds_s, default=0), max([quiet_s, *(it.longest_wait_s for it in served)])
    if 2 * round_s + SLACK_S < longest_s:
        verdict.faults.append(f"a request waited for {longest_s:.1f} s, and a round took {round_s:.1f} s")
    verdict.cells |= {
        "replies per session": "; ".join(shares),
        "round, longest wait": f"{round_s:.1f} s, {longest_s:.1f} s",
    }


def run_load(server: harness.Server, load: Load, seconds: float) -> Verdict:
    verdict, members = Verdict(), prepare(server, load)
    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as links:
        for member in members:
            links.enter_context(member.link)
        end = time.monotonic() + seconds

        def goes_on() -> bool:
            return time.monotonic() < end

        holder = pool.submit(longest_wait, server, [ops.exists("/small")] * 50, HOLDER_TIMEOUT_S, goes_on)
        quiet = pool.submit(longest_wait, server, [load[-1].request], CROWD_TIMEOUT_S, goes_on)
        sockets = pool.submit(socket_mebibytes, server, seconds / 4)
        crowd.drive(members, seconds)
        if not server.alive():
            return Verdict([KILLED])
        verdict.cells = {"peak MiB": str(memory_limit.peak_mebibytes(server)), "MiB in sockets": str(sockets.result())}
        if expired := int(server.metrics()["zk_stale_sessions_expired"]):
            verdict.faults.append(f"{expired} sessions expired")
        links.close()
    try:
        silent_s, quiet_s = holder.result(), quiet.result()
    except (AssertionError, Closed, OSError) as error:
        verdict.faults.append(f"the {'holder' if holder.exception() else 'quiet client'} has failed: {error}")
        return verdict
    verdict.cells["holder's longest wait"] = f"{silent_s:.2f} s"
    if HOLDER_TIMEOUT_S / 3 < silent_s:
        verdict.faults.append(f"the holder heard nothing for {silent_s:.1f} s")
    judge_shares(members, quiet_s, verdict)
    return verdict


def judge(kind: str, directory: Path, load: Load, mebibytes: int, seconds: float) -> Verdict:
    """Runs one load on a new standalone server."""
    group, parent = production(kind, directory, members=1), memory_limit.own_cgroup()
    assert parent, memory_limit.NEEDS_CGROUP
    with memory_limit.limited(group, parent, mebibytes):
        try:
            verdict = run_load(group.start()[0], load, seconds)
        except OSError, KeyError, IndexError:
            # A server that is being killed has no metrics and no memory.
            if group[0].wait_exit(5) != -signal.SIGKILL:
                raise
            verdict = Verdict([KILLED])
    shutil.rmtree(group[0].data)
    return verdict


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--sessions", type=int, default=10_000, help="sessions in each load")
    parser.add_argument("--memory", type=int, default=192, help="the server's memory limit in MiB")
    parser.add_argument("--seconds", type=float, default=20, help="duration of each load")
    parser.add_argument("--seeds", type=int, default=4, help="number of generated loads")
    parser.add_argument("--only", type=lambda text: text.split(","), help="comma-separated names of loads")


def run(args: argparse.Namespace, directory: Path) -> None:
    loads = named_loads(args.sessions) | {f"seed-{n}": generated_load(n, args.sessions) for n in range(args.seeds)}
    for kind in args.kinds:
        verdicts = {}
        for name in args.only or loads:
            verdicts[name] = judge(kind, directory / f"{kind}-{name}", loads[name], args.memory, args.seconds)
            report.progress(f"{name}: {verdicts[name]}")
        columns = dict.fromkeys(column for verdict in verdicts.values() for column in verdict.cells)
        rows = [
            [name, *(it.cells.get(column, "") for column in columns), "; ".join(it.faults)]
            for name, it in verdicts.items()
        ]
        report.table(f"{report.title(kind)} with {args.memory} MiB.", ["load", *columns, "faults"], rows)
        assert kind != "oxkeeper" or not any(it.faults for it in verdicts.values()), "a load has failed"
