"""Who changed what, as the audit log tells it (operations.md 7.3)."""

import getpass
import json
import socket

import pytest
from kazoo.exceptions import BadVersionError, KazooException, NodeExistsError, NoNodeError
from kazoo.security import make_acl, make_digest_acl

from compat.support import rawclient as wire
from compat.support.harness import Ensemble, Server, until
from compat.support.sessions import connect

FLAGS = ["-Dzookeeper.audit.enable=true", "-Dzookeeper.extendedTypesEnabled=true"]
ME = getpass.getuser()


def audited(kind, directory, **settings):
    server = Server(kind, directory, settings={"audit.enable": "true", **settings})
    server.jvm_flags = FLAGS
    server.start()
    wait_for_start(server, settings.get("oxkeeper.audit.file", server.log))
    return server


def wait_for_start(server, log):
    """Clients may come in a moment before the start is told."""
    until(lambda: log.exists() and "serverStart" in log.read_text(), 40, f"{server} tells that it has started")


def entries(text):
    """The audit lines of a log: a level and a dict for each."""
    found = []
    for line in text.splitlines():
        before, logger, line = line.partition("Slf4jAuditLogger")
        if logger:
            level = "ERROR" if " ERROR " in before else "INFO"
            pairs = line.partition("] - ")[2].split("\t")
            found.append((level, dict(pair.split("=", 1) for pair in pairs)))
    return found


class Trail:
    """Reads a server's audit log on."""

    def __init__(self, server):
        self.server, self.seen = server, len(entries(server.log_text()))

    def next(self, count=1):
        """What has been written since; waits for `count` lines, and for no others."""
        until(lambda: len(entries(self.server.log_text())) >= self.seen + count, 10, "the audit log tells of it")
        new = entries(self.server.log_text())[self.seen:]
        assert len(new) == count, new
        self.seen += count
        return new


def deed(client, operation, result="success", **more):
    """What a change of this client is told as."""
    fields = {
        "session": hex(client.client_id[0]),
        "user": "127.0.0.1",
        "ip": "127.0.0.1",
        "operation": operation,
        **more,
        "result": result,
    }
    return ("ERROR" if result == "failure" else "INFO", fields)


def test_every_change_is_told_with_its_result(kind, tmp_path, clients):
    server = audited(kind, tmp_path)
    trail, client = Trail(server), clients.open(server)
    assert entries(server.log_text()) == [("INFO", {"user": ME, "operation": "serverStart", "result": "success"})]
    client.create("/a")
    assert trail.next() == [deed(client, "create", znode="/a", znode_type="persistent")]
    with pytest.raises(NodeExistsError):
        client.create("/a", ephemeral=True)
    assert trail.next() == [deed(client, "create", "failure", znode="/a", znode_type="ephemeral")]
    client.create("/a/n-", sequence=True)
    made = deed(client, "create", znode="/a/n-0000000000", znode_type="persistent_sequential")
    assert trail.next() == [made]
    client.set("/a", b"x")
    assert trail.next() == [deed(client, "setData", znode="/a")]
    with pytest.raises(BadVersionError):
        client.set("/a", b"x", version=7)
    assert trail.next() == [deed(client, "setData", "failure", znode="/a")]
    client.set_acls("/a", [make_acl("world", "anyone", all=True)])
    assert trail.next() == [deed(client, "setAcl", znode="/a", acl="world:anyone:cdrwa")]
    with pytest.raises(NoNodeError):
        client.delete("/none")
    client.delete("/a/n-0000000000")
    assert trail.next(2) == [
        deed(client, "delete", "failure", znode="/none"),
        deed(client, "delete", znode="/a/n-0000000000"),
    ]
    # Reads are not told.
    client.get("/a"), client.get_children("/"), client.exists("/none")
    client.delete("/a")
    assert trail.next() == [deed(client, "delete", znode="/a")]


def test_other_kinds_of_nodes_are_told_too(kind, tmp_path):
    server = audited(kind, tmp_path)
    trail = Trail(server)
    with connect(server, timeout_ms=10000) as client:
        client.call(*wire.create_container("/container")).ok()
        client.call(*wire.create_ttl("/ttl", 100_000)).ok()
    made = [fields["znode_type"] for _, fields in trail.next(2)]
    assert made == ["container", "persistent_with_ttl"]


def test_a_multi_is_told_by_its_parts_or_as_a_failure(kind, tmp_path, clients):
    server = audited(kind, tmp_path)
    client, trail = clients.open(server), Trail(server)
    multi = client.transaction()
    multi.create("/m"), multi.set_data("/m", b"x"), multi.check("/m", 1), multi.delete("/m")
    assert not any(isinstance(result, KazooException) for result in multi.commit())
    assert trail.next(3) == [
        deed(client, "create", znode="/m", znode_type="persistent"),
        deed(client, "setData", znode="/m"),
        deed(client, "delete", znode="/m"),
    ]
    multi = client.transaction()
    multi.create("/m"), multi.delete("/none")
    multi.commit()
    assert trail.next() == [deed(client, "multiOperation", "failure")]


def test_all_identities_of_a_client_are_told_and_no_password(kind, tmp_path, clients):
    server = audited(kind, tmp_path)
    client, trail = clients.open(server), Trail(server)
    client.add_auth("digest", "ben:bensecret")
    client.create("/a")
    [(_, fields)] = trail.next()
    assert sorted(fields["user"].split(",")) == ["127.0.0.1", "ben"]
    acl = make_digest_acl("ben", "bensecret", all=True)
    client.set_acls("/a", [acl])
    [(_, fields)] = trail.next()
    assert fields["acl"].startswith("digest:ben:") and fields["acl"].endswith(":cdrwa")
    assert "bensecret" not in server.log_text()
    if kind == "oxkeeper":
        assert acl.id.id.partition(":")[2] not in server.log_text()


def test_every_server_tells_of_ephemerals_and_one_of_what_its_client_does(kinds, tmp_path, clients):
    if not set(kinds) <= {"oxkeeper", "apache-3.9.5", "apache-3.9.7"}:
        pytest.skip("no audit log on standard output")
    group = Ensemble(kinds, tmp_path, {"audit.enable": "true"})
    for server in group:
        server.jvm_flags = FLAGS
    group.start()
    for server in group:
        wait_for_start(server, server.log)
    trails = [Trail(server) for server in group]
    for server, trail in zip(group, trails):
        client = clients.open(server)
        client.create(f"/of-{server.sid}")
        assert trail.next() == [deed(client, "create", znode=f"/of-{server.sid}", znode_type="persistent")]
    client = clients.open(group[0])
    client.create("/e", ephemeral=True)
    assert trails[0].next() == [deed(client, "create", znode="/e", znode_type="ephemeral")]
    session = hex(client.client_id[0])
    client.stop()
    operation = "ephemeralZNodeDeletionOnSessionCloseOrExpire"
    fields = {"session": session, "user": ME, "operation": operation, "znode": "/e", "result": "success"}
    for trail in trails:
        assert trail.next() == [("INFO", fields)]
    group[0].stop()
    assert trails[0].next() == [("INFO", {"user": ME, "operation": "serverStop", "result": "invoked"})]


def test_the_audit_log_may_have_a_file_of_its_own_and_be_json(kind, tmp_path, clients):
    if kind != "oxkeeper":
        pytest.skip("Apache's server has its logging configuration for that")
    file = tmp_path / "audit.json"
    settings = {"oxkeeper.audit.file": file, "oxkeeper.audit.format": "json"}
    server = audited(kind, tmp_path / "server", **settings)
    clients.open(server).create("/a")
    server.stop()
    lines = [json.loads(line) for line in file.read_text().splitlines()]
    assert [line["fields"]["operation"] for line in lines] == ["serverStart", "create", "serverStop"]
    assert lines[1]["fields"]["znode"] == "/a"
    assert entries(server.log_text()) == [] and file.stat().st_mode & 0o077 == 0


def test_a_start_that_fails_is_told(kind, tmp_path):
    server = Server(kind, tmp_path, settings={"audit.enable": "true"})
    server.jvm_flags = FLAGS
    with socket.create_server(("127.0.0.1", server.client_port)):
        server.start()
        assert server.wait_exit(40) == 1
    assert entries(server.log_text())[0] == ("ERROR", {"user": ME, "operation": "serverStart", "result": "failure"})
