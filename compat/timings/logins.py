"""Sessions that log in one after another, and reads over TLS.

The servers do not flush their logs, because the two flushes of each session would hide the cost of its login.
"""

import ssl
from collections.abc import Callable, Iterator

from compat.security.certificates import Authority, listening
from compat.support import bulk, harness, rawclient
from compat.support.rawclient import ops
from compat.support.rawclient.digest_md5 import digest_md5_response
from compat.support.sessions import connect
from compat.timings.meter import measured
from compat.timings.results import Row, Sample
from compat.timings.sites import APACHE, APACHE_SERVER, Plan, Site, running

_AUTH_PACKAGE = "org.apache.zookeeper.server.auth"
_READS_IN_FLIGHT = 100


def _logins(site: Site, log_in: Callable[[], rawclient.Client], scheme: str, count: int) -> Sample:
    with measured(site) as sample:
        for _ in range(count):
            with log_in() as client:
                assert scheme in dict(client.call(*ops.who_am_i()).ok()), f"the session has no {scheme} identity"
                client.close()
    return sample


def _samples(plan: Plan, site: Site, tls: ssl.SSLContext) -> dict[tuple[str, str], Sample]:
    tls_port = listening(site.server.settings["secureClientPort"])

    def with_sasl() -> rawclient.Client:
        client = connect(site.server)
        challenge = client.call(*ops.sasl(b"")).ok()
        client.call(*ops.sasl(digest_md5_response(challenge, "ann", "secret", "ann"))).ok()
        return client

    ways: dict[str, tuple[Callable[[], rawclient.Client], str]] = {
        "session without a login": (lambda: connect(site.server), "ip"),
        "login with digest": (lambda: connect(site.server, b"ann:secret"), "digest"),
        "login with SASL DIGEST-MD5": (with_sasl, "sasl"),
        "login with a TLS certificate": (lambda: connect(tls_port, tls=tls), "x509"),
    }
    samples = {}
    for name, (log_in, scheme) in ways.items():
        # The first logins load the JVM's classes.
        _logins(site, log_in, scheme, 5)
        for count in max(1, plan.small // 500), plan.large // 500:
            samples[name, f"{count:,} sessions"] = _logins(site, log_in, scheme, count)
    with connect(tls_port, tls=tls) as client:
        client.call(*ops.create("/value", bytes(10_000))).ok()
        with measured(site) as sample:
            for _ in range(plan.small // _READS_IN_FLIGHT):
                replies = bulk.call_all(client, [ops.get_data("/value")] * _READS_IN_FLIGHT)
                assert bulk.count_of(replies[-1]) == 10_000, "the value is incomplete"
        samples["reads over TLS", f"{plan.small:,} of 10 kB"] = sample
    return samples


def rows(plan: Plan) -> Iterator[Row]:
    authority, jaas = Authority(plan.directory / "certificates"), plan.directory / "jaas.conf"
    jaas.write_text(f'Server {{ {_AUTH_PACKAGE}.DigestLoginModule required user_ann="secret"; }};')
    flags = [
        f"-Djava.security.auth.login.config={jaas}",
        f"-Dzookeeper.authProvider.1={_AUTH_PACKAGE}.SASLAuthenticationProvider",
        "-Dzookeeper.fips-mode=false",
        "-Dzookeeper.serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
    ]
    settings = authority.settings("ssl", authority.issue("server"))
    settings |= {"forceSync": "no", "secureClientPortAddress": "127.0.0.1"}
    tls, samples = authority.context(authority.issue("ann")), []
    for kind in "oxkeeper", APACHE:
        settings["secureClientPort"] = harness.free_port()
        with running(plan, kind, settings=settings, jvm_flags=flags) as site:
            samples.append(_samples(plan, site, tls))
    for (name, what), ours in samples[0].items():
        yield Row(name, what, ours, APACHE_SERVER, samples[1][name, what])
