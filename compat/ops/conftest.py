"""The commands that show and examine ensembles, against live ones of ours and of Apache's.

    compat/.cache/venv/bin/python -m pytest compat/ops --kinds oxkeeper,apache-3.9.7
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

import harness  # noqa: E402
from blackbox.conftest import (  # noqa: E402,F401  (fixtures and hooks that work here as they do there)
    _end_servers,
    clients,
    pytest_configure,
    pytest_generate_tests,
    pytest_runtest_call,
    pytest_runtest_makereport,
)
from differential.conftest import pytest_addoption  # noqa: E402,F401


@pytest.fixture(autouse=True)
def _ports():
    with harness.borrowed_ports():
        yield


class Result:
    """What a command said, and its exit code."""

    def __init__(self, done):
        self.code, self.text, self.errors = done.returncode, done.stdout, done.stderr

    @property
    def json(self):
        return json.loads(self.text)

    def __repr__(self):
        return f"exit code {self.code}\n{self.text}{self.errors}"


@pytest.fixture
def run(_ports):
    """Runs `oxkeeper` with these words."""
    # An unused port keeps the commands from looking for an AdminServer at port 8080.
    no_admin = {"OXKEEPER_ADMIN": str(harness.free_port())}

    def run(*words, seconds=60):
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("OXKEEPER_", "ZOO"))}
        command = [str(harness.binary()), *map(str, words)]
        return Result(subprocess.run(command, capture_output=True, text=True, timeout=seconds, env=environment | no_admin))

    return run


@pytest.fixture
def group(kind, tmp_path):
    """Three servers with AdminServers, whose places are `admins`."""
    group = harness.Ensemble([kind] * 3, tmp_path)
    places = []
    for server in group:
        port = harness.free_port()
        server.settings |= {"admin.enableServer": "true", "admin.serverPort": port, "admin.serverAddress": "127.0.0.1"}
        places.append(f"127.0.0.1:{port}")
    group.admins = ",".join(places)
    return group.start()
