"""`prune` deletes only what its dry run has selected, and only if that has not changed."""

import shlex
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from compat.admin.controls import assert_recorded, run, start_one
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.commands import oxkeeper
from compat.support.sessions import connect


@pytest.fixture(params=["oxkeeper", "apache-3.9.7"])
def server(request, tmp_path):
    if reason := harness.unavailable(request.param):
        pytest.skip(reason)
    return start_one(tmp_path, request.param)


def prune(server, *words):
    return run(server, "shell", "prune", "-o", "json", *words)


def write(client, *requests):
    assert not any(reply.err for reply in client.call_all(requests))


def paths(server):
    return set(run(server, "shell", "find", "/").ok().text.split()) - {"/"}


def test_only_the_unchanged_selection_of_the_dry_run_is_deleted(server):
    client = connect(server, timeout_ms=60000)
    write(client, *map(wire.create, ["/a", "/a/b", "/a/b/c", "/set", "/again", "/used", "/lock", "/p"]))
    write(client, wire.create("/lock/e", flags=1), wire.create("/p/data", b"x"))
    assert prune(server, "/", "--older-than", "1h").ok().json["selected"] == 0
    assert prune(server, "/", "--older-than", "1ms").ok().json["selected"] == 8
    before, dry = paths(server), prune(server, "/", "--empty").ok().json
    assert (dry["selected"], paths(server)) == (6, before)
    write(client, wire.set_data("/set"), wire.delete("/again"), wire.create("/again"), wire.create("/new"))
    write(client, wire.create("/used/x"), wire.delete("/used/x"))
    for wrong in ["/a", "--empty"], ["/", "--older-than", "1ms"]:
        assert "not from a dry run" in prune(server, *wrong, "--confirm", dry["token"]).output
    assert prune(server, "/", "--empty", "--confirm", dry["token"]).ok().json["deleted"] == 3
    assert paths(server) == before - {"/a", "/a/b", "/a/b/c"} | {"/new"}
    assert prune(server, "/zookeeper", "--empty").code == prune(server, "/").code == 1
    if server.kind == "oxkeeper":
        assert_recorded(server, "prune", "/ (3 deleted)")


def test_an_unreadable_znode_is_skipped_and_counted(server):
    client = connect(server, timeout_ms=60000)
    private = [wire.ACL(wire.ALL, "digest", "owner:hash")]
    write(client, *map(wire.create, ["/jobs", "/jobs/a", "/jobs/b", "/jobs/b/open"]))
    write(client, wire.create("/jobs/private", acl=private), wire.create("/jobs/b/private", acl=private))
    # The super user could read everything.
    command = ["shell", "-c", server.address, "prune", "/jobs", "--empty"]
    dry = oxkeeper(*command, "-o", "json").ok().json
    assert (dry["selected"], dry["unreadable"]) == (2, 2)
    done = oxkeeper(*command, "-o", "json", "--confirm", dry["token"]).ok().json
    assert (done["deleted"], done["unreadable"]) == (2, 2)
    assert "2 further znodes that you may not read" in oxkeeper(*command).ok().text


def test_a_forbidden_delete_fails_the_command_only_after_all_others(server):
    client = connect(server, timeout_ms=60000)
    parents = [f"/jobs/{n}" for n in range(3)]
    write(client, *map(wire.create, ["/jobs", *parents, *(f"{it}/{n}" for it in parents for n in range(300))]))
    write(client, wire.set_acl("/jobs/1", [wire.ACL(1, "world", "anyone")]))
    command = ["shell", "-c", server.address, "prune", "/jobs", "--empty"]
    done = oxkeeper(*command, "--confirm", oxkeeper(*command, "-o", "json").ok().json["token"])
    assert done.code == 1 and "Deleted 602 of" in done.text and "/jobs/1/" in done.output


def test_znodes_that_are_created_again_during_a_slow_deletion_stay(server):
    client, names = connect(server, timeout_ms=60000), [f"/{n}" for n in range(4)]
    write(client, *map(wire.create, names))
    token, began = prune(server, "/", "--empty").ok().json["token"], time.monotonic()
    client.call(*wire.get_children("/", watch=True)).ok()
    with ThreadPoolExecutor() as pool:
        deletion = pool.submit(prune, server, "/", "--empty", "--rate", 1, "--confirm", token)
        client.wait_event(30)
        client.call_all([*map(wire.delete, names), *map(wire.create, names)])
        deletion.result().ok()
    assert time.monotonic() - began > 3
    assert paths(server) == set(names)


def test_a_lock_in_use_stays_and_the_printed_command_needs_no_super_user(server):
    client = connect(server, timeout_ms=60000)

    def use(lock):
        write(client, wire.create(f"/locks/{lock}/x"), wire.delete(f"/locks/{lock}/x"))

    write(client, wire.create("/locks"), wire.create("/locks/forgotten"))
    use("forgotten")
    write(client, wire.create("/locks/busy"))
    time.sleep(6)
    use("busy")
    flags = ["-c", server.address, "--auth", "digest:app:hidden"]
    dry = oxkeeper("shell", *flags, "prune", "/locks", "--empty", "--older-than", "6s", "--list").ok()
    assert "hidden" not in dry.output
    program, *words = shlex.split(dry.text.splitlines()[-1])
    assert program == str(harness.binary())
    oxkeeper(*words).ok()
    assert paths(server) == {"/locks", "/locks/busy"}


def test_a_token_fits_no_other_ensemble(server, tmp_path):
    other = start_one(tmp_path / "other", server.kind)
    for each in server, other:
        write(connect(each), wire.create("/jobs"), wire.create("/jobs/old"))
    token = prune(server, "/jobs", "--empty").ok().json["token"]
    assert "not from a dry run" in prune(other, "/jobs", "--empty", "--confirm", token).output


def test_a_long_list_is_pruned_and_deleted_in_pages(tmp_path):
    server = start_one(tmp_path)
    client, names = connect(server, timeout_ms=60000), [f"/long/{n:01000}" for n in range(3000)]
    write(client, wire.create("/long"), wire.create("/other"))
    write(client, *(wire.create(name, b"x" * (n % 2)) for n, name in enumerate(names)))
    write(client, wire.create(f"{names[1]}/a", b"x"), wire.create(f"{names[1]}/a/b", b"x"))
    dry = prune(server, "/long", "--empty").ok().json
    assert (dry["examined"], dry["selected"]) == (3002, 1500)
    assert prune(server, "/long", "--empty", "--rate", 9999, "--confirm", dry["token"]).ok().json["deleted"] == 1500
    run(server, "shell", "deleteall", "/long").ok()
    assert paths(server) == {"/other"}
