"""The holes that Apache ZooKeeper had, by number: each test says what the hole was, and what holds here.

The ninth is CVE-2023-44981, of principals between servers: `cve_2023_44981_…` in oxkeeper-security/src/sasl/tests.rs.
Those that 3.9.6 and 3.9.7 fix are in test_advisories.py. docs/security.md lists them all.
"""

import socket
import struct
import urllib.error
import urllib.request

import pytest

from compat.security.guarded import SECRETS, guarded
from compat.support import rawclient as wire
from compat.support.harness import Server, four_letter_word, free_port, until
from compat.support.sessions import connect

NETTY = "-Dzookeeper.serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory"
BEN, EVE = b"ben:bensecret", b"eve:evesecret"


def single(kind, directory, flags=(), **settings):
    """A server alone that serves."""
    server = Server(kind, directory / "server", settings=settings)
    server.jvm_flags = list(flags)
    server.start()
    until(lambda: server.mode() == "standalone", 40, f"{server} serves")
    return server


def of(identity, perms=wire.ALL):
    return wire.ACL(perms, "digest", wire.digest_id(identity))


def test_cve_2017_5637_words_that_cost_much_are_not_answered_unless_allowed(kind, tmp_path):
    """`wchp` and `wchc` list all watches: whoever could connect made a server work until it served nobody."""
    server = Server(kind, tmp_path)
    del server.settings["4lw.commands.whitelist"]
    server.start()
    until(lambda: server.mode() == "standalone", 40, f"{server} serves")
    for word in ("wchp", "wchc", "dump", "cons"):
        assert "not in the whitelist" in four_letter_word(server.client_port, word), word


def learner_info():
    """The first word of a server that wants to follow."""
    info = struct.pack(">qiq", 2, 0x10000, 0)
    return struct.pack(">iqi", 11, 0, len(info)) + info + struct.pack(">i", -1)


def answer_to_a_learner(server):
    with socket.create_connection(("127.0.0.1", server.quorum_port), 5) as conn:
        conn.settimeout(5)
        conn.sendall(learner_info())
        try:
            return conn.recv(4)
        except ConnectionError:
            return b""


def test_cve_2018_8012_nobody_joins_an_ensemble_without_a_proof_where_it_is_demanded(kind, tmp_path):
    """Any server that reached the ports could join, and change data. Since then members can demand a proof."""
    jaas = tmp_path / "jaas.conf"
    module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
    jaas.write_text(
        f'QuorumServer {{ {module} user_member="pw"; }};\n'
        f'QuorumLearner {{ {module} username="member" password="pw"; }};\n'
    )
    keys = ("enableSasl", "learnerRequireSasl", "serverRequireSasl")
    demands = {f"quorum.auth.{key}": "true" for key in keys}
    answers = []
    for name, settings in (("open", {}), ("locked", demands)):
        server = Server(kind, tmp_path / name, 1, {"standaloneEnabled": "false", **settings})
        server.members = [server]
        server.jvm_flags = [f"-Djava.security.auth.login.config={jaas}", "-Dzookeeper.fips-mode=false"]
        server.start()
        until(lambda: server.mode() == "leader", 40, f"{server} leads")
        answers.append(answer_to_a_learner(server))
    assert answers == [struct.pack(">i", 17), b""], "LEADERINFO, and nothing"


def test_cve_2019_0201_hashes_of_passwords_are_for_administrators_of_a_node(kind, tmp_path):
    """getACL asked for no permission, and told everybody the hashes of `digest` identities."""
    server = single(kind, tmp_path)
    ben, eve = connect(server, BEN), connect(server, EVE)
    ben.call(*wire.create("/shown", acl=[of(BEN), wire.ACL(wire.READ, "world", "anyone")])).ok()
    ben.call(*wire.create("/hidden", acl=[of(BEN)])).ok()
    assert wire.digest_id(BEN) in str(ben.call(*wire.get_acl("/shown")).ok())
    assert "'ben:x'" in str(eve.call(*wire.get_acl("/shown")).ok())
    assert eve.call(*wire.get_acl("/hidden")).err == wire.NO_AUTH


def test_cve_2024_23944_a_persistent_watch_tells_only_of_what_its_owner_may_read(kind, tmp_path):
    """Whoever had a persistent watch above a node learned its path, whatever the node's ACL said."""
    server = single(kind, tmp_path)
    ben, eve = connect(server, BEN), connect(server, EVE)
    ben.call(*wire.create("/p")).ok()
    for mode in (0, 1):
        eve.call(*wire.add_watch("/p", mode)).ok()
    ben.call(*wire.create("/p/secret", acl=[of(BEN)])).ok()
    ben.call(*wire.set_data("/p/secret", b"x")).ok()
    ben.call(*wire.delete("/p/secret")).ok()
    ben.call(*wire.create("/p/open")).ok()
    until(lambda: eve.call(*wire.exists("/p/open")).err == 0, 5, "the last change is there")
    paths = {event.path for event in eve.take_events()}
    assert "/p/open" in paths and "/p/secret" not in paths


def administrators(kind, directory):
    """A server with an AdminServer, and the address of a command that needs permission."""
    port = free_port()
    settings = {
        "admin.enableServer": "true",
        "admin.serverPort": port,
        "admin.serverAddress": "127.0.0.1",
        "admin.snapshot.enabled": "true",
        "admin.restore.enabled": "true",
        "admin.rateLimiterIntervalInMS": "0",
        "DigestAuthenticationProvider.superDigest": wire.SUPER_DIGEST,
    }
    flags = [f"-Dzookeeper.{key}={value}" for key, value in settings.items()]
    server = single(kind, directory, flags, **settings)
    return server, f"http://127.0.0.1:{port}/commands/snapshot?streaming=false"


def ask(address, **headers):
    """The status that a command is answered with."""
    request = urllib.request.Request(address, None, {key.replace("_", "-"): text for key, text in headers.items()})
    try:
        return urllib.request.urlopen(request, timeout=10).status
    except urllib.error.HTTPError as error:
        return error.code


REFUSED = (401, 403)


def test_cve_2024_51504_an_administrator_is_not_who_a_header_says(kind, tmp_path):
    """The AdminServer believed `X-Forwarded-For`: whoever wrote a permitted address there had its rights."""
    server, command = administrators(kind, tmp_path)
    root = connect(server, wire.SUPER_PASSWORD)
    root.call(*wire.set_acl("/", [wire.ACL(wire.ALL, "ip", "10.1.2.3")])).ok()
    assert ask(command, Authorization="ip x", X_Forwarded_For="10.1.2.3") in REFUSED


def test_cve_2025_58457_administrators_commands_need_each_permission(kind, tmp_path):
    """`snapshot` and `restore` were for everybody who had any permission at all on the root node."""
    server, command = administrators(kind, tmp_path)
    root = connect(server, wire.SUPER_PASSWORD)
    acl = [of(EVE, wire.READ), of(BEN)]
    root.call(*wire.set_acl("/", acl)).ok()
    assert ask(command) in REFUSED
    assert ask(command, Authorization="digest eve:evesecret") in REFUSED
    assert ask(command, Authorization="digest ben:bensecret") not in REFUSED


def test_cve_2026_24281_a_name_that_an_address_leads_to_proves_nothing(kind, tmp_path, authority):
    """A certificate for the wrong address was accepted if it had the name that DNS gives for the address: whoever
    rules over that answer could pass for another."""
    if kind != "oxkeeper":
        pytest.skip("Apache's server takes every client for one of localhost when its connections are Netty's")
    port = free_port()
    settings = {
        **authority.settings("ssl", authority.issue("server")),
        "secureClientPort": port,
        "ssl.clientHostnameVerification": "true",
        "fips-mode": "false",
    }
    single(kind, tmp_path, [NETTY, "-Dzookeeper.fips-mode=false"], **settings)
    assert is_let_in(port, authority.context(authority.issue("ann")))
    eve = authority.context(authority.issue("eve", hosts=["localhost", socket.gethostname()]))
    assert is_let_in(port, eve), "this machine is localhost, whoever says it"
    assert not is_let_in(port, eve, "127.0.0.2"), "only DNS could give that address a name"


def is_let_in(port, context, source="127.0.0.1"):
    try:
        with socket.create_connection(("127.0.0.1", port), 10, (source, 0)) as plain:
            with context.wrap_socket(plain, server_hostname="localhost") as stream:
                stream.sendall(b"ruok")
                return stream.recv(4) == b"imok"
    except OSError:
        return False


def test_cve_2026_24308_no_secret_of_the_configuration_is_logged(kind, tmp_path, authority):
    """The log had the settings as they were read, passwords of key stores among them."""
    server = guarded(kind, tmp_path, authority)
    server.start()
    until(lambda: server.mode() == "standalone", 40, f"{server} serves")
    for secret in SECRETS:
        assert secret not in server.log_text(), secret
