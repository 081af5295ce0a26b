"""What came of a cell, as a line of the table."""

from compat.migration.final import OURS
from compat.migration.judge import FINDINGS
from compat.migration.steps import KILLED, REPLACED

HEAD = ["cell", "writes", "follower>", "leader>", "<follower", "<leader", "elections", "joins", *FINDINGS]
WIDTHS = [29, 7, *[12] * 6, *[8] * len(FINDINGS)]
EXPLAINED = """\
Longest waits for a write in ms, while a follower or leader was replaced, > by ours and < by Apache's again: of clients
on other servers / of those that had to move. Elections: after a kill -9 of the leader, all servers Apache's / all ours.
Joins: the longest time until a started server served, in s, Apache's / ours. Then what must be 0.
"""


def head():
    return _row(HEAD)


def line(name, run):
    """`run` is a finished `Migration`."""
    cells = [name, run.acknowledged()]
    for back in (False, True):
        for led in (False, True):
            waits = _of(run, REPLACED, led, ours=not back)
            cells.append(f"{_longest(waits, 'stayed_s')}/{_longest(waits, 'moved_s')}")
    cells.append(f"{_election(run, ours=False)}/{_election(run, ours=True)}")
    cells.append("/".join(f"{_longest_join(run, ours):.1f}" for ours in (False, True)))
    return _row([*cells, *(run.judge.count(what) for what in FINDINGS)])


def step(wait):
    role = "leader" if wait.led else "follower"
    done = f"{role} killed, {wait.to}" if wait.what == KILLED else f"{role} replaced by {wait.to}"
    waits = f"{1000 * wait.stayed_s:.0f}/{1000 * wait.moved_s:.0f} ms"
    return f"{done}; {wait.leads} leads: {waits}, it joined in {wait.joined_s:.1f} s"


def _of(run, what, led, ours):
    return [wait for wait in run.waits if (wait.what, wait.led, wait.to == OURS) == (what, led, ours)]


def _election(run, ours):
    return _longest([wait for wait in _of(run, KILLED, True, ours) if wait.pure], "stayed_s")


def _longest_join(run, ours):
    return max((wait.joined_s for wait in run.waits if ours == (wait.to == OURS)), default=0)


def _longest(waits, which):
    return f"{1000 * max(getattr(wait, which) for wait in waits):.0f}" if waits else "-"


def _row(cells):
    return "".join(f"{cell:<{width}}" for cell, width in zip(cells, WIDTHS)).rstrip()
