"""Runs the clients through a schedule of faults."""

import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from compat.recipes import contenders
from compat.recipes.events import Event, Overlap, backward_tokens, overlaps
from compat.recipes.faults import RECOVERY_S, Fault, FaultyEnsemble
from compat.recipes.orphans import CONFIRM_S, Orphan, Orphans
from compat.support import rawclient
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, connect, leader_of

#: Without faults, each lock must get a new holder in this time. kazoo's Lock can sleep for over a minute in a retry.
PROGRESS_LIMIT_S = 120
#: An inspection is repeated this often if its server drops it, because a fault can cause an election after its end.
INSPECTION_ATTEMPTS = 3


@dataclass
class Outcome:
    #: The events of the clients, and events of the kinds `fault` and `healed` with the name `ensemble`.
    events: list[Event]
    overlaps: list[Overlap]
    orphans: list[Orphan]
    #: The locks that got no new holder after the last fault.
    blocked: list[str]
    #: The ports at which the clients reached the members, in the order of their ids.
    ports: list[int]

    @property
    def has_violations(self) -> bool:
        has_orphans = any(not it.is_from_curator(self.events) for it in self.orphans)
        has_overlaps = any(it.is_from_server for it in self.overlaps)
        return bool(has_orphans or has_overlaps or self.blocked or backward_tokens(self.events))


def _blocked_locks(events: Callable[[], list[Event]], since: float) -> list[str]:
    """Waits until each lock has been acquired after `since`, and returns those that were not."""
    deadline = time.monotonic() + PROGRESS_LIMIT_S
    while True:
        blocked = contenders.LOCKS.keys() - {it.lock for it in events() if it.kind == "acquired" and it.time > since}
        if not blocked or time.monotonic() > deadline:
            return sorted(blocked)
        time.sleep(1)


def _inspect(ensemble: FaultyEnsemble, orphans: Orphans) -> None:
    for _ in range(INSPECTION_ATTEMPTS):
        try:
            return orphans.inspect(leader_of(ensemble.group.wait_serving(LIMIT_S)))
        except (rawclient.Closed, TimeoutError):
            continue
    raise AssertionError("the leader keeps closing connections although there is no fault")


def run(kind: str, directory: Path, faults: Sequence[Fault], seed: int) -> Outcome:
    """Runs one campaign. The caller ends the servers."""
    ensemble = FaultyEnsemble(kind, directory)
    applied = []
    with ensemble.member_links, ensemble.client_links:
        ensemble.group.start(2 * LIMIT_S)
        with connect(leader_of(ensemble.group)) as client:
            # Curator would create containers, which can disappear under kazoo.
            client.call_all([ops.create(f"/{lock}") for lock in contenders.SHARED_LOCKS])
            client.close()
        addresses = [f"127.0.0.1:{port}" for port in ensemble.ports]
        with contenders.running(directory, addresses, seed, contenders.LOCKS) as events:
            assert not _blocked_locks(events, 0), "some locks are not acquired even without faults"
            orphans = Orphans(events)
            for number, fault in enumerate(faults, 1):
                with ensemble.under(fault) as description:
                    applied.append(Event(time.monotonic(), "ensemble", "fault", description))
                    print(f"{time.strftime('%X')} Fault {number} of {len(faults)}: {description}.", file=sys.stderr)
                    time.sleep(fault.seconds)
                applied.append(Event(time.monotonic(), "ensemble", "healed"))
                time.sleep(RECOVERY_S - CONFIRM_S)
                _inspect(ensemble, orphans)
                print(f"  So far: {len(overlaps(events()))} overlaps, {len(orphans.found)} orphans.", file=sys.stderr)
            blocked = _blocked_locks(events, time.monotonic())
            _inspect(ensemble, orphans)
            history = sorted(events() + applied, key=lambda event: event.time)
    return Outcome(history, overlaps(history), orphans.found, blocked, ensemble.ports)
