"""Takes the commands of a runbook from the docs, and runs them as they are printed there."""

import shlex
import subprocess
from pathlib import Path

from compat.lost_disks.site import LIMIT_S, Site
from compat.support import harness
from compat.support.harness import Server


def log_dir(server: Server) -> Path:
    return Path(server.settings.get("dataLogDir", server.data))


def environment(site: Site, server: Server) -> dict[str, str]:
    """The variables that docs/operations.md asks for, and `oxkeeper` on the path."""
    programs = site.directory / "bin"
    if not programs.exists():
        programs.mkdir()
        (programs / "oxkeeper").symlink_to(harness.binary().resolve())
    variables = site.environment()
    paths = {"CONF": server.config, "DATA": server.data, "LOGS": log_dir(server)}
    return variables | {name: str(path) for name, path in paths.items()} | {"PATH": f"{programs}:{variables['PATH']}"}


def shell(site: Site, server: Server, script: str, code: int = 0, **variables: str) -> str:
    """Runs a block on a member's machine, answers yes, and expects exit code `code`. Returns the output."""
    done = subprocess.run(
        ["sh", "-ec", script],
        check=False,
        input="yes\n",
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=2 * LIMIT_S,
        cwd=server.directory,
        env=environment(site, server) | variables,
    )
    assert done.returncode == code, f"exit code {done.returncode} of\n{script}\n{done.stdout}"
    return done.stdout


def kubectl(site: Site, script: str) -> str:
    """Plays the part of a cluster for a block of kubectl commands: pod `zk-N` is server N + 1.

    Commands in a pod run for real, and find zoo.cfg without being told. Returns their output.
    """
    output = ""
    deleted_claims: set[str] = set()

    def pod(name: str) -> Server:
        return site[int(name.removeprefix("zk-"))]

    for line in script.splitlines():
        match shlex.split(line, comments=True):
            case ["kubectl", "delete", "pvc", *claims, "--wait=false"]:
                deleted_claims.update(claims)
            case ["kubectl", "delete", "pod", *names]:
                for name in names:
                    if pod(name).alive():
                        pod(name).stop()
                    if {f"datadir-{name}", f"logdir-{name}"} <= deleted_claims:
                        pod(name).wipe()
                for name in names:
                    pod(name).start()
            case ["kubectl", "rollout", "status", "sts/zk"]:
                site.wait_serving(LIMIT_S)
            case ["kubectl", "exec", "-it", name, "--", *words] | ["kubectl", "exec", name, "--", *words]:
                server = pod(name)
                in_pod = {"ZOOCFGDIR": str(server.directory), "OXKEEPER_CONNECT": server.address}
                # Without -i, a command in a pod has no input.
                command = shlex.join(words) + ("" if "-it" in line else " </dev/null")
                output += shell(site, server, command, 0, **in_pod)
            case _:
                raise AssertionError(f"no stand-in for: {line}")
    return output
