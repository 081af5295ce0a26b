"""Damages one object at a time, and checks that no restore is silently wrong.

Each restore must give exactly the acknowledged state, or fail and name the object. `verify --all` must name the object
too, unless it is an old manifest, which nothing reads, or a copy of the manifest that is merely out of date. A
"sibling" is the contents of another object of the same backup, and a "foreign" object comes from another backup.
"""

import argparse
import itertools
import random
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from compat.backup.damage import DAMAGES, OBJECTS, Outcome, build_sample, trial
from compat.support.report import progress, table


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--trials", type=int, default=300, help="number of damaged objects")


def _row(name: str, outcomes: list[Outcome]) -> list[object]:
    restored, wrong = sum(it.restored for it in outcomes), sum(bool(it.wrong) for it in outcomes)
    return [name, len(outcomes), restored - wrong, len(outcomes) - restored, wrong, sum(it.noticed for it in outcomes)]


def run(args: argparse.Namespace, directory: Path) -> None:
    with ThreadPoolExecutor(2) as pool:
        own, foreign = pool.map(build_sample, [directory / "own", directory / "foreign"], [args.seed, args.seed + 1])
    draws = random.Random(args.seed)
    cases = list(itertools.product(OBJECTS, DAMAGES))
    draws.shuffle(cases)
    outcomes: dict[str, list[Outcome]] = {kind: [] for kind in OBJECTS}
    for number, (kind, damage) in enumerate(itertools.islice(itertools.cycle(cases), args.trials), 1):
        outcomes[kind].append(trial((own, foreign), kind, damage, draws, directory / "restored"))
        if number % 50 == 0:
            progress(f"{number} trials")
    every = list(itertools.chain(*outcomes.values()))
    table(
        f"One damaged object in each trial: {', '.join(DAMAGES)}.",
        ["object", "trials", "restored exactly", "restore refused", "silently wrong", "named by `verify --all`"],
        [*itertools.starmap(_row, outcomes.items()), _row("all", every)],
    )
    problems = [it.wrong for it in every if it.wrong] + [problem for it in every for problem in it.problems]
    assert not problems, "\n".join(problems)
