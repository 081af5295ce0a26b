"""Kerberos: clients and servers prove with tickets who they are (client-protocol.md 12, quorum-protocol.md 16.5).

    cargo xtask test kerberos

It needs a KDC, pykerberos and a binary with the feature `gssapi`, which that command provides.
"""

import base64
import contextlib
import os
import socket
import subprocess
import time

import pytest
from kazoo.exceptions import NoAuthError
from kazoo.security import ACL, Id, Permissions

from compat.membership.group import Group
from compat.security.realm import REALM, Realm
from compat.security.test_ensembles import roll
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.harness import Server, until
from compat.support.sessions import connect

kerberos = pytest.importorskip("kerberos", reason="`cargo xtask test kerberos` installs it")

SASL = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
SERVICE = "zookeeper/127.0.0.1"
FAKETIME = harness.CACHE / f"debian-kerberos/usr/lib/{os.uname().machine}-linux-gnu/faketime/libfaketime.so.1"


@pytest.fixture(scope="module", autouse=True)
def _has_feature(request):
    binary = harness.binary()
    if "apache" not in request.config.getoption("--kinds") and b"libgssapi_krb5.so" not in binary.read_bytes():
        pytest.skip(f"{binary} was built without the feature gssapi")


@pytest.fixture
def realm(tmp_path, monkeypatch):
    realm = Realm(tmp_path / "realm").start()
    for name, value in realm.environment.items():
        monkeypatch.setenv(name, value)
    yield realm
    realm.stop()


# ---- clients


def single(kind, tmp_path, realm, environment=None, **settings):
    """A server alone where clients log in with tickets."""
    server = Server(kind, tmp_path / "server", settings={"authProvider.1": SASL})
    flags = realm.flags(tmp_path / "server.jaas", realm.section("Server", SERVICE))
    server.jvm_flags = flags + [f"-Dzookeeper.{key}={value}" for key, value in settings.items()]
    server.start(env={**os.environ, **(environment or {})})
    until(lambda: server.mode() == "standalone", 40, lambda: f"{server} serves\n{server.log_tail()}")
    return server


def java_client(server, tmp_path, realm, principal, script):
    """What the reference's shell says to these commands, logged in by its JAAS section Client."""
    flags = realm.flags(tmp_path / "client.jaas", realm.section("Client", principal))
    flags += ["-Dzookeeper.sasl.client.username=zookeeper", f"-Dzookeeper.server.principal={SERVICE}@{REALM}"]
    java = ["java", *harness.JVM_FLAGS, *flags, "-cp", harness.classpath("apache-3.9.5")]
    command = [*java, "org.apache.zookeeper.ZooKeeperMain", "-server", server.address]
    done = subprocess.run(command, input=script, capture_output=True, text=True, timeout=60)
    return done.stdout + done.stderr


def log_in(clients, server, realm, principal):
    """A kazoo client with a ticket."""
    realm.log_in(principal)
    return clients.open(server, sasl_options={"mechanism": "GSSAPI"})


def own_id(client, path):
    client.create(path, b"", acl=[ACL(Permissions.ALL, Id("auth", ""))])
    return [f"{entry.id.scheme}:{entry.id.id}" for entry in client.get_acls(path)[0]]


def test_a_java_client_logs_in_and_owns_what_it_creates(kind, tmp_path, realm, clients):
    server = single(kind, tmp_path, realm)
    said = java_client(
        server,
        tmp_path,
        realm,
        "alice",
        f"create /alices secret sasl:alice@{REALM}:cdrwa\nget /alices\ncreate /own x auth::cdrwa\ngetAcl /own\nquit\n",
    )
    assert "] secret" in said, said
    assert f"'sasl,'alice@{REALM}" in said, said
    with pytest.raises(NoAuthError):
        log_in(clients, server, realm, "bob").get("/alices")
    assert log_in(clients, server, realm, "alice").get("/alices")[0] == b"secret"
    with pytest.raises(NoAuthError):
        clients.open(server).get("/alices")


RULES = "RULE:[1:$1@$0](.*@OXKEEPER.TEST)s/@.*//RULE:[2:$1-$2](app-.*)s/app-/service-/DEFAULT"


@pytest.mark.parametrize(
    ("settings", "alice", "app"),
    [
        ({}, f"alice@{REALM}", f"app/one@{REALM}"),
        ({"kerberos.removeRealmFromPrincipal": "true"}, "alice", "app/one"),
        (
            {
                "kerberos.removeRealmFromPrincipal": "true",
                "kerberos.removeHostFromPrincipal": "true",
                "security.auth_to_local": RULES,
            },
            "alice",
            "service-one",
        ),
    ],
    ids=["whole", "without-realm", "by-rules"],
)
def test_a_principal_becomes_the_id_that_the_settings_make_of_it(kind, tmp_path, realm, clients, settings, alice, app):
    server = single(kind, tmp_path, realm, superUser=alice, **settings)
    assert own_id(log_in(clients, server, realm, "app/one"), "/app") == [f"sasl:{app}"]
    boss = log_in(clients, server, realm, "alice")
    boss.create("/bobs", b"", acl=[ACL(Permissions.READ, Id("sasl", "bob"))])
    boss.set("/bobs", b"changed by the super user")


class Ticket:
    """A client's side of one exchange, as tokens."""

    def __init__(self, realm, principal="alice", service=SERVICE):
        realm.log_in(principal)
        name, host = service.split("/")
        _, self.context = kerberos.authGSSClientInit(service=f"{name}@{host}")

    def step(self, token=b""):
        kerberos.authGSSClientStep(self.context, base64.b64encode(token).decode())
        return base64.b64decode(kerberos.authGSSClientResponse(self.context) or "")


def refused(server, *tokens, reason):
    """The last of these tokens ends the connection, and the log says why."""
    with connect(server, timeout_ms=10000) as client:
        for token in tokens[:-1]:
            client.call(*wire.sasl(token)).ok()
        before = len(server.log_text())
        assert client.call(*wire.sasl(tokens[-1])).err == -115
        until(lambda: reason.lower() in server.log_text()[before:].lower(), 5, lambda: f"{reason!r}\n{server.log_tail()}")


def test_what_proves_nothing_is_refused_with_a_reason(kind, tmp_path, realm, clients):
    if kind != "oxkeeper":
        pytest.skip("the reasons are in our words")
    realm.keytab("zookeeper/elsewhere")
    server = single(kind, tmp_path, realm)
    others = log_in(clients, server, realm, "bob")
    states = []
    others.add_listener(states.append)

    refused(server, b"\x60\x82 no ticket", reason="Kerberos: ")
    refused(server, b"", reason="there is no ticket")
    ticket = Ticket(realm).step()
    refused(server, ticket, b"", b"\x05\x04garbage", reason="Kerberos: ")
    refused(server, ticket, reason="replay")
    refused(server, Ticket(realm, service="zookeeper/elsewhere").step(), reason="elsewhere")
    # One that stops midway costs nobody else anything.
    with connect(server, timeout_ms=10000) as silent:
        silent.call(*wire.sasl(Ticket(realm).step())).ok()
        assert own_id(log_in(clients, server, realm, "alice"), "/own") == [f"sasl:alice@{REALM}"]
    assert states == []


@pytest.mark.parametrize(("ahead", "reason"), [("+600s", "skew"), ("+5h", "expired")])
def test_an_old_ticket_and_a_wrong_clock_are_refused(kind, tmp_path, realm, ahead, reason):
    if kind != "oxkeeper" or not FAKETIME.exists():
        pytest.skip("needs our server, and Debian's faketime")
    clock = {"LD_PRELOAD": str(FAKETIME), "FAKETIME": ahead, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    server = single(kind, tmp_path, realm, clock)
    refused(server, Ticket(realm).step(), reason=reason)


def test_a_keytab_without_the_key_stops_the_start(kind, tmp_path, realm):
    if kind != "oxkeeper":
        pytest.skip("the reasons are in our words")
    for keytab, reason in [("/nowhere", "/nowhere"), (realm.keytab("alice"), SERVICE)]:
        server = Server(kind, tmp_path / "server")
        text = realm.section("Server", SERVICE).replace(str(realm.keytab(SERVICE)), str(keytab))
        server.jvm_flags = realm.flags(tmp_path / "server.jaas", text)
        assert server.start().wait_exit(10) == 2
        assert "cannot set up SASL for clients" in server.log_tail() and reason in server.log_tail(), server.log_tail()


# ---- servers

QUORUM = {"quorum.auth.kerberos.servicePrincipal": "zkquorum/_HOST"}
STEPS = [
    {"quorum.auth.enableSasl": "true", **QUORUM},
    {"quorum.auth.learnerRequireSasl": "true"},
    {"quorum.auth.serverRequireSasl": "true"},
]


def member_flags(realm, server, learner=None):
    """How a member lets others in, and how it comes in to them: as itself, unless `learner` says otherwise."""
    own = f"zkquorum/{server.host}"
    learner = learner or own
    text = realm.section("QuorumServer", own) + realm.section("QuorumLearner", learner)
    return realm.flags(server.directory / f"{learner.replace('/', '-')}.jaas", text)


def members(kinds, tmp_path, realm):
    """Three servers, each on a host of its own."""
    group = Group(kinds, tmp_path / "group")
    for server in group:
        server.host = f"127.0.0.{server.sid + 1}"
        server.jvm_flags = [*server.jvm_flags, *member_flags(realm, server)]
    return group


@contextlib.contextmanager
def running(group):
    try:
        yield group.start()
    finally:
        group.kill_all()


REFUSALS = ("rejected this server", "Authentication failed against server", "closed the connection", "Connection reset")


@pytest.mark.limit(300)
def test_an_ensemble_turns_to_tickets_and_keeps_strangers_out(kinds, tmp_path, realm, summary):
    group = members(kinds, tmp_path, realm)
    with running(group), group.under_writes() as writers:
        for settings in STEPS:
            roll(group, settings)
        stranger = next(server for server in group if server.mode() == "follower")
        rest = [server for server in group if server is not stranger]
        honest = stranger.settings, stranger.jvm_flags
        leader, began = group.leader(), time.monotonic()

        without = {key: value for key, value in stranger.settings.items() if not key.startswith("quorum.auth")}
        unproven = ("does not authenticate", "without authenticating", "Exception handling connection")
        knock(stranger, without, honest[1], rest, unproven)
        # A ticket, but of a host that is no member's.
        foreign = honest[1] + member_flags(realm, stranger, "zkquorum/127.0.0.99")
        knock(stranger, honest[0], foreign, rest, ("127.0.0.99",))
        assert any(reason in stranger.log_text() for reason in REFUSALS), stranger.log_tail()

        stranger.stop()
        stranger.settings, stranger.jvm_flags = honest
        stranger.start()
        group.wait_serving(60)
        assert group.leader() is leader
        gap = writers.longest_gap_s(began)
    summary(f"{writers.acknowledged()} writes, none lost; longest gap while strangers knocked: {gap:.1f} s")


def knock(stranger, settings, flags, rest, reasons):
    """Starts a member that cannot prove itself; it must not get in, and the others say why."""
    stranger.stop()
    stranger.settings, stranger.jvm_flags = settings, flags
    before = {server: len(server.log_text()) for server in rest}
    stranger.start()

    def told():
        texts = [server.log_text()[before[server] :] for server in rest]
        return any(reason in text for reason in reasons for text in texts)

    until(told, 30, lambda: f"{reasons} in the log of another\n" + "\n".join(server.log_tail() for server in rest))
    end = time.monotonic() + 2
    while time.monotonic() < end:
        assert stranger.mode() == ""
        time.sleep(0.1)


def proving(group):
    """Servers that demand tickets from the start."""
    for server in group:
        server.settings = {**server.settings, **{key: value for step in STEPS for key, value in step.items()}}
    return group


def test_a_server_with_a_ticket_joins_as_an_observer_first(tmp_path, realm):
    group = proving(members(["oxkeeper"] * 3, tmp_path, realm))
    with running(group):
        joiner = group.joiner()
        joiner.host, joiner.role, joiner.settings = "127.0.0.5", "observer", group[0].settings
        joiner.jvm_flags = [*joiner.jvm_flags, *member_flags(realm, joiner)]
        joiner.members = list(group)
        group.change(joining=joiner.member_line())
        joiner.start()
        until(lambda: joiner.mode() == "observer", 30, lambda: joiner.log_tail())
        joiner.role = "participant"
        group.change(joining=joiner.member_line())
        until(lambda: joiner.mode() == "follower", 30, lambda: joiner.log_tail())


@pytest.mark.limit(120)
def test_tickets_are_renewed_and_a_kdc_that_is_gone_holds_up_nobody(tmp_path, summary):
    realm = Realm(tmp_path / "realm", lifetime="6s").start()
    group = proving(members(["oxkeeper"] * 3, tmp_path, realm))
    try:
        with running(group), group.under_writes() as writers:
            first = next(server for server in group if server.mode() == "follower")
            time.sleep(7)
            first.stop()
            first.start()
            group.wait_serving(20)

            realm.stop()
            began = time.monotonic()
            with socket.create_server(("127.0.0.1", realm.port)):  # it takes questions, and answers none
                first.stop()
                first.start()
                until(lambda: "the KDC" in first.log_text(), 30, lambda: f"its log names the KDC\n{first.log_tail()}")
                assert first.mode() == ""
            gap = writers.longest_gap_s(began)
            realm.start()
            group.wait_serving(60)
        summary(f"a silent KDC: {gap:.1f} s without a write at most")
    finally:
        realm.stop()
