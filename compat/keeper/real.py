"""The real ClickHouse Keeper that chDB 26.12 embeds. `cargo xtask test clickhouse` installs it.

It has one node, listens on free ports of 127.0.0.1, and answers no four-letter command. Each instance is a process:

    python -P compat/keeper/real.py DIRECTORY [COORDINATION_SETTING=VALUE ...]

The process prints the client port once Keeper serves. When its standard input ends, Keeper writes a snapshot and stops.
`cargo xtask compare` runs it too, so this file imports nothing from the other modules.
"""

import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Self

INSTALLED = Path(__file__).resolve().parents[1] / ".cache/chdb-26.12"
NOT_INSTALLED = "chDB 26.12 is not installed; `cargo xtask test clickhouse` installs it"
CONFIG = """<clickhouse>
  <logger><level>warning</level><log>{directory}/keeper.log</log></logger>
  <send_crash_reports><enabled>false</enabled></send_crash_reports>
  <keeper_server><coordination_settings>{settings}</coordination_settings></keeper_server>
</clickhouse>
"""
STOP_LIMIT_S = 60


def is_installed() -> bool:
    return (INSTALLED / "installed.txt").exists()


class Keeper:
    """A Keeper that runs inside a `with` block, and is killed at its end unless `stop` was called.

    A later block continues with the same files, on another port. `settings` are its `<coordination_settings>`.
    """

    def __init__(self, directory: Path, settings: Mapping[str, object] | None = None) -> None:
        self.directory, self.settings = directory, dict(settings or {})
        self.snapshots = directory / "data/coordination/snapshots"

    def __enter__(self) -> Self:
        self.directory.mkdir(parents=True, exist_ok=True)
        settings = [f"{name}={value}" for name, value in self.settings.items()]
        errors = self.directory / "errors.txt"
        with errors.open("wb") as file:
            self.process = subprocess.Popen(
                [sys.executable, "-P", __file__, str(self.directory), *settings],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=file,
                text=True,
            )
        assert self.process.stdout
        try:
            line = self.process.stdout.readline()
            assert line, f"Keeper did not start: {errors.read_text()}"
            self.client_port = int(line)
        except BaseException:
            self.__exit__()
            raise
        self.address = f"127.0.0.1:{self.client_port}"
        return self

    def stop(self) -> None:
        """Shuts Keeper down, which writes a snapshot."""
        self.process.communicate(timeout=STOP_LIMIT_S)
        assert self.process.returncode == 0, f"Keeper failed to stop; see {self.directory}"

    def __exit__(self, *_: object) -> None:
        if self.process.returncode is None:
            self.process.kill()
            self.process.communicate()


def _serve(directory: Path, settings: list[str]) -> None:
    # Turns off the search for cloud credentials. With crash reports off too, the engine connects only to itself.
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    sys.path.insert(0, str(INSTALLED))
    import chdb

    elements = "".join(f"<{name}>{value}</{name}>" for name, value in (setting.split("=") for setting in settings))
    config = directory / "config.xml"
    config.write_text(CONFIG.format(directory=directory, settings=elements))
    engine = chdb.connect(f"{directory}/data?embedded_keeper=1&config-file={config}")
    # The table of connections is empty until the engine has sent a request.
    engine.query("SELECT count() FROM system.zookeeper WHERE path = '/keeper'")
    print(int(str(engine.query("SELECT port FROM system.zookeeper_connection"))), flush=True)
    sys.stdin.read()
    engine.close()


if __name__ == "__main__":
    _serve(Path(sys.argv[1]).resolve(), sys.argv[2:])
