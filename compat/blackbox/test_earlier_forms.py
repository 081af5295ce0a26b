"""Configurations, variables and log lines of release 0.1.0 that work beside their newer forms."""

from compat.support import harness


def test_the_exit_is_logged_in_both_wordings(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path).start().wait_serving()
    server.stop()
    messages = [line.partition("] - ")[2].partition("] - ")[2] for line in server.log_text().splitlines()]
    assert "Exiting JVM with code 143" in messages and "Exiting with code 143" in messages, messages
