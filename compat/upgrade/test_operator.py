"""The values of the earlier operator's chart keep their effect, and its resources stay valid."""

import itertools
import json

import pytest
import yaml

from compat.support.manual import blocks_in
from compat.upgrade import history
from compat.upgrade.test_chart_values import LOADER, Chart, earlier_chart, keys, leaves, reusing_chart

CHART = "deploy/helm/oxkeeper-operator"

# A module that is skipped as a whole has no tests, which pytest reports as a failure.
pytestmark = pytest.mark.skipif(not history.files(f"{CHART}/"), reason="the earlier release has no operator")

#: Values besides the defaults and the files in ci/. Together, they change every key.
VALUES = [
    "{clusterWide: true, deletionProtection: {enabled: true}, rbac: {exec: false}, global: {a: b}}",
    "{image: {repository: a.example/b, tag: v1, pullPolicy: Never}, podSecurityContext: {runAsUser: null}}",
    "{resources: {limits: {cpu: 1}}, affinity: {nodeAffinity: {}}, podMonitor: {enabled: true, interval: 7s}}",
    "image: {digest: 'sha256:" + "7" * 64 + "'}",
]
#: Whether a keyword of a schema accepts at least what it did. Any other keyword must stay as it is.
IS_NO_TIGHTER = {
    "enum": lambda old, new: set(old) <= set(new),
    **dict.fromkeys(["required", "x-kubernetes-validations"], lambda old, new: all(one in old for one in new)),
    **dict.fromkeys(["maximum", "maxLength", "maxItems", "maxProperties"], lambda old, new: old <= new),
    **dict.fromkeys(["minimum", "minLength", "minItems", "minProperties"], lambda old, new: old >= new),
}


def both(path):
    """A YAML or JSON file of the earlier release, and of this one."""
    return [yaml.load(text, LOADER) for text in (history.show(path), (history.ROOT / path).read_text())]


def breaks(old, new, path=""):
    """The places at which the schema `new` may refuse, drop or change something that `old` has accepted."""
    for name, field in old.get("properties", {}).items():
        found = new.get("properties", {}).get(name)
        yield from [f"{path}.{name}: removed"] if found is None else breaks(field, found, f"{path}.{name}")
    for word in sorted((old.keys() | new.keys()) - {"description", "properties"}):
        was, now = old.get(word), new.get(word)
        if word in ("items", "additionalProperties") and isinstance(was, dict) and isinstance(now, dict):
            yield from breaks(was, now, f"{path}[]")
        elif word in IS_NO_TIGHTER and was is not None:
            if now is not None and not IS_NO_TIGHTER[word](was, now):
                yield f"{path}: {word}"
        elif was != now:
            yield f"{path}: {word}"


def test_the_comparison_finds_each_kind_of_break():
    old = {"properties": {"a": {}}, "enum": [1, 2], "default": 1, "maximum": 2, "items": {"minLength": 1}}
    new = {"properties": {}, "enum": [1], "default": 2, "maximum": 1, "items": {"minLength": 2}}
    new |= {"required": ["a"], "pattern": "a", "x-kubernetes-validations": [{"rule": "false"}]}
    assert len(list(breaks(old, new))) == len(new)
    assert not list(breaks(old, old | {"properties": {"a": {}, "b": {}}, "enum": [1, 2, 3], "maximum": 3}))


def test_every_value_exists_with_the_same_default_and_choices():
    assert not list(breaks(*both(f"{CHART}/values.schema.json")))
    old, new = both(f"{CHART}/values.yaml")
    assert not leaves(old) - leaves(new)


def facts(one):
    """The permissions of a role, or else the fields of an object. The text of an alert may be revised."""
    if one["kind"].endswith("Role"):
        fields = ["apiGroups", "resources", "verbs", "resourceNames"]
        return {it for rule in one["rules"] for it in itertools.product(*(rule.get(key, "*") for key in fields))}
    return {(path, value) for path, value in leaves(one) if "groups" not in path or path[-1] == "alert"}


def test_the_values_have_the_same_effect(tmp_path, summary):
    old = earlier_chart(CHART, tmp_path / "earlier")
    charts = [Chart(history.ROOT / CHART), reusing_chart(CHART, tmp_path / "reusing")]
    sets = [yaml.safe_load(text) for text in ["{}", *VALUES, *map(history.show, history.files(f"{CHART}/ci/"))]]
    known = keys(json.loads(history.show(f"{CHART}/values.schema.json")))
    changed = {".".join(path) + "." for values in sets for path, _ in leaves(values)}
    assert not [key for key in known if not any(it.startswith(f"{key}.") for it in changed)], "extend VALUES"
    for values, chart in itertools.product(sets, charts):
        after = chart.render(values)
        for key, one in old.render(values).items():
            assert not facts(one) - facts(after[key]), (key, values)
    summary(f"{len(known)} values of the operator's chart keep their effect")


def definitions():
    """Pairs of the earlier and the present spec of each resource definition."""
    return [[one["spec"] for one in both(path)] for path in history.files(f"{CHART}/crds/")]


def test_the_definitions_accept_and_show_all_that_they_did():
    for old, new in definitions():
        versions = {version["name"]: version for version in new.pop("versions")}
        for was in old.pop("versions"):
            now = versions[was["name"]]
            found = set(breaks(*(version.pop("schema")["openAPIV3Schema"] for version in (was, now))))
            # No manifest has a status. Without its default, kstatus would take an unexamined resource for ready.
            assert found <= {".status: default"}, old["names"]["kind"]
            columns = was.pop("additionalPrinterColumns")
            assert now["additionalPrinterColumns"][: len(columns)] == columns
            assert not leaves(was) - leaves(now)
        assert not leaves(old) - leaves(new)


def refusals(schema, value, path="spec"):
    """Checks fields, types and choices. Bounds, patterns and CEL rules are covered by comparing the definitions."""
    kind = {dict: "object", list: "array", str: "string", int: "integer", bool: "boolean"}[type(value)]
    if schema.get("type", kind) != kind or value not in schema.get("enum", [value]):
        yield path
    elif kind == "array":
        for item in value:
            yield from refusals(schema["items"], item, f"{path}[]")
    elif kind == "object":
        for name, item in value.items():
            if field := schema.get("properties", {}).get(name) or schema.get("additionalProperties"):
                yield from refusals(field, item, f"{path}.{name}")
            elif not schema.get("x-kubernetes-preserve-unknown-fields"):
                yield f"{path}.{name}"


def test_the_resources_of_the_manual_fit_the_definitions(summary):
    schemas = {new["names"]["kind"]: new["versions"][0]["schema"]["openAPIV3Schema"] for _, new in definitions()}
    kinds = []
    for page, text in history.manual().items():
        for block in blocks_in(text, language="yaml"):
            if page.startswith("docs/operator/") or "kind: Oxkeeper" in block:
                # The reader puts a number in the place of TIMELINE.
                for example in yaml.load_all(block.replace(": TIMELINE", ": 1"), LOADER):
                    # An example that has only a spec is a change to a cluster.
                    kind = "OxkeeperCluster" if list(example) == ["spec"] else example.get("kind")
                    if kind in schemas:
                        assert not list(refusals(schemas[kind]["properties"]["spec"], example["spec"])), page
                        kinds.append(kind)
    assert set(kinds) == set(schemas)
    summary(f"{len(kinds)} resources of the earlier manual fit the definitions")
