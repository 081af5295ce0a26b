"""Servers among themselves over TLS, and with proofs (quorum-protocol.md 16.4, 16.5)."""

import pytest

from compat.membership.group import Group

JAAS = """
QuorumServer {
  org.apache.zookeeper.server.auth.DigestLoginModule required
  user_member="membersecret";
};
QuorumLearner {
  org.apache.zookeeper.server.auth.DigestLoginModule required
  username="member"
  password="membersecret";
};
"""


def roll(group, settings, flags=()):
    """Gives each server other settings, one after the other, the leader last."""
    leader = group.leader()
    for server in [*(each for each in group if each is not leader), leader]:
        server.stop()
        server.settings = {**server.settings, **settings}
        server.jvm_flags = [*server.jvm_flags, *flags]
        server.start()
        group.wait_serving(60)


@pytest.mark.limit(300)
def test_an_ensemble_turns_to_tls_while_clients_write(kinds, tmp_path, authority):
    group = Group(kinds, tmp_path / "group").start()
    try:
        keys = authority.settings("ssl.quorum", authority.issue("member"))
        with group.under_writes():
            roll(group, {**keys, "portUnification": "true"})
            roll(group, {"sslQuorum": "true"})
            roll(group, {"portUnification": "false"})
        assert sorted(group.modes()) == ["follower", "follower", "leader"]
    finally:
        group.kill_all()


@pytest.mark.limit(300)
def test_an_ensemble_demands_proofs_after_a_while(kinds, tmp_path):
    jaas = tmp_path / "jaas.conf"
    jaas.write_text(JAAS)
    flags = [f"-Djava.security.auth.login.config={jaas}", "-Dzookeeper.fips-mode=false"]
    group = Group(kinds, tmp_path / "group").start()
    try:
        with group.under_writes():
            roll(group, {"quorum.auth.enableSasl": "true"}, flags)
            roll(group, {"quorum.auth.learnerRequireSasl": "true"})
            roll(group, {"quorum.auth.serverRequireSasl": "true"})
        stranger = group[0]
        stranger.stop()
        stranger.settings = {
            key: value for key, value in stranger.settings.items() if not key.startswith("quorum.auth")
        }
        stranger.start()
        group.wait_modes("", *group.modes()[1:])
        assert "membersecret" not in "".join(server.log.read_text() for server in group)
    finally:
        group.kill_all()
