"""Reads the files of the earlier release from Git. $OXKEEPER_PREVIOUS_COMMIT names its commit."""

import functools
import os
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
_LAST_RELEASE = Path(__file__).with_name("previous").read_text().strip().splitlines()[-1].split()[0]
COMMIT = os.environ.get("OXKEEPER_PREVIOUS_COMMIT") or _LAST_RELEASE


def _git(*words: str) -> str:
    return subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True, check=True).stdout


@functools.cache
def files(prefix: str = "") -> list[str]:
    """The paths that begin with `prefix`. Skips the calling module if Git does not have the commit."""
    try:
        paths = _git("ls-tree", "-r", "--name-only", COMMIT).splitlines()
    except (OSError, subprocess.CalledProcessError):
        pytest.skip(f"Git cannot read the commit {COMMIT}; fetch the whole history", allow_module_level=True)
    return [path for path in paths if path.startswith(prefix)]


@functools.cache
def show(path: str) -> str:
    """The text of a file, which is empty if the release has no such file."""
    return _git("show", f"{COMMIT}:{path}") if path in files() else ""


def manual() -> dict[str, str]:
    """The pages for users, by path."""
    pages = [path for path in files("docs/") if not path.startswith(("docs/spec/", "docs/internals/"))]
    pages += ["README.md", "deploy/helm/oxkeeper/README.md"]
    return {page: show(page) for page in pages if page.endswith(".md")}
