"""Gives an ensemble real limits and a super user, and cleans up after a leak as the runbook says."""

import contextlib
import re
from collections.abc import Iterator

from compat.availability.grey import network
from compat.console.processes import SUPER
from compat.support import harness, memory_limit, rawclient
from compat.support.commands import Result, oxkeeper

MEMORY_MIB = 256


def add_super_user(group: harness.Ensemble) -> None:
    for server in group:
        server.settings["DigestAuthenticationProvider.superDigest"] = rawclient.digest_id(SUPER.encode())


@contextlib.contextmanager
def small_memory(group: harness.Ensemble) -> Iterator[None]:
    """Applies to the members that start inside the `with` block, and also gives them the super user."""
    parent = memory_limit.own_cgroup()
    assert parent, memory_limit.NEEDS_CGROUP
    add_super_user(group)
    with memory_limit.limited(group, parent, MEMORY_MIB):
        yield


@contextlib.contextmanager
def small_disk(server: harness.Server, mebibytes: int) -> Iterator[None]:
    """Mounts an ext4 image as the data directory, because a tmpfs would count against the memory limit."""
    image = server.directory / "disk.img"
    network.run("mkfs.ext4", "-q", "-m", "0", str(image), f"{mebibytes}M")
    network.run("mount", "-n", "-o", "loop", str(image), str(server.data))
    try:
        yield
    finally:
        network.run("umount", "-n", "--lazy", str(server.data))
        image.unlink()


def as_super_user(group: harness.Ensemble, command: str, *words: object) -> Result:
    return oxkeeper(command, "--connect", group.hosts, "--auth", f"digest:{SUPER}", *words, seconds=600)


def memory_finding(group: harness.Ensemble) -> str:
    """The text of the guard's finding about the memory, or an empty string."""
    status = as_super_user(group, "status", "-o", "json").json
    return "".join(it["text"] for it in status["problems"] + status["warnings"] if it["kind"] == "guard-memory")


def prune(group: harness.Ensemble, parent: str) -> None:
    """Deletes the znodes below `parent`, if it exists, after a dry run."""
    words = ("shell", "prune", parent, "--older-than", "1ms", "--rate", 50_000)
    if token := re.search(r"--confirm (\S+)", as_super_user(group, *words).output):
        result = as_super_user(group, *words, "--confirm", token[1])
        assert result.code == 0, result


def wait_until_lifted(group: harness.Ensemble) -> None:
    harness.until(lambda: not memory_finding(group), 180, lambda: f"the guard lifts: {memory_finding(group)}")
