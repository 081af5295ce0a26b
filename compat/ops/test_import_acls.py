"""`migrate import` gives no other client a permission that the source does not give it, not even for a moment."""

import subprocess

import pytest
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from compat.support import harness

ANN = ["--auth", "digest:ann:secret"]
PRIVATE = [make_digest_acl("ann", "secret", all=True)]
READ_ONLY = [make_acl("world", "anyone", read=True)]


@pytest.fixture
def servers(tmp_path):
    return [harness.standalone("oxkeeper", tmp_path / name).start().wait_serving() for name in "ab"]


@pytest.fixture
def sides(servers, clients):
    return [clients.open(server, auth_data=[("digest", "ann:secret")]) for server in servers]


@pytest.fixture
def copy(run, servers):
    return lambda *flags: run("migrate", "import", *(server.address for server in servers), "--quiet", "50ms", *flags)


@pytest.mark.parametrize("credentials", [[], ANN], ids=["anonymous", "ann"])
def test_an_interrupted_import_grants_only_itself_and_is_resumed(servers, sides, copy, credentials):
    source, target = sides
    source.create("/frozen")
    for _ in range(20):
        batch = source.transaction()
        for _ in range(1000):
            batch.set_data("/frozen", b"final")
        batch.commit()
    source.set_acls("/frozen", READ_ONLY)
    words = [harness.binary(), "migrate", "import", *(server.address for server in servers), *credentials]
    with subprocess.Popen(words) as process:
        try:
            while not target.exists("/frozen"):
                assert process.poll() is None
        finally:
            process.kill()
    first, *granted = target.get_acls("/frozen")[0]
    own = "ann" if credentials else "oxkeeper-import"
    assert [first] == READ_ONLY and {entry.id.id.split(":")[0] for entry in granted} <= {own}
    assert (said := copy("--over", *credentials)).code == 0, said
    acl, stat = target.get_acls("/frozen")
    assert (acl, stat.version) == (READ_ONLY, 20_000)


def test_new_data_is_not_written_under_an_old_acl(sides, copy):
    source, target = sides
    for path in ("/open", "/stuck"):
        source.create(path, acl=PRIVATE)
        source.set(path, b"secret")
    target.create("/open", b"public")
    target.create("/stuck", b"public", acl=[make_acl("world", "anyone", read=True, write=True)])
    assert (said := copy("--over", *ANN)).code == 1, said
    assert target.get("/stuck")[0] == b"public"
    assert (target.get("/open")[0], target.get_acls("/open")[0]) == (b"secret", PRIVATE)


def test_a_protected_root_is_opened_only_with_over(sides, copy):
    target = sides[1]
    target.set_acls("/", PRIVATE)
    assert (copy(*ANN).code, target.get_acls("/")[0]) == (2, PRIVATE)
    assert (copy("--over", *ANN).code, target.get_acls("/")[0]) == (0, OPEN_ACL_UNSAFE)


def test_old_data_is_not_readable_under_a_new_acl(servers, sides, clients, copy):
    source, target = sides
    source.create("/shared")
    source.set("/shared", b"public")
    target.create("/shared", b"secret", acl=PRIVATE)
    target.create("/last")
    anonymous, events = clients.open(servers[1]), []
    # Only a client that may read a znode is notified when its data changes.
    target.set_acls("/shared", OPEN_ACL_UNSAFE)
    for path in ("/shared", "/last"):
        anonymous.get(path, watch=lambda event: events.append(event.path))
    target.set_acls("/shared", PRIVATE)
    source.create("/last")
    assert (said := copy("--over", *ANN)).code == 0, said
    target.delete("/last")
    harness.until(lambda: "/last" in events, 30, "the last event arrives")
    assert (events, anonymous.get("/shared")[0]) == (["/last"], b"public")
