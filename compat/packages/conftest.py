"""Fixtures for the tests of the files that `cargo xtask dist` builds. $OXKEEPER_PACKAGES names their directory."""

import os
import signal
from contextlib import ExitStack
from pathlib import Path

import pytest

from compat.packages import machines, registries
from compat.pod import pods


def pytest_configure(config):
    # So that fixtures end what they started.
    signal.signal(signal.SIGTERM, signal.default_int_handler)


@pytest.fixture(scope="session")
def release():
    directory = Path(os.environ.get("OXKEEPER_PACKAGES", pods.COMPAT.parent / "target/packages")).resolve()
    assert (directory / "SHA256SUMS").exists(), f"{directory} has no release; run `cargo xtask dist`"
    return directory


@pytest.fixture
def registry(tmp_path):
    """The address of an empty registry."""
    with registries.serve(tmp_path) as address:
        yield address


@pytest.fixture
def boot(tmp_path):
    """Boots a machine, with these Debian packages in addition to the base system."""
    if reason := machines.impossible():
        pytest.skip(reason)
    with ExitStack() as stack:
        node = stack.enter_context(pods.Node(tmp_path))

        def boot(name, mounts, packages=(), shared=None):
            # The first run builds the root file system, which can take longer than a test may.
            left = signal.alarm(0)
            root = machines.base_with(*packages) if packages else machines.base()
            signal.alarm(left)
            machine = machines.Machine(node, name, root, mounts, shared or {})
            stack.callback(machine.close)
            machine.boot()
            return machine

        yield boot


@pytest.fixture
def host(boot, release):
    """Boots a machine that has the files of the release in /root."""

    def host(name="zk1", packages=()):
        machine = boot(name, {machines.RELEASE: release}, packages)
        machine.do(f"ln -s {machines.RELEASE}/* .")
        return machine

    return host
