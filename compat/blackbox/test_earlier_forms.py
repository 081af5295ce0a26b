"""Configurations, variables and log lines of release 0.1.0 that work beside their newer forms."""

import json
import os

import pytest

from compat.support import harness


def test_the_exit_is_logged_in_both_wordings(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path).start().wait_serving()
    server.stop()
    messages = [line.partition("] - ")[2].partition("] - ")[2] for line in server.log_text().splitlines()]
    assert "Exiting JVM with code 143" in messages and "Exiting with code 143" in messages, messages


@pytest.mark.parametrize(
    ("rust_log", "is_logged"),
    [
        ("off,oxkeeper_server::termination=info", True),
        ("off,oxkeeper_server::termination", True),
        ("info,oxkeeper_server::termination=off", False),
        ("off,oxkeeper_server::process::termination=info", True),
        # The current name decides, wherever it stands.
        ("oxkeeper_server::process::termination=off,oxkeeper_server::termination=info", False),
        ("oxkeeper_server::termination=off,oxkeeper_server::process::termination=info", True),
    ],
)
def test_rust_log_accepts_the_earlier_name_of_a_module(tmp_path, rust_log, is_logged):
    server = harness.Server("oxkeeper", tmp_path)
    server.start(env={**os.environ, "RUST_LOG": rust_log, "OXKEEPER_LOG_FORMAT": "json"}).wait_serving()
    server.stop()
    targets = [json.loads(line)["target"] for line in server.log_text().splitlines() if line.startswith("{")]
    assert ("oxkeeper_server::process::termination" in targets) == is_logged, targets
