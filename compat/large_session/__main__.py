"""python3 -m compat.large_session: see the package."""

import argparse
import tempfile
from pathlib import Path

from compat.large_session import steps
from compat.support import harness

DEFAULT_LIMITS: dict[str, object] = {
    "tickTime": 2000,
    "initLimit": 10,
    "preAllocSize": 65536,
    "maxSessionTimeout": 120000,
}
SESSION_TIMEOUT_MS = 20000


def main() -> None:
    parser = argparse.ArgumentParser(prog="compat.large_session", description=__doc__)
    parser.add_argument("--ephemerals", type=int, default=1_000_000, help="ephemerals of the session")
    parser.add_argument("--partner", default="apache-3.9.7", choices=harness.KINDS, help="kind of the second follower")
    parser.add_argument("--sync-limit", type=int, default=5, help="syncLimit; a debug build needs a higher one")
    args = parser.parse_args()
    settings = {**DEFAULT_LIMITS, "syncLimit": args.sync_limit}
    # Each round gets new servers: Apache ZooKeeper keeps its last 500 transactions in memory.
    for expire in False, True:
        with tempfile.TemporaryDirectory(prefix="oxkeeper-large-session-") as directory:
            try:
                group = steps.start_mixed("oxkeeper", args.partner, Path(directory), settings)
                seconds = steps.close_large_session(group, "/e", args.ephemerals, expire, SESSION_TIMEOUT_MS)
            except BaseException:
                for server in harness.RUNNING:
                    print(f"--- {server}\n{server.log_tail()}")
                raise
            finally:
                harness.end_all()
        cause = f"the connection was lost (timeout {SESSION_TIMEOUT_MS // 1000} s)" if expire else "the request"
        print(f"{args.ephemerals} ephemerals were gone on all servers {seconds:.1f} s after {cause}", flush=True)


if __name__ == "__main__":
    main()
