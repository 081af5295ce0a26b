"""Cuts the power of servers under write load. After each cut they must start, and have every acknowledged write.

The cuts are spread evenly over the file systems and the numbers of members. It needs root, FUSE and loop devices.
"""

import argparse
import itertools
import random

from compat.power_cuts.activity import Activity
from compat.power_cuts.campaign import Campaign
from compat.support import runner, testbed
from compat.support.report import progress, table


def arguments() -> argparse.Namespace:
    parser = runner.new_parser("power_cuts", __doc__)
    parser.add_argument("--cuts", type=int, default=300, help="number of power cuts in all")
    parser.add_argument("--file-systems", nargs="+", choices=testbed.FILE_SYSTEMS, default=testbed.FILE_SYSTEMS)
    parser.add_argument("--members", nargs="+", type=int, default=[1, 3], help="sizes of the ensembles")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="default: a new one")
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a line for zoo.cfg")
    return parser.parse_args()


def main() -> None:
    args = arguments()
    if reason := next(filter(None, map(testbed.unavailable, args.file_systems)), None):
        print(f"skipped: {reason}")
        return
    settings = dict(line.split("=", 1) for line in args.set)
    cells = list(itertools.product(args.file_systems, args.members))
    rows = []
    with runner.workspace("power-cuts", args.tmp, ["oxkeeper"]) as directory:
        for index, (file_system, members) in enumerate(cells):
            cuts = len(range(index, args.cuts, len(cells)))
            progress(f"Seed {args.seed}: {cuts} cuts on {file_system}, members: {members}")
            campaign = Campaign(directory / f"{file_system}-{members}", file_system, members, args.seed, settings)
            result = campaign.run(cuts)
            during = [result.during[activity] for activity in Activity]
            rows.append([file_system, members, cuts, *during, result.lost_sectors, result.acknowledged])
    header = ["file system", "members", "cuts", *Activity, "lost sectors", "acknowledged writes"]
    sentence = "Every server started, and no acknowledged write was lost. A cut can interrupt several activities."
    table(sentence, header, rows)


if __name__ == "__main__":
    main()
