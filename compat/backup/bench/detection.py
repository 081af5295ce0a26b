"""Measures the seconds until the log, `status`, a metric and an alert report each fault of a backup.

Each fault has three servers of its own, and all run in parallel. A real Prometheus evaluates the shipped rules.
A fault of snapshots or prunes counts from the first request that it affects. `status` is costly to poll, so it is run
only once the metric shows the fault, and its figure is an upper bound.
"""

import argparse
import contextlib
import json
import random
import re
import subprocess
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from compat.backup.faults import DIRECT, FAULTS, Scene
from compat.backup.site import LIMIT_S
from compat.support import harness
from compat.support.commands import environment
from compat.support.report import progress, table

RULES = harness.COMPAT.parent / "deploy/helm/oxkeeper/files/rules.yaml"
PLACES = ("log", "status", "metric", "alert")
#: The pause between two looks at a scene, and between two of its writes.
POLL_S = 1
NEVER = "not reported"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--interval", type=int, default=5, help="seconds between two uploads")
    parser.add_argument("--scrape", type=int, default=30, help="seconds between two scrapes")
    parser.add_argument("--seconds", type=int, default=240, help="how long to wait for each report")
    parser.add_argument("--idle", action="store_true", help="write nothing, unless a fault needs new snapshots")
    parser.add_argument("--only", default="", help="regular expression for the names of the faults")


@contextlib.contextmanager
def prometheus(scenes: Mapping[str, Scene], scrape_s: int, directory: Path) -> Iterator[int]:
    """Runs Prometheus with the jobs of the monitoring guide, and yields its port."""

    def target(name: str, port: int) -> dict[str, object]:
        return {"targets": [f"127.0.0.1:{port}"], "labels": {"namespace": name, "pod": str(port)}}

    members = [target(name, port) for name, scene in scenes.items() for port in scene.metrics_ports]
    sidecars = [target(name, it.sidecar_port) for name, it in scenes.items() if it.fault.uploaders == "sidecar"]
    relabeling = [{"target_label": "job", "replacement": "zk"}]
    jobs = [
        {"job_name": "zk", "static_configs": members},
        {"job_name": "zk-backup", "static_configs": sidecars, "metric_relabel_configs": relabeling},
    ]
    config, port = directory / "prometheus.yml", harness.free_port()
    settings = {"global": {"scrape_interval": f"{scrape_s}s"}, "rule_files": [str(RULES)], "scrape_configs": jobs}
    config.write_text(json.dumps(settings))
    command = [str(harness.CACHE / "bin/prometheus"), f"--config.file={config}"]
    command += [f"--storage.tsdb.path={directory}/tsdb", f"--web.listen-address=127.0.0.1:{port}"]
    log = directory / "prometheus.log"
    with log.open("wb") as out, subprocess.Popen(command, stdout=out, stderr=out, env=environment()) as process:
        try:
            harness.until(lambda: "ready to receive" in log.read_text(), LIMIT_S, log.read_text)
            yield port
        finally:
            process.kill()


def firing(port: int, namespace: str) -> str:
    """The names of the backup's alerts that fire for an ensemble."""
    with DIRECT.open(f"http://127.0.0.1:{port}/api/v1/alerts", timeout=LIMIT_S) as reply:
        alerts = [alert["labels"] for alert in json.load(reply)["data"]["alerts"] if alert["state"] == "firing"]
    names = {alert["alertname"] for alert in alerts if alert.get("namespace") == namespace}
    return ", ".join(f"`{name}`" for name in sorted(names) if name.startswith("ZooKeeperBackup"))


def measure(name: str, scene: Scene, port: int, args: argparse.Namespace) -> list[str]:
    """Runs one fault, and returns its row of the table."""
    fault, seen = scene.fault, dict[str, float]()
    checks = scene.checks() | {"alert": lambda: re.search(fault.alert, firing(port, name))}

    def pause() -> None:
        if fault.is_scheduled or not args.idle:
            scene.write()
        time.sleep(POLL_S)

    def watch(place: str, deadline: float) -> None:
        while place not in seen and time.monotonic() < deadline:
            if (place != "status" or "metric" in seen) and checks[place]():
                seen[place] = time.monotonic()
            time.sleep(POLL_S)

    with scene.running():
        if not fault.is_initial:
            # Prometheus must have seen the healthy backup, and the fault comes at any point between two scrapes.
            for _ in range(args.scrape + 10 + random.Random(f"{args.seed}{name}").randrange(args.scrape)):
                pause()
                assert not (alerts := firing(port, name)), f"{name}: {alerts} before the fault"
            assert not re.search("backup (is|has)", status := scene.status()), f"{name}, before the fault:\n{status}"
        scene.inject()
        began = time.monotonic()
        with ThreadPoolExecutor(len(checks)) as pool:
            watchers = [pool.submit(watch, place, began + args.seconds) for place in checks]
            while not all(watcher.done() for watcher in watchers):
                pause()
        for watcher in watchers:
            watcher.result()
        if fault.is_scheduled or name == "emptied store":
            began = scene.bucket.first_hit or began
        cells = dict.fromkeys(checks, NEVER) | {place: f"{at - began:.0f}" for place, at in seen.items()}
        row = [name, *(cells.get(place, "-") for place in PLACES), firing(port, name)]
        progress(f"{', '.join(row)}\n{scene.status()}")
    return row


def run(args: argparse.Namespace, directory: Path) -> None:
    scenes = {
        name: Scene(fault, directory / str(number), 1000 * args.interval)
        for number, (name, fault) in enumerate(FAULTS.items())
        if re.search(args.only, name)
    }
    with prometheus(scenes, args.scrape, directory) as port, ThreadPoolExecutor(len(scenes)) as pool:
        rows = list(pool.map(lambda name: measure(name, scenes[name], port, args), scenes))
    table(
        f"Seconds until a fault is reported, with an upload every {args.interval} s, a scrape every {args.scrape} s "
        f"and {'no writes' if args.idle else 'a write every second'}. A dash means that the place is not examined.",
        ["fault", *PLACES, "alerts that fire by then"],
        rows,
    )
    assert not any(NEVER in row for row in rows), "a fault was not reported"
