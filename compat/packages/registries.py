"""A container registry on loopback, which demands a login."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import bcrypt
import yaml

from compat.support.harness import free_port, until

USER, PASSWORD = "maintainer", "its-password"


@contextmanager
def serve(directory: Path) -> Iterator[str]:
    """Runs an empty registry with its files in `directory`, and yields its address."""
    address = f"127.0.0.1:{free_port()}"
    hashed = bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(rounds=4)).decode()
    (directory / "users").write_text(f"{USER}:{hashed}\n")
    config = {
        "version": 0.1,
        "storage": {"filesystem": {"rootdirectory": str(directory / "registry")}},
        "http": {"addr": address},
        "auth": {"htpasswd": {"realm": "test", "path": str(directory / "users")}},
    }
    (directory / "registry.yaml").write_text(yaml.safe_dump(config))
    log = directory / "registry.log"
    with log.open("wb") as out:
        server = subprocess.Popen(["docker-registry", "serve", directory / "registry.yaml"], stdout=out, stderr=out)
    try:
        until(lambda: "listening on" in log.read_text(), 20, log.read_text)
        yield address
    finally:
        server.kill()
        server.wait()
