"""The API server rejects invalid resources with a message that names the field. No operator or pod runs here."""

import secrets
from pathlib import Path

import pytest
import yaml

from deploy.operator.harness import API_VERSION, ApiError, Namespace, merged
from deploy.operator.harness.operator import CHART

EXAMPLES = yaml.safe_load(Path(__file__).with_name("validation.yaml").read_text())
SERVER_CHART = CHART.with_name("oxkeeper")
CLUSTER = "OxkeeperCluster"


@pytest.fixture(scope="module")
def namespace(api):
    namespace = Namespace(api, "test-validation")
    yield namespace
    namespace.remove()


def examples(group):
    return [(kind, example) for kind, groups in EXAMPLES.items() for example in groups[group]]


def create(namespace, kind, change, dry_run=True):
    spec = merged(EXAMPLES[kind]["minimal"], change)
    name = spec.pop("name", f"example-{secrets.token_hex(4)}")
    if kind == CLUSTER and not dry_run:
        # An operator that watches all namespaces must not start the examples.
        spec["paused"] = True
    manifest = {"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec}
    query = "fieldValidation=Strict" + ("&dryRun=All" if dry_run else "")
    return namespace.api.request("POST", f"{namespace.path(kind)}?{query}", manifest)


def messages(node):
    """Yields the messages of all rules in a definition."""
    if isinstance(node, dict):
        yield from (rule["message"] for rule in node.get("x-kubernetes-validations", []))
        node = list(node.values())
    if isinstance(node, list):
        for child in node:
            yield from messages(child)


@pytest.fixture(scope="module")
def rules():
    """The messages of each kind's rules."""
    definitions = [yaml.safe_load(file.read_text()) for file in (CHART / "crds").iterdir()]
    return {definition["spec"]["names"]["kind"]: list(messages(definition)) for definition in definitions}


def assert_rejected(request, expected, rules):
    with pytest.raises(ApiError) as refusal:
        request()
    error = str(refusal.value)
    assert expected in error
    # A rule that cannot be evaluated also rejects the resource, and quotes its message.
    assert "evaluating rule" not in error and "for rule:" not in error
    assert [rule for rule in rules if rule in error and expected not in rule] == []


def test_every_rule_has_a_rejected_example(rules):
    assert rules.keys() == EXAMPLES.keys()
    for kind, groups in EXAMPLES.items():
        errors = [error for error, *_ in groups["rejected"] + groups["updates"] if error]
        matches = [[rule for rule in rules[kind] if error in rule] for error in errors]
        assert [rule for rule in rules[kind] if [rule] not in matches] == []


@pytest.mark.parametrize(("kind", "error", "change"), [(kind, *row) for kind, row in examples("rejected")])
def test_invalid_resource_is_rejected(namespace, rules, kind, error, change):
    assert_rejected(lambda: create(namespace, kind, change), error, rules[kind])


@pytest.mark.parametrize(("kind", "error", "before", "update"), [(kind, *row) for kind, row in examples("updates")])
def test_only_safe_updates_are_accepted(namespace, rules, kind, error, before, update):
    name = create(namespace, kind, before, dry_run=False)["metadata"]["name"]
    if error:
        assert_rejected(lambda: namespace.patch(kind, name, {"spec": update}), error, rules[kind])
    else:
        spec = namespace.patch(kind, name, {"spec": update})["spec"]
        assert merged(spec, update) == spec


@pytest.mark.parametrize(("kind", "change"), examples("accepted"))
def test_valid_resource_is_stored_as_given(namespace, kind, change):
    created = create(namespace, kind, change)
    stored = {"name": created["metadata"]["name"], **created["spec"]}
    assert merged(stored, change) == stored


@pytest.mark.parametrize("file", sorted((SERVER_CHART / "ci").iterdir()), ids=lambda file: file.stem)
def test_values_of_the_chart_are_accepted_and_get_its_defaults(namespace, file):
    values = yaml.safe_load(file.read_text())
    values = {key: value for key, value in values.items() if key not in ("scaling", "fullnameOverride")}
    spec = create(namespace, CLUSTER, values)["spec"]

    defaults = yaml.safe_load((SERVER_CHART / "values.yaml").read_text())
    del defaults["scaling"], defaults["fullnameOverride"], defaults["storage"]["retention"]
    expected = merged(merged(defaults, EXAMPLES[CLUSTER]["minimal"]), values)
    assert merged(spec, expected) == spec


def test_partly_given_resources_and_probes_keep_their_other_defaults(namespace):
    change = {"resources": {"requests": {"cpu": "10m"}}, "probes": {"liveness": {"periodSeconds": 1}}}
    spec = create(namespace, CLUSTER, change)["spec"]
    assert spec["resources"] == {"requests": {"cpu": "10m", "memory": "1Gi"}, "limits": {"memory": "1Gi"}}
    assert spec["probes"]["liveness"] == {"periodSeconds": 1, "timeoutSeconds": 5, "failureThreshold": 6}


def test_issuer_without_a_certificate_can_be_corrected(namespace):
    create(namespace, CLUSTER, {"name": "zk", "tls": {"mode": "only", "issuerRef": {"name": "typo"}}}, dry_run=False)
    condition = {"type": "CertificateValid", "status": "False", "reason": "SecretMissing", "message": ""}
    condition |= {"observedGeneration": 1, "lastTransitionTime": "2026-03-01T09:30:00Z"}
    namespace.patch(CLUSTER, "zk/status", {"status": {"conditions": [condition]}})
    updated = namespace.patch(CLUSTER, "zk", {"spec": {"tls": {"issuerRef": {"name": "internal"}}}})
    assert updated["spec"]["tls"]["issuerRef"] == {"name": "internal"}
