"""Inherited ACLs, and the commands that set, check and undo them (docs/spec/inherited-acls.md)."""

import itertools
import json
import threading

import pytest
from kazoo.exceptions import NoAuthError, NoNodeError
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

from compat.support import harness
from compat.support.commands import oxkeeper
from compat.support.servers import start_led_by_last

APP = make_digest_acl("app", "secret", all=True)
MARKER = make_acl("ip", "0.0.0.3")
INHERITED = [APP, MARKER]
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


def protect(where, top):
    return shell(where, "setAcl", "--inherit", "-R", top, "auth::cdrwa")


def acl(client, path):
    return client.get_acls(path)[0]


def test_a_protected_subtree_keeps_strangers_out_and_secrets_secret(server, clients, app, top):
    own = [make_digest_acl("app", "secret", read=True, admin=True, create=True), make_acl("ip", "10.0.0.1", read=True)]
    app.create(f"{top}/old/leaf", makepath=True)
    app.create(f"{top}/secret", acl=own)
    app.create(f"{top}/secret/open")
    done = protect(server, top).ok()
    assert "3 znodes" in done.text and "1 kept" in done.text, done
    assert [f"kept, such as {top}/secret." in line for line in done.warnings] == [True], done
    app.create(f"{top}/new/leaf", makepath=True)
    stranger = clients.open(server)
    for path in (top, f"{top}/old/leaf", f"{top}/secret/open", f"{top}/new/leaf"):
        assert acl(app, path) == INHERITED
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
    assert shown.text.splitlines()[-1] == "ip:0.0.0.3:" and "is the inheritance marker" in shown.errors
    assert shell(server, "getAcl", "--json", top).ok().json["inherit"] is True


def test_an_import_reproduces_open_znodes_below_a_marker(server, app, top, tmp_path):
    protect(server, top).ok()
    app.create(f"{top}/inherits")
    app.create(f"{top}/open", acl=OPEN_ACL_UNSAFE * 2)
    shell(server, "export", top, tmp_path / "all").ok()
    shell(server, "export", f"{top}/open", tmp_path / "open").ok()
    for file, target, path in [("all", f"{top}-copy", f"{top}-copy/open"), ("open", f"{top}/copy", f"{top}/copy")]:
        done = shell(server, "import", tmp_path / file, target).ok()
        assert f"{path} has the open ACL of the source" in done.errors
        assert acl(app, path) == OPEN_ACL_UNSAFE
    assert acl(app, f"{top}-copy/inherits") == INHERITED
    assert shell(server, "find", top, "--open").ok().text.split() == [f"{top}/copy", f"{top}/open"]


@pytest.mark.parametrize("marked", ["/", "/app"])
def test_migrate_import_reproduces_open_znodes_below_a_marker(tmp_path, clients, marked):
    source, target = (harness.standalone("oxkeeper", tmp_path / name).start().wait_serving() for name in "ab")
    client = clients.open(source)
    client.create("/app/open", makepath=True)
    client.set_acls(marked, [*OPEN_ACL_UNSAFE, MARKER])
    if marked == "/":
        clients.open(target).set_acls("/", [*OPEN_ACL_UNSAFE, MARKER])
    done = oxkeeper("migrate", "import", source.address, target.address, "--quiet", "100ms", "-o", "json").ok()
    child = "/app" if marked == "/" else "/app/open"
    assert json.loads(done.text)["open_below_marker"] == [child]
    copied, stat = clients.open(target).get_acls(child)
    assert (copied, stat.aversion) == (OPEN_ACL_UNSAFE, 0)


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


def test_the_loss_of_a_stricter_acl_or_of_the_marker_is_named(server, app, top):
    app.create(f"{top}/plain")
    protect(server, top).ok()
    wider = "auth::cdrwa,world:anyone:r"
    assert not shell(server, "setAcl", "--inherit", "-R", top, wider).ok().warnings
    app.create(f"{top}/vault", acl=INHERITED)
    assert f"such as {top}/vault, had" in shell(server, "setAcl", "--inherit", "-R", top, wider).ok().errors
    assert "has lost the inheritance marker" in shell(server, "setAcl", top, wider).ok().errors


def test_a_caller_that_locks_itself_out_learns_what_was_changed(server, app, top):
    app.create(f"{top}/child")
    done = shell(server, "setAcl", "--inherit", "-R", top, "ip:10.0.0.1:cdrwa")
    assert done.code != 0 and f"{top} has the new ACL" in done.errors, done


def test_existing_quotas_can_be_protected(server, app, top):
    shell(server, "setquota", "-n", "10", top).ok()
    protect(server, f"/zookeeper/quota{top}").ok()
    assert acl(app, f"/zookeeper/quota{top}/zookeeper_limits") == INHERITED


def test_an_import_names_the_protected_znodes_that_it_opens(server, app, top, tmp_path):
    app.create(f"{top}/password")
    shell(server, "export", f"{top}/password", tmp_path / "old").ok()
    protect(server, top).ok()
    done = shell(server, "import", "-x", "overwrite", tmp_path / "old", f"{top}/password").ok()
    assert f"{top}/password has the open ACL" in done.errors, done
