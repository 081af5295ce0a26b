"""`backup restore --into` with recreated znodes, signals, and more data than it keeps in memory."""

import argparse
import json
import signal
import subprocess
import threading
from contextlib import contextmanager

import pytest

from compat.backup import test_into
from compat.backup.bench import into_memory
from compat.backup.site import LIMIT_S
from compat.backup.test_into import AS_ANN, READ_ONLY, as_super, contents, is_write, paths, relay, target
from compat.support import harness
from compat.support.commands import environment
from compat.support.rawclient import ops

source, case = test_into.source, test_into.case


def lose_read_only_tree(case):
    case.do(ops.create(case.top, acl=READ_ONLY), ops.create(f"{case.top}/a"))
    saved = case.mark()
    case.delete_all()
    return saved


@contextmanager
def held(case, is_held, *flags, server=None, hangup="--default-signal=HUP"):
    """Runs a restore up to a request that `is_held`. Yields the process, and a function that passes the request on."""
    reached, released = threading.Event(), threading.Event()

    def hold(op, body):
        if is_held(op, body):
            reached.set()
            released.wait(LIMIT_S)

    with relay(server or case.server, hold) as address:
        command = ["env", hangup, harness.binary(), "backup", *case.words(address), *case.backup.flags, "--yes", *flags]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with subprocess.Popen(command, env=environment(), text=True, **pipes) as process:
            try:
                assert reached.wait(LIMIT_S)
                yield process, released.set
            finally:
                process.kill()
                released.set()


def test_recreated_znodes_are_reported_whether_they_stay_or_not(case):
    case.do(ops.create(case.top), *[ops.create(f"{case.top}/job-", b"old", flags=ops.SEQUENTIAL)] * 2)
    saved = case.mark()
    case.delete_all()
    _, new = case.do(ops.create(case.top), ops.create(f"{case.top}/job-", b"new", flags=ops.SEQUENTIAL))

    report = case.json("--yes")
    assert report["not_restored"] == [{"path": new, "reason": "recreated"}]
    assert "--overwrite-recreated" in report["warnings"][0]
    assert case.contents() == saved | {new: (b"new", ops.OPEN_ACL)}
    report = case.json("--yes", "--overwrite-recreated")
    assert [(it["path"], it["recreated"]) for it in report["change"]] == [(new, True)]
    assert "overwrites 1 recreated znode" in report["warnings"][0] and case.contents() == saved


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP"])
def test_a_signal_removes_the_entry_of_a_pending_write(case, name):
    saved, number = lose_read_only_tree(case), signal.Signals[name]
    with held(case, is_write, "-o", "json") as (process, release):
        process.send_signal(number)
        assert any("Removing the temporary" in line for line in process.stderr)
        release()
        text, errors = process.communicate(timeout=LIMIT_S)
    assert (process.returncode, json.loads(text)["status"]) == (128 + number, "failed")
    assert name in errors and f"--zxid {case.zxid:#x}" in errors and case.contents() == saved


def test_a_hangup_is_ignored_under_nohup(case):
    saved = lose_read_only_tree(case)
    with held(case, is_write, hangup="--ignore-signal=HUP") as (process, release):
        process.send_signal(signal.SIGHUP)
        release()
        assert process.wait(LIMIT_S) == 0
    assert case.contents() == saved


def test_a_second_ctrl_c_does_not_wait_for_the_servers(case):
    lose_read_only_tree(case)
    with held(case, is_write) as (process, _):
        harness.until(lambda: process.send_signal(signal.SIGINT) or process.poll(), LIMIT_S, "the restore ends")
        assert process.returncode == 130 and "may be left" in process.stderr.read()


def test_a_refused_write_leaves_no_entry(case):
    acl = [ops.ACL(ops.READ | ops.ADMIN, "world", "anyone")]
    case.do(ops.create(case.top, b"old", acl), ops.create(f"{case.top}/a"))
    case.mark()
    case.do(ops.set_data(case.top, b"new"), ops.delete(f"{case.top}/a"))
    with held(case, is_write) as (process, release):
        assert case.contents()[case.top][1] != acl
        case.do(ops.set_data(case.top, b"newest"))
        release()
        assert process.wait(LIMIT_S) == 1
    assert case.contents() == {case.top: (b"newest", acl)}


@pytest.mark.slow(only="apache")
@pytest.mark.parametrize(("server_kind", "flags"), [("oxkeeper", ()), ("oxkeeper", AS_ANN), ("apache", AS_ANN)])
def test_the_entry_of_a_killed_run_is_removed_above_an_ephemeral(case, server_kind, flags, request, tmp_path):
    lose_read_only_tree(case)
    other = target(tmp_path, request.getfixturevalue("apache") if server_kind == "apache" else server_kind)
    with as_super(other) as client, held(case, lambda op, _: op == ops.SET_ACL, *flags, server=other) as (process, _):
        process.kill()
        client.call(*ops.create(f"{case.top}/a/lock", flags=ops.EPHEMERAL)).ok()
        assert contents(client, case.top)[case.top][1] != READ_ONLY
        assert paths(case.json("--yes", *flags, into=other.address)["change"]) == [case.top]
        assert contents(client, case.top)[case.top][1] == READ_ONLY


# An unoptimized build uploads 200 MB, and restores it six times.
@pytest.mark.slow
@pytest.mark.limit(900)
def test_a_restore_takes_less_memory_than_its_data(tmp_path):
    results = into_memory.measure(argparse.Namespace(znodes=200, bytes=1_000_000, seed=0), tmp_path)
    assert max(mib for _, mib, _ in results) < 150, results


def test_a_new_item_that_consists_of_its_children_gets_none_of_the_old_item(case):
    job = f"{case.top}/job-0000000000"
    begin = [ops.create(case.top), ops.create(f"{case.top}/job-", flags=ops.SEQUENTIAL), ops.create(f"{job}/done")]
    case.do(*begin, ops.create(f"{job}/spec", b"old"), ops.create(f"{job}/done/host"))
    case.mark()
    case.delete_all()
    case.do(*begin, ops.create(f"{job}/spec", b"new"))
    before = case.contents()
    assert {"path": job, "reason": "recreated"} in case.json("--yes")["not_restored"]
    assert case.contents() == before
