"""The operator's chart: its permissions, its pod, its values and its alerts. No cluster is needed."""

import functools
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest
import yaml

ROOT = pathlib.Path(__file__).resolve().parents[2]
CHART = ROOT / "deploy/helm/oxkeeper-operator"
HELM = os.environ.get("HELM", "helm")
EVERYTHING = f"--values={CHART}/ci/everything-values.yaml"
CLUSTER_WIDE = "--set=clusterWide=true,deletionProtection.enabled=true"
TEMPLATE = (HELM, "template", "zk", CHART, "--namespace=system", "--kube-version=1.30.0")


def run(*words, succeeds=True):
    if not shutil.which(words[0]):
        pytest.skip(f"{words[0]} is not here: `cargo xtask test deploy` installs it")
    done = subprocess.run(words, capture_output=True, text=True, timeout=120)
    assert (done.returncode == 0) == succeeds, done.stdout + done.stderr
    return done.stdout if succeeds else done.stderr


@functools.cache
def rendered(*flags):
    return [one for one in yaml.safe_load_all(run(*TEMPLATE, *flags)) if one]


def spec_of(kind, *flags):
    (found,) = (one for one in rendered(*flags) if one["kind"] == kind)
    return found["spec"]


def grants(*flags):
    """The operator's permissions as (namespace, group, resource, verb). The namespace None stands for all."""
    objects = {
        (one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"]): one for one in rendered(*flags)
    }
    account = spec_of("Deployment", *flags)["template"]["spec"]["serviceAccountName"]
    assert ("ServiceAccount", "system", account) in objects
    granted = set()
    for (kind, namespace, _), binding in objects.items():
        if kind.endswith("RoleBinding"):
            assert binding["subjects"] == [{"kind": "ServiceAccount", "name": account, "namespace": "system"}]
            for rule in objects[binding["roleRef"]["kind"], namespace, binding["roleRef"]["name"]]["rules"]:
                granted.update(itertools.product([namespace], rule["apiGroups"], rule["resources"], rule["verbs"]))
    return granted


def test_the_chart_passes_the_linter():
    run(HELM, "lint", "--strict", CHART, EVERYTHING)


@pytest.mark.parametrize(
    ("flags", "watched"), [((), ["system"]), ((EVERYTHING,), ["search", "queues"]), ((CLUSTER_WIDE,), [None])]
)
def test_the_operator_has_permissions_only_where_it_watches(flags, watched):
    args = spec_of("Deployment", *flags)["template"]["spec"]["containers"][0]["args"]
    expected = [f"--namespace={namespace}" if namespace else "--all-namespaces" for namespace in watched]
    assert [arg for arg in args if "namespace" in arg] == expected
    assert {namespace for namespace, _, resource, _ in grants(*flags) if resource != "leases"} == set(watched)
    assert {namespace for namespace, _, resource, _ in grants(*flags) if resource == "leases"} == {"system"}


@pytest.mark.parametrize("flags", [(), (CLUSTER_WIDE,)])
def test_the_permissions_are_minimal(flags):
    verbs = {}
    for _, group, resource, verb in grants(*flags):
        assert "*" not in group + resource + verb
        assert not group.startswith(("rbac.", "apiextensions.", "admissionregistration.", "storage."))
        assert resource.split("/")[0] not in ("nodes", "persistentvolumes", "namespaces")
        assert verb in ("get", "list", "watch", "create", "update", "patch", "delete")
        verbs.setdefault(resource, set()).add(verb)
    assert verbs["secrets"] == {"get", "create"}
    assert verbs["deployments"] == {"get", "create", "patch", "delete"}
    assert verbs["oxkeeperclusters"] == {"get", "list", "watch"}
    # The API server keeps the spec of a task immutable, so a patch can change only its metadata.
    assert verbs["oxkeepertasks"] == {"get", "list", "watch", "patch"}


def test_turning_exec_off_replaces_that_permission_by_those_for_a_listing_pod():
    without = grants("--set=rbac.exec=false")
    assert {grant[2:] for grant in grants() - without} == {("pods/exec", "get"), ("pods/exec", "create")}
    assert {grant[2:] for grant in without - grants()} == {("pods", "create"), ("pods/log", "get")}


def test_the_default_release_has_no_object_outside_its_namespace_and_none_with_a_clusters_name():
    for one in rendered():
        assert one["metadata"]["namespace"] == "system" and one["metadata"]["name"].startswith("zk-operator")


def test_the_pod_is_restricted():
    pod = spec_of("Deployment")["template"]["spec"]
    (container,) = pod["containers"]
    context = pod["securityContext"] | container["securityContext"]
    assert context["runAsNonRoot"] and context["readOnlyRootFilesystem"] and not context["allowPrivilegeEscalation"]
    assert (context["capabilities"], context["seccompProfile"]) == ({"drop": ["ALL"]}, {"type": "RuntimeDefault"})
    assert all(volume["emptyDir"]["medium"] == "Memory" for volume in pod["volumes"])


def test_values_reach_the_pod_but_cannot_change_the_labels_that_select_it():
    digest = "sha256:" + "0" * 64
    flags = EVERYTHING, rf"--set=image.tag=v1,image.digest={digest},podLabels.app\.kubernetes\.io/name=other"
    pod = spec_of("Deployment", *flags)["template"]
    values = yaml.safe_load((CHART / "ci/everything-values.yaml").read_text())
    assert all(pod["spec"][field] == values[field] for field in ("nodeSelector", "tolerations", "priorityClassName"))
    assert pod["spec"]["containers"][0]["image"] == f"oxkeeper-operator@{digest}"
    for kind in ("Deployment", "PodMonitor"):
        wanted = spec_of(kind, *flags)["selector"]["matchLabels"] | values["podLabels"]
        assert wanted.items() <= pod["metadata"]["labels"].items()


def test_deletion_protection_covers_the_watched_namespaces():
    kind = "ValidatingAdmissionPolicyBinding"
    (match,) = spec_of(kind, EVERYTHING)["matchResources"]["namespaceSelector"]["matchExpressions"]
    assert match["values"] == ["search", "queues"]
    assert "matchResources" not in spec_of(kind, CLUSTER_WIDE)


@pytest.mark.parametrize(
    ("wrong", "named"),
    [
        ("watchNamespace=a", "watchNamespace"),
        # An empty name would turn the Role into a ClusterRole.
        ("watchNamespaces[0]=", "watchNamespaces"),
        ("watchNamespaces={a},clusterWide=true", "clusterWide"),
        ("prometheusRule.enabled=true", "podMonitor.enabled"),
    ],
)
def test_a_wrong_value_is_refused_by_its_name(wrong, named):
    assert named in run(*TEMPLATE, f"--set={wrong}", succeeds=False)


def test_the_readme_lists_every_value_and_alert():
    alerts = re.findall(r"alert: (\w+)", (CHART / "files/rules.yaml").read_text())
    for name in [*alerts, *yaml.safe_load((CHART / "values.yaml").read_text())]:
        assert f"`{name}" in (CHART / "README.md").read_text()


def test_the_alerts_use_metrics_that_the_operator_has():
    source = (ROOT / "crates/oxkeeper-operator/src/metrics.rs").read_text()
    used = set(re.findall(r"oxkeeper_operator_(\w+)", (CHART / "files/rules.yaml").read_text()))
    assert used and used <= set(re.findall(r'"(\w+)"', source))


def condition(kind, status, reason="Any"):
    return f'cluster_condition condition="{kind}" status="{status}" reason="{reason}"'


#: A sample for each minute. A key is a metric without its prefix, and optionally labels.
HEALTHY = {
    'leader pod="a"': "1x45",
    'leader pod="b"': "0x45",
    # A single error raises nothing.
    "watch_errors_total": "0x5 1x40",
    "reconcile_errors_total": "0x5 1x40",
    "last_reconcile_timestamp_seconds": "0+60x45",
    condition("VolumesReady", "True"): "1x45",
}
#: The series that differ from the healthy ones, the only alert that fires, and the minute in which it starts.
SITUATIONS = [
    ({}, None, 20),
    ({condition("Available", "False", "Starting"): "1x45", condition("UpToDate", "False", "Paused"): "1x45"}, None, 40),
    ({'leader pod="a"': "0x45"}, "OperatorNoLeader", 5),
    (dict.fromkeys(HEALTHY, "_x45"), "OperatorNoLeader", 5),
    ({"watch_errors_total": "0+1x45"}, "OperatorWatchErrors", 16),
    ({"reconcile_errors_total": "0+1x45"}, "OperatorReconcileErrors", 16),
    ({"last_reconcile_timestamp_seconds": "0x45"}, "OperatorReconcileStalled", 36),
    ({condition("Available", "False"): "1x45"}, "ClusterUnavailable", 2),
    ({condition("Available", "Unknown"): "1x45"}, "ClusterConditionFailing", 15),
    ({condition("BackupReady", "False"): "1x45"}, "ClusterConditionFailing", 15),
    (
        {condition("UpToDate", "False", "One"): "1x19 stale", condition("UpToDate", "False", "Other"): "_x20 1x25"},
        "ClusterRolloutStuck",
        30,
    ),
]


def series(metrics, job):
    for key, values in metrics.items():
        name, *labels = [*key.split(), f'job="{job}"']
        yield {"series": f"oxkeeper_operator_{name}{{{','.join(labels)}}}", "values": values}


def firing(minute, alert):
    samples = [{"labels": f'{{alertname="Oxkeeper{alert}"}}', "value": 1}] if alert else []
    query = 'count by (alertname) (ALERTS{alertstate="firing"})'
    return {"expr": query, "eval_time": f"{minute}m", "exp_samples": samples}


def test_each_alert_fires_after_its_time_and_for_its_own_release(tmp_path):
    job = spec_of("PodMonitor", EVERYTHING)["podMetricsEndpoints"][0]["relabelings"][0]["replacement"]
    other = HEALTHY | {condition("Available", "False"): "1x45"}
    tests = [
        {
            "interval": "1m",
            "input_series": [*series(HEALTHY | changes, job), *series(other, "other")],
            "promql_expr_test": [firing(minute - 1, None), firing(minute, alert), firing(45, alert)],
        }
        for changes, alert, minute in SITUATIONS
    ]
    (tmp_path / "rules.json").write_text(json.dumps(spec_of("PrometheusRule", EVERYTHING)))
    (tmp_path / "tests.json").write_text(json.dumps({"rule_files": ["rules.json"], "tests": tests}))
    run("promtool", "test", "rules", tmp_path / "tests.json")
