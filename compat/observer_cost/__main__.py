"""python3 -m compat.observer_cost: see the package."""

import time

from compat.observer_cost.fleet import Fleet
from compat.support import harness, runner
from compat.support.measure import bench, cpu_seconds


def arguments():
    parser = runner.new_parser("observer_cost", __doc__)
    parser.add_argument("--kind", default="oxkeeper", choices=harness.KINDS)
    parser.add_argument("--observers", default="0,10,50", help="how many, one run each")
    parser.add_argument("--seconds", type=int, default=8, help="length of a run")
    parser.add_argument("--connections", type=int, default=16)
    parser.add_argument("--outstanding", type=int, default=1, help="requests that each keeps on their way")
    parser.add_argument("--size", type=int, default=100, help="bytes of data in each write")
    return parser.parse_args()


def load(group, args):
    sizes = ["--connections", args.connections, "--outstanding", args.outstanding, "--size", args.size]
    return bench(group.hosts, args.seconds, "--workload", "write", *sizes, warmup_s=1)


def run(group, args, place, count):
    leader, followers = group.leader(), group.followers()
    servers = [leader, *followers]
    addresses = {
        "leader": [(leader.host, leader.quorum_port)],
        "masters": [(follower.host, int(follower.settings["observerMasterPort"])) for follower in followers],
    }[place]
    with Fleet(count, addresses) as fleet:
        time.sleep(0.5)
        own = time.process_time()
        zxid, before = int(leader.srvr()["Zxid"], 16), [cpu_seconds(server.process.pid) for server in servers]
        result = load(group, args)
        own = time.process_time() - own
        writes = int(leader.srvr()["Zxid"], 16) - zxid
        costs = [1e6 * (cpu_seconds(server.process.pid) - start) / writes for server, start in zip(servers, before)]
    followers_cost = sum(costs[1:]) / len(costs[1:])
    received = fleet.received / writes / count if count else 0
    print(
        f"{count:4} observers at the {place:8} {result['throughput']:8.0f} writes/s, CPU for each: "
        f"leader {costs[0]:6.1f} µs, follower {followers_cost:6.1f} µs; {received:.0f} bytes to each observer, "
        f"whose work took {100 * own / args.seconds:.0f} % of a core",
        flush=True,
    )


def main():
    args = arguments()
    with runner.workspace("observer-cost", args.tmp, [args.kind, "oxkeeper"]) as directory:
        group = harness.Ensemble([args.kind] * 3, directory, {"observerMasterPort": harness.free_port()})
        for server in group:
            server.host = f"127.0.0.{server.sid}"
        group.start()
        for count in [int(count) for count in args.observers.split(",")]:
            for place in ("leader", "masters") if count else ("leader",):
                run(group, args, place, count)


if __name__ == "__main__":
    main()
