"""The selection of external tests finds what a test needs, and a basic test cannot start Java."""

import subprocess
import sys
from pathlib import Path

import pytest

from compat.support import harness, needs, servers, testbed


def starts_ours(directory: Path) -> object:
    return servers.production("oxkeeper", directory)


def names_a_kind(directory: Path) -> object:
    return harness.standalone(servers.APACHE, directory)


def calls_a_helper(directory: Path) -> object:
    return [names_a_kind(directory) for _ in range(2)]


class Site:
    def mount(self, directory: Path) -> object:
        return testbed.Volume(directory, "ext4")


def uses_a_class(directory: Path) -> object:
    return Site().mount(directory)


# The helpers are named as text, because this test would otherwise be external itself.
@pytest.mark.parametrize(
    ("helper", "expected"),
    [
        ("starts_ours", set()),
        ("names_a_kind", {"Apache ZooKeeper"}),
        ("calls_a_helper", {"Apache ZooKeeper"}),
        ("uses_a_class", {"root"}),
    ],
)
def test_a_need_is_found_through_helpers(helper: str, expected: set[str]) -> None:
    assert needs.find([globals()[helper]]) == expected


def test_a_basic_test_that_starts_java_fails(tmp_path: Path) -> None:
    suite = tmp_path / "test_suite.py"
    suite.write_text("import subprocess\ndef test_it():\n    subprocess.run(['java', '-version'])\n")
    command = [sys.executable, "-m", "pytest", "-p", "compat.support.pytest_plugin", "--part=basic", str(suite)]
    command += ["-p", "no:cacheprovider", f"--basetemp={tmp_path / 'files'}"]
    done = subprocess.run(command, cwd=harness.COMPAT.parent, capture_output=True, text=True, timeout=60)
    assert done.returncode == 1 and "the test starts `java -version`" in done.stdout, done
