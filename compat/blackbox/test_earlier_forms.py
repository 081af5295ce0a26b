"""Configurations and log lines of release 0.1.0 that work beside their newer forms."""

import contextlib

from compat.support import harness
from compat.support import rawclient as wire
from compat.support.rawclient.digest_md5 import digest_md5_response
from compat.support.sessions import connect


def test_the_exit_is_logged_in_both_wordings(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path).start().wait_serving()
    server.stop()
    messages = [line.partition("] - ")[2].partition("] - ")[2] for line in server.log_text().splitlines()]
    assert "Exiting JVM with code 143" in messages and "Exiting with code 143" in messages, messages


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
