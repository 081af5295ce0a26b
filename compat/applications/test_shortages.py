"""Each application must fail over or start while the memory or the disks are full, and must recover."""

import contextlib
import os
import threading
import time
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.retry import KazooRetry

from compat.applications import shortages
from compat.applications.conftest import SETTINGS
from compat.applications.steps import STEP_LIMIT_S, wait_for_writes
from compat.applications.test_solr import OVERSEER, holder, in_sync
from compat.migration.applications import jvm
from compat.migration.applications.hbase import HBase
from compat.migration.applications.kafka import Kafka
from compat.migration.applications.solr import Solr
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.servers import APACHE, connect

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="mounting a tmpfs needs root")
CHILDREN = 500


@pytest.fixture
def group(tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path, SETTINGS)
    with shortages.prepared(group):
        yield group.start()


def test_kafka_elects_a_controller(launch, group, summary):
    kafka = launch(Kafka)
    kafka.create("stage-first")
    for resource in shortages.RESOURCES:
        old = kafka.controller()
        outcome = shortages.survive(group, resource, old.end, lambda old=old: kafka.controller() not in (None, old))
        summary(f"Kafka's controller, {resource}: {outcome}")
        wait_for_writes(kafka.load)
        old.start()
        kafka.wait_registered(old)
        harness.until(kafka.in_sync, STEP_LIMIT_S, "all replicas are in sync")
        kafka.create(f"stage-after-{resource}")
    assert kafka.end()[1] == []


def has_ended(process):
    return process.process.poll() is not None


def test_hbase_gets_a_master_with_full_memory(launch, group, summary):
    hbase = launch(HBase)
    hbase.load.ask("table first")
    backup_session = hbase.registered[hbase.backup_master]
    outcome = shortages.survive(
        group, "memory", lambda: hbase.kill(hbase.master), lambda: hbase.owner("master") == backup_session
    )
    summary(f"HBase's master, memory: {outcome}")
    hbase.load.ask("table afterwards")
    wait_for_writes(hbase.load)
    assert hbase.end()[1] == []


def test_hbase_needs_a_restart_after_full_disks(launch, group, summary):
    hbase = launch(HBase)
    hbase.load.ask("table first")
    with shortages.full_disks(group):
        hbase.kill(hbase.master)
        time.sleep(shortages.SHORTAGE_S)
    ended = [server for server in hbase.registered if has_ended(server)]
    summary(f"HBase, disk: {[server.name for server in ended]} must be restarted")
    for server in ended:
        server.end()
        server.start()
    harness.until(lambda: hbase.owner("master"), STEP_LIMIT_S, "there is a master")
    hbase.load.ask("table afterwards")
    wait_for_writes(hbase.load)
    assert hbase.end()[0]["lost"] == "0"


class TestApacheZooKeeper:
    @pytest.fixture
    def group(self, tmp_path):
        return harness.Ensemble([APACHE] * 3, tmp_path, SETTINGS).start(STEP_LIMIT_S)

    def test_hbase_also_needs_a_restart_after_an_equally_long_outage(self, launch, group, summary):
        hbase = launch(HBase)
        hbase.load.ask("table first")
        group.kill_all()
        hbase.kill(hbase.master)
        time.sleep(shortages.SHORTAGE_S)
        group.start(STEP_LIMIT_S)
        ended = harness.until(
            lambda: [it.name for it in hbase.registered if has_ended(it)], shortages.RECOVERY_S, "a server aborts"
        )
        summary(f"HBase, an outage of Apache ZooKeeper: {ended} must be restarted")


def test_solr_elects_an_overseer(launch, group, summary):
    solr = launch(Solr)
    solr.load.ask("collection first")
    for resource in shortages.RESOURCES:
        old = holder(solr, OVERSEER)
        outcome = shortages.survive(group, resource, old.end, lambda old=old: holder(solr, OVERSEER) not in (None, old))
        summary(f"Solr's overseer, {resource}: {outcome}")
        wait_for_writes(solr.load)
        old.start()
        solr.registered = harness.until(solr.sessions, STEP_LIMIT_S, f"{old.name} is live again")
        harness.until(lambda: in_sync(solr), STEP_LIMIT_S, f"the replicas of {old.name} recover")
        solr.load.ask(f"collection after-{resource}")
    wait_for_writes(solr.load)
    assert solr.end()[1] == []


def create_tree(group):
    with connect(group.leader()) as client:
        paths = ["/tree", *(f"/tree/{number}" for number in range(CHILDREN))]
        assert not any(reply.err for reply in client.call_all([wire.create(path, b"data") for path in paths]))


@pytest.mark.parametrize("resource", shortages.RESOURCES)
def test_curators_recipes_start(group, tmp_path, summary, resource):
    create_tree(group)
    source = Path(__file__).with_name("RecipesStart.java")
    words = ["-cp", jvm.install("curator"), str(source), group.hosts, str(CHILDREN)]
    program = jvm.Jvm(tmp_path, "recipes", words).start()

    def waiting():
        return program.ask("state")

    try:
        waiting()
        outcome = shortages.survive(
            group, resource, lambda: program.ask("start /app"), lambda: waiting() == "none", waiting
        )
    finally:
        program.end()
    summary(f"Curator's recipes, {resource}: {outcome}")


@pytest.mark.parametrize("resource", shortages.RESOURCES)
def test_kazoos_recipes_start(group, summary, resource):
    create_tree(group)
    stopping, working = threading.Event(), set()

    def lead():
        working.add("Election")
        stopping.wait()

    def note_children(names):
        if len(names) == CHILDREN:
            working.add("ChildrenWatch")

    recipes = {
        "Lock": lambda client: client.Lock("/app/lock").acquire(),
        "Semaphore": lambda client: client.Semaphore("/app/semaphore").acquire(),
        "Party": lambda client: client.Party("/app/party").join(),
        "Election": lambda client: client.Election("/app/election").run(lead),
        "ChildrenWatch": lambda client: client.ChildrenWatch("/tree", note_children),
    }

    def run(client, name):
        recipes[name](client)
        if name not in ("Election", "ChildrenWatch"):
            working.add(name)

    def waiting():
        return " ".join(sorted(recipes.keys() - working))

    def start_all():
        for name in recipes:
            # By default, kazoo gives up a command after one lost connection, also in an election of the servers.
            retry = KazooRetry(max_tries=-1, max_delay=5)
            client = KazooClient(group.hosts, connection_retry=retry, command_retry=retry.copy())
            stack.callback(client.close)
            stack.callback(client.stop)
            client.start(STEP_LIMIT_S)
            threading.Thread(target=run, args=(client, name), daemon=True).start()

    with contextlib.ExitStack() as stack:
        try:
            outcome = shortages.survive(group, resource, start_all, lambda: not waiting(), waiting)
        finally:
            stopping.set()
    summary(f"kazoo's recipes, {resource}: {outcome}")
