"""The commands of README.md, run as printed on a host of their own.

A stand-in for `cargo` uses the server that is under test, because a release build takes too long
for this suite. The stage `packages` runs the real `cargo install` and `cargo xtask dist`.
"""

import os
import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest

from compat.pod import pods
from compat.pod.test_migration_guide import Host, Machine, do
from compat.support import harness
from compat.support.harness import until
from compat.support.manual import blocks_in

ROOT = pods.COMPAT.parent
CARGO = """#!/bin/sh
case "$*" in
'run --release -- '*) shift 3; exec "$HOME/built" "$@" ;;
'install --locked --path crates/oxkeeper') exec cp "$HOME/built" /usr/local/bin/oxkeeper ;;
*) echo "unexpected: cargo $*" >&2; exit 1 ;;
esac
"""


def readme_blocks():
    first, tour = blocks_in((ROOT / "README.md").read_text())
    return first.splitlines(), tour


@pytest.fixture
def host(node):
    host = Host(node, "zk-0", Machine()).place()
    node.pods.append(host)
    host.start()
    until(lambda: host.exec("true").returncode == 0, 10, lambda: f"{host} runs")
    shutil.copy(harness.binary(), Path(host.rootfs, "root/built"))
    cargo = Path(host.rootfs, "usr/local/bin/cargo")
    cargo.write_text(CARGO)
    cargo.chmod(0o755)
    return host


def test_the_tour_works_after_the_commands_to_run_and_install(host):
    (run, install, *_), tour = readme_blocks()
    do(host, install)
    do(host, f"{{\n{run}\n}} </dev/null >ensemble.log 2>&1 &")
    for port in (2181, 2182, 2183):
        until(lambda port=port: host.exec("oxkeeper", "ready", str(port)).returncode == 0, 30, lambda: "serving")
    assert "\nhello\n" in do(host, tour)


def test_cargo_knows_the_package_and_the_tasks():
    (_, _, *tasks), _ = readme_blocks()
    workspace = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]
    assert workspace["default-members"] == ["crates/oxkeeper"]
    # `cargo xtask test` names its own executable, because cargo would wait for the builds that run beside this test.
    program = [os.environ["OXKEEPER_XTASK"]] if "OXKEEPER_XTASK" in os.environ else ["cargo", "xtask"]
    assert len(tasks) == 2
    for task in tasks:
        cargo, xtask, name = task.split("#")[0].split()
        assert (cargo, xtask) == ("cargo", "xtask")
        shown = subprocess.check_output([*program, name, "--help"], cwd=ROOT, text=True)
        assert re.search(rf"^Usage: .* {name}\b", shown, re.MULTILINE), shown
