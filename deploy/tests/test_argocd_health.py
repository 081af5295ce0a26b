"""The health check for Argo CD. The operator's cluster tests also run it on real resources."""

import pytest

from deploy.operator.harness.gitops import argo_health


def status(generation=2, reason="Any", **conditions):
    listed = [{"type": kind, "status": value, "reason": reason, "message": ""} for kind, value in conditions.items()]
    return {"status": {"observedGeneration": generation, "conditions": listed}}


@pytest.mark.parametrize(
    ("kind", "fields", "expected"),
    [
        ("Cluster", {}, "Progressing"),
        ("Cluster", {"status": {"observedGeneration": -1}}, "Progressing"),
        ("Cluster", status(1, Ready="True"), "Progressing"),
        ("Cluster", status(1, Ready="False", Stalled="True"), "Progressing"),
        ("Cluster", status(Ready="False", Reconciling="True"), "Progressing"),
        ("Cluster", status(Ready="False", Stalled="True"), "Degraded"),
        ("Cluster", status(Ready="True"), "Healthy"),
        ("Cluster", status(Ready="True") | {"spec": {"paused": True}}, "Suspended"),
        ("Znode", status(Ready="True"), "Healthy"),
        ("Znode", status(reason="ClusterPaused", Ready="Unknown"), "Suspended"),
        ("Task", {"status": {"phase": "Running"}}, "Progressing"),
        ("Task", {"status": {"phase": "Succeeded"}}, "Healthy"),
        ("Task", {"status": {"phase": "Rejected"}}, "Degraded"),
    ],
)
def test_the_health_follows_the_current_conditions(kind, fields, expected):
    assert argo_health({"kind": f"Oxkeeper{kind}", "metadata": {"generation": 2}, "spec": {}} | fields) == expected
