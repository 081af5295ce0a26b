"""Apache ZooKeeper follows an Oxkeeper leader through extension writes, and then starts from Oxkeeper's files."""

import contextlib
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from compat.keeper import workload
from compat.keeper.servers import connect, wait_for_equal_zxids
from compat.support import harness
from compat.support.checks import PATIENT
from compat.support.clients import LOCAL_NODE, Clients, differences, tree_digest, walk
from compat.support.disk import digests, last_digest, log_files, log_records
from compat.support.servers import APACHE, LIMIT_S, start_led_by_last

#: The number of extension writes that are pipelined at a time.
BATCH = 500
#: Apache ZooKeeper logs this each time that it begins to follow. Joining again could hide a fault, through a SNAP.
JOINED = "FOLLOWING - LEADER ELECTION TOOK"


@dataclass
class Outcome:
    model: workload.Model
    transactions: int
    #: The number of digests that Apache ZooKeeper computed along the way, all equal to the leader's.
    compared_digests: int


def tree_of(server: harness.Server) -> dict[str, Any]:
    with contextlib.closing(Clients()) as clients:
        tree: dict[str, Any] = walk(clients.open(server, timeout=LIMIT_S))
    # A standalone server has no member list.
    del tree[LOCAL_NODE]
    return tree


def check_apache_server(server: harness.Server, expected: dict[str, Any]) -> None:
    """Checks the whole tree, and that no digest in a transaction or snapshot has differed from the server's own."""
    assert not (found := differences(expected, tree_of(server))), f"{server} has another tree: {found}"
    assert server.metrics()["zk_digest_mismatches_count"] == "0", f"{server} counts digest mismatches"


def run(directory: Path, writes: int, seed: int) -> Outcome:
    """Sends at least this many extension writes, through the leader and a follower by turns."""
    group = harness.Ensemble([APACHE, "oxkeeper", "oxkeeper"], directory, PATIENT)
    apache, follower, leader = group
    # The leader's directory ends up with every write in its log, and the follower's with recent snapshots.
    leader.settings["snapCount"] = 10 * writes
    follower.settings["snapCount"] = max(100, writes // 5)
    start_led_by_last(group)
    elections = apache.log_text().count(JOINED)
    model = workload.Model("/app", seed)
    with connect(leader) as first, connect(follower) as second:
        first.create("/app")
        while (left := writes - model.counts.total()) > 0:
            workload.send_and_check(first, model.steps(min(BATCH, left)))
            first, second = second, first
        first.close()
        second.close()
    with connect(apache, detect=False) as client:
        model.check_tree(client)
        client.close()
    expected = tree_of(leader)
    check_apache_server(apache, expected)
    wait_for_equal_zxids(group)

    # `hash` lists the digest that Apache ZooKeeper has computed from its own tree at every 128th zxid.
    computed = re.findall(r"^(?:0x)?([0-9a-f]+): (-?\d+)$", harness.four_letter_word(apache.client_port, "hash"), re.M)
    logged = digests(leader.data)
    pairs = [(logged[int(zxid, 16)], int(digest) % 2**64) for zxid, digest in computed if int(zxid, 16) in logged]
    assert pairs and all(ours == theirs for ours, theirs in pairs), f"the digests differ: {pairs}"
    assert tree_digest(expected) == last_digest(leader.data)[1], "the last digest is not that of the tree"
    assert apache.log_text().count(JOINED) == elections > 0, "Apache ZooKeeper has lost its leader in between"
    transactions = sum(1 for path in log_files(leader.data) for _ in log_records(path))

    apache.kill()
    for server in (follower, leader):
        server.stop()
        server.kind, server.members = APACHE, []
        server.start()
    for server in (follower, leader):
        check_apache_server(server.wait_serving(LIMIT_S), expected)
        server.kill()
    return Outcome(model, transactions, len(pairs))
