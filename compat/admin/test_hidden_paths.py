"""Without a login, no interface shows a name that `ls` would refuse (spec/diagnostics.md, "Hidden paths")."""

import json

import pytest

from compat.admin.controls import SUPER
from compat.admin.servers import ask, single
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.commands import oxkeeper
from compat.support.sessions import connect

APP = b"app:pw"
OWN = [wire.ACL(wire.ALL, "digest", wire.digest_id(APP))]
LOGIN = {"Authorization": "digest " + wire.SUPER_PASSWORD.decode()}
LISTS = ["dump", "watches", "watches_by_path", "ephemeral_page", "watch_page", "locks"]


@pytest.fixture
def server(tmp_path):
    return single("oxkeeper", tmp_path, prometheus=True)


@pytest.fixture
def app(server):
    """A session with a lock and a watch in an open subtree, and in an open one below a protected znode."""
    with connect(server, APP, timeout_ms=60000) as client:
        client.call(*wire.create("/app", acl=OWN)).ok()
        for parent in ("/public", "/app/secret"):
            client.call(*wire.create(parent)).ok()
            client.call(*wire.create(f"{parent}/lock-", flags=wire.EPHEMERAL_SEQUENTIAL)).ok()
            client.call(*wire.exists(f"{parent}/absent", watch=True))
        yield client


def answer(server, command, **headers):
    return ask(server, f"/commands/{command}", **headers)[2].decode()


def tool(server, words, has_admin, auth=None):
    admin = server.settings["admin.serverPort"] if has_admin else harness.free_port()
    return oxkeeper(*words.split(), "-c", server.address, "--admin", admin, *(["--auth", auth] if auth else []))


def test_listings_count_protected_paths_and_name_them_only_to_the_super_user(server, app):
    for word in ("dump", "wchc", "wchp"):
        text = harness.four_letter_word(server.client_port, word)
        assert "/public/" in text and "secret" not in text, word
        assert "\nPaths that are hidden without a login: 1\n" in text, word
    for command in LISTS:
        for headers in ({}, {"Authorization": "ip"}, {"Authorization": "digest super:wrong"}):
            text = answer(server, command, **headers)
            assert "/public" in text and "secret" not in text and json.loads(text)["hidden_paths"] == 1, command
        text = answer(server, command, **LOGIN)
        assert "/app/secret" in text and "hidden" not in text, command


def test_an_open_tree_has_no_trace_of_the_rule(server, app):
    app.call(*wire.set_acl("/app", [*OWN, wire.ACL(wire.READ, "world", "anyone")])).ok()
    texts = [harness.four_letter_word(server.client_port, word) for word in ("dump", "wchc", "wchp")]
    texts += [answer(server, command) for command in LISTS]
    assert all("/app/secret" in text and "hidden" not in text for text in texts)
    assert "hidden" not in answer(server, "monitor") + answer(server, "activity")


def test_a_protected_lock_does_not_show_what_its_children_are_called(server, app):
    app.call(*wire.set_acl("/public", OWN)).ok()
    listed = json.loads(answer(server, "locks"))
    assert (listed["locks"], listed["hidden_paths"]) == ([], 2)


@pytest.mark.parametrize("has_admin", [False, True])
def test_tools_say_what_is_hidden_and_show_it_to_the_super_user(server, app, has_admin):
    for words in ("sessions --long", "watches --long", "locks"):
        for auth in (None, "digest:other:pw"):
            public = tool(server, words, has_admin, auth)
            assert public.code == 1 and "/public" in public.text and "secret" not in public.output, public
            assert "1 path is hidden" in " ".join(public.output.split()), public
        whole = tool(server, words, has_admin, SUPER).ok()
        assert "/app/secret" in whole.text and "hidden" not in whole.output, whole


def test_metrics_have_no_top_level_names_below_a_protected_root(server, app):
    quota = "/zookeeper/quota/public"
    for name, data in [("", b""), ("/zookeeper_limits", b"count=5"), ("/zookeeper_stats", b"count=0")]:
        app.call(*wire.create(quota + name, data)).ok()
    app.call(*wire.set_acl("/", OWN)).ok()
    texts = [harness.four_letter_word(server.client_port, "mntr")]
    texts += [answer(server, command) for command in ("monitor", "activity")]
    texts.append(ask(server, "/metrics", port="metricsProvider.httpPort")[2].decode())
    texts.append(oxkeeper("metrics", "-c", server.address).ok().text)
    assert all("public" not in text and "hidden_paths" in text for text in texts)
    assert json.loads(texts[1])["hidden_paths"] == json.loads(texts[2])["hidden_paths"] == 3
    texts = [answer(server, command, **LOGIN) for command in ("monitor", "activity")]
    texts.append(oxkeeper("metrics", "-c", server.address, "--auth", SUPER).ok().text)
    assert all("public" in text and "hidden_paths" not in text for text in texts)
    for has_admin in (False, True):
        top = "top --once -o json"
        assert "3 paths are hidden" in str(tool(server, top, has_admin).ok().json["problems"])
        assert tool(server, top, has_admin, SUPER).ok().json["problems"] == []


def test_a_client_that_adds_itself_to_the_open_root_gains_nothing(server, app):
    entries = [wire.ACL(wire.ALL, "ip", "127.0.0.1"), wire.ACL(wire.ALL, "digest", wire.digest_id(b"eve:pw"))]
    connect(server).call(*wire.set_acl("/", [*wire.OPEN_ACL, *entries])).ok()
    commands = {"snapshot": None, "record?seconds=0": None, "guard": None, "restore": b"x", "shed_connections": b"{}"}
    for proof in ("ip", "digest eve:pw"):
        assert "secret" not in answer(server, "dump", Authorization=proof)
        for command, body in commands.items():
            assert ask(server, f"/commands/{command}", body, Authorization=proof)[0] == 403, command
        assert "super user, or set admin.snapshot.enabled=true" in answer(server, "snapshot", Authorization=proof)
