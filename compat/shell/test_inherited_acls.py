"""Inherited ACLs, and the commands that set, check and undo them (docs/spec/inherited-acls.md)."""

import itertools
import json
import signal
import subprocess
import threading

import pytest
from kazoo.exceptions import NoAuthError, NoNodeError
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from compat.support import harness
from compat.support.commands import environment, oxkeeper
from compat.support.rawclient import ops
from compat.support.servers import start_led_by_last
from compat.zkcli import shells

APP = make_digest_acl("app", "secret", all=True)
MARKER = make_acl("ip", "0.0.0.3")
TOP = make_acl("ip", "0.0.0.4")
INHERITED = [APP, MARKER]
LOCKED = [APP, MARKER, TOP]
AS_APP = ("--auth", "digest:app:secret")
_numbers = itertools.count()


@pytest.fixture
def app(server, clients):
    return clients.open(server, auth_data=[("digest", "app:secret")])


@pytest.fixture
def top(app):
    return app.create(f"/app{next(_numbers)}")


def shell(where, *words):
    return oxkeeper("shell", "-c", where.address, *AS_APP, *words)


def protect(where, top, acl="auth::cdrwa", *flags):
    return shell(where, "setAcl", "--inherit", "-R", *flags, top, acl)


def acl(client, path):
    return client.get_acls(path)[0]


def test_a_protected_subtree_keeps_strangers_out_and_secrets_secret(server, clients, app, top):
    own = [make_digest_acl("app", "secret", read=True, admin=True, create=True), make_acl("ip", "10.0.0.1", read=True)]
    app.create(f"{top}/old/leaf", makepath=True)
    app.create(f"{top}/secret", acl=own)
    app.create(f"{top}/secret/open")
    done = protect(server, top).ok()
    assert "3 znodes" in done.text and "1 kept" in done.text, done
    assert not done.warnings, done
    app.create(f"{top}/secret/later")
    app.create(f"{top}/new/leaf", makepath=True)
    stranger = clients.open(server)
    for path in (top, f"{top}/old/leaf", f"{top}/secret/open", f"{top}/secret/later", f"{top}/new/leaf"):
        assert acl(app, path) == (LOCKED if path == top else INHERITED)
        with pytest.raises(NoAuthError):
            stranger.get(path)
    assert acl(app, f"{top}/secret") == own
    assert shell(server, "find", top, "--open").ok().text == ""

    shell(server, "setAcl", "--inherit", "-R", top, "world:anyone:cdrwa").ok()
    assert acl(app, f"{top}/new/leaf") == OPEN_ACL_UNSAFE
    assert acl(app, f"{top}/secret") == own


def test_protecting_works_beside_a_writing_application(server, app, top):
    for number in range(300):
        app.create(f"{top}/{number}/leaf", makepath=True)
    stop = threading.Event()

    def write():
        for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            app.create(f"{top}/{number % 300}/new-{number}/leaf", makepath=True)
            app.delete(f"{top}/{(number * 7) % 300}/leaf", recursive=True)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        harness.until(lambda: app.exists(f"{top}/5/new-5"), 20, "the application writes")
        protect(server, top).ok()
        assert writer.is_alive()
    finally:
        stop.set()
        writer.join()
    assert shell(server, "find", top, "--open").ok().text == ""


def test_the_marker_is_shown_in_words_and_a_useless_permission_is_named(server, top):
    done = shell(server, "setAcl", "--inherit", top, "auth::cdrwa,ip:10.0.0.1:c").ok()
    assert "ip:10.0.0.1 may create znodes, but may not both read and write them" in done.errors
    shown = shell(server, "getAcl", top).ok()
    assert shown.text.splitlines()[-2:] == ["ip:0.0.0.3:", "ip:0.0.0.4:"]
    assert "is the inheritance marker" in shown.errors
    assert shell(server, "getAcl", "--json", top).ok().json["inherit"] is True


def test_an_import_opens_nothing_and_replaces_no_lock_down(server, app, top, tmp_path):
    app.create(f"{top}/gone/leaf", makepath=True)
    app.create(f"{top}/changed", b"old")
    shell(server, "export", top, tmp_path / "old").ok()
    protect(server, top).ok()
    app.delete(f"{top}/gone", recursive=True)
    assert "2 znodes created" in shell(server, "import", tmp_path / "old").ok().text
    app.set(f"{top}/changed", b"new")
    done = shell(server, "import", "-x", "overwrite", tmp_path / "old").ok()
    assert "1 overwritten" in done.text and "A lock-down decides the ACL of 4 znodes" in done.errors, done
    assert app.get(f"{top}/changed")[0] == b"old"
    assert [acl(app, top + path) for path in ("", "/changed", "/gone/leaf")] == [LOCKED, INHERITED, INHERITED]


def test_an_import_refuses_a_marked_acl_that_may_be_outdated(server, app, top, tmp_path):
    app.create(f"{top}/jobs/one", makepath=True)
    protect(server, top, "auth::cdrwa,ip:10.0.0.1:r").ok()
    shell(server, "export", f"{top}/jobs", tmp_path / "jobs").ok()
    protect(server, top).ok()
    app.delete(f"{top}/jobs", recursive=True)
    refused = shell(server, "import", tmp_path / "jobs")
    assert refused.code == 1 and "nothing was imported" in refused.errors and not app.exists(f"{top}/jobs")
    app.create(f"{top}/jobs")
    shell(server, "import", "-x", "overwrite", tmp_path / "jobs").ok()
    assert acl(app, f"{top}/jobs/one") == INHERITED


@pytest.mark.parametrize("marked", ["/", "/app"])
def test_migrate_import_copies_the_lock_downs_of_its_source_exactly(tmp_path, clients, marked):
    source, target = (harness.standalone("oxkeeper", tmp_path / name).start().wait_serving() for name in "ab")
    client = clients.open(source)
    client.create("/app/open", makepath=True)
    client.set_acls(marked, [*OPEN_ACL_UNSAFE, MARKER])
    if marked == "/":
        clients.open(target).set_acls("/", [*OPEN_ACL_UNSAFE, MARKER])
    oxkeeper("migrate", "import", source.address, target.address, "--quiet", "100ms").ok()
    child = "/app" if marked == "/" else "/app/open"
    copied, stat = clients.open(target).get_acls(child)
    assert (copied, stat.aversion) == (OPEN_ACL_UNSAFE, 0)


@pytest.mark.parametrize("marked", ["/", "/app"])
def test_migrate_import_does_not_end_a_lock_down_of_its_target(tmp_path, clients, marked):
    source, target = (harness.standalone("oxkeeper", tmp_path / name).start().wait_serving() for name in "ab")
    clients.open(source).create("/app/open", makepath=True)
    client = clients.open(target)
    client.create("/app")
    client.set_acls(marked, [*OPEN_ACL_UNSAFE, MARKER])
    done = oxkeeper("migrate", "import", source.address, target.address, "--over", "--quiet", "100ms", "-o", "json")
    assert done.code == 1 and json.loads(done.text)["locked_down"] == [marked], done
    assert MARKER in acl(client, marked) and not client.exists("/app/open")


@pytest.mark.slow
@pytest.mark.limit(180)
def test_apache_enforces_the_result_but_does_not_inherit_as_a_leader(tmp_path, clients):
    group = start_led_by_last(harness.Ensemble(["oxkeeper", "oxkeeper", "apache-3.10.0"], tmp_path))
    ours, _, apache = group
    app = clients.open(ours, auth_data=[("digest", "app:secret")])
    app.create("/app")
    assert "server 3 is not Oxkeeper" in protect(ours, "/app").ok().errors
    app.create("/app/missed")
    assert shell(apache, "find", "/app", "--open").ok().text == "/app/missed\n"

    apache.kill()
    group.wait_serving()
    apache.start().wait_serving()
    protect(ours, "/app").ok()
    clients.open(apache, auth_data=[("digest", "app:secret")]).create("/app/through-apache")
    stranger = clients.open(apache)
    for path in ("/app/missed", "/app/through-apache"):
        with pytest.raises(NoAuthError):
            stranger.get(path)
    with pytest.raises(NoNodeError):
        stranger.get("/app/absent")


def test_a_malformed_entry_changes_nothing(server, app, top):
    assert shell(server, "setAcl", "--inherit", "-R", top, "sasl:app,ip:10.0.0.1:r").code != 0
    assert acl(app, top) == OPEN_ACL_UNSAFE


@pytest.mark.parametrize("flags", [["--inherit"], ["--add"], []])
def test_a_change_stops_at_a_nested_lock_down(server, app, top, flags):
    app.create(f"{top}/vault/key", makepath=True)
    app.create(f"{top}/plain")
    protect(server, f"{top}/vault").ok()
    protect(server, top, "auth::cdrwa,ip:10.0.0.1:r").ok()
    wider = "world:anyone:r" if flags == ["--add"] else "auth::cdrwa,world:anyone:r"
    done = shell(server, "setAcl", "-R", *flags, top, wider).ok()
    assert f"1 nested lock-down, such as {top}/vault" in done.errors, done
    assert make_acl("world", "anyone", read=True) in acl(app, f"{top}/plain")
    assert (acl(app, f"{top}/vault"), acl(app, f"{top}/vault/key")) == (LOCKED, INHERITED)


def test_a_marked_acl_that_is_neither_old_nor_new_needs_consent(server, app, top):
    wider = "auth::cdrwa,world:anyone:r"
    protect(server, top, wider).ok()
    app.create(f"{top}/vault", acl=INHERITED)
    before = acl(app, top)
    refused = protect(server, top, wider + "w")
    assert refused.code == 1 and f"such as {top}/vault" in refused.errors and acl(app, top) == before, refused
    protect(server, top, wider + "w", "-y").ok()
    assert acl(app, f"{top}/vault") == acl(app, top)[:-1]


def test_a_copy_of_the_top_entry_escapes_no_change(server, app, top):
    protect(server, top, "auth::cdrwa,ip:10.0.0.1:r").ok()
    app.create(f"{top}/copy/leaf", acl=acl(app, top), makepath=True)
    assert protect(server, top).code == 1, "it may also be a nested lock-down"
    shell(server, "setAcl", "--remove", "-R", top, "ip:10.0.0.1").ok()
    assert [acl(app, top + path) for path in ("", "/copy", "/copy/leaf")] == [LOCKED, INHERITED, INHERITED]


def test_a_plain_set_acl_reports_what_was_stored(server, app, top):
    protect(server, top).ok()
    refused = shell(server, "setAcl", top, "world:anyone:cdrwa")
    assert refused.code == 1 and "was not opened" in refused.errors and acl(app, top) == LOCKED, refused
    assert "is not open" in shell(server, "create", f"{top}/new", "", "world:anyone:cdrwa").ok().errors
    assert "keeps the inheritance marker" in shell(server, "setAcl", top, "auth::rwa").ok().errors


def test_one_entry_is_added_and_removed_and_the_acls_are_listed(server, app, top):
    own = [make_digest_acl("app", "secret", read=True, admin=True)]
    app.create(f"{top}/own", acl=own)
    app.create(f"{top}/plain")
    protect(server, top).ok()

    def listed():
        rows = shell(server, "getAcl", "-R", "--json", top).ok().text.splitlines()
        return [(row["paths"], row["znodes"], row["acl"][-1]) for row in map(json.loads, rows)]

    before = listed()
    assert [row[:2] for row in before] == [([top], 1), ([f"{top}/own"], 1), ([f"{top}/plain"], 1)]
    assert "1 kept" in shell(server, "setAcl", "--add", "-R", top, "ip:10.0.0.1:rw").ok().text
    assert acl(app, f"{top}/own") == own
    shell(server, "setAcl", "--add", f"{top}/own", "ip:10.0.0.1:rw").ok()
    assert [row[2] for row in listed()] == ["ip:10.0.0.1:rw"] * 3
    shell(server, "setAcl", "--remove", f"{top}/own", "ip:10.0.0.1:w").ok()
    assert acl(app, f"{top}/own") == [*own, make_acl("ip", "10.0.0.1", read=True)]
    shell(server, "setAcl", "--remove", "-R", top, "ip:10.0.0.1").ok()
    assert listed() == before and acl(app, top) == LOCKED
    assert shell(server, "setAcl", "--remove", f"{top}/own", "digest:app").code != 0


def test_find_lists_what_everybody_may_change(server, app, top):
    for name, rights in {"r": {"read": True}, "w": {"write": True}, "c": {"create": True}}.items():
        app.create(f"{top}/{name}", acl=[APP, make_acl("world", "anyone", **rights)])
    protect(server, top).ok()
    assert shell(server, "find", top, "--open").ok().text.split() == [f"{top}/c", f"{top}/w"]


def test_sessions_that_would_be_shut_out_are_named_first(tmp_path, clients):
    server = harness.standalone("oxkeeper", tmp_path)
    server.settings["DigestAuthenticationProvider.superDigest"] = ops.SUPER_DIGEST
    server.start().wait_serving()
    old, new = clients.open(server), clients.open(server, auth_data=[("digest", "app:secret")])
    old.create("/app/locks/old", ephemeral=True, makepath=True)
    new.create("/app/locks/new", ephemeral=True)
    words = ["shell", "-c", server.address, "--auth", "digest:super:test", "setAcl", "--inherit", "-R", "/app"]
    refused = oxkeeper(*words, f"digest:{APP.id.id}:cdrwa")
    assert refused.code == 1 and refused.errors.count("warning: session") == 1, refused
    assert f"{old.client_id[0]:#x}" in refused.errors, refused
    assert acl(old, "/app") == OPEN_ACL_UNSAFE
    # Without the super user's view, no session is known to be safe.
    assert protect(server, "/app").errors.count("warning: session") == 2
    old.delete("/app/locks/old")
    assert not oxkeeper(*words, f"digest:{APP.id.id}:cdrwa").ok().warnings


@pytest.mark.parametrize("typed, lost", [("ip:10.0.0.1:cdrwa", "READ"), ("auth::cdrw", "ADMIN")])
def test_a_caller_that_would_lock_itself_out_must_consent(server, app, top, typed, lost):
    app.create(f"{top}/child")
    refused = protect(server, top, typed)
    assert refused.code == 1 and f"lose the permission {lost}" in refused.errors, refused
    assert acl(app, top) == OPEN_ACL_UNSAFE
    assert (f"{top} has the new ACL" in protect(server, top, typed, "-y").errors) == (lost == "READ")


def test_a_lock_down_without_recursion_names_its_open_children(server, app, top):
    app.create(f"{top}/child")
    assert f"such as {top}/child" in shell(server, "setAcl", "--inherit", top, "auth::cdrwa").ok().errors
    protect(server, top).ok()
    assert not shell(server, "setAcl", "--inherit", top, "auth::cdrwa").ok().warnings


@pytest.mark.parametrize("flags", [["--inherit"], []])
def test_an_interrupted_change_says_how_to_finish_it(server, app, top, flags):
    for first in range(0, 20_000, 1000):
        batch = app.transaction()
        for number in range(first, first + 1000):
            batch.create(f"{top}/{number}")
        batch.commit()
    words = [harness.binary(), "shell", "-c", server.address, *AS_APP, "setAcl", *flags, "-R", top, "auth::cdrwa"]
    with subprocess.Popen(words, stderr=subprocess.PIPE, text=True, env=environment()) as process:
        while acl(app, f"{top}/0") == OPEN_ACL_UNSAFE:
            assert process.poll() is None
        process.send_signal(signal.SIGINT)
        errors = process.communicate(timeout=30)[1]
    assert process.returncode == 130 and "Run the command again" in errors, errors


def test_a_repeated_change_names_an_interrupted_run_as_the_cause(server, app, top):
    app.create(f"{top}/child")
    protect(server, top, "auth::cdrwa,ip:10.0.0.1:r").ok()
    app.set_acls(top, LOCKED)
    assert "an interrupted run" in " ".join(protect(server, top).errors.split())


@pytest.mark.parametrize("nested", [LOCKED, INHERITED])
def test_zkcli_leaves_out_nested_lock_downs(server, app, top, nested):
    app.create(f"{top}/plain")
    app.create(f"{top}/keys", acl=nested)
    app.create(f"{top}/keys/one")
    script = f"addauth digest app:secret\nsetAcl -R {top} world:anyone:ra\nquit\n"
    said = shells.ours(server.address, script=script)
    assert acl(app, f"{top}/plain") == [make_acl("world", "anyone", read=True, admin=True)], said
    assert (acl(app, f"{top}/keys"), acl(app, f"{top}/keys/one")) == (nested, INHERITED)


def test_an_import_brings_back_no_outdated_copy_below_an_own_acl(server, app, top, tmp_path):
    protect(server, top, "auth::cdrwa,ip:10.0.0.1:r").ok()
    app.create(f"{top}/own", acl=[APP])
    app.create(f"{top}/own/child/leaf", makepath=True)
    shell(server, "export", f"{top}/own", tmp_path / "own").ok()
    shell(server, "setAcl", "--remove", "-R", top, "ip:10.0.0.1").ok()
    app.delete(f"{top}/own/child/leaf")
    shell(server, "import", "-x", "overwrite", tmp_path / "own").ok()
    assert acl(app, f"{top}/own/child") == acl(app, f"{top}/own/child/leaf") == INHERITED
    app.delete(f"{top}/own", recursive=True)
    refused = shell(server, "import", tmp_path / "own")
    assert refused.code == 1 and f"{top}/own/child the inheritance marker" in refused.errors, refused


def test_existing_quotas_can_be_protected(server, app, top):
    shell(server, "setquota", "-n", "10", top).ok()
    protect(server, f"/zookeeper/quota{top}").ok()
    assert acl(app, f"/zookeeper/quota{top}/zookeeper_limits") == INHERITED
