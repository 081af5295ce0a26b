"""Ensembles in place of single servers: connections go to members, and the members change.

Steps are those of steps.py and three more of what they hold: `at` among the fields of connect, and behind a four-letter
word, is the id of a server; strings of a reconfig request name ports as in "{quorum1}"; its version may be "now".
"""

import re

from compat.differential import run
from compat.differential import steps as dsl
from compat.differential.normal import Normal
from compat.differential.side import TIMEOUT_MS, WAIT_S, Side
from compat.membership.group import CONFIG, Group, member_lines, version_of
from compat.support.harness import four_letter_word, until
from compat.support.rawclient import Client, Event, ops

#: It leads, for as long as nothing goes wrong.
LEADER = 3
SETTLED_S = 30
#: What the readers of a server without a quorum find, beside `/t`.
TREE = [ops.create("/t/a", b"a"), ops.create("/t/a/b", b"", [ops.ACL(31, "digest", "ben:x")]), ops.create("/t/b"),
        ops.create_container("/t/c"), ops.create("/t/b/s", flags=ops.SEQUENTIAL),
        ops.create("/t/b/e", flags=ops.EPHEMERAL)]
MODES = {"participant": "follower", "observer": "observer"}


class Members(Group):
    """Three participants, the last of which leads, and an observer."""

    def __init__(self, kind, directory, **settings):
        super().__init__([kind] * 3, directory, **settings)
        self.joiner().role = "observer"
        for server in self:
            server.members = list(self)
            properties = {**run.PROPERTIES, "readonlymode.enabled": "true"}
            server.jvm_flags = [f"-D{key}={value}" for key, value in properties.items()]

    def ports(self):
        """What steps and results call the ports -> what they are here."""
        return {f"{what}{server.sid}": str(getattr(server, f"{what}_port"))
                for server in self for what in ("quorum", "election", "client")}


class MembersNormal(Normal):
    """Configurations of two ensembles look alike: their ports have names, their versions are zxids."""

    def __init__(self, base, ports):
        super().__init__(base)
        self.names = {port: name for name, port in ports.items()}

    def value(self, value, op=None):
        if isinstance(value, bytes) and b"\nversion=" in value:
            text = re.sub(r"\b\d{5}\b", lambda port: self.names.get(port[0], port[0]), value.decode())
            text = re.sub(r"version=(\w+)$", lambda found: f"version={self.zxid(int(found[1], 16))}", text)
            # The reference writes the lines in the order of a hash map.
            return " ".join(sorted(text.split("\n")))
        return super().value(value, op)

    def time(self, value, zxid):
        """The configuration is written by each server with its own clock, so times of a reconfig differ."""
        return "ok" if zxid in self.own_clock else super().time(value, zxid)

    def lines(self, items, session_ends=False):
        """The reference tells persistent watches of each new configuration twice."""
        once = [item for at, item in enumerate(items)
                if not (isinstance(item, Event) and item.path == CONFIG and item in items[:at])]
        return super().lines(once, session_ends)

    def stat(self, stat):
        self.own_clock = {stat.mzxid} if stat.czxid == 0 else ()
        return super().stat(stat)


class EnsembleSide(Side):
    """An ensemble and the connections of a run to its servers."""

    def __init__(self, label, group):
        super().__init__(label, ("127.0.0.1", group[LEADER - 1].client_port))
        self.group, self.past, self.first = group, {}, None

    def begin(self):
        super().begin()
        self.past = {}
        self.first = self.first or member_lines(self.config())
        self.level()

    def new_normal(self, base):
        return MembersNormal(base, self.group.ports())

    def restore(self):
        super().restore()
        if member_lines(self.config()) != self.first:
            self.keeper.call(*ops.reconfig(members="\n".join(self.first))).ok()
            self.wait_members()

    def config(self):
        return self.keeper.call(*ops.get_data(CONFIG)).ok()[0].decode()

    def address_at(self, at):
        return ("127.0.0.1", self.group[(at or LEADER) - 1].client_port)

    def home(self, session):
        """The server that made a session: the only one that knows it if it is a local one."""
        return self.address_at(session >> 56)

    def session_of(self, name):
        """Also of a connection that is gone: sessions outlive the roles of their servers, or do not."""
        return self.past.get(name)

    def do_connect(self, name, fields):
        lines = super().do_connect(name, fields)
        self.past.update(self.clients)
        new = self.clients.get(name)
        for other, client in list(self.clients.items()):
            # The target's leader closes a connection whose session has moved on, the reference's leaves it open.
            if new and client.session == new.session and client.address == self.address != new.address:
                self.do_drop(other)
        return lines

    def do_call(self, name, requests):
        if not any(dsl.bare(request)[0] == "reconfig" for request in requests):
            return super().do_call(name, requests)
        before = self.config()
        lines = super().do_call(name, [self.here(request) for request in requests])
        if self.config() != before:
            lines += self.wait_members()
        return lines

    def here(self, request):
        """A reconfig request with the ports and the version that are meant."""
        if request[0] == "xid":
            return (*request[:2], self.here(request[2]))
        if request[0] != "reconfig":
            return request
        *texts, version = request[1:]
        texts = [text and re.sub(r"{(\w+)}", lambda port: self.group.ports()[port[1]], text) for text in texts]
        if version == "now":
            version = version_of(self.config())
        return ("reconfig", *texts, version)

    def wait_members(self):
        """Waits until every server has the role that the newest configuration gives it."""
        roles = {}
        for line in member_lines(self.config()):
            if found := re.match(r"server\.(\d+)=[^;]*:(\w+)", line):
                roles[int(found[1])] = MODES[found[2]]
        wanted = [roles.get(server.sid, "follower") for server in self.group]
        wanted[LEADER - 1] = "leader"
        self.group.wait_modes(*wanted, seconds=SETTLED_S)
        # A server that has come back shows an old zxid up to the next transaction.
        self.keeper.call(*ops.set_data("/")).ok()
        self.level()
        return [f"modes {wanted}"]

    def level(self):
        """Waits until all servers have the same transactions, so that none shows less on one side."""
        self.keeper.call(*ops.sync()).ok()
        found = {}

        def equal():
            for server in self.group:
                found[server] = re.search(r"Zxid: \w+", four_letter_word(server.client_port, "srvr"))
            return len({zxid and zxid[0] for zxid in found.values()}) == 1

        until(equal, SETTLED_S, lambda: f"all have the same transactions: {found}")

    def settle(self):
        self.level()
        return super().settle()


class EnsemblePair(run.Pair):
    """The reference and the target, each an ensemble of four."""

    def start(self, directory):
        groups = [Members(kind, directory / str(index), **self.settings)
                  for index, kind in enumerate(self.kinds)]
        for group in groups:
            self.servers += group
            group.start()
        return [EnsembleSide(label, group) for label, group in zip(run.LABELS, groups)]


class ReadOnlyNormal(MembersNormal):
    def lines(self, items, session_ends=False):
        """The reference refuses writes ahead of their turn."""
        refused = [item for item in items if not isinstance(item, Event) and item.err == ops.NOT_READ_ONLY]
        return super().lines([item for item in items if item not in refused] + refused, session_ends)


class ReadOnlySide(Side):
    """A server that has lost its quorum: nothing can be written, so all runs find the same tree."""

    def __init__(self, label, ensemble):
        super().__init__(label, ensemble.address)
        self.owner, self.ports = ensemble.keeper.session, ensemble.group.ports()

    def new_normal(self, base):
        return ReadOnlyNormal(base, self.ports)

    def begin(self):
        super().begin()
        self.normal.sessions[self.owner] = "owner"

    def prepare(self):
        self.keeper = Client.connect(self.address, WAIT_S, timeout_ms=TIMEOUT_MS, read_only=True)
        self.keeper.call(*ops.auth("digest", ops.SUPER_PASSWORD)).ok()

    def do_connect(self, name, fields):
        """The reference refuses some with what no client could read, others by closing."""
        return [re.sub(r"refused .*", "refused", line) for line in super().do_connect(name, fields)]

    def restore(self):
        pass


class ReadOnlyPair(EnsemblePair):
    """The last servers of two ensembles."""

    def start(self, directory):
        sides = []
        for label, ensemble in zip(run.LABELS, super().start(directory)):
            *others, last = sorted(ensemble.group, key=lambda server: server.sid == LEADER)
            ensemble.prepare()
            for request in TREE:
                ensemble.keeper.call(*request).ok()
            for server in others:
                server.kill()
                self.servers.remove(server)
            until(lambda: four_letter_word(last.client_port, "isro") == "ro", SETTLED_S, f"{last} is read-only")
            sides.append(ReadOnlySide(label, ensemble))
        return sides
