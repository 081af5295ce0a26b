"""The ensembles of the benchmark, and their AdminServer commands."""

import contextlib
import http.client
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from compat.console.processes import SUPER, secured_ensemble
from compat.support import bulk, harness
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, PRODUCTION, connect

#: The parent of the many znodes.
WIDE = "/wide"
DEEP = "/deep/tenants/acme/shards/07/replicas/db-3/state"


@contextlib.contextmanager
def running(directory: Path, **settings: object) -> Iterator[harness.Ensemble]:
    ensemble = secured_ensemble("oxkeeper", directory, {**PRODUCTION, **settings}).start()
    yield ensemble
    ensemble.kill_all()


def child(number: int) -> str:
    return f"{WIDE}/node-{bulk.name(number)}-data"


def fill(ensemble: harness.Ensemble, children: int) -> None:
    """Creates `DEEP`, and the children of `WIDE`. Their names do not look sequential, so each counts as a path."""
    with connect(ensemble.leader()) as client:
        names = DEEP.split("/")
        bulk.call_all(client, [ops.create("/".join(names[:end])) for end in range(2, len(names) + 1)])
        bulk.call_all(client, [ops.create(WIDE)])
        bulk.create_many(client, children, ops.create(f"{WIDE}/node-########-data", bytes(20)))
    for server in ensemble:
        connect(server, sync=True).close()


def ask(server: harness.Server, command: str) -> bytes:
    """Runs an AdminServer command as the super user."""
    port = server.settings["admin.serverPort"]
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT_S)) as connection:
        connection.request("GET", f"/commands/{command}", headers={"Authorization": f"digest {SUPER}"})
        response = connection.getresponse()
        body = response.read()
    assert response.status == 200, f"{command} has status {response.status}: {body!r}"
    return body


def checked(body: bytes) -> Any:
    """Parses the answer to a command, and fails if it is an error."""
    answer = json.loads(body)
    assert not answer.get("error"), answer["error"]
    return answer
