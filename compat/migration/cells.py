"""The ensembles that are replaced: which release, who leads, how many servers, how they trust each other."""

import itertools
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path

from compat.membership.group import Group
from compat.security.certificates import Authority
from compat.security.guarded import JAAS
from compat.support.needs import needs

RELEASES = ("3.7.1", "3.8.0", "3.8.6", "3.9.5", "3.9.7", "3.10.0")
#: Whether the leader is replaced after all others, so that Apache's leads as long as possible, or before them.
LEADER_LAST, LEADER_FIRST = ORDERS = ("leader-last", "leader-first")
#: Three voters, or five and an observer.
SMALL, LARGE = SIZES = ("3", "5+1")
PLAIN, TLS, SASL, TLS_AND_SASL = PEERS = ("plain", "tls", "sasl", "tls+sasl")

SETTINGS = {
    # Snapshots and several logs change hands, too.
    "snapCount": 2000,
    "tickTime": 500,
    "initLimit": 40,
    "syncLimit": 10,
}


@dataclass(frozen=True)
class Cell:
    release: str
    order: str
    size: str
    peers: str

    def __str__(self):
        return "/".join((self.release, self.order, self.size, self.peers))

    @property
    @needs("Apache ZooKeeper")
    def kind(self):
        return f"apache-{self.release}"

    def group(self, directory, **settings):
        """Its servers, all of Apache, not started."""
        return make_group([self.kind] * (3 if self.size == SMALL else 6), directory, self.peers, **settings)


ALL = [Cell(*fields) for fields in itertools.product(RELEASES, ORDERS, SIZES, PEERS)]


def chosen(patterns):
    """The cells whose names match one of these, in which * stands for anything."""
    found = [cell for cell in ALL if any(fnmatch(str(cell), pattern) for pattern in patterns)]
    if not found:
        raise ValueError(f"no cell is called {patterns}; the first is {ALL[0]}")
    return found


def make_group(kinds, directory, peers=PLAIN, **settings):
    """Servers that trust each other in this way; the sixth is an observer."""
    directory = Path(directory)
    settings, flags = {**SETTINGS, **settings}, []
    if peers in (TLS, TLS_AND_SASL):
        authority = Authority(directory / "certificates")
        settings |= {"sslQuorum": "true", **authority.settings("ssl.quorum", authority.issue("member"))}
    if peers in (SASL, TLS_AND_SASL):
        jaas = directory / "jaas.conf"
        jaas.write_text(JAAS)
        flags = [f"-Djava.security.auth.login.config={jaas}", "-Dzookeeper.fips-mode=false"]
        demands = ("enableSasl", "learnerRequireSasl", "serverRequireSasl")
        settings |= {f"quorum.auth.{name}": "true" for name in demands}
    group = Group(kinds, directory, **settings)
    for server in group:
        server.jvm_flags = [*server.jvm_flags, *flags]
    for server in group.servers[5:]:
        server.role = "observer"
    return group
