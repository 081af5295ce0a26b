"""Pods as the operator runs them, with a members file and a changing `--servers`: docs/spec/kubernetes.md 8.7."""

import json
import shutil

import pytest

from compat.pod.test_empty_pods import assert_data_kept, assert_waiting
from compat.support.harness import until

VOLUME = "/var/lib/zookeeper"

pytestmark = [pytest.mark.slow, pytest.mark.limit(300)]


class Cluster:
    """Five pods, of which only the running ones have a DNS record. They share the directory /shared."""

    def __init__(self, node, image, shared):
        self.shared, self.voters, self.flags = shared, 0, ["--reconfig=true"]
        self.env = {"ZK_SUPER_PASSWORD": "secret", "OXKEEPER_MEMBERS_FILE": "/shared/members.json"}
        self.pods = [node.pod(f"zk-{ordinal}", image, env=self.env).place(published=False) for ordinal in range(5)]
        shared.chmod(0o777)
        for pod in self.pods:
            pod.volumes["/shared"] = shared

    @property
    def members(self):
        return self.pods[: self.voters]

    def record(self, **keys):
        (self.shared / "new").write_text(json.dumps({"format": 1, "members": self.voters, **keys}))
        (self.shared / "new").rename(self.shared / "members.json")

    def create(self, voters):
        self.voters = voters
        self.record(ensembleId=None)
        self.start(*self.members)
        for pod in self.members:
            pod.wait_serves(60)
        self.pods[0].says("oxkeeper", "shell", "create", "/kept")
        self.id = ensemble_id(self.pods[0])
        self.record(ensembleId=self.id)
        return self.members

    def start(self, *pods):
        for pod in pods:
            pod.command = ["start-zookeeper", f"--servers={self.voters}", *self.flags]
            pod.publish()
            pod.start()

    def restart(self, *pods, empty=False):
        stop(*pods, empty=empty)
        self.start(*pods)

    def scale(self, voters):
        self.pods[0].says("oxkeeper", "members", "scale", str(voters))
        self.voters = voters
        self.record(ensembleId=self.id)

    def assert_intact(self):
        assert_data_kept(self.members)
        assert {ensemble_id(pod) for pod in self.members} == {self.id}
        assert f"{self.voters} of {self.voters} participant" in self.members[-1].says("oxkeeper", "members")


def stop(*pods, empty=False):
    for pod in pods:
        pod.kill()
        pod.publish(False)
        if empty:
            shutil.rmtree(pod.volume / "data")
            shutil.rmtree(pod.volume / "log")


def ensemble_id(pod):
    def reported():
        servers = json.loads(pod.exec("oxkeeper", "status", "-o", "json").stdout)["servers"]
        return next(server["ensemble_id"] for server in servers if server["id"] == int(pod.name[-1]) + 1)

    return until(reported, 30, f"{pod} has an ensemble id")


@pytest.fixture
def cluster(node, images, tmp_path):
    cluster = Cluster(node, images["production"], tmp_path)
    yield cluster
    for pod in cluster.pods:
        pod.delete()


@pytest.mark.parametrize("size", [1, 3])
def test_emptied_pods_replace_a_recorded_ensemble_only_if_they_name_it(cluster, size):
    members = cluster.create(size)
    cluster.env.update(OXKEEPER_ALLOW_NEW_ENSEMBLE="yes", OXKEEPER_REPLACES_ENSEMBLE="another")
    cluster.restart(*members, empty=True)
    assert_waiting(members, f"records ensemble {cluster.id}")
    cluster.env["OXKEEPER_REPLACES_ENSEMBLE"] = cluster.id
    cluster.restart(*members)
    assert ensemble_id(members[0].wait_serves(60)) != cluster.id


def test_a_waiting_pod_follows_each_change_of_the_file(cluster):
    cluster.voters = 1
    cluster.start(*cluster.members)
    assert_waiting(cluster.members, "OXKEEPER_MEMBERS_FILE=/shared/members.json")
    cluster.record(format=2)
    assert_waiting(cluster.members, "it has format 2")
    cluster.record(members=3)
    assert_waiting(cluster.members, "zk-2")
    cluster.record(unknown=True)
    cluster.pods[0].wait_serves()


def test_empty_pods_join_and_take_part_in_a_recovery_that_keeps_the_id(cluster):
    survivor, *lost = cluster.create(3)
    cluster.restart(*lost, empty=True)
    assert_waiting(lost, "OxkeeperTask with `recover`")
    survivor.says("oxkeeper", "recover", "--yes")
    cluster.assert_intact()
    cluster.record(format=2)
    cluster.restart(survivor, empty=True)
    cluster.assert_intact()


def test_empty_pods_elect_the_pod_that_has_restored_a_backup(cluster):
    first, *others = cluster.create(3)
    store = "--store=/shared/backup"
    first.says("oxkeeper", "backup", "now", store, f"--config={VOLUME}/data/conf/zoo.cfg")
    cluster.restart(first, *others, empty=True)
    assert_waiting(cluster.members, f"records ensemble {cluster.id}")
    stop(first, *others)
    first.command = ["oxkeeper", "backup", "restore", store, "--bootstrap", "--timeline=1", f"--to={VOLUME}/data"]
    first.env = {**cluster.env, "OXKEEPER_REPLACES_ENSEMBLE": cluster.id}
    assert first.start().ended(60) == 0
    first.env = cluster.env
    cluster.start(*others, first)
    assert_data_kept(cluster.members)
    assert ensemble_id(first) != cluster.id


@pytest.mark.parametrize("fault", ["none", "missed removal", "restart", "empty"])
def test_members_are_added_and_removed_one_at_a_time_with_their_old_data(cluster, fault):
    cluster.create(1)
    for voters in (2, 3, 4, 5, 4, 3, 2, 1, 2, 3):
        pod = cluster.pods[max(voters, cluster.voters) - 1]
        if cluster.voters < voters:
            cluster.start(pod)
            pod.wait_serves(60)
            if fault == "restart":
                cluster.restart(*cluster.members, pod)
                assert_data_kept([*cluster.members, pod])
            cluster.scale(voters)
        elif fault == "missed removal":
            # One of two members must acknowledge its own removal, so its earlier list is put back afterward.
            conf = pod.volume / "data/conf/zoo.cfg"
            earlier = conf.read_text()
            if voters > 1:
                stop(pod)
                assert_data_kept(cluster.pods[:voters])
            cluster.scale(voters)
            if voters == 1:
                stop(pod)
            conf.write_text(earlier)
        else:
            cluster.scale(voters)
            if fault == "restart":
                cluster.restart(pod)
                pod.wait_serves(60)
            stop(pod)
        cluster.assert_intact()
        if fault == "empty":
            cluster.restart(*cluster.pods[: (voters - 1) // 2], empty=True)
            cluster.assert_intact()


def test_a_removed_member_does_not_give_its_old_data_to_an_emptied_ensemble(cluster):
    first, removed = cluster.create(2)
    cluster.scale(1)
    stop(removed)
    first.wait_serves().says("oxkeeper", "shell", "create", "/later")
    cluster.restart(first, empty=True)
    cluster.start(removed)
    assert_waiting([first], "has voted for a server with data")
    assert not removed.serves()


@pytest.mark.parametrize("size, leader_last", [(1, True), (3, True), (3, False)])
def test_a_rolling_restart_enables_scaling(cluster, size, leader_last):
    cluster.flags, cluster.voters = [], size
    cluster.record()
    cluster.start(*cluster.members)
    cluster.pods[0].wait_serves(60).says("oxkeeper", "shell", "create", "/kept")
    assert_data_kept(cluster.members)
    cluster.flags = ["--reconfig=true"]
    for pod in sorted(cluster.members, key=lambda pod: ("leader" in pod.says("oxkeeper", "ready")) == leader_last):
        pod.terminate()
        cluster.start(pod)
        assert_data_kept(cluster.members)
    cluster.id = ensemble_id(cluster.pods[0])
    for pod in cluster.pods[size : size + 2]:
        cluster.start(pod)
        pod.wait_serves(60)
        cluster.scale(cluster.voters + 1)
    cluster.restart(*cluster.members)
    cluster.assert_intact()
    cluster.restart(cluster.pods[0], empty=True)
    cluster.assert_intact()


def test_further_settings_apply_and_leave_the_volume_usable_for_apache(cluster):
    cluster.flags += ["--set=skipACL=yes", "--set=quorumListenOnAllIPs=true", "--set=ssl.keyStore.password=hidden"]
    (pod,) = cluster.create(1)
    pod.says("oxkeeper", "shell", "setAcl", "/kept", "world:anyone:r")
    cluster.restart(pod)
    pod.wait_serves().says("oxkeeper", "shell", "create", "/kept/child")
    conf = pod.volume / "data/conf"
    assert (conf / "zoo.cfg").read_text().splitlines()[-1].startswith("dynamicConfigFile=")
    assert not (conf / "java.env").exists()
    assert "hidden" not in pod.errors.read_text() + pod.log.read_text()
