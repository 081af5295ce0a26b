"""`status`, the probes and the log pass on the errors that a server has seen."""

import re
import socket
import time

import pytest

from compat.support import harness, rawclient
from compat.support.harness import until


def findings(run, hosts):
    found = run("status", "--connect", hosts, "-o", "json").json
    return found["problems"] + found["warnings"]


def misspell(server, ports):
    """Makes the server dial the others at ports on which nothing listens."""
    server.write_config()
    text = server.config.read_text()
    for port in ports:
        text = text.replace(f":{port}:", f":{harness.free_port()}:")
    server.config.write_text(text)


def test_a_first_start_with_closed_ports_quotes_the_error_and_advises_no_restore(run, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path)
    for server in group:
        misspell(server, [other.election_port for other in group if other is not server])
        server.start(write_config=False)
    until(lambda: any(it["kind"] == "broken-link" for it in findings(run, group.hosts)), 60, "a link is reported")
    kinds = [it["kind"] for it in findings(run, group.hosts)]
    assert kinds.index("broken-link") < kinds.index("empty-members")
    text = " ".join(run("status", "--connect", group.hosts).text.split())
    assert re.search(r"election port of server \d at 127\.0\.0\.1:\d+: .*refused.* ago", text), text
    assert "oxkeeper recover" not in text and "restore" not in text, text
    probe = run("ready", group[0].client_port)
    assert probe.code != 0 and "refused" in probe.output, probe


def test_a_member_that_cannot_join_is_reported_until_it_can(run, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path).start()
    member = group.followers()[0]
    member.stop()
    misspell(member, [other.quorum_port for other in group if other is not member])
    member.start(write_config=False)

    def failed_joins():
        return [it for it in findings(run, group.hosts) if it["kind"] == "join-failed"]

    until(failed_joins, 60, "the failed join is reported")
    text = " ".join(run("status", "--connect", group.hosts).text.split())
    assert f"A member cannot join (server {member.sid})" in text and "refused" in text, text
    member.stop()
    member.start().wait_serving()
    assert failed_joins() == []


@pytest.fixture
def server(tmp_path):
    settings = {"enforceQuota": "true", "jute.maxbuffer": 100_000, "maxSessionTimeout": 60_000}
    return harness.standalone("oxkeeper", tmp_path, **settings).start().wait_serving()


def test_a_quota_that_refuses_writes_is_a_warning(run, server):
    for words in (["create", "/app"], ["setquota", "-N", "1", "/app"]):
        run("cli", "-server", server.address, *words).ok()
    client = rawclient.Client.connect(("127.0.0.1", server.client_port))
    assert all(client.call(*rawclient.create(f"/app/{number}")).err for number in range(20))
    until(lambda: [it for it in findings(run, server.address) if it["kind"] == "refused-requests"], 20, "the warning")
    assert run("status", "--connect", server.address, "-o", "json").json["problems"] == []


def test_only_the_silent_owner_of_an_ephemeral_znode_is_logged(server):
    address = ("127.0.0.1", server.client_port)
    old, new = (rawclient.Client.connect(address, timeout_ms=ms) for ms in (15_000, 60_000))
    create = rawclient.create("/broker", flags=1)
    assert not old.call(*create).err
    assert new.call(*create).err
    time.sleep(1)
    assert "NodeExists" not in server.log_text()
    old.sock.close()
    until(lambda: new.call(*create).err and "NodeExists" in server.log_text(), 14, "the log names the owner")
    assert new.call(*create).err
    (line,) = [line for line in server.log_text().splitlines() if "NodeExists" in line]
    assert '"/broker"' in line and f"{old.accepted.session:#x}" in line and "expires in" in line


def test_a_reply_above_the_limit_is_logged(server):
    client = rawclient.Client.connect(("127.0.0.1", server.client_port))
    assert not client.call(*rawclient.create("/large", b"x" * 99_940)).err
    assert not client.call(*rawclient.get_data("/large")).err
    until(lambda: re.search(r"exceeds jute.maxbuffer=100000.*/large", server.log_text()), 20, "the log names the znode")


def with_logins(directory, accepted_by_third, sent_by_third):
    """Three members that log in with one password, except that the third may accept or send another."""
    settings = {"quorum.auth.enableSasl": "true", "quorum.auth.learnerRequireSasl": "true"}
    settings |= {"quorum.auth.serverRequireSasl": "true", "fips-mode": "false"}
    group = harness.Ensemble(["oxkeeper"] * 3, directory, settings)
    module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
    for server in group:
        accepted, sent = (accepted_by_third, sent_by_third) if server.sid == 3 else ("right", "right")
        jaas = server.settings["java.security.auth.login.config"] = server.directory / "jaas.conf"
        jaas.write_text(
            f'QuorumServer {{ {module} user_peer="{accepted}-secret"; }};\n'
            f'QuorumLearner {{ {module} username="peer" password="{sent}-secret"; }};\n'
        )
    return group


def test_an_error_with_quotes_reaches_status(run, tmp_path):
    group = with_logins(tmp_path, "wrong", "wrong")
    for server in group:
        server.start()
    until(lambda: "user 'peer'" in run("status", "--connect", group.hosts).text, 60, "the refusal is quoted")
    assert "-secret" not in run("status", "--connect", group.hosts, "-o", "json").output


def test_a_follower_that_nobody_can_log_in_to_is_reported_and_not_counted_on(run, tmp_path):
    group = with_logins(tmp_path, "wrong", "right")
    for server in group[:2]:
        server.start()
    group.wait_serving()
    group[2].start().wait_serving()

    def is_reported():
        shown = run("status", "--connect", group.hosts, "-o", "json").json
        assert "may fail" not in shown["summary"], shown
        return any(it["kind"] == "broken-link" and "user 'peer'" in it["text"] for it in shown["problems"])

    until(is_reported, 60, "the refused login is quoted")


def test_accepted_logins_allow_a_failure_and_leave_the_election_connections_alone(run, tmp_path):
    group = with_logins(tmp_path, "right", "right").start()

    def connections():
        return [server.log_text().count("The election connection to") for server in group]

    time.sleep(1.5)  # A knock of the first election may still replace a connection.
    before = connections()
    until(lambda: "any one of them may fail" in run("status", "--connect", group.hosts).text, 60, "the promise")
    assert connections() == before and findings(run, group.hosts) == []


def test_a_refused_health_check_is_not_the_reason_for_a_failed_join(run, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path).start()
    leader, member = group.leader(), group.followers()[0]
    member.stop()
    misspell(member, [leader.quorum_port])
    member.start(write_config=False)

    def failed_join():
        return " ".join(it["text"] for it in findings(run, group.hosts) if it["kind"] == "join-failed")

    def send_tls_from(host):
        with socket.create_connection(("127.0.0.1", leader.quorum_port), 20, (host, 0)) as check:
            check.sendall(b"\x16\x03\x01" + b"\xff" * 61)
            assert check.recv(1) == b""

    until(failed_join, 60, "the failed join is reported")
    send_tls_from("127.0.0.9")
    assert "sslQuorum" not in failed_join()
    send_tls_from("127.0.0.1")
    send_tls_from("127.0.0.9")
    until(lambda: "from 127.0.0.1 to" in failed_join(), 20, "the refusal of a member's address is quoted")
    assert "127.0.0.9" not in failed_join()


def test_tls_at_a_plaintext_election_port_is_not_taken_for_a_server_id(tmp_path):
    server = harness.Ensemble(["oxkeeper"] * 3, tmp_path).start()[0]
    with socket.create_connection(("127.0.0.1", server.election_port), 20) as peer:
        peer.sendall(b"\x16\x03\x01" + b"\xff" * 61)
        until(lambda: "Set sslQuorum to the same value" in server.log_text(), 20, "the log names the setting")


def test_a_member_that_lacks_the_line_of_a_voter_is_not_counted_on(run, tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 5, tmp_path)
    for server in group.servers[1:]:
        server.start()
    leader = until(group.leader, 40, "a leader is elected")
    missing = next(it for it in group.servers[:0:-1] if it is not leader)
    group[0].members = [it for it in group if it is not missing]
    group[0].start().wait_serving()
    text = " ".join(run("status", "--connect", group.hosts).text.split())
    assert f"server 1 has no server.N line for server {missing.sid}" in text and "any two" not in text, text
