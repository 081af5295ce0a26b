"""Every command on subtrees pipelines its requests, and gives the right result although its connection is cut."""

import json

import pytest

from compat.shell.subtree_commands import LIMIT_S, Site
from compat.support import bulk, harness
from compat.support.commands import oxkeeper
from compat.support.counting_link import CountingLink
from compat.support.rawclient import ops
from compat.support.sessions import connect

ZNODES = 4000
#: The round trips that a command may need for a tree of any size, to connect and to examine the servers.
FIXED = {"migrate import": 60}
USUALLY_FIXED = 40
#: Without a delay, the first replies of a burst overtake its last requests, which counts as further round trips.
DELAY_S = 0.03


@pytest.mark.slow
@pytest.mark.parametrize("target_kind", ["oxkeeper", "apache-3.9.7"])
def test_commands_need_few_round_trips_and_survive_cuts(tmp_path, target_kind):
    if reason := harness.unavailable(target_kind):
        pytest.skip(reason)
    site, requests = Site(tmp_path, ZNODES, target_kind), {}
    for is_cut in False, True:
        for command in site.commands():
            cuts = [requests[command.name] * percent // 100 for percent in (30, 60, 90)] if is_cut else []
            with CountingLink(DELAY_S, cuts=cuts) as link:
                done = oxkeeper(*site.words(command, link), seconds=LIMIT_S)
            assert done.code == 0 and command.is_right(done.text), (command.name, is_cut, done.errors)
            assert len(link.cuts) <= 1, command.name
            # After a cut, a migration and a restore read both sides again.
            limit = (FIXED.get(command.name, USUALLY_FIXED) + ZNODES // 100) * (1 + len(cuts))
            assert link.round_trips <= limit, (command.name, is_cut)
            requests[command.name] = link.requests


def run_with_cuts(server, cuts, *words):
    with CountingLink(cuts=cuts) as link:
        done = oxkeeper("shell", "-c", link.to(server.client_port), *words).ok()
    assert not link.cuts
    return done


def test_a_list_in_pages_goes_on_after_a_cut_and_has_each_child_once(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path, **{"oxkeeper.keeperExtensions": "false"}).start().wait_serving()
    client, prefix = connect(server, timeout_ms=60000), "/long/" + "x" * 1000
    bulk.call_all(client, [ops.create("/long"), *(ops.create(f"{prefix}{number:04}") for number in range(1500))])
    assert run_with_cuts(server, [12], "ls", "-R", "/long").text.split()[1:] == [f"{prefix}{n:04}" for n in range(1500)]
    dry = run_with_cuts(server, [700], "prune", "/long", "--empty", "-o", "json").json
    assert (dry["examined"], dry["selected"]) == (1500, 1500)
    run_with_cuts(server, [700], "deleteall", "/long")
    assert client.call(*ops.exists("/long")).err == ops.NO_NODE


def test_an_import_of_deep_subtrees_goes_on_after_a_cut(server, tmp_path):
    paths = ["", *(f"/{chain}" + "/x" * depth for chain in range(30) for depth in range(30))]
    znodes = [{"path": path, "data": path, "acl": ["world:anyone:cdrwa"]} for path in paths]
    lines = [{"subtree": "/deep", "version": 2}, *znodes, {"end": len(paths)}]
    (tmp_path / "file").write_text("".join(json.dumps(line) + "\n" for line in lines))
    assert run_with_cuts(server, [1300], "import", tmp_path / "file").text.startswith("901 znodes created")
    with CountingLink(DELAY_S) as link:
        assert len(oxkeeper("shell", "-c", link.to(server.client_port), "find", "/deep").ok().text.split()) == 901
    assert link.round_trips <= 40


def test_a_migration_keeps_versions_and_counters_across_cuts(tmp_path):
    source, target = (harness.standalone("oxkeeper", tmp_path / name).start().wait_serving() for name in "ab")
    not_writable = [ops.ACL(ops.ALL & ~ops.WRITE, "world", "anyone")]
    with connect(source, timeout_ms=60000) as client:
        for path in (f"/{number}" for number in range(300)):
            history = [
                ops.create(path),
                ops.create(f"{path}/x"),
                ops.delete(f"{path}/x"),
                *[ops.set_data(path, b"v")] * 3,
            ]
            bulk.call_all(client, history + [ops.set_acl(path, not_writable)] * (path < "/2"))
    with CountingLink(DELAY_S, cuts=[1300, 1900, 2600]) as link:
        oxkeeper("migrate", "import", source.address, link.to(target.client_port), "--quiet", "1ms").ok()
    assert not link.cuts and link.round_trips <= 100
    stats = [reply.ok() for reply in connect(target).call_all([ops.exists(f"/{number}") for number in range(300)])]
    assert all(stat.version == 3 and stat.cversion >= 2 for stat in stats)


def test_a_quota_below_many_znodes_is_found(own):
    client = connect(int(own.address.rpartition(":")[2]))
    bulk.call_all(client, [ops.create("/app"), ops.create("/app/z"), ops.create("/zookeeper/quota/app")])
    bulk.create_many(client, 2000, ops.create("/zookeeper/quota/app/########"))
    own.ok("setquota", "-n", "5", "/app/z")
    with CountingLink(DELAY_S) as link:
        done = oxkeeper("shell", "-c", link.to(int(own.address.rpartition(":")[2])), "setquota", "-n", "5", "/app")
    assert done.code == 1 and "has a child /app/z which has a quota" in done.errors and link.round_trips <= 20
