"""The long run: two servers of Apache and three of ours, of which one is killed again and again."""

import time

from compat.migration import cells
from compat.migration.final import OURS
from compat.migration.judge import FINDINGS

KILL_EVERY_S = 20
#: How long a killed server stays away.
AWAY_S = (0, 8)
#: So that the tree of an hour can still be compared.
WRITE_PERIOD_S = 0.1
SETTINGS = {"snapCount": 10000}


def make_group(partner, directory):
    """The last one leads at first."""
    return cells.make_group([partner, OURS, OURS, partner, OURS], directory, **SETTINGS)


def run(migration, minutes):
    """Prints a line each minute."""
    with migration.under_load(write_period_s=WRITE_PERIOD_S):
        began = time.monotonic()
        kills, minute = 0, 1
        while (now := time.monotonic() - began) < 60 * minutes:
            migration.restart(migration.rng.choice(migration.group.servers), migration.rng.uniform(*AWAY_S))
            kills += 1
            time.sleep(max(0, now + KILL_EVERY_S + began - time.monotonic()))
            if time.monotonic() - began >= 60 * minute:
                print(progress(migration, minute, kills), flush=True)
                minute = int((time.monotonic() - began) / 60) + 1


def progress(migration, minute, kills):
    longest = max(wait.stayed_s for wait in migration.waits[-60 // KILL_EVERY_S :])
    found = {what: count for what in FINDINGS if (count := migration.judge.count(what))}
    expired = len(migration.load.lost_sessions())
    return (
        f"minute {minute}: {kills} kills, {migration.acknowledged()} writes, {migration.load.lock.turns} locks,"
        f" longest wait of late {1000 * longest:.0f} ms, {expired} sessions expired, found {found or 'nothing'}"
    )
