"""Checks the diagnosis of $OXKEEPER_BIN on real processes. Each subcommand prints a Markdown table.

It needs `cargo xtask install`, and root for network and mount namespaces of its own. The exit code is 1 if a check
fails, and the logs of that run are kept.
"""

import os
import sys

from compat.availability.grey import network
from compat.diagnosis import healthy, incidents, leaks
from compat.support import runner

CHECKS = {"incidents": incidents, "healthy": healthy, "leaks": leaks}
#: This variable is set once the program runs in its own namespaces.
ISOLATED = "DIAGNOSIS_IS_ISOLATED"


def main() -> None:
    args = runner.parse_subcommand(runner.new_parser("diagnosis", __doc__), CHECKS)
    if ISOLATED not in os.environ:
        if reason := network.unavailable():
            sys.exit(f"This check {reason}.")
        os.execvpe(network.ISOLATED[0], [*network.ISOLATED, *sys.orig_argv], os.environ | {ISOLATED: "1"})
    network.run("ip", "link", "set", "lo", "up")
    with runner.workspace(f"diagnosis-{args.name}", args.tmp, ["oxkeeper"]) as directory:
        CHECKS[args.name].run(args, directory)


if __name__ == "__main__":
    main()
