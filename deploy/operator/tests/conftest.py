"""Fixtures of the operator's cluster tests. Each builds on the one before: namespace, operator, cluster, journal."""

import os
import shutil

import pytest

from deploy.harness.waiting import FIGURES_PREFIX
from deploy.operator.harness import Api, Cluster, Journal, Namespace, Operator
from deploy.operator.harness.diagnostics import describe
from deploy.operator.harness.operator import install_crds

TEST_LIMIT_S = 1800
NAMESPACE = pytest.StashKey[Namespace]()


def pytest_configure(config):
    config.addinivalue_line("markers", "values(**values): further values of the operator's chart")
    config.addinivalue_line("markers", "spec(**fields): further fields of the `cluster` fixture's spec")
    config.addinivalue_line("markers", "needs(*variables): skip the test without these environment variables")
    config.addinivalue_line("markers", "restricted: enforce the Pod Security level `restricted` in the namespace")


def pytest_itemcollected(item):
    if not item.get_closest_marker("limit"):
        item.add_marker(pytest.mark.limit(TEST_LIMIT_S))


def pytest_runtest_setup(item):
    for marker in item.iter_markers("needs"):
        require(*marker.args)


def require(*variables):
    if missing := [variable for variable in variables if not os.environ.get(variable)]:
        pytest.skip(f"needs a test cluster and {', '.join(missing)}; see deploy/operator/README.md")


def marked(request, name):
    marker = request.node.get_closest_marker(name)
    return marker.kwargs if marker else {}


@pytest.fixture(scope="session")
def api():
    """The API server, with the resource definitions installed."""
    require("KUBECONFIG", "OXKEEPER_IMAGE", "OXKEEPER_OPERATOR_IMAGE")
    if not (shutil.which("kubectl") and shutil.which("helm")):
        pytest.skip("needs kubectl and helm")
    install_crds()
    api = Api()
    yield api
    api.close()


@pytest.fixture
def namespace(api, request):
    """An empty namespace that is named after the test's file."""
    namespace = request.node.stash[NAMESPACE] = Namespace(api, request.path.stem.replace("_", "-"))
    if request.node.get_closest_marker("restricted"):
        namespace.restrict()
    yield namespace
    if not os.environ.get("OXKEEPER_KEEP_NAMESPACE"):
        namespace.remove()


@pytest.fixture
def operator(namespace, request):
    """A running operator."""
    operator = Operator(namespace)

    def remove_objects_outside_namespace():
        if operator.values.keys() & {"clusterWide", "watchNamespaces", "deletionProtection"}:
            operator.uninstall()

    request.addfinalizer(remove_objects_outside_namespace)
    operator.install(**marked(request, "values"))
    return operator


@pytest.fixture
def cluster(operator, request):
    """A healthy cluster `zk`, by default with three members."""
    cluster = Cluster(operator.namespace).create(**marked(request, "spec"))
    cluster.wait_healthy()
    return cluster


@pytest.fixture
def journal(cluster):
    """A journal that writes to the cluster. It is checked after the test, unless the test has finished it."""
    return Journal(cluster.namespace).start()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    # In a teardown, the check would leave a test with lost writes listed as passed.
    result = yield
    journal = item.funcargs.get("journal")
    if journal and journal.is_running:
        journal.finish()
    return result


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    if report.failed and (namespace := item.stash.get(NAMESPACE, None)):
        try:
            text = "\n".join(describe(namespace))
        except Exception as error:
            text = f"The namespace cannot be described: {error}"
        report.sections.append((f"Namespace {namespace.name}", text))
    return report


def pytest_terminal_summary(terminalreporter):
    for report in terminalreporter.stats.get("passed", []):
        for line in report.capstdout.splitlines():
            if line.startswith(FIGURES_PREFIX):
                terminalreporter.write_line(f"{report.head_line}: {line.removeprefix(FIGURES_PREFIX)}")
