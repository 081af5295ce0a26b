"""The tests of go-zookeeper, a client in Go, against servers of any kind.

    compat/.cache/venv/bin/python -m compat.membership.clients.go_tests oxkeeper [arguments of `go test`]

They come with the module. They start servers with `zkServer.sh start-foreground`, which here is the launcher next door.
They wait for a reply to `srvr` whose date is that of version 3.5, and are told here how it has looked since.
Without arguments the tests of reconfiguration run; `-run Integration` is all that need servers. Needs Go.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from compat.membership.clients import launcher
from compat.support.harness import unavailable

MODULE, VERSION = "github.com/go-zookeeper/zk", "v1.0.4"
TESTS = ["-v", "-run", "Reconfig"]
DATES = {r"\d\d/\d\d/\d\d\d\d": r"\d\d\d\d-\d\d-\d\d", "01/02/2006": "2006-01-02"}


def download(folder):
    """A copy of the module that can read the dates of today's servers."""
    words = ["go", "mod", "download", "-json", f"{MODULE}@{VERSION}"]
    found = json.loads(subprocess.run(words, cwd=folder, check=True, capture_output=True).stdout)["Dir"]
    module = shutil.copytree(found, folder / "module", copy_function=shutil.copyfile)
    module.chmod(0o755)
    text = (module / "flw.go").read_text()
    for old, new in DATES.items():
        assert old in text, f"{old} is no longer in flw.go of {VERSION}"
        text = text.replace(old, new)
    (module / "flw.go").write_text(text)
    return module


def run(kind, *arguments, change=lambda module: None, flags=()):
    """Runs tests of the module, after a change of its source; returns the exit status. `flags` are for the servers."""
    if reason := unavailable(kind):
        sys.exit(reason)
    with tempfile.TemporaryDirectory() as folder:
        folder = Path(folder)
        script = folder / "zkServer.sh"
        command = shlex.join(launcher.COMMAND)
        script.write_text(f'#!/bin/sh\nexec {command} $SERVER_JVMFLAGS {" ".join(flags)} "$2"\n')
        script.chmod(0o755)
        environment = {**os.environ, "SERVER_KIND": kind, "ZOOKEEPER_BIN_PATH": str(folder), "ZK_VERSION": "3.9.5"}
        words = ["go", "test", "-count=1", "-vet=off", *(arguments or TESTS), "."]
        module = download(folder)
        change(module)
        return subprocess.run(words, cwd=module, env=environment).returncode


if __name__ == "__main__":
    sys.exit(run(*sys.argv[1:]))
