"""Checks the diagnosis of $OXKEEPER_BIN on real processes. Each subcommand prints a Markdown table.

It needs `cargo xtask install`, and root for network and mount namespaces of its own. The exit code is 1 if a check
fails, and the logs of that run are kept.
"""

from compat.availability.grey import network
from compat.diagnosis import healthy, incidents, leaks
from compat.support import runner

CHECKS = {"incidents": incidents, "healthy": healthy, "leaks": leaks}


def main() -> None:
    args = runner.parse_subcommand(runner.new_parser("diagnosis", __doc__), CHECKS)
    network.isolate_this_program()
    with runner.workspace(f"diagnosis-{args.name}", args.tmp, ["oxkeeper"]) as directory:
        CHECKS[args.name].run(args, directory)


if __name__ == "__main__":
    main()
