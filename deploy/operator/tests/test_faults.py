"""Random faults while the spec keeps changing. It stops nodes, so it needs nodes of its own: see the README."""

import os
import random
import shlex
import threading
import time
from collections import Counter

import pytest

from deploy.harness.api import run
from deploy.operator.harness import Cluster, Journal, figures, image, say, wait

MINUTES = float(os.environ.get("OXKEEPER_FAULT_MINUTES", "60"))
#: The label and the taint of the nodes that this test may drain and stop.
NODE_LABEL = "oxkeeper.internal/faults"
JAAS = """
QuorumServer { org.apache.zookeeper.server.auth.DigestLoginModule required user_member="test"; };
QuorumLearner { org.apache.zookeeper.server.auth.DigestLoginModule required username="member" password="test"; };
"""


class Ensembles(threading.Thread):
    """Keeps asking all servers. They store their ensemble id, so a second ensemble stays visible after it ends."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.cluster, self.stopped = cluster, threading.Event()
        self.ids, self.leaders, self.samples = set(), {}, 0

    def run(self):
        while not self.stopped.wait(2):
            for pod, report in self.cluster.reports().items():
                self.samples += 1
                self.ids.update(member["ensemble_id"] for member in [report, *report["foreign_members"]])
                self.ids.discard(None)
                # Until it has a quorum, a newly elected leader reports the epoch of its predecessor.
                if report["mode"] == "leader" and report["in_quorum"]:
                    self.leaders.setdefault(report["epoch"], set()).add(pod)

    def check(self):
        assert self.is_alive(), "the servers are no longer watched"
        assert len(self.ids) == 1, f"there is more than one ensemble: {self.ids}"
        assert all(len(pods) == 1 for pods in self.leaders.copy().values()), f"an epoch has two leaders: {self.leaders}"


class Campaign:
    """The faults and the edits. Neither waits until the cluster has recovered from the one before."""

    def __init__(self, operator, cluster, seed):
        self.operator, self.cluster, self.random = operator, cluster, random.Random(seed)
        self.counts = Counter()
        self.size_gi = 1
        self.has_bad_image = False

    def fault(self):
        faults = [self.delete_pods, self.drain, self.lose_volume, self.kill_operator, self.stop_node, self.cut_node]
        fault = self.random.choices(faults, weights=[6, 3, 4, 4, 2, 1])[0]
        pods = {name: pod["spec"].get("nodeName") for name, pod in self.cluster.pods().items()}
        if scheduled := sorted((pod, node) for pod, node in pods.items() if node):
            pod, node = self.random.choice(scheduled)
            say(f"fault: {fault.__name__}, with {pod} on {node}")
            if fault(pod, node) is not False:
                self.counts[fault.__name__] += 1

    def delete_pods(self, pod, _):
        for name in self.cluster.pods() if self.random.random() < 0.15 else [pod]:
            self.cluster.namespace.delete("Pod", name, gracePeriodSeconds=self.random.choice([1, 30]))

    def drain(self, _, node):
        # The disruption budget may refuse the drain until its time is up.
        flags = ["--ignore-daemonsets", "--delete-emptydir-data", "--timeout=30s"]
        try:
            self.counts["completed_drains"] += run("kubectl", "drain", node, *flags, check=False).returncode == 0
        finally:
            run("kubectl", "uncordon", node)

    def lose_volume(self, pod, _):
        # Losing a second volume before the first is replaced can lose writes in any ZooKeeper ensemble.
        reports = self.cluster.reports()
        voters = {f"zk-{voter - 1}" for report in reports.values() for voter in report["voters"]}
        if not voters or not all(reports.get(voter, {}).get("ensemble_id") for voter in voters - {pod}):
            return False
        return self.cluster.lose_volumes(pod)

    def kill_operator(self, *_):
        self.operator.kill()

    def stop_node(self, _, node):
        self.interrupt(node, "stop", "start")

    def cut_node(self, _, node):
        self.interrupt(node, "cut", "heal")

    def interrupt(self, node, begin, end):
        command = shlex.split(os.environ["OXKEEPER_NODE_FAULT"])
        run(*command, begin, node)
        try:
            time.sleep(self.random.uniform(10, 70))
        finally:
            run(*command, end, node)

    def edit(self):
        kinds = ["replicas", "setting", "sasl", "size", "image"]
        kind = "image" if self.has_bad_image else self.random.choices(kinds, weights=[8, 2, 1, 2, 1])[0]
        self.counts[f"edit_{kind}"] += 1
        if kind == "replicas":
            current = self.cluster.get()["spec"]["replicas"]
            self.cluster.patch(replicas=self.random.choice([count for count in (3, 4, 5) if count != current]))
        elif kind == "setting":
            self.cluster.patch(server={"maxClientCnxns": 100 + self.counts.total()})
        elif kind == "sasl":
            self.cluster.patch(sasl={"quorum": self.random.choice(["accept", "login", "required"])})
        elif kind == "size":
            self.size_gi += 1
            self.cluster.patch(storage={"data": {"size": f"{self.size_gi}Gi"}})
        else:
            self.has_bad_image = not self.has_bad_image
            missing = {"tag": "missing", "pullPolicy": "Never"}
            self.cluster.patch(image=missing if self.has_bad_image else {**image(), "pullPolicy": "IfNotPresent"})


@pytest.mark.needs("OXKEEPER_NODE_FAULT")
@pytest.mark.limit(int(MINUTES * 60) + 1800)
@pytest.mark.values(replicas=2)
def test_random_faults_lose_no_write_and_never_split_the_ensemble(operator):
    seed = int(os.environ.get("OXKEEPER_FAULT_SEED", time.time()))
    say(f"the seed is {seed}")
    operator.namespace.secret("jaas", {"jaas.conf": JAAS})
    cluster = Cluster(operator.namespace).create(
        nodeSelector={NODE_LABEL: "true"},
        tolerations=[{"key": NODE_LABEL, "operator": "Exists"}],
        sasl={"jaasSecret": "jaas", "quorum": "accept"},
    )
    cluster.wait_healthy()
    campaign, ensembles = Campaign(operator, cluster, seed), Ensembles(cluster)
    ensembles.start()
    wait("the servers report their ensemble", lambda: ensembles.ids)
    actions = {}

    with Journal(cluster.namespace):
        end = time.monotonic() + MINUTES * 60
        while time.monotonic() < end or campaign.has_bad_image:
            if campaign.has_bad_image or campaign.random.random() < 0.6:
                campaign.edit()
            time.sleep(campaign.random.uniform(0, 15))
            campaign.fault()
            time.sleep(campaign.random.uniform(0, 10 if campaign.has_bad_image else 50))
            cluster.status()
            ensembles.check()
            # Events expire after an hour.
            actions.update({event["metadata"]["name"]: event["reason"] for event in cluster.events()})

        began = time.monotonic()
        cluster.wait_healthy(limit=1200)
        cluster.wait_one_ensemble(cluster.get()["spec"]["replicas"])
        ensembles.check()
        ensembles.stopped.set()
        figures(minutes=MINUTES, seed=seed, **campaign.counts)
        figures(**Counter(actions.values()))
        figures(samples=ensembles.samples, epochs=len(ensembles.leaders), converged_s=round(time.monotonic() - began))
        assert not any(report["digest_mismatches"] for report in cluster.reports().values())
