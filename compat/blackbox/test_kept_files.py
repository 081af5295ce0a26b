"""The pytest plugin keeps the files of every failure, and no others."""

import os
import subprocess
import sys

import pytest

from compat.support import harness

SUITE = """
import os, pytest

def fail_in(phase):
    assert os.environ["FAILS"] != phase

@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    (tmp_path_factory.mktemp("shared") / "shared.log").touch()
    fail_in("shared fixture")

@pytest.fixture
def own(shared, tmp_path):
    (tmp_path / "own.log").touch()
    fail_in("setup")
    yield
    fail_in("teardown")

def test_passes(tmp_path):
    (tmp_path / "passed.log").touch()

def test_may_fail(own):
    fail_in("body")
"""
BOTH = {"shared.log", "own.log"}


@pytest.mark.parametrize(
    ("fails", "kept"),
    [("nothing", set()), ("shared fixture", {"shared.log"}), ("setup", BOTH), ("body", BOTH), ("teardown", BOTH)],
)
def test_the_files_of_a_failure_are_kept(tmp_path, fails, kept):
    (tmp_path / "test_suite.py").write_text(SUITE)
    (files := tmp_path / "files").mkdir()
    environment = os.environ | {"FAILS": fails, "TMPDIR": str(files), "PYTHONPATH": str(harness.COMPAT.parent)}
    command = [sys.executable, "-m", "pytest", "-p", "compat.support.pytest_plugin", "test_suite.py"]
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=60)
    assert done.returncode == (1 if kept else 0), done.stdout
    assert {path.name for path in files.rglob("*.log")} == kept
    assert (f"kept in {files}" in done.stdout) == bool(kept) == any(files.iterdir())
