"""`prune` deletes only what its dry run has selected, and only if that has not changed."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from compat.admin.controls import assert_recorded, run, start_one
from compat.support import harness
from compat.support import rawclient as wire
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
