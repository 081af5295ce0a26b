"""Prints the counts of a campaign, and the events around each violation."""

import re
import time
from collections.abc import Iterable
from datetime import datetime

from compat.recipes.campaign import PROGRESS_LIMIT_S, Outcome
from compat.recipes.contenders import OURS, RECIPES, SHARED
from compat.recipes.events import Event, backward_tokens
from compat.support.report import table

#: Events are shown for this long before and after a violation.
CONTEXT_S = 8


def _clock(moment: float) -> str:
    """Formats a monotonic time as the time of day, for comparison with the logs."""
    return datetime.fromtimestamp(moment + time.time() - time.monotonic()).time().isoformat("milliseconds")


def timeline(outcome: Outcome, events: Iterable[Event]) -> str:
    servers = {f"port {port}": f"on server {sid}" for sid, port in enumerate(outcome.ports, 1)}
    text = "".join(f"    {_clock(it.time)} {it.name} {it.kind} {it.detail}\n" for it in events)
    return re.sub(r"port \d+", lambda match: servers.get(match[0], match[0]), text)


def _context(outcome: Outcome, lock: str, start: float, end: float, *also: Event) -> str:
    """The events of a lock and its process around a period, and the last fault that began before it."""
    fault = [it for it in outcome.events if it.kind == "fault" and it.time <= start][-1:]
    names = {lock, "ensemble", *(it.library for it in outcome.events if it.lock == lock)}
    near = [it for it in outcome.events if it.lock in names and start - CONTEXT_S <= it.time <= end + CONTEXT_S]
    return timeline(outcome, sorted({*fault, *near, *also}))


def print_violations(outcome: Outcome) -> None:
    for overlap in outcome.overlaps:
        first, second = overlap.first, overlap.second
        label = "Defect of Curator" if overlap.is_from_curator else "Starved client"
        label = "Overlap" if overlap.is_from_server else label
        print(f"{label}: {first.name} held its lock for {overlap.seconds:.3f} s after {second.name} had acquired it.")
        print(f"  Their process was paused for {overlap.paused_s:.3f} s.")
        print(_context(outcome, first.lock, second.time, second.time + overlap.seconds, first))
    for orphan in outcome.orphans:
        znodes = orphan.znodes
        label = "Defect of Curator" if orphan.is_from_curator(outcome.events) else "Orphan"
        print(f"{label}: {orphan.client} kept {len(znodes)} znodes in session {znodes[0].session}.")
        creates = [Event(it.created, orphan.client, "created", f"{it.path} at zxid {it.czxid:#x}") for it in znodes]
        print(_context(outcome, creates[0].lock, creates[0].time, creates[-1].time, *creates))
    for first, second in backward_tokens(outcome.events):
        print(f"Token: that of {second.name} is not above the earlier one of {first.name}.")
        print(_context(outcome, first.lock, second.time, second.time, first))
    for lock in outcome.blocked:
        print(f"Blocked: {lock} got no new holder in {PROGRESS_LIMIT_S} s without faults.")
        print(timeline(outcome, [event for event in outcome.events if event.lock == lock][-20:]))


def print_counts(outcome: Outcome, sentence: str) -> None:
    def clients(kind: str, part_of_name: str = "") -> list[str]:
        return [event.name for event in outcome.events if event.kind == kind and part_of_name in event.name]

    rows = {
        "overlaps": [it.first.name for it in outcome.overlaps if it.is_from_server],
        "overlaps of a latch that deleted its znode": [it.first.name for it in outcome.overlaps if it.is_from_curator],
        "overlaps of a starved client": [it.first.name for it in outcome.overlaps if it.is_from_starvation],
        "orphans": [it.client for it in outcome.orphans if not it.is_from_curator(outcome.events)],
        "orphans after a crash in Curator": [it.client for it in outcome.orphans if it.is_from_curator(outcome.events)],
        "tokens that did not grow": [second.name for _, second in backward_tokens(outcome.events)],
        "locks blocked at the end": outcome.blocked,
        "acquisitions": clients("acquired"),
        **{f"acquisitions by {it.replace('-', ' ')}": clients("acquired", f".{it}.") for it in OURS},
        "cancelled attempts": clients("cancelled"),
        "kills and stops of oxkeeper lock": clients("signalled"),
        "commands that were stopped": [it.name for it in outcome.events if (it.kind, it.detail) == ("exited", "125")],
        "disconnects": clients("suspended"),
        "expired sessions of clients that know all members": clients("lost", ".mobile"),
        "expired sessions of clients that know one member": clients("lost", ".pinned"),
    }
    pause_s = max((float(event.detail) for event in outcome.events if event.kind == "paused"), default=0)
    columns = (*RECIPES, *SHARED)
    table(
        f"{sentence} The longest pause of a client process was {pause_s:.1f} s.",
        ["", *(recipe.replace("-", " ") for recipe in columns), "total"],
        [
            [label, *(sum(name.startswith(recipe) for name in names) for recipe in columns), len(names)]
            for label, names in rows.items()
        ],
    )
