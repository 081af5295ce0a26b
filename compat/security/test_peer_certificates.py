"""Host names in the certificates of servers, and x509 identities (quorum-protocol.md 16.4, operations.md 8.3)."""

import http.client
import subprocess

import pytest

from compat.membership.group import Group
from compat.security.certificates import Authority, listening
from compat.security.test_clients import secure, single
from compat.support import rawclient as wire
from compat.support.harness import Ensemble, binary, free_port, until
from compat.support.sessions import connect

#: Apache ZooKeeper compares addresses and looks up names only in its own trust manager.
NOT_FIPS = {"fips-mode": "false"}


def give_certificate(server, authority, *hosts):
    identity = authority.issue(f"server{server.sid}", hosts=hosts)
    server.settings = {**server.settings, "sslQuorum": "true", **authority.settings("ssl.quorum", identity)}


def check(server):
    """The output of `oxkeeper check` for the configuration of this server."""
    server.write_config()
    words = [str(binary()), "check", str(server.config)]
    return subprocess.run(words, capture_output=True, text=True, timeout=60, check=False).stdout


# The server with the higher id dials, so the two cases cover both directions.
@pytest.mark.parametrize("impostor", [0, 2])
def test_cve_2026_59969_a_certificate_for_another_host_does_not_join(kind, tmp_path, authority, impostor):
    """With the default settings, any certificate of the authority could join the quorum."""
    if kind != "oxkeeper":
        pytest.skip("the test reads Oxkeeper's log and runs `oxkeeper check`")
    ensemble = Ensemble([kind] * 3, tmp_path)
    stranger = ensemble[impostor]
    members = [server for server in ensemble if server is not stranger]
    for server in ensemble:
        give_certificate(server, authority, "app.example.org" if server is stranger else "127.0.0.1")
    for server in members:
        server.start()
    ensemble.wait_serving()
    stranger.start()
    refusal = "the certificate is for app.example.org"
    until(lambda: all(refusal in server.log_text() for server in members), 40, "both members refuse it")
    assert not stranger.serving()
    if impostor == 0:
        assert "is for app.example.org, not for 127.0.0.1" in check(stranger)
        assert "ssl.quorum.keyStore.location" not in check(members[0])


@pytest.mark.parametrize(("host", "certified"), [("localhost", "127.0.0.1"), ("127.0.0.1", "localhost")])
def test_a_certificate_may_have_the_address_or_the_name_of_a_member(kind, tmp_path, authority, host, certified):
    ensemble = Ensemble([kind] * 2, tmp_path, NOT_FIPS)
    for server in ensemble:
        server.host = host
        give_certificate(server, authority, certified)
    ensemble.start()
    assert sorted(server.mode() for server in ensemble) == ["follower", "leader"]


@pytest.mark.parametrize("source", ["127.0.0.1", "localhost"])
def test_a_new_server_follows_with_a_certificate_for_its_own_address(kind, tmp_path, authority, source):
    """Connections on loopback come from 127.0.0.1, which is the host of no member here."""
    group = Group([kind] * 2, tmp_path, **NOT_FIPS)
    for server in group:
        server.host = "127.0.0.2"
        give_certificate(server, authority, "127.0.0.2", "127.0.0.1")
    for server in group:
        server.start()
    group.wait_serving()
    joiner = group.joiner()
    joiner.host, joiner.members = "127.0.0.3", list(group)
    give_certificate(joiner, authority, "127.0.0.3", source)
    joiner.start()
    until(lambda: joiner.mode() == "follower", 40, "the new server follows")


def test_the_admin_server_takes_x509_identities_only_from_the_clients_authority(kind, tmp_path, authority):
    peers, clients = authority, Authority(tmp_path / "clients")
    both = tmp_path / "both.pem"
    both.write_bytes(peers.certificate() + clients.certificate())
    port = free_port()
    settings = {
        **peers.settings("ssl.quorum", peers.issue("server")),
        "ssl.quorum.trustStore.location": both,
        "ssl.trustStore.location": clients.anchors,
        "authProvider.x509": "org.apache.zookeeper.server.auth.X509AuthenticationProvider",
        "admin.enableServer": "true",
        "admin.serverPort": port,
        "admin.serverAddress": "127.0.0.1",
        "admin.forceHttps": "true",
        "admin.needClientAuth": "true",
        "admin.snapshot.enabled": "true",
        "admin.rateLimiterIntervalInMS": "0",
    }
    single(kind, tmp_path, [f"-Dzookeeper.{key}={value}" for key, value in settings.items()], **settings)

    def status(issuer):
        link = http.client.HTTPSConnection("127.0.0.1", port, context=peers.context(issuer.issue("root")), timeout=10)
        try:
            link.request("GET", "/commands/snapshot?streaming=false", headers={"Authorization": "x509"})
            return link.getresponse().status
        finally:
            link.close()

    assert status(peers) == 401
    assert status(clients) == 200


def test_an_x509_auth_packet_succeeds_only_with_a_certificate(kind, tmp_path, authority):
    server, _, port = secure(kind, tmp_path, authority)
    with wire.Client(("127.0.0.1", listening(port))) as client:
        client.sock = authority.context(authority.issue("ann")).wrap_socket(client.sock, server_hostname="localhost")
        client.handshake()
        client.call(*wire.auth("x509", b"CN=root")).ok()
        client.call(*wire.create("/own", acl=[wire.ACL(wire.ALL, "auth", "")])).ok()
        (entry,), _ = client.call(*wire.get_acl("/own")).ok()
        assert "CN=ann" in entry.id
    with connect(server) as client:
        assert client.call(*wire.auth("x509", b"CN=ann")).err == -115
