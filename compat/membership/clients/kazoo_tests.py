"""kazoo's own tests of reconfiguration and read-only mode, against servers of any kind.

    compat/.cache/venv/bin/python -m compat.membership.clients.kazoo_tests oxkeeper [arguments of pytest]

They come with the package. Its harness starts three servers with `java`, which here is the launcher next door.
Without arguments the tests of this folder's matter run; `--pyargs kazoo.tests.test_client` and the like are others.
"""

import os
import random
import subprocess
import sys
import tempfile
import venv
from pathlib import Path

from compat.membership.clients import launcher
from compat.support.harness import CACHE, unavailable

# The harness makes certificates with a class that later versions of pyopenssl no longer have.
PACKAGES = ["kazoo==2.11.0", "pytest", "pyjks", "pyopenssl==24.2.1", "pure-sasl"]
OPTIONS = ["-q", "-p", "no:cacheprovider", "--disable-warnings"]
TESTS = ["kazoo.tests.test_client::TestReconfig", "kazoo.tests.test_connection::TestReadOnlyMode"]


def python():
    """The interpreter of an environment that has what the tests need."""
    home = CACHE / "kazoo-tests"
    stamp = home / "packages"
    if not stamp.exists() or stamp.read_text() != " ".join(PACKAGES):
        venv.create(home, clear=True, with_pip=True)
        subprocess.run([home / "bin/pip", "install", "-q", "--disable-pip-version-check", *PACKAGES], check=True)
        stamp.write_text(" ".join(PACKAGES))
    return home / "bin/python"


def run(kind, *arguments):
    """Runs what the arguments select; returns the exit status of pytest."""
    if reason := unavailable(kind):
        sys.exit(reason)
    interpreter = python()
    with tempfile.TemporaryDirectory() as folder:
        launcher.install(Path(folder))
        environment = {
            **os.environ,
            "PATH": f"{folder}:{os.environ['PATH']}",
            "SERVER_KIND": kind,
            "ZOOKEEPER_VERSION": "3.9.5",
            "ZOOKEEPER_CLASSPATH": "that of the launcher",
            "ZOOKEEPER_LOCAL_SESSION_RO": "true",
            "ZOOKEEPER_PORT_OFFSET": str(random.randrange(24000, 32000, 100)),
        }
        words = arguments or ["--pyargs", *TESTS]
        return subprocess.run([interpreter, "-m", "pytest", *OPTIONS, *words], env=environment).returncode


if __name__ == "__main__":
    sys.exit(run(*sys.argv[1:]))
