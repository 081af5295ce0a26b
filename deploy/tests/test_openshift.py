"""OpenShift's policy restricted-v2 admits only pods that leave their user and group ids to it."""

import os
import pathlib
import shutil
import subprocess

import pytest
import yaml

DEPLOY = pathlib.Path(__file__).resolve().parents[1]
HELM = os.environ.get("HELM") or shutil.which("helm")
OPENSHIFT = ["--api-versions", "security.openshift.io/v1"]
IDS = {"runAsUser", "runAsGroup", "fsGroup"}


def contexts(*command):
    """Returns the security context of each pod template that the command prints."""
    objects = yaml.safe_load_all(subprocess.check_output(command, text=True))
    specs = [it["spec"] for it in objects if it and it["kind"] in ("StatefulSet", "Deployment", "CronJob")]
    specs = [spec["jobTemplate"]["spec"] if "jobTemplate" in spec else spec for spec in specs]
    assert specs
    return [spec["template"]["spec"]["securityContext"] for spec in specs]


@pytest.mark.skipif(not HELM, reason="helm is not installed")
@pytest.mark.parametrize("chart", ["oxkeeper", "oxkeeper-operator"])
def test_a_chart_names_its_default_ids_only_outside_openshift(chart):
    template = [HELM, "template", "zk", DEPLOY / "helm" / chart]
    for context in contexts(*template):
        assert context["runAsUser"] == 1000
    for context in contexts(*template, *OPENSHIFT):
        assert context["runAsNonRoot"] and not IDS & set(context)
    for context in contexts(*template, *OPENSHIFT, "--set", "podSecurityContext.runAsUser=1000700000"):
        assert {name: context[name] for name in IDS & set(context)} == {"runAsUser": 1000700000}


@pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed")
def test_the_component_removes_the_ids_of_the_base(tmp_path):
    shutil.copytree(DEPLOY / "kubernetes/production", tmp_path, dirs_exist_ok=True)
    (tmp_path / "kustomization.yaml").write_text("resources: [base]\ncomponents: [overlays/openshift]\n")
    (context,) = contexts("kubectl", "kustomize", tmp_path)
    assert context["runAsNonRoot"] and not IDS & set(context)
