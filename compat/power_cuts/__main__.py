"""Cuts the power of servers under write load. After each cut they must start, and have every acknowledged write.

The cuts are spread evenly over the file systems, the numbers of members and the numbers of directories.
The seed chooses the cuts with the default snapshot rule, and those before which files are deleted.
It needs root, FUSE and loop devices.
"""

import argparse
import itertools
import random
from collections import Counter

from compat.power_cuts.activity import Activity
from compat.power_cuts.campaign import Campaign, Result, Variants
from compat.power_cuts.deletion import Moment, Target
from compat.support import runner, testbed
from compat.support.report import progress, table


def share(text: str) -> float:
    if not 0 <= float(text) <= 1:
        raise argparse.ArgumentTypeError(f"{text} is not between 0 and 1")
    return float(text)


def arguments() -> argparse.Namespace:
    parser = runner.new_parser("power_cuts", __doc__)
    parser.add_argument("--cuts", type=int, default=300, help="number of power cuts in all")
    parser.add_argument("--file-systems", nargs="+", choices=testbed.FILE_SYSTEMS, default=testbed.FILE_SYSTEMS)
    parser.add_argument("--members", nargs="+", type=int, default=[1, 3], help="sizes of the ensembles")
    parser.add_argument(
        "--directories", nargs="+", type=int, choices=[1, 2], default=[1, 2], help="2 adds a separate dataLogDir"
    )
    parser.add_argument("--default-rule", type=share, default=1 / 3, help="share of the cuts without snapCount")
    parser.add_argument(
        "--deletions", type=share, default=2 / 3, help="share of an ensemble's cuts under load that follow a deletion"
    )
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="default: a new one")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a line for zoo.cfg")
    return parser.parse_args()


def report_deletions(results: list[Result]) -> None:
    deletions = [deletion for result in results for deletion in result.deletions]
    if not deletions:
        return
    counts = Counter((deletion.target, deletion.moment) for deletion in deletions)
    rows = [[target, *(counts[target, moment] for moment in Moment)] for target in Target]
    served, replaced = sum(it.served_with_partner for it in results), sum(it.replacements for it in results)
    sentence = (
        f"Files were deleted before {len(deletions)} cuts. The victim then served with only one other member "
        f"{served} times, and had its files replaced by the leader {replaced} times."
    )
    table(sentence, ["deleted", *(f"cut {moment}" for moment in Moment)], rows)


def main() -> None:
    args = arguments()
    if reason := next(filter(None, map(testbed.unavailable, args.file_systems)), None):
        print(f"skipped: {reason}")
        return
    settings = dict(line.split("=", 1) for line in args.set)
    cells = list(itertools.product(args.file_systems, args.members, args.directories))
    rows, results = [], []
    with runner.workspace("power-cuts", args.tmp, ["oxkeeper"]) as directory:
        for index, (file_system, members, directories) in enumerate(cells):
            cuts = len(range(index, args.cuts, len(cells)))
            progress(f"Seed {args.seed}: {cuts} cuts on {file_system}, members: {members}, directories: {directories}")
            variants = Variants(directories == 2, args.default_rule, args.deletions)
            folder = directory / f"{file_system}-{members}-{directories}"
            result = Campaign(folder, file_system, members, args.seed, settings, variants).run(cuts)
            results.append(result)
            by_variant = [cuts if variants.has_log_volume else 0, result.default_rule, len(result.deletions)]
            during = [result.during[activity] for activity in Activity]
            rows.append([file_system, members, cuts, *by_variant, *during, result.lost_sectors, result.acknowledged])
    rows.append(["all", "", *(sum(column) for column in zip(*(row[2:] for row in rows), strict=True))])
    variant_names = ["separate dataLogDir", "default snapshot rule", "deleted files"]
    header = ["file system", "members", "cuts", *variant_names, *Activity, "lost sectors", "acknowledged writes"]
    sentence = "Every server served again, and no acknowledged write was lost. A cut can interrupt several activities."
    table(sentence, header, rows)
    report_deletions(results)


if __name__ == "__main__":
    main()
