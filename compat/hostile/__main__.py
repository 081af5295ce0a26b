"""Runs leaking applications beside locks, on members with 256 MiB of memory and 1 GiB of disk. Prints a table.

Each round fills the memory, restarts every member, empties one, and cleans up with the commands of the runbook. A run
ends early if a member ends by itself. It needs `cargo xtask install`, root, loop devices and cgroups. The exit code
is 1 unless $OXKEEPER_BIN comes through unharmed.
"""

from compat.availability.grey import network
from compat.hostile.campaign import VARIANTS, Campaign
from compat.migration.applications import jvm
from compat.support import runner
from compat.support.report import table_by_kind
from compat.support.servers import APACHE, is_apache


def main() -> None:
    parser = runner.new_parser("hostile", __doc__)
    parser.add_argument("--minutes", type=float, default=60, help="no further round begins after this time")
    parser.add_argument("--step", type=float, default=45, help="seconds between two restarts")
    parser.add_argument("--kinds", nargs="+", default=[APACHE, "oxkeeper"], help="the servers to compare")
    parser.add_argument("--variant", choices=VARIANTS, default=VARIANTS[0], help="the memory and the leaks")
    args = parser.parse_args()
    # Maven cannot reach its registry from the isolated network.
    jvm.install("curator")
    network.isolate_this_program()
    with runner.workspace("hostile", args.tmp, args.kinds) as directory:
        figures, is_sound = {}, {}
        for kind in args.kinds:
            with Campaign(kind, directory / kind, args.step, args.variant) as campaign:
                campaign.start()
                figures[kind], is_sound[kind] = campaign.run(60 * args.minutes)
        table_by_kind("Leaking applications beside locks and a modest writer.", figures)
        assert all(is_sound[kind] or is_apache(kind) for kind in args.kinds), "the ensemble was harmed"


if __name__ == "__main__":
    main()
