"""`status` reports why connections end without a session, and why clients wait."""

import contextlib
import socket

import pytest

from compat.support import harness, rawclient
from compat.support.harness import until

SUPER = ["--auth", "digest:super:secret"]


def start(tmp_path, **settings):
    settings["DigestAuthenticationProvider.superDigest"] = rawclient.digest_id(b"super:secret")
    return harness.standalone("oxkeeper", tmp_path, **settings).start().wait_serving()


def connect(server, **fields):
    client = rawclient.Client(("127.0.0.1", server.client_port), 60)
    client.handshake(timeout_ms=30_000, **fields)
    return client


def kinds(run, server):
    found = run("status", "--connect", server.address, "-o", "json").json
    return {it["kind"] for it in found["problems"] + found["warnings"]}


def with_a_newer_zxid(server):
    connect(server, last_zxid=5 << 32)


def with_tls(server):
    with socket.create_connection(("127.0.0.1", server.client_port), 5) as link:
        link.sendall(bytes.fromhex("16030100040100000000"))
        link.recv(1)


def with_an_unknown_scheme(server):
    client = connect(server)
    client.call(*rawclient.auth("unknown", b"secret"), xid=-4)
    client.sock.close()


@pytest.mark.parametrize(
    ("attempt", "finding", "title"),
    [
        (with_a_newer_zxid, "newer-clients", "Clients of a lost history are refused"),
        (with_tls, "failed-handshakes", "TLS handshakes fail"),
        (with_an_unknown_scheme, "failed-logins", "Logins fail"),
    ],
)
def test_repeated_refusals_are_a_finding_and_a_single_one_is_none(run, tmp_path, attempt, finding, title):
    server = start(tmp_path)

    def refuse(times):
        for _ in range(times):
            with contextlib.suppress(OSError, rawclient.Closed):
                attempt(server)

    refuse(1)
    assert finding not in kinds(run, server)
    refuse(15)
    until(lambda: finding in kinds(run, server), 10, finding)
    assert f"\n{title}" in run("status", "--connect", server.address).text


def test_a_forgotten_rate_limit_is_a_warning(run, tmp_path):
    server = start(tmp_path)
    assert run("sessions", "--connect", server.address, "--limit", "20", "--from", "127.0.0.1", *SUPER).code == 0
    client = connect(server)
    assert "rate-limited" not in kinds(run, server)
    client.send_all([rawclient.exists("/")] * 600)
    until(lambda: "rate-limited" in kinds(run, server), 25, "status names the limit")


def test_verify_warns_about_a_znode_that_it_may_not_read(run, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path).start()
    protected = [rawclient.ACL(rawclient.ALL, "digest", rawclient.digest_id(b"payroll:secret"))]
    assert connect(group[0]).call(*rawclient.create("/payroll", acl=protected)).err == 0
    said = run("migrate", "verify", "--connect", group.hosts, "--walk")
    assert said.code < 2 and "/payroll" in said.text and "problem" not in said.text, said
