"""A Prometheus that evaluates the chart's unchanged alert rules on a live ensemble."""

import json
import subprocess
import urllib.request
from pathlib import Path
from typing import Any

import yaml

from compat.support import harness

RULES = harness.COMPAT.parent / "deploy/helm/oxkeeper/files/rules.yaml"
PREFIX = "ZooKeeper"


def delay_of(alert: str) -> str:
    """For how long an alert is pending before it fires."""
    rules = (rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"])
    return str(next(rule for rule in rules if rule["alert"] == PREFIX + alert).get("for", "0s"))


class Prometheus:
    """Scrapes the members and evaluates the rules every two seconds."""

    def __init__(self, ensemble: harness.Ensemble, directory: Path) -> None:
        targets = [
            {
                "targets": [f"127.0.0.1:{server.settings['metricsProvider.httpPort']}"],
                "labels": {"namespace": "staged", "pod": f"zk-{server.sid}"},
            }
            for server in ensemble
        ]
        config = {
            "global": {"scrape_interval": "2s", "evaluation_interval": "2s"},
            "rule_files": [str(RULES)],
            "scrape_configs": [{"job_name": "zk", "static_configs": targets}],
        }
        (directory / "prometheus.yml").write_text(json.dumps(config))
        self._address = f"127.0.0.1:{harness.free_port()}"
        words = [str(harness.CACHE / "bin/prometheus"), "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]
        with (directory / "prometheus.log").open("w") as log:
            self._process = subprocess.Popen(
                [*words, f"--web.listen-address={self._address}"], stdout=log, stderr=log, cwd=directory
            )

    def _ask(self, path: str) -> Any:
        with urllib.request.urlopen(f"http://{self._address}/api/v1/{path}", timeout=30) as answer:
            return json.load(answer)["data"]

    def has_baseline(self) -> bool:
        """Whether it has several samples of all three members, so that it sees the next increase of a counter."""
        try:
            return len(self._ask("query?query=sum_over_time(up[1m])>2")["result"]) == 3
        except OSError:
            return False

    def alerts(self, *states: str) -> set[str]:
        """The names of the alerts in these states, without their prefix. Mere information is left out."""
        labels = (alert["labels"] for alert in self._ask("alerts")["alerts"] if alert["state"] in states)
        return {it["alertname"].removeprefix(PREFIX) for it in labels if it["severity"] != "info"}

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()
