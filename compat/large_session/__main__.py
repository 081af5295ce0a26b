"""python3 -m compat.large_session: see the package."""


from compat.large_session import steps
from compat.support import harness, runner
from compat.support.servers import PRODUCTION

SESSION_TIMEOUT_MS = 20000


def main() -> None:
    parser = runner.new_parser("large_session", __doc__)
    parser.add_argument("--ephemerals", type=int, default=1_000_000, help="ephemerals of the session")
    parser.add_argument("--partner", default="apache-3.9.7", choices=harness.KINDS, help="kind of the second follower")
    parser.add_argument("--sync-limit", type=int, default=5, help="syncLimit; a debug build needs a higher one")
    args = parser.parse_args()
    settings = {**PRODUCTION, "maxSessionTimeout": 120000, "syncLimit": args.sync_limit}
    # Each round gets new servers: Apache ZooKeeper keeps its last 500 transactions in memory.
    for expire in False, True:
        with runner.workspace("large-session", args.tmp, ["oxkeeper", args.partner]) as directory:
            group = steps.start_mixed("oxkeeper", args.partner, directory, settings)
            seconds = steps.close_large_session(group, "/e", args.ephemerals, expire, SESSION_TIMEOUT_MS)
        cause = f"the connection was lost (timeout {SESSION_TIMEOUT_MS // 1000} s)" if expire else "the request"
        print(f"{args.ephemerals} ephemerals were gone on all servers {seconds:.1f} s after {cause}", flush=True)


if __name__ == "__main__":
    main()
