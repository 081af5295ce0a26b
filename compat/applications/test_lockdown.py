"""docs/lockdown.md, followed on running applications. Each is restarted to get its login, but not to be protected."""

import signal

import pytest

from compat.applications.conftest import SETTINGS
from compat.applications.lockdown import SUPER_SETTINGS, Lockdown, sasl_settings
from compat.applications.steps import STEP_LIMIT_S, kill_leader, wait_for_writes
from compat.applications.test_solr import in_sync
from compat.migration.applications import jvm
from compat.migration.applications.curator import Curator
from compat.migration.applications.hbase import HBase
from compat.migration.applications.kafka import Kafka
from compat.migration.applications.solr import Solr
from compat.support.harness import Ensemble, until


@pytest.fixture
def group(tmp_path):
    """An open ensemble that has a super user and a SASL user."""
    settings = SETTINGS | SUPER_SETTINGS | sasl_settings(tmp_path / "jaas.conf")
    return Ensemble(["oxkeeper"] * 3, tmp_path, settings).start()


def restart_broker(kafka, broker):
    until(kafka.in_sync, STEP_LIMIT_S, "all replicas are in sync")
    broker.end(signal.SIGTERM)
    until(lambda: not kafka.session(broker), STEP_LIMIT_S, f"the session of {broker.name} ends")
    kafka.wait_registered(broker.start())
    # A new topic needs both brokers, and Kafka knows a broker only some time after its registration.
    until(kafka.in_sync, STEP_LIMIT_S, f"the replicas of {broker.name} are in sync")


def test_kafka(launch, group, clients, tmp_path):
    kafka, guide = launch(Kafka), Lockdown(group, clients, "/kafka")
    guide.promote(kafka.viewer)
    kafka.create("stage-open")
    wait_for_writes(kafka.load)
    assert guide.identities() == {"none"}
    # Producers and consumers talk only to the brokers, so they need no login.
    for broker in kafka.brokers:
        guide.add_login(broker)
        restart_broker(kafka, broker)

    guide.protect()
    kafka.create("stage-protected")
    kill_leader(group, kafka.load, "topic stage-after-election")
    kafka.check_sessions()
    guide.verify()

    # With this setting, the brokers send an ACL of their own, which lets everybody read.
    for broker in kafka.brokers:
        with (tmp_path / f"{broker.name}.properties").open("a") as settings:
            settings.write("zookeeper.set.acl=true\n")
        restart_broker(kafka, broker)
    kafka.create("stage-own-acl")
    wait_for_writes(kafka.load)
    assert guide.open_znodes() == []
    readable = guide.readable_znodes()
    assert {"/kafka/brokers/topics/stage-own-acl", "/kafka/brokers/ids/0", "/kafka/controller"} <= readable
    assert "/kafka/brokers/topics/stage-open" not in readable
    assert kafka.end()[1] == []


def restart_node(solr, node):
    until(lambda: in_sync(solr), STEP_LIMIT_S, "all replicas are in sync")
    node.end()
    until(lambda: not solr.sessions(), STEP_LIMIT_S, f"the session of {node.name} ends")
    node.start()
    solr.registered = until(solr.sessions, STEP_LIMIT_S, f"{node.name} is live again")
    until(lambda: in_sync(solr), STEP_LIMIT_S, f"the replicas of {node.name} recover")


def assert_client_needs_login(client, request):
    """Starts the client without a login, and checks that the ensemble refuses it."""
    client.start().process.stdin.write(f"{request}\n".encode())
    client.process.stdin.flush()
    until(lambda: "NoAuth" in client.text(), STEP_LIMIT_S, "the client is refused")
    client.end()


def test_solr(launch, group, clients, tmp_path):
    solr, guide = launch(Solr), Lockdown(group, clients, "/solr")
    guide.promote(solr.viewer)
    solr.load.ask("collection open")
    wait_for_writes(solr.load)
    assert guide.identities() == {"none"}
    for node in solr.nodes:
        guide.add_login(node)
        restart_node(solr, node)
    assert solr.end()[1] == []
    solr.load.end()
    without_login = list(solr.load.command)
    guide.add_login(solr.load)
    solr.load.start().ask("collection with-login")

    guide.protect()
    solr.load.ask("collection protected")
    kill_leader(group, solr.load, "collection after-election")
    guide.verify()
    assert solr.end()[1] == []
    solr.load.end()
    solr.load.command = without_login
    assert_client_needs_login(solr.load, "collection refused")

    # This provider sends an ACL of its own, which lets everybody read.
    node, settings = solr.nodes[0], tmp_path / "node-0/solr.xml"
    provider = '<str name="zkACLProvider">org.apache.solr.common.cloud.SaslZkACLProvider</str>'
    settings.write_text(settings.read_text().replace("</solrcloud>", f"{provider}</solrcloud>"))
    node.command.insert(1, "-Dsolr.authorization.superuser=app")
    restart_node(solr, node)
    assert guide.open_znodes() == []
    readable = guide.readable_znodes()
    assert f"/solr/live_nodes/127.0.0.1:{node.port}_solr" in readable
    assert "/solr/collections/open/state.json" not in readable


def restart_server(hbase, server, znode):
    session = hbase.registered[server]
    hbase.kill(server)
    until(lambda: session not in hbase.sessions(), STEP_LIMIT_S, f"the session of {server.name} ends")
    until(lambda: hbase.owner("master"), STEP_LIMIT_S, "a master is active")
    hbase.wait_registered(server.start(), f"{znode}/localhost,{server.port},")


def test_hbase(launch, group, clients):
    hbase, guide = launch(HBase), Lockdown(group, clients, "/hbase")
    guide.promote(hbase.viewer)
    hbase.load.ask("table open")
    wait_for_writes(hbase.load)
    assert guide.identities() == {"none"}
    for server in (hbase.backup_master, hbase.master, *hbase.region_servers):
        guide.add_login(server)
        restart_server(hbase, server, "rs" if server in hbase.region_servers else "backup-masters")
        wait_for_writes(hbase.load)
    assert hbase.end()[1] == []
    hbase.load.end()
    without_login = list(hbase.load.command)
    guide.add_login(hbase.load)
    hbase.load.start().ask("table with-login")

    guide.protect()
    hbase.load.ask("table protected")
    kill_leader(group, hbase.load, "table after-election")
    assert hbase.sessions() == set(hbase.registered.values())
    # A master that becomes active checks the ACLs of its znodes, but without Kerberos it leaves them alone.
    restart_server(hbase, hbase.backup_master, "backup-masters")
    hbase.load.ask("table after-failover")
    guide.verify()
    assert hbase.end()[1] == []
    hbase.load.end()
    hbase.load.command = without_login
    assert_client_needs_login(hbase.load, "table refused")


def wait_for_recipes(curator):
    """Waits until each recipe has made further progress."""

    def counts():
        figures = dict(pair.split("=") for pair in curator.load.ask("figures").split("; "))
        return [int(figures[name].split()[0]) for name in ("locks", "leaderships", "increments", "writes")]

    wanted = [count + 20 for count in counts()]
    until(lambda: all(now >= goal for now, goal in zip(counts(), wanted, strict=True)), STEP_LIMIT_S, "recipes work")


def test_curator(group, clients, tmp_path):
    guide, curator = Lockdown(group, clients, "/recipes"), Curator(tmp_path, jvm.install("curator"), group)
    guide.admin.create(guide.root)
    curator.load.command[-1] += guide.root
    try:
        curator.start()
        wait_for_recipes(curator)
        assert guide.identities() == {"none"}
        assert curator.end()[1] == []
        curator.load.end()
        until(lambda: not guide.identities(), STEP_LIMIT_S, "the sessions of the first run end")
        # The program creates these two at each start.
        for name in ("fence", "tree"):
            guide.admin.delete(f"{guide.root}/{name}", recursive=True)
        guide.add_login(curator.load)
        curator.start()
        wait_for_recipes(curator)

        guide.protect()
        wait_for_recipes(curator)
        leader = group.leader()
        leader.kill()
        group.wait_serving()
        wait_for_recipes(curator)
        leader.start()
        group.wait_serving()
        guide.verify()
        assert curator.end()[1] == []
    finally:
        curator.load.end()
