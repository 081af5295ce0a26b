"""An ensemble whose membership changes while it runs."""

import contextlib
import re

from compat.support import rawclient as wire
from compat.support.harness import Ensemble, Server, four_letter_word, until
from compat.support.sessions import connect
from compat.support.writers import Writers

CONFIG = "/zookeeper/config"
SUPER_USER = f"-Dzookeeper.DigestAuthenticationProvider.superDigest={wire.SUPER_DIGEST}"


def sessions(server):
    """The ids of the local and of the global sessions that a server with localSessionsEnabled knows."""
    words = four_letter_word(server.client_port, "dump").partition("ephemeral nodes dump")[0]
    local, _, shared = words.partition("Global Session")
    return [{int(number, 16) for number in re.findall(r"0x[0-9a-f]+", part)} for part in (local, shared)]


def member_lines(text):
    """The lines of a configuration text without its version."""
    return [line for line in text.splitlines() if not line.startswith("version=")]


def version_of(text):
    """The version of a configuration text; its line is the last and ends without a newline."""
    name, _, version = text.splitlines()[-1].partition("=")
    assert name == "version" and not text.endswith("\n"), f"no version at the end of {text!r}"
    return int(version, 16)


class Group(Ensemble):
    """Three servers that take reconfig requests of the super user; others may join them.

    `kinds` are theirs by id; a joiner has the kind that comes next, in turn. The last one leads at first.
    """

    def __init__(self, kinds, directory, **settings):
        super().__init__(kinds, directory, {"reconfigEnabled": "true", **settings})
        self.kinds = kinds
        self.directory = directory
        self.config_settings = self[0].settings
        for server in self:
            server.members = list(self)
            server.jvm_flags = [SUPER_USER]

    def start(self, seconds=60, write_config=True):
        """On equal history the highest id wins; the quorum forms from those that start first."""
        for server in reversed(self.servers):
            server.start(write_config)
            if server is self[1]:
                self.wait_serving(seconds)
        return self.wait_serving(seconds)

    def joiner(self):
        """A new server, not started: it knows itself and one member, and has the next free id."""
        sid = len(self.servers) + 1
        kind = self.kinds[(sid - 1) % len(self.kinds)]
        server = Server(kind, f"{self.directory}/server{sid}", sid, self.config_settings)
        server.jvm_flags = [SUPER_USER]
        server.members = [self[0], server]
        self.servers.append(server)
        return server

    def restart(self, seconds=60):
        """Ends all of them and starts them with the files that they have written."""
        self.kill_all()
        for server in self:
            server.start(write_config=False)
        return self.wait_serving(seconds)

    # The configuration as clients see it.

    def config(self, server=None):
        """The text of the configuration node, as up to date as the leader."""
        with connect(server or self.leader()) as client:
            client.call(*wire.sync(CONFIG)).ok()
            return client.call(*wire.get_data(CONFIG)).ok()[0].decode()

    def reconfig(self, through=None, **change):
        """The reply to one reconfig request of the super user."""
        with connect(through or self.leader()) as client:
            client.call(*wire.auth("digest", wire.SUPER_PASSWORD)).ok()
            return client.call(*wire.reconfig(**change), timeout=20)

    def change(self, through=None, **change):
        """Makes a change that must succeed; returns its version once every running server has it.

        A server whose role ends with the change may close its connections before the reply is out.
        """
        before = version_of(self.config())
        reply = None
        with contextlib.suppress(wire.Closed):
            reply = self.reconfig(through, **change)
        if reply is not None:
            text, stat = reply.ok()
            assert version_of(text.decode()) == stat.mzxid == reply.zxid
        return self.wait_newer(before)

    def wait_newer(self, before, seconds=40):
        """Waits until all running servers show one configuration that is newer than this version."""

        def agreed():
            try:
                texts = {self.config(server) for server in self.running()}
            except (OSError, wire.Closed, AssertionError):
                return None
            newest = version_of(next(iter(texts)))
            return newest if len(texts) == 1 and newest > before else None

        return until(agreed, seconds, "all servers have the new configuration")

    def wait_modes(self, *modes, seconds=40):
        """Waits until the servers, by id, are what is listed."""
        until(lambda: self.modes() == list(modes), seconds, lambda: f"{modes}, not {self.modes()}")

    def modes(self):
        return [server.mode() for server in self]

    @contextlib.contextmanager
    def under_writes(self):
        """Four writers go on through what is done inside, and beyond; nothing that they were promised is lost."""
        with Writers.roaming(self) as writers:
            yield writers
            writers.wait_for_progress(seconds=30)
        writers.assert_sound(self.running())
