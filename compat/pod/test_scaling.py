"""A set of pods that grows and shrinks while it serves: docs/kubernetes/production.md, "More or fewer members"."""

import secrets
import threading
import time

import pytest

COMMAND = ["start-zookeeper", "--servers=3", "--reconfig=true", "--data_dir=/var/lib/zookeeper/data"]


@pytest.fixture
def stateful_set(node, images):
    """Pods of a set as they are asked for; a claim of a pod that is scaled away stays."""
    made = {}
    environment = {"ZK_SUPER_PASSWORD": secrets.token_hex(8)}

    def pod(ordinal):
        if ordinal not in made:
            more = {"read_only": True, "empty_dirs": ("/opt/zookeeper/conf", "/tmp"), "env": environment}
            made[ordinal] = node.pod(f"zk-{ordinal}", images["production"], command=COMMAND, **more).place()
        return made[ordinal]

    yield pod
    for each in made.values():
        each.delete()


class Writer(threading.Thread):
    """Creates znodes one after the other through the shell of one pod, and remembers when each was acknowledged."""

    def __init__(self, pod):
        super().__init__(daemon=True)
        self.pod, self.acknowledged, self.refused, self.stopping = pod, [], [], threading.Event()

    def run(self):
        while not self.stopping.is_set():
            name = f"/written-{len(self.acknowledged) + len(self.refused)}"
            done = self.pod.exec("oxkeeper", "shell", "create", name, "x").returncode == 0
            (self.acknowledged if done else self.refused).append((name, time.monotonic()))

    def gap_s(self):
        times = [at for _, at in self.acknowledged]
        return max(later - earlier for earlier, later in zip(times, times[1:]))


@pytest.mark.limit(180)
def test_three_pods_become_five_and_three_again_under_load(stateful_set, summary):
    three = [stateful_set(ordinal).start() for ordinal in range(3)]
    for pod in three:
        pod.wait_serves()
    writer = Writer(three[0])
    writer.start()
    # kubectl scale sts zk --replicas=5, and one command more.
    joiners = [stateful_set(ordinal).start() for ordinal in (3, 4)]
    assert "5 of 5 participants serve: any two of them may fail." in three[0].says("oxkeeper", "members", "scale", "5")
    # Who restarts knows the five, not the three of its flags.
    assert joiners[0].terminate() == 143
    joiners[0].start().wait_serves()
    assert "5 of 5" in joiners[0].says("oxkeeper", "members")
    # And down: one command, and kubectl scale sts zk --replicas=3.
    assert "3 of 3 participants serve" in three[0].says("oxkeeper", "members", "scale", "3")
    for pod in joiners:
        assert pod.terminate() == 143
    writer.stopping.set()
    writer.join(20)
    there = three[1].says("oxkeeper", "shell", "ls", "/")
    assert not writer.refused and all(name[1:] in there for name, _ in writer.acknowledged)
    summary(f"3 -> 5 -> 3 pods: {len(writer.acknowledged)} writes, 0 lost, longest gap {1000 * writer.gap_s():.0f} ms")
    # A claim that was kept is that of a joiner again.
    joiners[0].start()
    assert "4 of 4 participants serve" in three[0].says("oxkeeper", "members", "scale", "4")


@pytest.mark.limit(120)
def test_all_pods_deleted_at_once_come_back_as_the_members_that_they_were(stateful_set):
    four = [stateful_set(ordinal).start() for ordinal in range(4)]
    for pod in four:
        pod.wait_serves()
    assert "4 of 4" in four[0].says("oxkeeper", "members", "scale", "4")
    four[0].says("oxkeeper", "shell", "create", "/kept", "x")
    for pod in four:
        pod.kill()
    for pod in four:
        pod.start()
    for pod in four:
        pod.wait_serves()
    assert "4 of 4 participants serve" in four[3].says("oxkeeper", "members")
    assert "kept" in four[3].says("oxkeeper", "shell", "ls", "/")
