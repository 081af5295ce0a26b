"""Fixtures of the container tests: images, and a node to run pods on."""

import signal

import pytest

from compat.pod import pods

_nodes = []
_reason = pods.impossible()


def pytest_configure(config):
    # So that fixtures end what they started.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def pytest_collection_modifyitems(items):
    for item in items:
        if _reason and item.path.parent.name == "pod":
            item.add_marker(pytest.mark.skip(reason=f"no pods on this machine: {_reason}"))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    """A failure shows the end of what every container wrote."""
    outcome = yield
    report = outcome.get_result()
    if report.failed:
        for node in _nodes:
            for pod in node.pods:
                if pod.starts:
                    report.sections.append((f"{pod}, start {pod.starts}", pod.said()))


def pytest_terminal_summary(terminalreporter):
    if _reason:
        terminalreporter.section("container tests SKIPPED")
        terminalreporter.write_line(f"no pods on this machine: {_reason}")


@pytest.fixture(scope="session")
def images(tmp_path_factory):
    """The tutorial's and the production image by name, unpacked."""
    found = pods.archives()
    missing = {"tutorial", "production"} - found.keys()
    assert not missing, f"no archive of {missing}; `cargo xtask image NAME` builds one"
    directory = tmp_path_factory.mktemp("images")
    return {name: pods.Image(found[name], directory) for name in ("tutorial", "production")}


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """A network for the pods of a module; ends all of them."""
    with pods.Node(tmp_path_factory.mktemp("node")) as node:
        _nodes.append(node)
        yield node
        _nodes.remove(node)
