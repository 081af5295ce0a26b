"""Does at random what operators do to data files: restarts, clean-up jobs, backups, restores, moves and mounts.

Rule 1: no server serves a tree that never existed, or an older one without a finding unless it was restored.
Rule 2: where Apache ZooKeeper has the data after the same steps, Oxkeeper has it too, at once or after the one step
that its message names.
"""

import argparse
import functools
import multiprocessing
import sys
from collections import defaultdict
from collections.abc import Iterable, Sequence
from pathlib import Path

from compat.data_files import files
from compat.data_files.campaign import Verdict, judge_plan
from compat.data_files.plan import plan_of
from compat.data_files.site import APACHE, OURS, archive_classes
from compat.support import runner
from compat.support.report import progress, table

#: Maximum number of seeds that a row of the summary lists.
MAX_LISTED_SEEDS = 12


def seeds(text: str) -> Sequence[int]:
    first, dots, end = text.partition("..")
    return range(int(first), int(end)) if dots else [int(seed) for seed in text.split(",")]


def arguments() -> argparse.Namespace:
    parser = runner.new_parser("data_files", __doc__)
    parser.add_argument("--seeds", type=seeds, default=range(100), help="A..B without B, or A,B,C; default: 0..100")
    parser.add_argument("--jobs", type=int, default=8, help="number of seeds that run at a time; default: 8")
    parser.add_argument("--verbose", action="store_true", help="also describe the runs in which both servers fail")
    return parser.parse_args()


def judge_seed(directory: Path, seed: int) -> Verdict:
    return judge_plan(plan_of(seed), directory / f"seed-{seed}")


def count(sentence: str, header: Sequence[str], entries: Iterable[tuple[tuple[str, ...], Verdict]]) -> None:
    """Prints a table with the number of runs and the first seeds for each key."""
    groups = defaultdict(set)
    for key, verdict in entries:
        groups[key].add(verdict.plan.seed)
    rows = [
        [*key, len(group), ",".join(map(str, sorted(group)[:MAX_LISTED_SEEDS]))]
        for key, group in sorted(groups.items())
    ]
    table(sentence, [*header, "runs", "first seeds"], rows)


def summarize(verdicts: Sequence[Verdict]) -> None:
    count(f"The outcomes of {len(verdicts)} seeds:", ["outcome"], (((it.outcome,), it) for it in verdicts))
    early = [verdict for verdict in verdicts if verdict.cause]
    count("The runs that ended early:", ["outcome", "cause"], (((it.outcome, it.cause), it) for it in early))
    count("The steps that a message named:", ["step", "cause"], ((step, it) for it in verdicts for step in it.steps))
    count(
        "Exempt from rule 1, because no server had a trace of the newer data when it started:",
        ["cause"],
        (((cause,), it) for it in verdicts for cause in it.starts_without_trace),
    )


def main() -> None:
    args = arguments()
    if reason := files.unavailable():
        sys.exit(reason)
    verdicts = []
    with runner.workspace("data-files", args.tmp, [OURS, APACHE]) as directory:
        archive_classes(directory / "classes")
        with multiprocessing.get_context("fork").Pool(args.jobs) as pool:
            for verdict in pool.imap_unordered(functools.partial(judge_seed, directory), args.seeds):
                verdicts.append(verdict)
                if verdict.has_failed or verdict.outcome.startswith("exempt") or (args.verbose and verdict.cause):
                    progress(f"{verdict}\n")
                if len(verdicts) % 50 == 0:
                    progress(f"{len(verdicts)} of {len(args.seeds)} seeds are done.")
            pool.close()
            pool.join()
        summarize(verdicts)
        if failed := sorted(verdict.plan.seed for verdict in verdicts if verdict.has_failed):
            sys.exit(f"These seeds have failed: {','.join(map(str, failed))}. Their files are in {directory}.")


if __name__ == "__main__":
    main()
