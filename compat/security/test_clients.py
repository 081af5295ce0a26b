"""Clients over TLS, with certificates and passwords (client-protocol.md 11 to 13)."""

import socket
import ssl

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.security import ACL, Id, Permissions

from compat.support import rawclient as wire
from compat.support.harness import Server, free_port, until
from compat.support.sessions import connect

SASL = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
NETTY = "org.apache.zookeeper.server.NettyServerCnxnFactory"
JAAS = """
Server {
  org.apache.zookeeper.server.auth.DigestLoginModule required
  user_super="adminsecret"
  user_bob="bobsecret";
};
"""


def single(kind, directory, jvm_flags=(), **settings):
    """A server alone that serves."""
    server = Server(kind, directory / "server", settings={key.replace("__", "."): value for key, value in settings.items()})
    server.jvm_flags = [f"-Dzookeeper.serverCnxnFactory={NETTY}", *jvm_flags]
    server.start()
    until(lambda: server.mode() == "standalone", 40, f"{server} serves")
    return server


def secure(kind, directory, authority, jvm_flags=(), **more):
    """A server with a port for TLS alone, beside its open one."""
    port = free_port()
    settings = {**authority.settings("ssl", authority.issue("server")), "secureClientPort": port, **more}
    server = Server(kind, directory / "server", settings=settings)
    server.jvm_flags = [f"-Dzookeeper.serverCnxnFactory={NETTY}", *jvm_flags]
    server.start()
    until(lambda: server.mode() == "standalone", 40, f"{server} serves")
    return server, f"localhost:{port}", port


def test_a_client_is_who_its_certificate_says(kind, tmp_path, authority, clients):
    server, address, _ = secure(kind, tmp_path, authority)
    ann = clients.open(address, **authority.of_kazoo(authority.issue("ann")))
    eve = clients.open(address, **authority.of_kazoo(authority.issue("eve")))
    plain = clients.open(server)
    subject = next(entry.id.id for entry in own_acl(ann))
    assert "CN=ann" in subject
    ann.create("/anns", b"x", acl=[ACL(Permissions.ALL, Id("x509", subject))])
    assert ann.get("/anns")[0] == b"x"
    for other in (eve, plain):
        with pytest.raises(NoAuthError):
            other.get("/anns")


def own_acl(client):
    """What the server makes of `auth`: the client's own identity."""
    client.create("/own", b"", acl=[ACL(Permissions.ALL, Id("auth", ""))])
    return client.get_acls("/own")[0]


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["TLS 1.2", "TLS 1.3"])
def test_who_resumes_a_tls_session_is_who_it_was(kind, tmp_path, authority, version):
    _, _, port = secure(kind, tmp_path, authority)
    context = authority.context(authority.issue("ann"))
    context.maximum_version = version
    resumed = None
    for turn in range(2):
        client = wire.Client(("127.0.0.1", port))
        client.sock = context.wrap_socket(client.sock, server_hostname="localhost", session=resumed)
        client.handshake()
        identities = client.call(*wire.who_am_i()).ok()
        assert any(scheme == "x509" and "CN=ann" in user for scheme, user in identities), identities
        assert client.sock.session_reused == bool(turn)
        resumed = client.sock.session
        client.close()


def test_who_has_no_certificate_is_let_in_only_where_it_is_not_needed(kind, tmp_path, authority, clients):
    _, address, port = secure(kind, tmp_path, authority)
    with pytest.raises((ssl.SSLError, ConnectionError, wire.Closed)):
        tls_word(port, authority.context(), b"ruok")
    wanted, _, port = secure(kind, tmp_path / "wanted", authority, **{"ssl.clientAuth": "want"})
    assert tls_word(port, authority.context(), b"ruok") == b"imok"
    wanted.stop()


def tls_word(port, context, word):
    """Asks a word over TLS."""
    with socket.create_connection(("127.0.0.1", port), 10) as plain:
        with context.wrap_socket(plain, server_hostname="localhost") as stream:
            stream.sendall(word)
            answer = b""
            while part := stream.recv(4096):
                answer += part
            if not answer:
                raise wire.Closed("no answer")
            return answer


def test_one_port_may_serve_both(kind, tmp_path, authority, clients):
    settings = {
        **authority.settings("ssl", authority.issue("server")),
        "client.portUnification": "true",
        "authProvider.x509": "org.apache.zookeeper.server.auth.X509AuthenticationProvider",
    }
    server = Server(kind, tmp_path / "server", settings=settings)
    server.jvm_flags = [f"-Dzookeeper.serverCnxnFactory={NETTY}", "-Dzookeeper.client.portUnification=true"]
    server.start()
    until(lambda: server.mode() == "standalone", 40, f"{server} serves")
    clients.open(server).create("/open", b"")
    over_tls = clients.open(f"localhost:{server.client_port}", **authority.of_kazoo(authority.issue("ann")))
    assert "open" in over_tls.get_children("/")


def test_large_answers_and_many_requests_pass_over_tls(kind, tmp_path, authority, clients):
    _, address, _ = secure(kind, tmp_path, authority)
    client = clients.open(address, **authority.of_kazoo(authority.issue("ann")))
    data = bytes(range(256)) * 3900
    client.create("/large", data)
    pending = [client.get_async("/large") for _ in range(40)]
    made = [client.create_async(f"/many-{n}", b"%d" % n) for n in range(500)]
    assert all(get.get(timeout=30)[0] == data for get in pending)
    assert [each.get(timeout=30) for each in made] == [f"/many-{n}" for n in range(500)]


def test_no_tls_record_holds_parts_of_two_packets(kind, tmp_path, authority):
    """ZooKeeper's C client reads one packet each time its socket is readable, and would miss a second one."""
    _, _, port = secure(kind, tmp_path, authority)
    client = wire.Client(("127.0.0.1", port))
    client.sock = authority.context(authority.issue("ann")).wrap_socket(client.sock, server_hostname="localhost")
    client.handshake()
    client.call(*wire.create("/large", bytes(40_000))).ok()
    # The last request also causes a watch event.
    requests = [wire.exists("/", True), wire.get_data("/large"), wire.exists("/missing")] * 100 + [wire.set_data("/")]
    client.send_all(requests)
    for _ in range(len(requests) + 1):
        # OpenSSL returns at most one record for each read.
        packet = client.sock.recv(1 << 16)
        length = 4 + int.from_bytes(packet[:4], "big")
        while len(packet) < length:
            packet += (record := client.sock.recv(1 << 16))
            assert record
        assert len(packet) == length


def with_logins(kind, tmp_path, **settings):
    """A server alone where clients can log in."""
    jaas = tmp_path / "jaas.conf"
    jaas.write_text(JAAS)
    server = Server(kind, tmp_path / "server", settings={"authProvider.1": SASL, **settings})
    server.jvm_flags = [f"-Djava.security.auth.login.config={jaas}"]
    server.jvm_flags += [f"-Dzookeeper.{key}={value}" for key, value in settings.items()]
    server.start()
    until(lambda: server.mode() == "standalone", 40, f"{server} serves")
    return server


def login(user, password):
    return {"sasl_options": {"mechanism": "DIGEST-MD5", "username": user, "password": password}}


def test_clients_log_in_with_a_password(kind, tmp_path, clients):
    server = with_logins(kind, tmp_path)
    bob = clients.open(server, **login("bob", "bobsecret"))
    bob.create("/bobs", b"x", acl=[ACL(Permissions.ALL, Id("sasl", "bob"))])
    assert bob.get("/bobs")[0] == b"x"
    with pytest.raises(NoAuthError):
        clients.open(server).get("/bobs")
    # `start` would raise a timeout whenever the refusal arrives before it looks at the state.
    eve = KazooClient(hosts=server.address, **login("bob", "wrong"))
    states = []
    eve.add_listener(lambda _: states.append(eve.client_state))
    eve.start_async()
    clients.opened.append(eve)
    until(lambda: "AUTH_FAILED" in states, 10, lambda: f"the states were {states}")
    assert "bobsecret" not in server.log.read_text()


def test_who_does_not_log_in_is_refused_where_it_is_demanded(kind, tmp_path, clients):
    server = with_logins(kind, tmp_path, sessionRequireClientSASLAuth="true")
    with connect(server, timeout_ms=10000) as client:
        assert client.call(*wire.exists("/")).err == -124
    clients.open(server, **login("bob", "bobsecret")).create("/in", b"")
