"""The kustomize base is the chart with its default values. `--update` generates its files."""

import pytest
import yaml

from test_deploy import CHART, PRODUCTION, helm

BASE = PRODUCTION / "base"
HEADER = "# Do not edit: `python -m pytest deploy/tests --update` generates this file from deploy/helm/oxkeeper.\n"
#: The base omits the lines that start like these. Another label or flag would restart its users' pods, change what
#: their selectors find, or shift the positions that their patches name.
CHART_ONLY = (
    "# Source:",
    "app.kubernetes.io/",
    "helm.sh/chart:",
    "monitoring: zk",
    "type: ClusterIP",
    "- --log_format=pattern",
)


@pytest.mark.parametrize("file", yaml.safe_load((BASE / "kustomization.yaml").read_text())["resources"])
def test_the_base_is_generated_from_the_chart(file, request):
    done = helm("template", "zk", str(CHART), "--kube-version", "1.30.0", "--show-only", f"templates/{file}")
    assert done.returncode == 0, done.stderr
    lines = done.stdout.removeprefix("---\n").splitlines(keepends=True)
    text = HEADER + "".join(line for line in lines if not line.lstrip().startswith(CHART_ONLY))
    text = text.replace("networkPolicy.monitoring", "the rule for the ports 7000 and 8080")
    if request.config.getoption("--update"):
        (BASE / file).write_text(text)
    assert (BASE / file).read_text() == text, "run `python -m pytest deploy/tests --update`"
