"""Alerts and dashboard find what they look for, in a real Prometheus that scrapes a live ensemble."""

import json
import re
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path

import pytest
import yaml
from kazoo.client import KazooClient

from compat.admin.servers import open_ports
from compat.support import harness
from compat.support.needs import needs

FILES = Path(__file__).resolve().parents[2] / "deploy/helm/oxkeeper/files"
#: What others tell, and what is there only with TLS.
ELSEWHERE = ("kubelet_", "tls_")
#: There was an election, and a machine that runs tests may be as slow as an alert says.
#: A new backup has not been verified yet, and its first uploads may compete.
MAY_FIRE = "election_time_count|_seconds_bucket|outstanding_requests|snapshottime|backup_last_verif|backup_failures"
#: Its disk may also be nearly full.
MAY_FIRE += "|disk_free_bytes"


@pytest.fixture
@needs("Prometheus")
def query(tmp_path):
    """Asks a Prometheus that has seen an ensemble at work."""
    backup = {"oxkeeper.backup.url": str(tmp_path / "backup"), "oxkeeper.backup.interval": "500ms"}
    (tmp_path / "backup").mkdir()
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path / "group", backup)
    for server in group:
        open_ports(server, prometheus=True)
    group.start()
    targets = [
        {
            "targets": [f"127.0.0.1:{server.settings['metricsProvider.httpPort']}"],
            "labels": {"namespace": "here", "pod": f"zk-{number}"},
        }
        for number, server in enumerate(group)
    ]
    config = {"scrape_configs": [{"job_name": "zk", "scrape_interval": "1s", "static_configs": targets}]}
    (tmp_path / "prometheus.yml").write_text(json.dumps(config))
    address = f"127.0.0.1:{harness.free_port()}"
    words = ["prometheus", f"--config.file={tmp_path}/prometheus.yml", f"--storage.tsdb.path={tmp_path}/tsdb",
             f"--web.listen-address={address}"]
    with (tmp_path / "log").open("w") as log:
        prometheus = subprocess.Popen(words, stdout=log, stderr=log)

    def ask(expression):
        url = f"http://{address}/api/v1/query?query={urllib.parse.quote(expression)}"
        with urllib.request.urlopen(url, timeout=10) as answer:
            return json.load(answer)["data"]["result"]

    def seen():
        try:
            has_uploaded = ask("backup_last_upload_timestamp_seconds > 0")
            return has_uploaded and len(ask("rate(write_latency_seconds_count[1m]) > 0")) == 3
        except OSError:
            return False

    clients = [KazooClient(hosts=server.address) for server in group]
    try:
        for client in clients:
            client.start()

        def works():
            for number, client in enumerate(clients):
                client.ensure_path(f"/app/{number}")
                client.get("/app")
            for client in clients:
                client.set("/app", b"x")
            return seen()

        harness.until(works, 30, "Prometheus has seen each server write")
        yield ask
    finally:
        prometheus.terminate()
        prometheus.wait(10)
        for client in clients:
            client.stop()


def test_every_query_of_the_dashboard_finds_its_series(query):
    dashboard = json.loads((FILES / "dashboard.json").read_text())
    for panel in dashboard["panels"]:
        for target in panel["targets"]:
            expression = target["expr"].replace("$job", "zk").replace("$namespace", ".*")
            if not expression.startswith(ELSEWHERE):
                assert query(expression), (panel["title"], expression)


def test_every_alert_looks_at_series_that_exist_and_none_fires(query):
    groups = yaml.safe_load((FILES / "rules.yaml").read_text())["groups"]
    for expression in (rule["expr"] for group in groups for rule in group["rules"]):
        for selector in re.findall(r'\w+\{job="zk"[^}]*\}', expression):
            # Only with oxkeeper.compat=3.10 do the names of all counters end in _total.
            names = (selector, selector.replace("_total{", "{"))
            assert selector.startswith(ELSEWHERE) or any(map(query, names)), selector
        if not re.search(MAY_FIRE, expression):
            assert query(expression) == [], expression
