"""Replaces the previous release's operator by this one, and goes back, while clients write and connect."""

import contextlib
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from deploy.operator.harness import Cluster, Journal, Operator, figures, holds, image, say, wait


@contextlib.contextmanager
def connecting(namespace, client):
    """Fails if a new connection through the Service fails, or if any Service lacks a member even for a moment."""
    stopped, results, counts = threading.Event(), [], []

    def connect():
        command = ["oxkeeper", "ready", "--connect=zk-cs:2181", "--timeout=20s"]
        while not stopped.wait(0.2):
            results.append(namespace.exec(client, *command, check=False))

    def count(line):
        event = json.loads(line)
        if event["type"] == "ERROR":
            # This is no slice. The watch is opened again, and then reports the present slices.
            return say(f"the watch has ended: {line}")
        endpoints = [] if event["type"] == "DELETED" else event["object"].get("endpoints") or []
        counts.append(sum(one["conditions"]["ready"] for one in endpoints))

    stop_watch = namespace.api.follow(lambda: f"{namespace.path('EndpointSlice')}?watch=true", count)
    with ThreadPoolExecutor() as pool:
        work = pool.submit(connect)
        try:
            yield
        finally:
            stopped.set()
            stop_watch()
        work.result()
    failures = [done.stdout + done.stderr for done in results if done.returncode]
    figures(connections=len(results), failed_connections=len(failures), fewest_endpoints=min(counts))
    assert results and not failures and set(counts) == {3}


@pytest.mark.needs("OXKEEPER_PREVIOUS_OPERATOR_IMAGE", "OXKEEPER_PREVIOUS_IMAGE")
def test_an_operator_upgrade_and_its_reversal_disturb_nobody(namespace):
    def has_reconciled():
        return any('health="Healthy"' in operator.metrics(pod) for pod in operator.pods())

    operator = Operator(namespace)
    operator.install(image=image("OXKEEPER_PREVIOUS_OPERATOR_IMAGE"))
    cluster = Cluster(namespace).create(image=image("OXKEEPER_PREVIOUS_IMAGE"), podLabels={"team": "a"})
    cluster.wait_healthy()
    journal, before = Journal(namespace).start(), cluster.processes()

    with connecting(namespace, journal.pod):
        for variable in ["OXKEEPER_OPERATOR_IMAGE", "OXKEEPER_PREVIOUS_OPERATOR_IMAGE"]:
            operator.install(image=image(variable))
            wait("this operator finds the cluster healthy", has_reconciled)
            holds("no member restarts", lambda: cluster.processes() == before)
            if variable == "OXKEEPER_OPERATOR_IMAGE":
                cluster.wait_condition("Ready", "True")
                assert namespace.get("Service", "zk-cs")["spec"]["selector"]["app.kubernetes.io/name"] == "oxkeeper"
    assert journal.finish().expired_sessions == 0
