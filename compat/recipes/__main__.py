"""Runs the locks and elections of Oxkeeper, Curator and kazoo, and `oxkeeper lock`, under a seeded schedule of faults.

Some locks have the clients of one recipe, and on others Oxkeeper's compete with those of Curator, kazoo or both.

The clients have 4 s sessions, and the five voters and the observer have tickTime=2000 and syncLimit=5. A client holds a
lock from its acquisition until it releases it or is notified of SUSPENDED. A session counts as expired when its client
reports LOST. The seed fixes the kinds and durations of the faults, but not the timing of the processes.

Oxkeeper is $OXKEEPER_BIN, or else target/release/oxkeeper. Build it together with the Rust clients:
`cargo build --release -p oxkeeper -p oxkeeper-bench`.

The exit code is 1 after an overlap, an orphan, a fencing token that has not grown, or a blocked
lock. Three things that no server can prevent are counted separately and do not fail the run: an overlap that a pause of
the client's process explains, an overlap after a LeaderLatch has deleted its own znode, and a znode that Curator
forgets with a NullPointerException. On a busy machine, use `nice -n -10`.
The logs and `timeline.txt` are kept.
"""

import sys

from compat.recipes import campaign, faults, report
from compat.support import runner
from compat.support.report import title
from compat.support.servers import APACHE


def main() -> int:
    parser = runner.new_parser("recipes", __doc__)
    parser.add_argument("--minutes", type=float, default=30, help="duration of the schedule (default: 30)")
    parser.add_argument("--server", choices=["oxkeeper", "apache"], default="oxkeeper", help="kind of all members")
    parser.add_argument("--seed", type=int, default=1, help="seed of the schedule (default: 1)")
    parser.add_argument(
        "--faults", nargs="+", choices=faults.KINDS, default=faults.KINDS, metavar="KIND", help="some of %(choices)s"
    )
    args = parser.parse_args()
    kind = APACHE if args.server == "apache" else args.server
    schedule = faults.schedule(args.seed, 60 * args.minutes, args.faults)
    with runner.workspace(f"recipes-{args.server}", args.tmp, [kind], keep="always") as directory:
        outcome = campaign.run(kind, directory, schedule, args.seed)
    (directory / "timeline.txt").write_text(report.timeline(outcome, outcome.events))
    report.print_violations(outcome)
    minutes = (outcome.events[-1].time - outcome.events[0].time) / 60
    report.print_counts(outcome, f"{title(kind)}, seed {args.seed}: {len(schedule)} faults in {minutes:.1f} minutes.")
    return int(outcome.has_violations)


if __name__ == "__main__":
    sys.exit(main())
