"""Starts servers for the tests of the super user's controls, and runs the commands against them."""

from pathlib import Path

from compat.support import harness
from compat.support import rawclient as wire
from compat.support.commands import Result, oxkeeper

SUPER = "digest:" + wire.SUPER_PASSWORD.decode()
SETTINGS = {"DigestAuthenticationProvider.superDigest": wire.digest_id(wire.SUPER_PASSWORD), "audit.enable": "true"}


def start_one(directory: Path, kind: str = "oxkeeper", **settings: object) -> harness.Server:
    server = harness.Server(kind, directory, settings=SETTINGS | settings)
    server.start().wait_serving()
    return server


def start_three(directory: Path, **settings: object) -> harness.Ensemble:
    members = harness.Ensemble(["oxkeeper"] * 3, directory, SETTINGS | {"tickTime": 2000} | settings)
    members.start()
    return members


def run(where: harness.Server | harness.Ensemble, *words: object, auth: str = SUPER) -> Result:
    hosts = where.hosts if isinstance(where, harness.Ensemble) else where.address
    variables = {"OXKEEPER_CONNECT": hosts, "OXKEEPER_AUTH": auth, "OXKEEPER_ADMIN": str(harness.free_port())}
    return oxkeeper(*words, variables=variables)


def reload(server: harness.Server, settings: dict[str, str]) -> Result:
    server.settings |= settings
    server.write_config()
    return oxkeeper("reload", server.config, "-o", "json")


def assert_recorded(server: harness.Server, operation: str, target: str) -> None:
    """Checks the audit record and the event of a control. Only the super user may see the event's target."""
    record = f"operation={operation}\ttarget={target}"
    harness.until(lambda: record in server.log_text(), 30, f"{record} is audited")
    assert f": {target}" in run(server, "events", "-o", "json").text
    public = run(server, "events", "-o", "json", auth="digest:other:x").text
    assert "An operator" in public
    assert "requested by" not in public
