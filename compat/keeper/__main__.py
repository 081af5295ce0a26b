"""Lets Apache ZooKeeper 3.9.7 follow an Oxkeeper leader through extension writes, and start from Oxkeeper's files.

Every reply is compared with a model, and Apache ZooKeeper's digests and tree with the leader's. The command tests
$OXKEEPER_BIN, or else target/release/oxkeeper, and needs `cargo xtask install`. The exit code is 1 if anything differs,
and the files of that run are kept.
"""


from compat.keeper import apache_follows, workload
from compat.support import runner
from compat.support.report import table
from compat.support.servers import APACHE


def report(outcome: apache_follows.Outcome) -> None:
    counts = outcome.model.counts
    columns = (workload.CHANGED, workload.UNCHANGED, workload.FAILED, workload.ROLLED_BACK)
    rows = [
        [f"{name} {'in a multi' if in_multi else 'alone'}", *(f"{counts[name, it, in_multi]:,}" for it in columns)]
        for name, in_multi in sorted({(name, in_multi) for name, _, in_multi in counts})
    ]
    table(f"{counts.total():,} extension writes in {outcome.transactions:,} transactions:", ["write", *columns], rows)
    print(f"Apache ZooKeeper counted no digest mismatch, and {outcome.compared_digests:,} sampled digests were equal.")
    print(f"It started from both Oxkeeper directories with the same {len(outcome.model.tree):,} znodes.")


def main() -> None:
    parser = runner.new_parser("keeper", __doc__)
    parser.add_argument("--writes", type=int, default=100_000, help="number of extension writes, at least 1000")
    parser.add_argument("--seed", type=int, default=1, help="seed of the random writes")
    args = parser.parse_args()
    if args.writes < 1000:
        parser.error("--writes must be at least 1000, because digests are sampled at every 128th transaction")
    with runner.workspace("keeper-writes", args.tmp, ["oxkeeper", APACHE]) as directory:
        report(apache_follows.run(directory, args.writes, args.seed))


if __name__ == "__main__":
    main()
