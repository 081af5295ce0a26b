"""Takes the place of `java` for test suites that start servers of their own.

Such a suite ends its command line with `...QuorumPeerMain zoo.cfg`. The launcher becomes a server of the kind that
$SERVER_KIND names, with the same file and the same system properties, in its own process: so the suite stops and kills
it as it would its own.
"""

import os
import re
import shlex
import sys
from pathlib import Path

from compat.support import harness

#: The command that runs this module from any directory.
COMMAND = ["env", f"PYTHONPATH={harness.COMPAT.parent}", sys.executable, "-m", "compat.membership.clients.launcher"]
# Meant for the JVM, not for the server.
NOT_FOR_SERVERS = ("-Dlog4j.", "-Dfile.encoding=", "-Djava.awt.")


def install(folder):
    """Makes a command `java` in this folder, which must come first in the PATH of the suite."""
    java = folder / "java"
    # The real java, which servers of Apache need, is behind ours.
    java.write_text(f'#!/bin/sh\nPATH="${{PATH#*:}}" exec {shlex.join(COMMAND)} "$@"\n')
    java.chmod(0o755)


def on_loopback(config):
    """Adds the addresses that these suites leave out, so that nobody else can reach the servers."""
    text = config.read_text()
    settings = dict(re.findall(r"^([\w.]+)=(.*)$", text, re.MULTILINE))
    missing = {"admin.serverAddress"}
    missing |= {f"{port}Address" for port in ("clientPort", "secureClientPort") if port in settings}
    text += "".join(f"\n{name}=127.0.0.1\n" for name in sorted(missing - settings.keys()))
    config.write_text(with_hosts(text))
    if members := settings.get("dynamicConfigFile"):
        members = Path(members)
        members.write_text(with_hosts(members.read_text()))


def with_hosts(text):
    """Client parts that are a port alone stand for all addresses."""
    return re.sub(r"^(server\..*;)(\d+)$", r"\g<1>127.0.0.1:\2", text, flags=re.MULTILINE)


def main(*words):
    *options, config = words
    flags = [word for word in options if word.startswith("-D") and not word.startswith(NOT_FOR_SERVERS)]
    on_loopback(Path(config))
    command = harness.command(os.environ["SERVER_KIND"], config, flags)
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(*sys.argv[1:])
