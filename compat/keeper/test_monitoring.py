"""The audit log and the metrics show the extensions."""

import re

from compat.keeper import wire
from compat.keeper.servers import connect, standalone
from compat.support.checks import PATIENT
from compat.support.harness import Ensemble, until
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S


def audit_records(server):
    """The fields of each audit record of a client's request."""
    lines = re.findall(r"Slf4jAuditLogger\S* - (session=.*)\n", server.log_text())
    return [dict(field.split("=", 1) for field in line.split("\t")) for line in lines]


def test_the_audit_log_has_ordinary_creates_and_deletes_and_no_write_without_effect(tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, {**PATIENT, "audit.enable": "true"}).start(LIMIT_S)
    no_effect = [
        wire.create_if_not_exists("/a"),
        wire.try_remove("/a"),
        wire.remove_recursive("/absent"),
        wire.check_not_exists("/absent"),
        wire.check_stat("/a"),
    ]
    requests = [
        wire.create_if_not_exists("/a"),
        ops.multi([wire.create_if_not_exists(path) for path in ("/a", "/a/b", "/a/b/c", "/a/d")]),
        *no_effect,
        ops.multi(no_effect),
        wire.create_if_not_exists("/absent/child"),
        wire.remove_recursive("/a", 1),
        ops.multi([wire.try_remove("/a/d"), wire.check_stat("/absent")]),
        wire.try_remove("/a/d"),
        wire.remove_recursive("/a"),
        ops.set_data("/"),
    ]
    expected = [
        *(("create", path, "success") for path in ("/a", "/a/b", "/a/b/c", "/a/d")),
        ("create", "/absent/child", "failure"),
        ("delete", "/a", "failure"),
        ("multiOperation", None, "failure"),
        *(("delete", path, "success") for path in ("/a/d", "/a/b/c", "/a/b", "/a")),
        ("setData", "/", "success"),
    ]
    for server in (group.leader(), group.followers()[0]):
        with connect(server) as client:
            client.call_all(requests)

        def complete_records(server=server, session=client.session):
            records = [record for record in audit_records(server) if record["session"] == hex(session)]
            return records if records and records[-1]["operation"] == "setData" else None

        records = until(complete_records, LIMIT_S, "the last request is in the audit log")
        assert [(record["operation"], record.get("znode"), record["result"]) for record in records] == expected
        assert records[0]["znode_type"] == "persistent"


def test_metrics_count_each_extension_and_the_connections_that_detect_them(tmp_path):
    server = standalone(tmp_path)
    expected = {"zk_keeper_connections_total": 2, "zk_op_count_multi": 1, "zk_op_count_multi_read": 1}
    with connect(server) as client, connect(server), connect(server, detect=False):
        client.read_flags()
        for count, build in enumerate(wire.READS + wire.WRITES, 1):
            client.call_all([build("/a")] * count)
            expected[f"zk_op_count_{build.__name__}"] = count
        client.ok(ops.multi([build("/a") for build in wire.WRITES]))
        client.ok(ops.multi_read([build("/a") for build in wire.READS]))

        def counted():
            metrics = server.metrics()
            return {name: int(metrics[name]) for name in expected}

        until(lambda: counted() == expected, LIMIT_S, lambda: f"the metrics are {expected}, not {counted()}")


def test_namespace_metrics_count_the_extensions(tmp_path):
    server = standalone(tmp_path)
    with connect(server) as client:
        client.ok(wire.create_if_not_exists("/app", b"value"))
        for build in wire.READS:
            client.ok(build("/app"))
        client.ok(wire.remove_recursive("/app"))

    def counted():
        return [server.metrics().get(f"zk_cnt_app_{name}_per_namespace") for name in ("read", "write")]

    until(lambda: counted() == ["3", "2"], LIMIT_S, lambda: f"3 reads and 2 writes are counted, not {counted()}")
