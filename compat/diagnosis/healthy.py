"""Checks that a busy, healthy ensemble with planned rolling restarts has no finding.

While a member restarts, the only findings may be that it is down or does not serve yet. The console may show those
for one more refresh. No alert may fire at any time.
"""

import argparse
import contextlib
import subprocess
import time
from pathlib import Path

from compat.diagnosis.scene import Scene
from compat.support import harness
from compat.support.commands import environment
from compat.support.rawclient import ops
from compat.support.report import progress, table
from compat.support.servers import LIMIT_S, connect

ROLLING_RESTARTS = 3
#: The time for which the console may show the state before the end of a restart.
REFRESH_S = 6
#: The kinds that describe a member which is restarting.
RESTARTING = {"member-down", "member-not-serving", "awaits-disk"}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--minutes", type=float, default=60, help="the length of the run")
    parser.add_argument("--rate", type=int, default=1000, help="requests per second, of which a tenth are writes")


def _short_session(scene: Scene) -> None:
    """Acts like a job that connects, and gets the errors that are part of normal work."""
    with contextlib.closing(connect(scene.other)) as client:
        client.call_all([ops.create("/jobs"), ops.exists("/jobs/none"), ops.get_data("/jobs/none")] * 100)


class Watch:
    """Collects the false findings."""

    def __init__(self, scene: Scene) -> None:
        self.scene, self.looks, self.false_findings = scene, 0, 0
        self._restarted_at = 0.0

    def look(self, is_restarting: bool = False) -> None:
        is_stale = is_restarting or time.monotonic() < self._restarted_at + REFRESH_S
        found = [f"the console shows {kind}" for kind in self.scene.overview() if not (is_stale and kind in RESTARTING)]
        status = self.scene.status().items()
        found += [f"status reports {it}" for kind, it in status if not (is_restarting and kind in RESTARTING)]
        found += [f"{alert} fires" for alert in self.scene.prometheus.alerts("firing")]
        for text in found:
            progress(f"{time.strftime('%T')}: {text}")
        self.looks += 1
        self.false_findings += len(found)

    def wait(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            _short_session(self.scene)
            self.look()
            time.sleep(3)

    def rolling_restart(self) -> None:
        """Restarts the leader whenever it has not had its turn, which gives the most elections."""
        waiting = list(self.scene.ensemble)
        while waiting:
            server = max(waiting, key=lambda it: it.mode() == "leader")
            waiting.remove(server)
            server.stop()
            self.scene.ensemble.wait_serving(LIMIT_S)
            self.look(is_restarting=True)
            server.start().wait_serving(LIMIT_S)
            self._restarted_at = time.monotonic()
            self.wait(5)


def run(arguments: argparse.Namespace, directory: Path) -> None:
    seconds = round(arguments.minutes * 60)
    with Scene(directory, disk_mib=4096) as scene:
        scene.with_backup()
        scene.start()
        words = f"bench -c {scene.ensemble.hosts} -w mixed -n 30 -k 32 --rate {arguments.rate} -d {seconds + 600}s"
        log = scene.enter_context((directory / "bench.log").open("w"))
        load = subprocess.Popen([harness.binary(), *words.split()], stdout=log, stderr=log, env=environment())
        scene.callback(scene.enter_context(load).kill)
        watch, began = Watch(scene), time.monotonic()
        for part in range(1, ROLLING_RESTARTS + 2):
            watch.wait(began + seconds * part / (ROLLING_RESTARTS + 1) - time.monotonic())
            if part <= ROLLING_RESTARTS:
                watch.rolling_restart()
        assert load.poll() is None, "the load has ended early"
    row = [f"{(time.monotonic() - began) / 60:.0f}", ROLLING_RESTARTS, watch.looks, watch.false_findings]
    table("A healthy ensemble under load.", ["minutes", "rolling restarts", "looks", "false findings"], [row])
    assert not watch.false_findings, "a healthy ensemble had findings"
