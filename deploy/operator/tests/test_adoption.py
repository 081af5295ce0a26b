"""Adopts running ensembles under load and returns them, with the commands that `oxkeeper-operator adopt` prints.

`OXKEEPER_OPERATOR_BIN` is the operator's executable.
`OXKEEPER_APACHE_IMAGE` is the image of `adoption/build-image-root`.
"""

import json
import os
import re
import string
import subprocess
from pathlib import Path

import pytest
import yaml

from deploy.operator.harness import Cluster, Journal, holds, image, merged, say, wait
from deploy.operator.harness.cluster import small_spec

ROOT = Path(__file__).parents[3]
FIXTURES = Path(__file__).parent / "adoption"
PREVIOUS_RELEASE = "12afd5d9"

pytestmark = pytest.mark.needs("OXKEEPER_OPERATOR_BIN")
needs_apache = pytest.mark.needs("OXKEEPER_APACHE_IMAGE")


@pytest.fixture
def zk(operator, tmp_path, monkeypatch):
    """The handle of a cluster that does not exist yet. The printed steps write into the current directory."""
    monkeypatch.setenv("OXKEEPER_OPERATOR_BIN", os.path.abspath(os.environ["OXKEEPER_OPERATOR_BIN"]))
    monkeypatch.chdir(tmp_path)
    return Cluster(operator.namespace)


def adopt(zk, *flags):
    command = [os.environ["OXKEEPER_OPERATOR_BIN"], "adopt", zk.name, "-n", zk.namespace.name, *flags]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


def runbook(zk, *flags):
    """Saves the printed resource as its first step asks, and returns the same output as JSON."""
    printed = adopt(zk, *flags)
    assert printed.returncode == 0, printed.stderr
    say(printed.stdout)
    Path("zk.yaml").write_text(printed.stdout)
    return json.loads(adopt(zk, *flags, "-o", "json").stdout)


def follow(steps):
    for step in steps:
        say(step["text"])
        subprocess.run(["bash", "-e", "-o", "pipefail", "-c", step["commands"]], check=True, timeout=900)


def objects(zk):
    """The ensemble's objects, without the fields that Kubernetes maintains."""
    kinds = ["StatefulSet", "Service", "PodDisruptionBudget", "NetworkPolicy", "ServiceAccount", "ConfigMap", "CronJob"]
    return {
        (kind, name): {
            "content": item.get("spec", item.get("data")),
            **{field: item["metadata"].get(field) for field in ("labels", "annotations", "ownerReferences")},
        }
        for kind in [*kinds, "PersistentVolumeClaim"]
        for name, item in zk.namespace.items(kind).items()
    }


def addresses(zk):
    return {
        (name, service["spec"]["clusterIP"], port["port"], port.get("nodePort"))
        for name, service in zk.namespace.items("Service").items()
        for port in service["spec"]["ports"]
    }


def wait_serving(zk, version=""):
    def serves():
        found = zk.namespace.get("StatefulSet", "zk")
        if found["status"].get("readyReplicas") != found["spec"]["replicas"]:
            return False
        answers = [zk.ask(pod, "srvr") for pod in zk.pods()]
        return all("Mode: " in answer and f"version: {version}" in answer for answer in answers)

    wait("all servers serve", serves)


def images(zk):
    return {pod["spec"]["containers"][0]["image"] for pod in zk.pods().values()}


def new_image():
    return "--image=" + os.environ["OXKEEPER_IMAGE"]


def fixture_text(zk, name, **variables):
    template = string.Template((FIXTURES / name).read_text())
    return template.safe_substitute(variables, namespace=zk.namespace.name, image=os.environ["OXKEEPER_APACHE_IMAGE"])


def install_chart(zk, chart=ROOT / "deploy/helm/oxkeeper", **values):
    zk.namespace.helm("install", "zk", str(chart), "--values=-", stdin=json.dumps(merged(small_spec(), values)))
    wait_serving(zk)


def install_bitnami(zk, chart="zookeeper", standalone=False):
    manifests = fixture_text(zk, "bitnami.yaml")
    if standalone:
        manifests = re.sub(r" +zk-[12]\..*\n", "", manifests).replace("replicas: 3", "replicas: 1")
    Path("chart/templates").mkdir(parents=True)
    Path("chart/Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": chart, "version": "0.0.0"}))
    Path("chart/templates/all.yaml").write_text(manifests)
    zk.namespace.helm("install", "zk", "./chart")
    wait_serving(zk, "3.9.7")


def install_pravega(zk):
    definition = f"--filename={FIXTURES / 'pravega-crd.yaml'}"
    if zk.namespace.kubectl("get", definition, check=False).returncode:
        zk.namespace.kubectl("create", definition)
    zk.namespace.kubectl("wait", definition, "--for=condition=Established")
    kind = {"apiVersion": "zookeeper.pravega.io/v1beta1", "kind": "ZookeeperCluster"}
    uid = zk.namespace.apply({**kind, "metadata": {"name": "zk"}})["metadata"]["uid"]
    for manifest in yaml.safe_load_all(fixture_text(zk, "pravega.yaml", uid=uid)):
        manifest["metadata"]["ownerReferences"] = [{**kind, "name": "zk", "uid": uid, "controller": True}]
        zk.namespace.apply(manifest)
    wait_serving(zk, "3.7.1")


def scale(zk, members):
    zk.patch(replicas=members)
    zk.wait_healthy(900)
    # The previous release reports its voters only in `conf`.
    wait(
        f"each server knows {members} voters",
        lambda: [zk.ask(pod, "conf").count(":participant") for pod in zk.pods()] == [members] * members,
    )


def test_the_chart_is_adopted_and_returned_without_a_restart(zk):
    zk.namespace.secret("root", {"password": "only for this test"})
    install_chart(zk, scaling={"enabled": True, "passwordSecret": "root"})
    journal = Journal(zk.namespace).start()
    before, processes = objects(zk), zk.processes()
    printed = runbook(zk)

    zk.create()
    zk.wait_condition("UpToDate", "False", "NotAdopted")
    zk.namespace.kubectl("delete", "oxkeepercluster/zk", "--cascade=foreground")
    assert objects(zk) == before, "something was changed without `adopt: true`"

    follow(printed["steps"])
    assert zk.status()["ensembleId"]
    assert "not found" in zk.namespace.helm("uninstall", "zk", check=False).stderr

    follow(printed["way_back"])
    assert objects(zk) == before
    zk.namespace.helm("upgrade", "zk", str(ROOT / "deploy/helm/oxkeeper"), "--reuse-values", "--wait")
    assert journal.finish().expired_sessions == 0
    assert zk.processes() == processes


def test_the_console_of_the_chart_is_adopted_and_returned(zk):
    install_chart(zk, console={"enabled": True})
    processes, printed = zk.processes(), runbook(zk)

    def wait_owners(*kinds):
        def owners():
            metadata = zk.namespace.get("Deployment", "zk-console")["metadata"]
            return tuple(owner["kind"] for owner in metadata.get("ownerReferences", []))

        wait(f"the console's owners are {kinds}", lambda: owners() == kinds, 90)
        zk.namespace.kubectl("rollout", "status", "deployment/zk-console")

    follow(printed["steps"])
    wait_owners("OxkeeperCluster")
    assert not zk.events("ConsoleFailed")

    follow(printed["way_back"])
    zk.namespace.helm("upgrade", "zk", str(ROOT / "deploy/helm/oxkeeper"), "--reuse-values", "--wait")
    wait_owners()
    assert zk.processes() == processes


@pytest.mark.needs("OXKEEPER_PREVIOUS_IMAGE")
def test_the_previous_chart_is_adopted_without_a_restart_and_then_scales(zk):
    archive = Path("chart.tgz").absolute()
    tree = f"{PREVIOUS_RELEASE}:deploy/helm/oxkeeper"
    subprocess.run(["git", "-C", ROOT, "archive", "--prefix=oxkeeper/", f"--output={archive}", tree], check=True)
    install_chart(zk, archive, image=image("OXKEEPER_PREVIOUS_IMAGE"), storage={"retention": {"whenDeleted": "Delete"}})
    journal = Journal(zk.namespace).start()
    processes = zk.processes()

    follow(runbook(zk)["steps"])
    assert zk.processes() == processes
    assert not any("ownerReferences" in claim["metadata"] for claim in zk.claims().values())

    scale(zk, 5)
    assert journal.finish().expired_sessions == 0


@needs_apache
def test_bitnami_is_adopted_scaled_and_returned(zk):
    install_bitnami(zk)
    journal = Journal(zk.namespace, "zk:2181").start()
    before, reachable = objects(zk), addresses(zk)
    printed = runbook(zk, new_image())

    follow(printed["steps"])
    assert sorted(zk.wait_one_ensemble(3)["voters"]) == [11, 12, 13]
    assert addresses(zk) >= reachable
    assert objects(zk)["NetworkPolicy", "zk"]["content"] == before["NetworkPolicy", "zk"]["content"]
    assert list(zk.namespace.items("PodDisruptionBudget", "app.kubernetes.io/instance=zk")) == ["zk"]
    assert {"maxClientCnxns=200", "maxSessionTimeout=60000"} <= set(zk.ask("zk-0", "conf").split())

    scale(zk, 5)
    scale(zk, 3)
    zk.namespace.kubectl("delete", "pvc", "data-zk-3", "data-zk-4")

    follow(printed["way_back"])
    assert images(zk) == {os.environ["OXKEEPER_APACHE_IMAGE"]}
    assert objects(zk) == before
    assert journal.finish().expired_sessions == 0


@needs_apache
def test_a_standalone_server_leaves_its_parent_chart_and_grows(zk):
    install_bitnami(zk, "kafka", standalone=True)
    journal = Journal(zk.namespace, "zk:2181").start()
    follow(runbook(zk, new_image())["steps"])

    zk.namespace.kubectl("delete", "statefulset/zk", "--cascade=orphan")
    wait("the StatefulSet is recreated", lambda: zk.namespace.find("StatefulSet", "zk"))
    zk.wait_healthy()
    adopted = objects(zk)
    Path("chart/templates/all.yaml").unlink()
    zk.namespace.helm("upgrade", "zk", "./chart")
    assert objects(zk) == adopted

    scale(zk, 3)
    journal.finish()


@needs_apache
def test_an_adoption_that_is_stuck_is_returned(zk):
    install_bitnami(zk)
    journal = Journal(zk.namespace, "zk:2181").start()
    before = objects(zk)
    Path("values.yaml").write_text("image: {pullPolicy: Never}")
    printed = runbook(zk, "--image=missing:1", "--values=values.yaml")

    follow(printed["steps"][:3])
    zk.namespace.kubectl("apply", "--filename=zk.yaml")
    wait("a pod has the missing image", lambda: "missing:1" in images(zk))

    follow(printed["way_back"])
    wait_serving(zk, "3.9.7")
    assert objects(zk) == before
    assert journal.finish().expired_sessions == 0


@pytest.mark.parametrize(
    "install", [install_chart, *(pytest.param(it, marks=needs_apache) for it in (install_bitnami, install_pravega))]
)
def test_the_way_back_needs_neither_a_quorum_nor_the_operator(zk, operator, install):
    install(zk)
    service = {install_chart: "zk-cs", install_bitnami: "zk", install_pravega: "zk-client"}[install]
    journal = Journal(zk.namespace, f"{service}:2181").start()
    before, old_images = objects(zk), images(zk)
    Path("values.yaml").write_text("image: {pullPolicy: Never}")
    consent = ["--allow-old-version", "--backup-taken", "--without=template-changes"]
    printed = runbook(zk, "--image=missing:1", "--values=values.yaml", *consent)

    follow(printed["steps"][:3])
    zk.namespace.kubectl("apply", "--filename=zk.yaml")
    wait("a pod has the missing image", lambda: "missing:1" in images(zk))
    operator.stop()
    zk.namespace.kubectl("delete", "pod", "zk-0", "zk-1", "zk-2")
    wait("no server runs", lambda: images(zk) == {"missing:1"})

    follow(printed["way_back"])
    wait_serving(zk)
    assert (objects(zk), images(zk)) == (before, old_images)
    journal.finish()


@needs_apache
def test_pravega_is_adopted_and_returned(zk):
    install_pravega(zk)
    journal = Journal(zk.namespace, "zk-client:2181").start()
    before, reachable = objects(zk), addresses(zk)
    refused = adopt(zk, new_image())
    assert (refused.returncode, refused.stdout) == (1, "")
    assert "3.7.1 can lose transactions" in refused.stderr
    printed = runbook(zk, new_image(), "--allow-old-version", "--backup-taken")

    follow(printed["steps"])
    zk.wait_one_ensemble(3)
    assert addresses(zk) >= reachable
    assert "ZookeeperCluster" not in str(objects(zk)), "deleting that resource would delete an object"
    assert not zk.namespace.items("PersistentVolumeClaim", "uid")

    follow(printed["way_back"])
    wait_serving(zk, "3.7.1")
    assert objects(zk) == before
    assert "-Djute.maxbuffer" in zk.exec("zk-0", "head", "/proc/1/cmdline"), "a file has replaced JVMFLAGS"
    assert journal.finish().expired_sessions == 0


@needs_apache
def test_pravega_is_adopted_only_after_its_operator_has_stopped_and_then_scales(zk):
    install_pravega(zk)
    journal = Journal(zk.namespace, "zk-client:2181").start()
    processes = zk.processes()
    printed = runbook(zk, new_image(), "--allow-old-version", "--backup-taken")

    def is_untouched():
        (owner,) = zk.namespace.get("StatefulSet", "zk")["metadata"]["ownerReferences"]
        return owner["kind"] == "ZookeeperCluster" and zk.processes() == processes

    zk.namespace.kubectl("apply", "--filename=zk.yaml")
    for _ in range(3):
        # Pravega's operator restores this field every 30 seconds.
        zk.namespace.patch("StatefulSet", "zk", {"spec": {"updateStrategy": {"type": "RollingUpdate"}}})
        holds("the ensemble is not adopted", is_untouched, 30)
    zk.wait_condition("UpToDate", "False", text="Stop the operator")
    zk.wait_healthy(900)

    zk.namespace.kubectl(
        "patch", "zookeepercluster/zk", "--type=merge", "-p", "metadata: {finalizers: [cleanUpZookeeperPVC]}"
    )
    follow(printed["cleanup"])
    scale(zk, 5)
    assert journal.finish().expired_sessions == 0
