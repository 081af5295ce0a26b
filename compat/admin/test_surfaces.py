"""What monitoring reads is all there, with the names and types of Apache ZooKeeper 3.9.5."""

import json
import re

import pytest
from kazoo.client import KazooClient

from compat.admin.servers import ask, ensemble, single
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.sessions import connect

APACHE = "apache-3.9.5"
COMMANDS = """configuration connection_stat_reset connections dirs dump environment get_trace_mask hash is_read_only
    last_snapshot leader observer_connection_stat_reset observers ruok set_trace_mask server_stats stat_reset stats
    voting_view watches watches_by_path watch_summary zabstate nosuch""".split()
#: The fields that only Oxkeeper has. They follow those of Apache ZooKeeper.
ADDITIONS = {"zabstate": ["members", "vote", "reachable"]}
#: Objects whose keys are data.
KEYED = ("_paths", "_ids", "current_config")


def use(hosts):
    """Some of everything."""
    client = KazooClient(hosts=hosts)
    client.start()
    client.create("/zookeeper/quota/q/zookeeper_limits", b"count=9,bytes=9", makepath=True)
    client.create("/zookeeper/quota/q/zookeeper_stats", b"count=0,bytes=0")
    client.create("/q/a", b"1", makepath=True)
    client.create("/app", b"1")
    client.create("/app/e", ephemeral=True)
    client.get("/app", watch=lambda event: None)
    return client


def shape(value, path=""):
    """The paths in JSON and the types there."""
    if isinstance(value, dict):
        found = {path: "object"}
        for key, part in value.items():
            found |= shape(part, f"{path}.{'*' if path.endswith(KEYED) else key}")
        return found
    if isinstance(value, list):
        found = {path: "array"}
        for part in value[:1]:
            found |= shape(part, f"{path}[]")
        return found
    return {path: type(value).__name__}


def surfaces(server, prometheus):
    """Names of metrics, and the shapes of the AdminServer's answers, before anything is reset."""
    metrics = {re.sub(r"(?<=_)\d+_(?=ack_latency|learner_)", "ID_", name) for name in server.metrics()}
    if prometheus:
        _, _, text = ask(server, "/metrics", port="metricsProvider.httpPort")
        return set(re.findall(r"^# TYPE (\S+)", text.decode(), re.MULTILINE))
    monitor = json.loads(ask(server, "/commands/monitor")[2])
    shown = {name.removeprefix("zk_") for name in server.metrics()} - set(monitor)
    assert not shown, "monitor tells all that mntr does"
    answers = {command: json.loads(ask(server, f"/commands/{command}")[2]) for command in COMMANDS}
    if server.kind != APACHE:
        for command, added in ADDITIONS.items():
            assert list(answers[command])[-len(added) - 2 :] == [*added, "command", "error"]
            answers[command] = {key: value for key, value in answers[command].items() if key not in added}
    return metrics, {command: (list(answer), shape(answer)) for command, answer in answers.items()}


def by_role(kind, directory, prometheus=False):
    """The same for each role."""
    found = {}
    alone = single(kind, directory / "alone", prometheus=prometheus)
    use(alone.address)
    found["standalone"] = surfaces(alone, prometheus)
    group = ensemble(kind, directory / "group", observers=1, prometheus=prometheus)
    use(group.followers()[0].address)
    for server in (group.leader(), group.followers()[0], group[3]):
        KazooClient(hosts=server.address).start()
        harness.until(lambda: "app" in str(server.metrics()) or server.kind == APACHE, 10, "it has applied all")
        found[server.mode()] = surfaces(server, prometheus)
    harness.end_all()
    return found


def test_mntr_and_the_adminserver_tell_all_that_the_references_do(tmp_path):
    theirs, ours = by_role(APACHE, tmp_path / "apache"), by_role("oxkeeper", tmp_path / "oxkeeper")
    for role, (metrics, answers) in theirs.items():
        assert metrics - ours[role][0] == set(), role
        for command, answer in answers.items():
            assert ours[role][1][command] == answer, (role, command)


@pytest.mark.slow
def test_the_metrics_port_has_all_families_of_the_references(tmp_path):
    if not list((harness.CACHE / "zookeeper-3.9.5").glob("zookeeper-prometheus-metrics-*.jar")):
        pytest.fail("the metrics provider is missing; `cargo xtask install` brings it")
    theirs = by_role(APACHE, tmp_path / "apache", prometheus=True)
    ours = by_role("oxkeeper", tmp_path / "oxkeeper", prometheus=True)
    for role, families in theirs.items():
        assert families - ours[role] == set(), role


def test_memory_and_queues_tell_of_a_client_that_does_not_read(tmp_path):
    server = single("oxkeeper", tmp_path)
    client = connect(server)
    client.call(*wire.create("/large", bytes(900_000)))
    read = wire.Out().string("/large").bool(False).bytes()
    client.send_all([(wire.GET_DATA, read)] * 40)

    def held():
        return int(server.metrics()["zk_clients_memory_bytes"]) > 1_000_000

    harness.until(held, 10, "its answers wait")
    client.drop()
    harness.until(lambda: not held(), 10, "its answers are gone")
    metrics = server.metrics()
    assert metrics["zk_clients_queue_bytes"] == "0"
    assert int(metrics["zk_clients_queue_limit_bytes"]) > 1 << 20
