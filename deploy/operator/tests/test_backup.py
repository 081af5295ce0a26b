"""Continuous backup to a shared volume, and restores from it. The storage class must support ReadWriteMany."""

import json
import os
from datetime import datetime

import pytest

from deploy.operator.harness import Cluster, Journal, figures, holds, wait

# The verification job and the restore container must run there too.
pytestmark = pytest.mark.restricted

URL = "/var/lib/zookeeper-backup/zk"


def volume(read_only=False):
    return {"persistentVolumeClaim": {"claimName": "backup", "readOnly": read_only}}


@pytest.fixture
def cluster(namespace, operator):
    """A healthy cluster with a backup."""
    spec = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    if name := os.environ.get("OXKEEPER_STORAGE_CLASS"):
        spec["storageClassName"] = name
    namespace.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backup"}, "spec": spec})
    cluster = Cluster(namespace).create(backup={"url": URL, "volume": volume(), "interval": "1s"})
    cluster.wait_healthy()
    return cluster


def backup_command(cluster, *words):
    return json.loads(cluster.exec("zk-0", "oxkeeper", "backup", *words, "--output=json"))


def chain_count(cluster):
    """The number of snapshots in the backup, which must have one timeline."""
    (timeline,) = backup_command(cluster, "list")["timelines"]
    return sum(len(found["chains"]) for found in timeline["ranges"])


def digest(cluster, timeline):
    """The digest of the tree at the end of a timeline."""
    return backup_command(cluster, "verify", f"--timeline={timeline}")["chains"][-1]["digest"]


def wait_restorable(cluster):
    """Waits until the status calls all writes so far restorable, and returns its field `backup`."""
    zxid = int(cluster.ask(cluster.leader(), "srvr").split("Zxid: ")[1].split()[0], 16)

    def restorable():
        point = cluster.status().get("backup")
        return point if point and int(point["zxid"], 16) >= zxid else None

    return wait(f"{zxid:#x} can be restored", restorable)


def wait_restorable_time(cluster, journal):
    """Waits until the last restorable time has passed the present, by the clock of the pods. Returns that time."""
    journal.wait_writing()
    now = journal.acks[journal.acknowledged - 1] / 1000

    def restorable():
        time = cluster.status()["backup"]["lastRestorableTime"]
        return time if datetime.fromisoformat(time).timestamp() > now else None

    return wait("the present can be restored", restorable)


def lose_everything(cluster):
    """Deletes all volumes of the members, and returns the advice in the status."""
    cluster.lose_volumes(*cluster.pods())
    return cluster.wait_condition("Available", "False", "AllDataLost")


def test_the_backup_is_reported_verified_and_extended_by_a_task(namespace, cluster, journal):
    assert wait_restorable_time(cluster, journal) < wait_restorable_time(cluster, journal)

    namespace.kubectl("create", "job", "verify", "--from=cronjob/zk-verify")
    wait("the job has ended", lambda: namespace.get("Job", "verify")["status"].get("conditions"))
    assert namespace.get("Job", "verify")["status"].get("succeeded") == 1

    before = chain_count(cluster)
    cluster.task(snapshot={}).wait()
    assert chain_count(cluster) == before + 1

    processes = cluster.processes()
    # No node has room for this job, so it fails at its deadline.
    failing = {"schedule": "* * * * *", "activeDeadlineSeconds": 5, "resources": {"requests": {"cpu": "10000"}}}
    cluster.patch(backup={"verify": failing})
    cluster.wait_condition("BackupReady", "False", "VerificationFailed")
    cluster.patch(backup={"verify": {"enabled": False}})
    cluster.wait_healthy()
    assert not namespace.find("CronJob", "zk-verify")
    assert cluster.processes() == processes


def test_a_failing_store_is_reported_and_stops_no_write(cluster, journal):
    cluster.patch(backup={"volume": volume(read_only=True)})
    cluster.wait_condition("UpToDate", "True")
    cluster.wait_condition("BackupReady", "False", "BackupFailing", "log has the cause")
    assert any("Read-only" in cluster.namespace.logs(pod) for pod in cluster.pods())
    assert cluster.status()["health"] == "Degraded"
    assert "Read-only" in cluster.task(snapshot={}).wait("Failed")
    journal.wait_writing()

    cluster.patch(backup={"volume": volume()})
    cluster.wait_healthy()
    assert wait_restorable(cluster)["timeline"] == 1


def test_after_all_volumes_are_lost_only_a_task_restores_the_backup(namespace, cluster, journal):
    old_id = cluster.status()["ensembleId"]
    restore = {"ensembleId": old_id, "timeline": 1}
    assert "has data" in cluster.task(restore=restore).wait("Rejected")
    journal.finish()
    wait_restorable(cluster)
    expected = digest(cluster, 1)

    advice = lose_everything(cluster)
    assert old_id in advice and "timeline 1" in advice
    holds("no server serves", lambda: not any(report["in_quorum"] for report in cluster.reports().values()))

    wrong = cluster.task(restore=restore | {"timeline": 7})
    wait("the task names its mistake", lambda: "timeline 7" in wrong.status().get("message", ""))
    namespace.delete("OxkeeperTask", wrong.name)
    cluster.task(restore=restore).wait()
    cluster.wait_healthy()
    cluster.wait_one_ensemble(3)
    assert cluster.status()["ensembleId"] != old_id
    wait("the new ensemble is backed up", lambda: cluster.status()["backup"]["timeline"] == 2)
    assert digest(cluster, 2) == expected
    assert [journal.check(pod).lost for pod in cluster.pods()] == [0, 0, 0]
    figures(restored_writes=journal.acknowledged, digest=expected)

    # Neither the finished task nor a reapplied one may bring the old state back after a second loss.
    assert "timeline 2" in lose_everything(cluster)
    assert "ensembleId" in cluster.task(restore=restore).wait("Rejected")
    cluster.task(restore={"ensembleId": cluster.status()["ensembleId"], "empty": True}).wait()
    cluster.wait_healthy()
    assert cluster.exec("zk-0", "oxkeeper", "shell", "ls", "/").split() == ["zookeeper"]
    Journal(namespace).start().finish()


def test_a_clone_starts_from_a_point_of_the_backup_once(namespace, cluster, journal):
    cluster.exec("zk-0", "oxkeeper", "shell", "create", "/state", "before")
    point = {"url": URL, "timeline": 1, "time": wait_restorable_time(cluster, journal)}
    cluster.exec("zk-0", "oxkeeper", "shell", "set", "/state", "after")
    wait_restorable(cluster)

    clone = Cluster(namespace, "clone").create(backup={"volume": volume(read_only=True), "restore": point})
    clone.wait_healthy()
    assert clone.wait_one_ensemble(3)["ensemble_id"] != cluster.wait_one_ensemble(3)["ensemble_id"]
    assert [clone.exec(pod, "oxkeeper", "shell", "get", "/state").strip() for pod in clone.pods()] == ["before"] * 3
    assert cluster.status()["health"] == "Healthy"

    # The spec still names the point, but returning to it would silently drop the clone's own writes.
    lose_everything(clone)
