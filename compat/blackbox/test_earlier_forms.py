"""Configurations, variables and log lines of release 0.1.0 that work beside their newer forms."""

import contextlib
import json
import os

import pytest

from compat.support import harness
from compat.support import rawclient as wire
from compat.support.rawclient.digest_md5 import digest_md5_response
from compat.support.sessions import connect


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


def test_typographic_quotes_in_a_jaas_file_are_part_of_the_password_as_in_java(tmp_path):
    password = "\u201cpw\u201d"
    jaas = tmp_path / "jaas.conf"
    module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
    jaas.write_text(f'Server {{\n{module}\nuser_ben="pw" user_eve={password};\n}};\n')
    server = harness.standalone("oxkeeper", tmp_path, **{"java.security.auth.login.config": jaas})
    server.start().wait_serving()
    assert "line 3, column 24: the character U+201C" in server.log_text()

    def logs_in(user, password):
        with contextlib.suppress(wire.Closed, ConnectionError):
            client = connect(server)
            challenge = client.call(*wire.sasl(b"")).ok()
            return client.call(*wire.sasl(digest_md5_response(challenge, user, password, user))).err == wire.OK
        return False

    assert logs_in("ben", "pw") and logs_in("eve", password) and not logs_in("eve", "pw")
