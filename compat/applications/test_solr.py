"""Two SolrCloud nodes that each have a replica of every collection, with a client that indexes throughout."""

import json
from contextlib import closing
from http.client import HTTPConnection

from kazoo.exceptions import NoNodeError

from compat.applications.steps import STEP_LIMIT_S, assert_listens_on_loopback, kill_leader, wait_for_writes
from compat.migration.applications.migration import unlike
from compat.migration.applications.solr import ROOT, Solr
from compat.support.harness import until

OVERSEER = "overseer_elect/leader"
SHARD_LEADER = "collections/first/leaders/shard1/leader"


def read(solr, path):
    return solr.viewer.retry(solr.viewer.get, f"{ROOT}/{path}")[0].decode()


def holder(solr, role):
    """The node that is named in the znode `role`, or None during an election."""
    try:
        text = read(solr, role)
    except NoNodeError:
        return None
    return next(node for node in solr.nodes if f":{node.port}_solr" in text)


def collections(solr):
    return solr.viewer.retry(solr.viewer.get_children, f"{ROOT}/collections")


def in_sync(solr):
    """Whether all replicas are active and have their leader's term. The state of a killed replica stays "active"."""
    for name in collections(solr):
        replicas = json.loads(read(solr, f"collections/{name}/state.json"))[name]["shards"]["shard1"]["replicas"]
        terms = json.loads(read(solr, f"collections/{name}/terms/shard1"))
        if len(set(terms.values())) > 1 or any(replica["state"] != "active" for replica in replicas.values()):
            return False
    return True


def documents(solr, node):
    """The ids of the documents in this node's own replicas."""
    ids = set()
    with closing(HTTPConnection("127.0.0.1", node.port, timeout=STEP_LIMIT_S)) as connection:
        for name in collections(solr):
            connection.request("GET", f"/solr/{name}/select?q=*:*&rows=1000000&distrib=false")
            ids.update(document["id"] for document in json.load(connection.getresponse())["response"]["docs"])
    return ids


def fail_over(solr, role):
    """Kills the node that has this role, and restarts it after the other node has accepted documents alone."""
    killed = holder(solr, role)
    (survivor,) = set(solr.nodes) - {killed}
    sessions = solr.sessions()
    killed.end()
    until(lambda: holder(solr, role) is survivor, STEP_LIMIT_S, f"{survivor.name} takes over {role}")
    wait_for_writes(solr.load)
    killed.start()
    solr.registered = until(solr.sessions, STEP_LIMIT_S, f"{killed.name} is live again")
    assert sessions[solr.nodes.index(survivor)] in solr.registered
    until(lambda: in_sync(solr), STEP_LIMIT_S, f"the replicas of {killed.name} recover")


def test_no_document_is_lost_when_the_leader_the_overseer_and_a_shard_leader_are_killed(launch, group, summary):
    solr = launch(Solr)
    solr.load.ask("collection first")
    wait_for_writes(solr.load)
    assert_listens_on_loopback(solr.processes)

    kill_leader(group, solr.load, "collection after-election")
    assert solr.sessions() == solr.registered

    fail_over(solr, OVERSEER)
    fail_over(solr, SHARD_LEADER)
    solr.load.ask("collection after-failover")
    wait_for_writes(solr.load)

    figures, problems = solr.end()
    assert problems == []
    first, second = (documents(solr, node) for node in solr.nodes)
    assert first == second
    assert len(first) == int(figures["added"])
    assert unlike(group) == []
    summary(f"Solr: {figures}")
