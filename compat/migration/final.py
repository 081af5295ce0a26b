"""What is compared between servers: trees, digests, configurations, and what clients were promised."""

from compat.migration.judge import EXPIRED, LOST, REFUSED, UNEQUAL
from compat.storage_faults import tree
from compat.support.clients import Clients, differences, walk
from compat.support.disk import digests
from compat.support.harness import until
from compat.support.population import OWNER
from compat.support.rawclient import ops
from compat.support.sessions import connect

#: What `populate` has made: nodes of every type, with their ACLs.
POPULATED = "/round-0"
OURS = "oxkeeper"


class Mismatches:
    """How often each server found that its tree is another than the leader's.

    A server of Apache that joins a leader under writes counts some also where all others are Apache's. So only those of
    quiet times count there, and every one of ours.
    """

    def __init__(self, group, judge):
        self.group, self.judge = group, judge
        self.excused = {}

    def settled(self):
        """All have a leader: what Apache's have counted until now says nothing."""
        apache = [server for server in self.group if server.kind != OURS]
        # A follower serves before it has applied the transactions that overlap the snapshot it was sent.
        newest = max(self.zxid(server) for server in self.group)
        until(lambda: all(self.zxid(server) >= newest for server in apache), 60, "all have caught up")
        self.excused = {server: self.count(server) for server in apache}

    @staticmethod
    def zxid(server):
        return int(server.srvr().get("Zxid", "0"), 16)

    def check(self):
        """Before one of them ends, for then it forgets."""
        for server in self.group:
            if count := self.count(server) - self.excused.get(server, 0):
                self.judge.find(UNEQUAL, f"{server} counts {count} digest mismatches")

    def count(self, server):
        return int(server.metrics().get("zk_digest_mismatches_count", "0"))


def compare(group, load, judge):
    """All that must be equal, and all that must be there. The clients that write have ended."""
    first, expected = group[0], tree.read(group[0])
    for server in group:
        # One at a time: after a long run they are large.
        shown = expected if server is first else tree.read(server)
        for path in tree.differing(expected, shown)[:5]:
            judge.find(UNEQUAL, f"{path} of {first} is {expected.get(path)}, of {server} {shown.get(path)}")
        check_writes(server, load, judge)
        check_ephemerals(server, shown, load, judge)
    for text in load.lost_sessions():
        judge.find(EXPIRED, text)
    for writer in load.writers:
        for text in writer.ledger.wrong_replies:
            judge.find(REFUSED, text)
    compare_logs(group, judge)
    compare_configurations(group, judge)
    compare_population(group, judge)


def check_writes(server, load, judge):
    defects = load.writers.defects([server])
    for _ in range(defects.lost):
        judge.find(LOST, f"{defects} at {server}")
    if defects.repeated or defects.reordered or defects.wrong_znodes:
        judge.find(UNEQUAL, f"{defects} at {server}")


def check_ephemerals(server, shown, load, judge):
    for keeper in load.keepers:
        path, session = keeper.node
        if path not in shown or shown[path][1].ephemeralOwner != session:
            judge.find(EXPIRED, f"{path} of {session:#x} is {shown.get(path)} at {server}")


def compare_logs(group, judge):
    """The digests that the logs carry, wherever two of them have the same transaction."""
    expected = digests(group[0].data)
    for server in group.servers[1:]:
        logged = digests(server.data)
        wrong = sorted(zxid for zxid in expected.keys() & logged.keys() if expected[zxid] != logged[zxid])
        if wrong:
            judge.find(UNEQUAL, f"{len(wrong)} digests in the logs of {server}, from {wrong[0]:#x} on")


def compare_configurations(group, judge):
    texts = set()
    for server in group:
        with connect(server) as client:
            client.call(*ops.sync("/")).ok()
            texts.add(client.call(*ops.get_data("/zookeeper/config")).ok()[0])
            client.close()
    if len(texts) != 1:
        judge.find(UNEQUAL, f"configurations: {texts}")


def compare_population(group, judge):
    clients = Clients()
    try:
        shown = [walk(clients.open(server, auth_data=[OWNER]), POPULATED) for server in group]
    finally:
        clients.close()
    for server, other in zip(group.servers[1:], shown[1:]):
        for text in differences(shown[0], other):
            judge.find(UNEQUAL, f"{server}: {text}")
