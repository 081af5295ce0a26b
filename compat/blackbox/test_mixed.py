"""One server of ours with two of Apache in one ensemble, as follower and as leader."""

import re
import time
import warnings

import pytest

from compat.support import rawclient
from compat.support.clients import differences
from compat.support.disk import digests
from compat.support.harness import Ensemble, four_letter_word, unavailable, until
from compat.support.population import populate, shown
from compat.support.sessions import connect
from compat.support.writers import Writers

PARTNERS = ("apache-3.10.0", "apache-3.9.7", "apache-3.8.0")
# More than the 500 proposals that a leader keeps in memory.
FAR_BEHIND = 700
MISMATCHES = re.compile(r"zk_digest_mismatches_count\s+(\d+)")


@pytest.fixture(params=PARTNERS)
def partner(request):
    if reason := unavailable(request.param):
        pytest.fail(reason)
    return request.param


only_newest_partner = pytest.mark.parametrize("partner", PARTNERS[:1], indirect=True)
either_role = pytest.mark.parametrize("ours_leads", [False, True], ids=["ours follows", "ours leads"])


class Mixed(Ensemble):
    """Ours and two partners; `ours` leads or follows as asked, through its id and the order of starting."""

    def __init__(self, kind, partner, directory, ours_leads, **settings):
        kinds = [partner, partner, kind] if ours_leads else [kind, partner, partner]
        super().__init__(kinds, directory, settings)
        self.ours = self[2] if ours_leads else self[0]
        self.partners = [server for server in self if server is not self.ours]
        # On equal history the highest id wins; the quorum forms from the first two.
        self[2].start()
        self[1].start()
        self.wait_serving()
        self[0].start()
        self.wait_serving()
        assert (self.leader() is self.ours) == ours_leads

    @property
    def other_than_leader(self):
        """A learner of the kind that the leader is not, or any learner."""
        leader = self.leader()
        learners = [server for server in self if server is not leader]
        return next((server for server in learners if (server is self.ours) != (leader is self.ours)), learners[0])

    def assert_alike(self, clients):
        """Equal trees on all, equal digests in all logs, and no mismatch counted by any server."""
        self.wait_serving()
        logged = [digests(server.data) for server in self]
        ours = shown(clients, self.ours)
        for server in self.partners:
            if found := differences(ours, shown(clients, server)):
                lost = lost_by_partner(server, logged[self.servers.index(server)], logged)
                assert lost, f"{self.ours} and {server} differ: {found}"
                warnings.warn(f"{server} has lost {[hex(zxid) for zxid in lost]}: {found}")
        for other in logged[1:]:
            common = logged[0].keys() & other.keys()
            assert not [hex(zxid) for zxid in common if logged[0][zxid] != other[zxid]]
        for server in self:
            if server.kind == "apache-3.8.0":
                continue  # after a restart it counts mismatches among servers of Apache alone
            for count in MISMATCHES.findall(four_letter_word(server.client_port, "mntr")):
                assert count == "0", f"{server} counts {count} digest mismatches"


def lost_by_partner(server, own, logged):
    """Transactions that a server of 3.8.0 has lost from amid its own log, and all others have.

    A follower of 3.8.0 applies what is committed before its own log has it, and keeps that tree when it loses
    its leader. The next leader then sends what is behind; a kill takes what the log never got. With 3.9 no such loss is accepted.
    """
    if server.kind != "apache-3.8.0":
        return []
    others = set.intersection(*(set(log) for log in logged if log is not own))
    return sorted(zxid for zxid in others - own.keys() if min(own) < zxid < max(own))


def write(server, root, count):
    """Pipelines `count` creates below a new root through one server."""
    with connect(server, timeout_ms=20000) as client:
        client.call(*rawclient.create(root, b"")).ok()
        for reply in client.call_all([rawclient.create(f"{root}/{n}", b"%d" % n) for n in range(count)]):
            reply.ok()
        client.close()


@pytest.mark.slow(but="oxkeeper-apache-3.10.0-True")
@pytest.mark.parametrize(
    "partner, ours_leads",
    [*((partner, leads) for partner in PARTNERS for leads in (False, True)), ("apache-3.9.5", True)],
    indirect=["partner"],
)
def test_reads_and_writes_go_through_both_kinds(kind, partner, ours_leads, clients, tmp_path):
    group = Mixed(kind, partner, tmp_path, ours_leads)
    staying = [populate(server, number, writes=30) for number, server in enumerate(group)]
    group.assert_alike(clients)
    # A session moves to the other kind, which must compute the same password.
    mover = staying[group.servers.index(group.ours)]
    moved = mover.resume(("127.0.0.1", group.partners[0].client_port), timeout_ms=20000)
    assert moved.session == mover.session
    root = f"/round-{group.servers.index(group.ours)}"
    assert moved.call(*rawclient.delete(f"{root}/ephemeral")).err == rawclient.OK
    moved.call(*rawclient.create(f"{root}/moved", b"", flags=rawclient.EPHEMERAL)).ok()
    moved.close()
    viewer = clients.open(group.ours)
    viewer.sync(root)
    assert viewer.exists(f"{root}/moved") is None
    # Sessions time out whichever kind leads.
    short = connect(group.other_than_leader, timeout_ms=2000)
    short.call(*rawclient.create("/short", b"", flags=rawclient.EPHEMERAL)).ok()
    short.drop()
    until(lambda: viewer.exists("/short") is None, 10, "the ephemeral of a dropped session is gone")
    group.assert_alike(clients)


@pytest.mark.slow
@either_role
def test_the_ensemble_survives_the_kill_of_either_kind(kind, partner, ours_leads, clients, summary, tmp_path):
    group = Mixed(kind, partner, tmp_path, ours_leads)
    with Writers.roaming(group, "/killed") as writers:
        for victim in [group.ours, group.partners[0], group.leader(), group.leader()]:
            victim.kill()
            writers.wait_for_progress(seconds=30)
            victim.start()
            group.wait_serving()
            writers.wait_for_progress(seconds=30)
    clients.close()
    writers.assert_sound(group)
    group.assert_alike(clients)
    led = "led" if ours_leads else "followed"
    gap_ms = writers.longest_gap_s() * 1000
    summary(f"{kind} {led} {partner}: 4 kills, {writers.acknowledged()} writes acknowledged, longest gap {gap_ms:.0f} ms")


@pytest.mark.slow
@only_newest_partner
@either_role
@pytest.mark.parametrize("missed", [50, FAR_BEHIND])
def test_a_member_that_was_away_catches_up(kind, partner, ours_leads, missed, clients, tmp_path):
    """By DIFF from memory, or from the log or a snapshot when it is far behind."""
    group = Mixed(kind, partner, tmp_path, ours_leads)
    member = group.other_than_leader
    write(member, "/before", 20)
    member.kill()
    write(group.leader(), "/while-away", missed)
    member.start()
    group.wait_serving()
    group.assert_alike(clients)
    write(member, "/after", 20)
    group.assert_alike(clients)


@pytest.mark.slow
@only_newest_partner
@either_role
def test_a_wiped_member_is_filled_again(kind, partner, ours_leads, clients, tmp_path):
    """By SNAP, with sessions, ACLs and every node type in it."""
    group = Mixed(kind, partner, tmp_path, ours_leads, snapCount=100)
    member = group.other_than_leader
    staying = populate(member, writes=FAR_BEHIND)
    member.kill()
    member.wipe()
    member.start()
    group.wait_serving()
    group.assert_alike(clients)
    resumed = staying.resume(("127.0.0.1", member.client_port), timeout_ms=20000)
    assert resumed.session == staying.session
    resumed.close()
    group.assert_alike(clients)


@pytest.mark.slow
@only_newest_partner
@either_role
def test_a_leader_that_logged_what_no_other_did_gives_it_up(kind, partner, ours_leads, clients, tmp_path):
    """The old leader's extra proposals are cut off (TRUNC), or kept if it wins again; all end alike."""
    group = Mixed(kind, partner, tmp_path, ours_leads)
    write(group[0], "/before", 20)
    old_leader = group.leader()
    learners = [server for server in group if server is not old_leader]
    lonely = connect(old_leader, timeout_ms=20000)
    for server in learners:
        server.pause()
    requests = [rawclient.create(f"/lonely-{number}", b"") for number in range(10)]
    lonely.send_all(requests)
    time.sleep(0.5)  # time to reach the old leader's log
    old_leader.kill()
    lonely.drop()
    # What waits in their sockets must not be acted on: they start again from disk.
    for server in learners:
        server.kill()
    for server in learners:
        server.start()
    until(group.leader, 30, "the others elect a leader")
    group.wait_serving()
    write(group.leader(), "/after", 20)
    old_leader.start()
    group.wait_serving()
    group.assert_alike(clients)
    viewer = clients.open(old_leader)
    assert viewer.exists("/lonely-9") is None and viewer.exists("/after/19")


@pytest.mark.slow
def test_a_timeout_that_was_raised_under_our_leader_holds_under_the_partner(kind, partner, tmp_path):
    group = Mixed(kind, partner, tmp_path, True, maxSessionTimeout=60_000)
    first = connect(group.ours, timeout_ms=3000)
    first.call(*rawclient.create("/lock", flags=rawclient.EPHEMERAL)).ok()
    with connect(group.partners[0], sync=True, session=first.session, passwd=first.passwd, timeout_ms=60_000) as again:
        again.call(*rawclient.set_data("/lock", b"held")).ok()
    # After a restart of all members, only the log can have the longer timeout.
    for server in group.partners:
        connect(server, sync=True).close()
    group.kill_all()
    for server in group.partners:
        server.start()
    group.wait_serving()
    time.sleep(6)
    with connect(group.leader(), retry=True) as client:
        assert client.call(*rawclient.get_data("/lock")).ok()[0] == b"held"
