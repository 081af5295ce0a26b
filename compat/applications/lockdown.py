"""The steps of docs/lockdown.md, for the tests that follow that guide on a running application."""

from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError, NoNodeError
from kazoo.security import make_digest_acl_credential

from compat.applications.steps import STEP_LIMIT_S
from compat.migration.applications.jvm import Jvm
from compat.support.clients import Clients
from compat.support.commands import oxkeeper
from compat.support.harness import Ensemble, until

SUPER_AUTH = "super:super-secret"
SUPER_SETTINGS = {"DigestAuthenticationProvider.superDigest": make_digest_acl_credential(*SUPER_AUTH.split(":"))}
SASL_IDENTITY = "sasl:app"
#: The servers read the section `Server`, and the application reads `Client`.
JAAS = """
Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_app="app-secret"; };
Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="app" password="app-secret"; };
"""


def sasl_settings(jaas: Path) -> dict[str, str]:
    """Writes the file `jaas`. Returns the settings of servers that offer SASL, but do not require it."""
    jaas.write_text(JAAS)
    return {
        "java.security.auth.login.config": str(jaas),
        "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
    }


class Lockdown:
    """An administrator who reserves the subtree `root` for `identity`. The servers need `SUPER_SETTINGS`."""

    def __init__(self, group: Ensemble, clients: Clients, root: str, identity: str = SASL_IDENTITY) -> None:
        self.group, self.clients, self.root, self.identity = group, clients, root, identity
        self.admin = clients.open(group)
        self.promote(self.admin)

    @staticmethod
    def promote(client: KazooClient) -> None:
        """Makes one of the test's own clients the super user, so that it can still watch the application."""
        client.add_auth("digest", SUPER_AUTH)

    def _options(self) -> list[str]:
        return ["--connect", self.group.hosts, "--auth", f"digest:{SUPER_AUTH}"]

    def identities(self) -> set[str]:
        """Step 1: the identities of the application's sessions, with "none" for a session without one."""
        sessions = oxkeeper("sessions", *self._options(), "--long", "-o", "json").ok().json
        names = {name for session in sessions for name in session.get("identities") or ["none"]}
        return names - {"digest:super", "super"}

    def add_login(self, process: Jvm) -> None:
        """Step 2: gives a Java process the SASL login from its next start."""
        jaas = self.group[0].settings["java.security.auth.login.config"]
        process.command[1:1] = [f"-Djava.security.auth.login.config={jaas}", "-Dzookeeper.fips-mode=false"]

    def protect(self, acl_id: str | None = None) -> None:
        """Waits for the end of step 2, and takes step 3. `acl_id` is needed if an ACL spells the identity otherwise."""
        until(lambda: self.identities() == {self.identity}, STEP_LIMIT_S, lambda: f"logins: {self.identities()}")
        assert self.root in self.open_znodes()
        acl = f"{acl_id or self.identity}:cdrwa"
        oxkeeper("shell", *self._options(), "setAcl", "--inherit", "-R", self.root, acl).ok()

    def open_znodes(self) -> list[str]:
        """Step 4."""
        return oxkeeper("shell", *self._options(), "find", self.root, "--open").ok().text.splitlines()

    def readable_znodes(self) -> set[str]:
        """Returns the znodes that a client without credentials can read or list. Fails if it can change any."""
        outsider = self.clients.open(self.group)
        outsider.sync(self.root)
        paths = oxkeeper("shell", *self._options(), "find", self.root).ok().text.splitlines()
        assert len(paths) > 1
        readable = set()
        for path in paths:
            try:
                for read in (outsider.get_async(path), outsider.get_children_async(path)):
                    read.wait(STEP_LIMIT_S)
                    if not isinstance(read.exception, NoAuthError):
                        read.get(block=False)
                        readable.add(path)
                with pytest.raises(NoAuthError):
                    outsider.set(path, b"changed")
                with pytest.raises(NoAuthError):
                    outsider.create(f"{path}/intruder")
                if path != self.root:
                    with pytest.raises(NoAuthError):
                        outsider.delete(path)
            except NoNodeError:
                continue  # The application has deleted it meanwhile.
        outsider.stop()
        return readable

    def verify(self) -> None:
        """Checks that no znode is open, and that a client without credentials can use none."""
        assert self.open_znodes() == []
        assert self.readable_znodes() == set()
