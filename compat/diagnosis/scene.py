"""Three members, each with a disk of its own in memory, and the three surfaces that watch them."""

import contextlib
import re
from pathlib import Path
from typing import Any

from compat.admin.servers import PROMETHEUS
from compat.availability.grey import network
from compat.console.bench.tab import Tab
from compat.console.processes import SUPER, Console, admin_addresses, secured_ensemble
from compat.diagnosis.prometheus import Prometheus
from compat.support import harness, rawclient
from compat.support.commands import Result, oxkeeper
from compat.support.servers import LIMIT_S, PRODUCTION, connect, start_led_by_last

_SETTINGS = {
    **PRODUCTION,
    "preAllocSize": 1024,
    "4lw.commands.whitelist": None,
    "metricsProvider.className": PROMETHEUS,
    "metricsProvider.httpHost": "127.0.0.1",
}


class Scene(contextlib.ExitStack):
    """Everything that it starts or mounts ends with its `with` block."""

    def __init__(self, directory: Path, disk_mib: int = 1024) -> None:
        super().__init__()
        self.directory = directory
        self.ensemble = secured_ensemble("oxkeeper", directory, _SETTINGS)
        #: The roles are those of the start.
        self.follower, self.other, self.leader = self.ensemble
        for server in self.ensemble:
            server.settings["metricsProvider.httpPort"] = harness.free_port()
            self.mount(server.data, disk_mib)

    def mount(self, directory: Path, mebibytes: int) -> Path:
        directory.mkdir(exist_ok=True)
        network.run("mount", "-n", "-t", "tmpfs", "-o", f"size={mebibytes}m", "tmpfs", str(directory))
        self.callback(network.run, "umount", "-n", "--lazy", str(directory))
        return directory

    def keep_data_on_disk(self) -> None:
        """Covers each member's tmpfs with a directory on the machine's disk."""
        for server in self.ensemble:
            on_disk = server.directory / "data-on-disk"
            on_disk.mkdir()
            network.run("mount", "-n", "--bind", str(on_disk), str(server.data))
            self.callback(network.run, "umount", "-n", "--lazy", str(server.data))

    def configure(self, settings: dict[str, object]) -> None:
        for server in self.ensemble:
            server.settings |= settings

    def with_backup(self) -> Path:
        """Configures a continuous backup, and returns its folder."""
        store = self.mount(self.directory / "backup", 2048)
        self.configure({"oxkeeper.backup.url": store, "oxkeeper.backup.interval": "1s"})
        return store

    def start(self) -> None:
        self.callback(self.ensemble.kill_all)
        start_led_by_last(self.ensemble)
        self.prometheus = Prometheus(self.ensemble, self.directory)
        self.callback(self.prometheus.stop)
        self._tab = Tab(self.enter_context(Console(self.ensemble, self.directory / "console.log")))
        harness.until(self.prometheus.has_baseline, LIMIT_S, "Prometheus scrapes all members")

    def restart(self, server: harness.Server, settings: dict[str, object] | None = None) -> None:
        """Restarts a member as planned."""
        server.stop()
        server.settings |= settings or {}
        server.start()
        self.ensemble.wait_serving(LIMIT_S)

    def client(self, server: harness.Server | None = None, **options: Any) -> rawclient.Client:
        client = connect(server or self.follower, **options)
        self.callback(client.drop)
        return client

    def command(self, *words: object) -> Result:
        """Runs a command on the ensemble, as the super user."""
        servers = ["--connect", self.ensemble.hosts, "--admin", admin_addresses(self.ensemble)]
        return oxkeeper(*words, *servers, "--auth", f"digest:{SUPER}", seconds=600)

    def page(self, address: str) -> str:
        with contextlib.closing(self._tab):
            return self._tab.get(address)

    def status(self) -> dict[str, dict[str, str]]:
        """The findings of `oxkeeper status` by their kind. The exit code must agree with them."""
        result = self.command("status", "-o", "json")
        assert bool(result.code) == bool(result.json["problems"]), result
        return {found["kind"]: found for found in result.json["warnings"] + result.json["problems"]}

    def overview(self) -> set[str]:
        """The kinds of the findings in the console."""
        return set(re.findall(r'data-kind="([^"]+)"', self.page("")))
