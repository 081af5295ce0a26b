"""The benchmarks of failover, stalls and tail latency. Each subcommand prints a Markdown table.

They measure $OXKEEPER_BIN, or else target/release/oxkeeper, and need `cargo xtask install`. The kind
`oxkeeper-previous` is $OXKEEPER_PREVIOUS_BIN. The exit code is 1 if a run fails or Oxkeeper gives a wrong answer, and
the files of that run are kept. A missed performance target is only shown in the table.
"""

from compat.availability.bench import (
    applications,
    crowds,
    equal_load,
    kills,
    neighbours,
    pauses,
    silent,
    sizing,
    stalls,
    steady,
)
from compat.availability.grey import campaign
from compat.support import runner

BENCHMARKS = {
    "kills": kills,
    "silent": silent,
    "grey": campaign,
    "stalls": stalls,
    "neighbours": neighbours,
    "crowds": crowds,
    "steady": steady,
    "clients": applications,
    "equal-load": equal_load,
    "pauses": pauses,
    "sizing": sizing,
}


def main() -> None:
    common = runner.new_parser("availability", __doc__)
    explained = "comma-separated kinds of server, such as oxkeeper,apache-3.9.7"
    common.add_argument("--kinds", type=lambda text: text.split(","), default="oxkeeper", help=explained)
    args = runner.parse_subcommand(common, BENCHMARKS)
    kinds = {"oxkeeper", *args.kinds} - ({equal_load.ETCD} if args.name == "equal-load" else set())
    with runner.workspace(f"availability-{args.name}", args.tmp, kinds) as directory:
        BENCHMARKS[args.name].run(args, directory)


if __name__ == "__main__":
    main()
