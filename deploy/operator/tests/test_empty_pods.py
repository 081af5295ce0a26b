"""Pods that lose their volumes never start a second ensemble. OXKEEPER_EMPTY_POD_RUNS sets the number of runs."""

import contextlib
import os
import re

import pytest

from deploy.operator.harness import figures, holds, say, wait
from deploy.operator.harness.faults import held_down

RUNS = int(os.environ.get("OXKEEPER_EMPTY_POD_RUNS", "50"))
# The emptied pods are a majority of the first three members, but a minority of five.
EMPTIED, OTHERS = ("zk-0", "zk-1"), ("zk-2", "zk-3", "zk-4")
# This is longer than the time for which empty pods wait for absent ones at a first start.
GRACE_S = 12


def others_running(cluster):
    cluster.lose_volumes(*EMPTIED)


def others_deleted(cluster):
    old = {pod["metadata"]["uid"] for pod in cluster.pods().values()}
    for pod in OTHERS:
        cluster.namespace.delete("Pod", pod, gracePeriodSeconds=1)
    cluster.lose_volumes(*EMPTIED)
    wait("the old pods are gone", lambda: all(pod["metadata"]["uid"] not in old for pod in cluster.pods().values()))


def others_pending(cluster):
    """Pending pods have no DNS records, so the emptied pods find only each other."""
    with contextlib.ExitStack() as held:
        for pod in OTHERS:
            held.enter_context(held_down(cluster, pod))
        cluster.lose_volumes(*EMPTIED)
        wait("the emptied pods answer", lambda: cluster.reports().keys() == set(EMPTIED))
        holds("no server has an epoch", lambda: not any(one["epoch"] for one in cluster.reports().values()), GRACE_S)
        for pod in EMPTIED:
            assert "the members file records ensemble" in cluster.namespace.logs(pod)
    # A busy scheduler can miss that a pod fits again, and then retries only after five minutes.
    for name, pod in cluster.pods().items():
        if "nodeName" not in pod["spec"]:
            cluster.namespace.delete("Pod", name, gracePeriodSeconds=1)


ROUND = (others_pending, *(others_running, others_deleted) * 2)


@pytest.mark.spec(resources={"requests": {"cpu": "200m"}})
@pytest.mark.limit(900 + 180 * RUNS)
def test_emptied_first_members_never_start_a_second_ensemble_after_growth(operator, cluster, journal):
    ensemble = cluster.wait_one_ensemble(3)["ensemble_id"]
    cluster.patch(replicas=5)
    cluster.wait_healthy()
    for run in range(RUNS):
        rounds, step = divmod(run, len(ROUND))
        if rounds % 2:
            operator.stop()
        else:
            operator.start()
        say(f"run {run + 1} of {RUNS}: {ROUND[step].__name__}")
        ROUND[step](cluster)
        assert cluster.wait_one_ensemble(5)["ensemble_id"] == ensemble
        # The logs would also show an ensemble that existed only between two polls.
        for pod in EMPTIED:
            log = cluster.namespace.logs(pod)
            assert "a new ensemble may form" not in log
            assert set(re.findall(r"The ensemble id is (\w+)", log)) == {ensemble}
        journal.wait_writing()
    operator.start()
    cluster.wait_healthy()
    assert cluster.status()["ensembleId"] == ensemble
    figures(runs=RUNS)
