"""A server that has a secret wherever it can have one."""

from compat.support import rawclient as wire
from compat.support.harness import Server, free_port

KEY_PASSWORD, BOB, SUPER, MEMBER, SUPER_AGAIN = (f"{name}-secret" for name in ("key", "bob", "super", "member", "again"))
#: None of these may be seen outside of the files they stand in.
SECRETS = [KEY_PASSWORD, BOB, SUPER, MEMBER, SUPER_AGAIN, wire.SUPER_DIGEST.partition(":")[2]]

JAAS = f"""
Server {{
  org.apache.zookeeper.server.auth.DigestLoginModule required
  user_super="{SUPER}"
  user_bob="{BOB}";
}};
QuorumServer {{
  org.apache.zookeeper.server.auth.DigestLoginModule required
  user_member="{MEMBER}";
}};
QuorumLearner {{
  org.apache.zookeeper.server.auth.DigestLoginModule required
  username="member"
  password="{MEMBER}";
}};
"""


def guarded(kind, directory, authority, **more):
    """Not started yet. Its files are for its owner alone."""
    jaas = directory / "jaas.conf"
    jaas.write_text(JAAS)
    jaas.chmod(0o600)
    identity = authority.issue("server", password=KEY_PASSWORD)
    identity.chmod(0o600)
    settings = {
        **authority.settings("ssl", identity),
        "ssl.keyStore.password": KEY_PASSWORD,
        "secureClientPort": free_port(),
        "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
        "DigestAuthenticationProvider.superDigest": wire.SUPER_DIGEST,
        "SASLAuthenticationProvider.superPassword": SUPER_AGAIN,
        **more,
    }
    server = Server(kind, directory / "server", settings=settings)
    server.jvm_flags = [
        f"-Djava.security.auth.login.config={jaas}",
        "-Dzookeeper.serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
    ]
    return server
