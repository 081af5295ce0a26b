"""The advisories that Apache ZooKeeper 3.9.6 and 3.9.7 fix, by number. docs/security.md lists them.

`--kinds apache-3.9.7` runs the tests against Apache ZooKeeper.
"""

import contextlib
import re
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from compat.security.test_cves import BEN, EVE, of, single
from compat.support import rawclient as wire
from compat.support.harness import free_port, until
from compat.support.measure import memory_mib
from compat.support.rawclient import ops
from compat.support.rawclient.digest_md5 import digest_md5_response
from compat.support.sessions import connect

AUTH_PACKAGE = "org.apache.zookeeper.server.auth"


def only_oxkeeper(kind, reason):
    if kind != "oxkeeper":
        pytest.skip(reason)


def test_cve_2026_59739_set_watches_reports_only_what_the_session_may_read(kind, tmp_path):
    server = single(kind, tmp_path)
    ben, eve = connect(server, BEN), connect(server, EVE)
    ben.call(*wire.create("/private", acl=[of(BEN)])).ok()
    lists = {"data": ["/private"], "exist": ["/private"], "child": ["/private"]}
    for request in (wire.set_watches(0, **lists), wire.set_watches2(0, **lists, recursive=["/"])):
        for client, events in ((eve, 0), (ben, 3)):
            client.call(*request).ok()
            assert len(client.take_events()) == events
    ben.call(*wire.set_data("/private", b"x")).ok()
    assert eve.take_events() == []


def test_cve_2026_79993_a_client_cannot_send_delete_container(kind, tmp_path):
    server = single(kind, tmp_path)
    ben = connect(server, BEN)
    ben.call(*wire.create("/private", acl=[of(BEN)])).ok()
    ben.call(*wire.create("/private/empty", acl=[of(BEN)])).ok()
    path = b"/private/empty"
    # Apache ZooKeeper has read the path with a length and without one.
    for body in (path, len(path).to_bytes(4, "big") + path):
        with pytest.raises((wire.Closed, ConnectionError)):
            connect(server).call(ops.DELETE_CONTAINER, body)
    ben.call(*wire.exists(path.decode())).ok()


def test_cve_2026_84439_names_add_no_field_to_the_audit_log(kind, tmp_path):
    server = single(kind, tmp_path, ["-Dzookeeper.audit.enable=true"])
    eve = connect(server, b"eve\toperation=delete:password")
    eve.call(*wire.create("/a")).ok()
    eve.call(*wire.set_acl("/a", [wire.ACL(wire.ALL, "digest", "x\tznode=/forged:hash")])).ok()
    line = until(lambda: re.search(r"session=.*operation=setAcl.*result=.*", server.log_text()), 10, "it is audited")
    keys = [field.partition("=")[0] for field in line[0].split("\t")]
    assert keys == ["session", "user", "ip", "operation", "znode", "acl", "result"]


def test_cve_2026_84501_the_name_of_an_ensemble_adds_no_line_to_the_log(kind, tmp_path):
    provider = f"-Dzookeeper.authProvider.1={AUTH_PACKAGE}.EnsembleAuthenticationProvider"
    server = single(kind, tmp_path, [provider, "-Dzookeeper.ensembleAuthName=ours"])
    with pytest.raises((wire.Closed, ConnectionError)):
        connect(server).call(*wire.auth("ensemble", b"other\nFORGED\x1b[2J"))
    until(lambda: re.search(r"WARN.*ensemble", server.log_text()), 10, "the refusal is logged")
    assert "\nFORGED" not in server.log_text() and "\x1b" not in server.log_text()


def test_cve_2026_100235_writes_after_a_revocation_are_refused(kind, tmp_path):
    client = connect(single(kind, tmp_path))
    client.call(*wire.create("/a")).ok()
    revoke = wire.set_acl("/a", [wire.ACL(wire.READ, "world", "anyone")])
    replies = client.call_all([revoke, wire.set_data("/a", b"x"), wire.create("/a/b"), wire.set_acl("/a")])
    assert [reply.err for reply in replies] == [wire.OK, *[wire.NO_AUTH] * 3]


def test_cve_2026_100252_a_sasl_client_does_not_get_the_identity_that_it_asks_for(kind, tmp_path):
    """No rule of `auth_to_local` covers the second user, which made Apache ZooKeeper keep the requested identity."""
    jaas = tmp_path / "jaas.conf"
    jaas.write_text(f'Server {{ {AUTH_PACKAGE}.DigestLoginModule required user_bob="pw" "user_eve@OTHER"="pw"; }};')
    flags = [
        f"-Djava.security.auth.login.config={jaas}",
        f"-Dzookeeper.authProvider.1={AUTH_PACKAGE}.SASLAuthenticationProvider",
        "-Dzookeeper.superUser=root",
        "-Dzookeeper.fips-mode=false",
    ]
    server = single(kind, tmp_path, flags)

    def identities(user, authzid):
        with contextlib.suppress(wire.Closed, ConnectionError):
            client = connect(server)
            challenge = client.call(*wire.sasl(b"")).ok()
            if client.call(*wire.sasl(digest_md5_response(challenge, user, "pw", authzid))).err == wire.OK:
                return {tuple(found) for found in client.call(*wire.who_am_i()).ok() if found[0] != "ip"}
        return set()

    assert identities("bob", "bob") == {("sasl", "bob")}
    for user in ("bob", "eve@OTHER"):
        assert identities(user, "root") <= {("sasl", user)}


def test_cve_2026_100300_malformed_quota_znodes_are_refused(kind, tmp_path):
    server = single(kind, tmp_path, ["-Dzookeeper.enforceQuota=true"])
    client = connect(server)
    client.call(*wire.create("/zookeeper/quota/a")).ok()
    for name in ("zookeeper_limits", "zookeeper_stats"):
        assert client.call(*wire.create(f"/zookeeper/quota/{name}", b"count=1")).err == wire.BAD_ARGUMENTS
        path = f"/zookeeper/quota/a/{name}"
        assert client.call(*wire.create(path, None)).err == wire.BAD_ARGUMENTS
        client.call(*wire.create(path, b"count=5")).ok()
        assert client.call(*wire.set_data(path, b"nonsense")).err == wire.BAD_ARGUMENTS
    client.call(*wire.create("/a")).ok()
    server.kill()
    connect(server.start().wait_serving()).call(*wire.create("/a/b")).ok()


def test_cve_2026_100302_a_multi_read_is_limited(kind, tmp_path):
    client = connect(single(kind, tmp_path, ["-Dzookeeper.multiRead.maxResponseBytes=100"]))
    client.call(*wire.create("/a", bytes(50))).ok()
    for path, most in (("/a", 2), ("/none", 1000)):
        assert len(client.call(*wire.multi_read([wire.get_data(path)] * most)).ok()) == most
        assert client.call(*wire.multi_read([wire.get_data(path)] * (most + 1))).err == wire.BAD_ARGUMENTS


def test_cve_2026_100302_clients_that_do_not_read_hold_little_memory_and_others_are_served(kind, tmp_path):
    only_oxkeeper(kind, "Apache ZooKeeper limits one request, not the sum of all")
    server = single(kind, tmp_path)
    connect(server).call(*wire.create("/big", bytes(1_000_000))).ok()
    request = wire.multi_read([wire.get_data("/big")] * 40)
    stuck = [connect(server) for _ in range(10)]
    for client in stuck:
        client.send(*request)

    def reply_length(client):
        client.send(*request)
        client.sock.settimeout(60)
        with client.sock.makefile("rb") as stream:
            return len(stream.read(int.from_bytes(stream.read(4), "big")))

    with ThreadPoolExecutor() as pool:
        assert min(pool.map(reply_length, [connect(server) for _ in range(2)])) > 40_000_000
    assert memory_mib(server, "VmHWM") < 380, "all replies together have 480 MB"


def test_cve_2026_115448_a_deep_tree_survives_a_snapshot_and_a_restart(kind, tmp_path):
    server = single(kind, tmp_path, ["-Dzookeeper.snapCount=1000", "-Dzookeeper.forceSync=no"])
    client, depth = connect(server), 1500
    for first in range(1, depth, 500):
        for reply in client.call_all([wire.create("/d" * level) for level in range(first, first + 500)]):
            reply.ok()

    def newest_snapshot():
        client.call_all([wire.set_data("/d", b"")] * 200)
        files = server.data.glob("version-2/snapshot.*")
        return max(int(path.suffix[1:], 16) for path in files if path.suffix != ".tmp")

    until(lambda: newest_snapshot() > depth, 60, "a snapshot has the whole tree")
    server.stop()
    client = connect(server.start().wait_serving())
    assert client.call(*wire.get_all_children_number("/d")).ok() == depth - 1


def test_skip_acl_does_not_open_the_admin_server(kind, tmp_path):
    only_oxkeeper(kind, "the AdminServer of Apache ZooKeeper obeys skipACL")
    port = free_port()
    settings = {
        "skipACL": "yes",
        "admin.enableServer": "true",
        "admin.serverPort": port,
        "admin.serverAddress": "127.0.0.1",
        "admin.record.enabled": "true",
        "DigestAuthenticationProvider.superDigest": wire.SUPER_DIGEST,
    }
    server = single(kind, tmp_path, **settings)

    def status(command, proof):
        body = None if command.startswith(("snapshot", "record")) else b""
        request = urllib.request.Request(f"http://127.0.0.1:{port}/commands/{command}", body, {"Authorization": proof})
        try:
            return urllib.request.urlopen(request, timeout=10).status
        except urllib.error.HTTPError as error:
            return error.code

    for acl in (wire.OPEN_ACL, [of(BEN)]):
        connect(server).call(*wire.set_acl("/", acl)).ok()
        for command in ("snapshot", "restore", "shed_connections", "transfer_leader"):
            for proof in ("ip", f"digest {EVE.decode()}"):
                assert status(command, proof) == 403, (command, proof)
    assert status("snapshot", f"digest {BEN.decode()}") == 403
    assert status("snapshot", f"digest {wire.SUPER_PASSWORD.decode()}") == 200
    assert status("record?seconds=0", "ip") == 200, "a command that is enabled by name follows the client port"
