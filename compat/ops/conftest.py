"""Fixtures of this suite."""

import os
import subprocess

import pytest

from compat.support import harness
from compat.support.commands import Result


@pytest.fixture
def run():
    """Runs `oxkeeper` with these words."""
    # An unused port keeps the commands from looking for an AdminServer at port 8080.
    no_admin = {"OXKEEPER_ADMIN": str(harness.free_port())}

    def run(*words, seconds=60):
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("OXKEEPER_", "ZOO"))}
        command = [str(harness.binary()), *map(str, words)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=seconds, env=environment | no_admin)
        return Result(done.returncode, done.stdout, done.stderr)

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
