"""An ensemble goes from the previous release's deb to this one and back, by the commands of docs/upgrading.md.

    OXKEEPER_PREVIOUS_DEB=FILE OXKEEPER_PACKAGES=DIRECTORY python -m pytest compat/packages/test_deb_upgrade.py

`cargo xtask test packages` builds both packages, and sets the variables.
"""

import hashlib
import json
import os
import re
import shutil
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from compat.packages.service import unit
from compat.packages.sessions import Session
from compat.pod import install_guide, pods
from compat.support import oracle, testbed
from compat.support.harness import until
from compat.support.manual import blocks

SESSIONS = 6
CONNECT = ",".join(f"{name}:2281" for name in install_guide.NAMES)
EXPORTS = f"export OXKEEPER_CONNECT={CONNECT} OXKEEPER_CA=ca.pem OXKEEPER_CERT=admin.pem OXKEEPER_JAAS=client.conf\n"
ADMIN_ENV = ". oxkeeper-init/admin.env\n"
BACKUP = "/mnt/backup"
CONFIG = "/etc/oxkeeper/zoo.cfg"
AS_SERVER = "sudo -u oxkeeper oxkeeper"
LOGIN = "org.apache.zookeeper.server.auth.DigestLoginModule required"

# These commands are not read from the manual, because they must stay as the previous release needed them. They edit
# both conffiles that users edit: dpkg asks about a conffile only if both the user and the package have changed it.
CONFIGURE = f"""
install -m 600 -o oxkeeper -g oxkeeper ca.pem /etc/oxkeeper/ca.pem
install -m 600 -o oxkeeper -g oxkeeper "$(hostname -s).pem" /etc/oxkeeper/server.pem
install -m 600 -o oxkeeper -g oxkeeper /dev/null /etc/oxkeeper/jaas.conf
cat >/etc/oxkeeper/jaas.conf <<'END'
Server {{ {LOGIN} user_app="app-password"; }};
QuorumServer {{ {LOGIN} user_member="member-password"; }};
QuorumLearner {{ {LOGIN} username="member" password="member-password"; }};
END
echo 'Client {{ {LOGIN} username="app" password="app-password"; }};' >client.conf
echo 'SERVER_JVMFLAGS="-Djava.security.auth.login.config=/etc/oxkeeper/jaas.conf"' >>/etc/default/oxkeeper
cat >{CONFIG} <<'END'
tickTime=2000
initLimit=10
syncLimit=5
dataDir=/var/lib/oxkeeper
snapCount=1000
autopurge.purgeInterval=1
4lw.commands.whitelist=srvr,conf,mntr,ruok
secureClientPort=2281
ssl.keyStore.location=/etc/oxkeeper/server.pem
ssl.trustStore.location=/etc/oxkeeper/ca.pem
sslQuorum=true
ssl.quorum.keyStore.location=/etc/oxkeeper/server.pem
ssl.quorum.trustStore.location=/etc/oxkeeper/ca.pem
java.security.auth.login.config=/etc/oxkeeper/jaas.conf
authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
sessionRequireClientSASLAuth=true
fips-mode=false
quorum.auth.enableSasl=true
quorum.auth.learnerRequireSasl=true
quorum.auth.serverRequireSasl=true
oxkeeper.backup.url={BACKUP}/zk
server.1=zk1:2888:3888
server.2=zk2:2888:3888
server.3=zk3:2888:3888
END
"""
INSTALL_GENERATED = """
install -m 600 -o oxkeeper -g oxkeeper oxkeeper-init/"$(hostname -s)"/* /etc/oxkeeper
mv /etc/oxkeeper/myid /var/lib/oxkeeper/myid
"""
START = f"""
install -d -o oxkeeper -g oxkeeper {BACKUP}/zk
mkdir /etc/systemd/system/oxkeeper.service.d
printf '[Service]\\nReadWritePaths=-{BACKUP}/zk\\n' >/etc/systemd/system/oxkeeper.service.d/backup.conf
systemctl daemon-reload
systemctl enable --now oxkeeper
"""


class Package:
    """A deb, which the machines see in /mnt/NAME."""

    def __init__(self, name, file, tmp_path):
        self.mount = {f"/mnt/{name}": file.parent}
        self.path = f"/mnt/{name}/{file.name}"
        self.version = pods.run("dpkg-deb", "--field", file, "Version").strip()
        pods.run("dpkg-deb", "--extract", file, tmp_path / name, limit=120)
        # Between two releases, both packages have the same version. Only the executables tell them apart.
        self.digest = hashlib.sha256((tmp_path / name / "usr/bin/oxkeeper").read_bytes()).hexdigest()

    def into(self, commands):
        """The commands of the manual, with this file in place of the one that they name."""
        commands, count = re.subn(r"(\./)?oxkeeper_\S+\.deb", self.path, commands)
        assert count, commands
        return commands

    def runs_on(self, host):
        return host.do(f"sha256sum /proc/{unit(host, 'MainPID')}/exe").split()[0] == self.digest


@pytest.fixture
def previous(tmp_path):
    if not (file := os.environ.get("OXKEEPER_PREVIOUS_DEB")):
        pytest.skip("OXKEEPER_PREVIOUS_DEB does not name the deb of the previous release")
    return Package("previous", Path(file).resolve(), tmp_path)


@pytest.fixture
def current(release, tmp_path):
    (name,) = re.findall(r"\S+_amd64\.deb$", (release / "SHA256SUMS").read_text(), re.MULTILINE)
    return Package("current", release / name, tmp_path)


@pytest.fixture
def volumes(tmp_path):
    """A slow volume with ext4 for each machine."""
    if reason := testbed.unavailable("ext4"):
        pytest.skip(reason)
    with ExitStack() as stack:
        paths = [tmp_path / f"{name}-data" for name in install_guide.NAMES]
        volumes = [stack.enter_context(testbed.Volume(path, "ext4")) for path in paths]
        for volume in volumes:
            volume.set_speed(latency_ms=3)
        yield volumes


@pytest.fixture
def hosts(previous, current, volumes, boot, tmp_path):
    """Three machines that have the previous release and slow volumes, and share the folder of the backup."""
    (tmp_path / "backup").mkdir()
    mounts, shared = previous.mount | current.mount, {BACKUP: tmp_path / "backup"}
    hosts = [
        boot(name, mounts, shared=shared | {"/var/lib/oxkeeper": volume.path})
        for name, volume in zip(install_guide.NAMES, volumes, strict=True)
    ]
    for host in hosts:
        host.do(f"apt-get install -y {previous.path}\nchown oxkeeper: /var/lib/oxkeeper")
    return hosts


def start_handwritten(hosts):
    """Starts an ensemble with TLS and SASL, and returns the options of a client."""
    servers = "".join(f"oxkeeper certs server {host.name}\n" for host in hosts)
    hosts[0].do(f"oxkeeper certs ca\n{servers}oxkeeper certs client admin")
    for host in hosts[1:]:
        for file in ("ca.pem", "admin.pem", f"{host.name}.pem"):
            shutil.copy(hosts[0].root / "root" / file, host.root / "root")
    for number, host in enumerate(hosts, 1):
        host.do(f"echo {number} | sudo -u oxkeeper tee /var/lib/oxkeeper/myid\n{CONFIGURE}{START}")
    install_guide.wait_for_ensemble(hosts[0], EXPORTS)
    login = {"mechanism": "DIGEST-MD5", "username": "app", "password": "app-password"}
    return certificate(hosts[0].root / "root/admin.pem") | {"sasl_options": login}


def start_generated(hosts):
    """Starts an ensemble from the files of `oxkeeper init`, and returns the options of a client."""
    hosts[0].do(f"oxkeeper init {' '.join(install_guide.NAMES)} --tls --backup {BACKUP}/zk")
    hosts[0].do("cd oxkeeper-init\noxkeeper certs client app\noxkeeper certs client other")
    files = hosts[0].root / "root/oxkeeper-init"
    for host in hosts[1:]:
        shutil.copytree(files, host.root / "root/oxkeeper-init")
    for host in hosts:
        host.do(INSTALL_GENERATED + START)
    install_guide.wait_for_ensemble(hosts[0], ADMIN_ENV)
    return certificate(files / "app.pem")


def certificate(file):
    return {"use_ssl": True, "ca": str(file.with_name("ca.pem")), "certfile": str(file), "keyfile": str(file)}


@contextmanager
def writing(hosts, options, parent=""):
    """Writing sessions. Each member is the first choice of two of them."""
    addresses = [f"{host.address}:2281" for host in hosts]
    with ExitStack() as stack:
        sessions = []
        for number in range(SESSIONS):
            first = number % len(hosts)
            order = ",".join(addresses[first:] + addresses[:first])
            route = {"hosts": order, "randomize_hosts": False}
            sessions.append(Session(hosts[0].switch, f"{parent}/session-{number}", options | route))
            sessions[-1].start()
            stack.callback(sessions[-1].close)
        wait_for_writes(sessions)
        yield sessions


def wait_for_writes(sessions, writes=50):
    goals = {session: len(session.ledger.times) + writes for session in sessions}

    def stuck():
        assert not (errors := {session.name: session.error for session in sessions if session.error}), errors
        return [session.name for session, goal in goals.items() if len(session.ledger.times) < goal]

    until(lambda: not stuck(), 90, lambda: f"writes of {stuck()} are acknowledged")


def configuration(host):
    """The owners, modes and contents of the configuration files. A stray `*.dpkg-dist` would be among them."""
    files = "find /etc/oxkeeper /etc/default/oxkeeper* /etc/systemd/system/oxkeeper.service.d -type f"
    return sorted(host.do(f"{files} -printf '%p %u:%g %m ' -exec sha256sum {{}} ';'").splitlines())


def leader_last(hosts, exports):
    status = hosts[0].run(f"{exports}oxkeeper status").stdout
    (leader,) = re.findall(r"^(\d) .* leader ", status, re.MULTILINE)
    return sorted(hosts, key=lambda host: host.name == f"zk{leader}")


def wait_for_backup(host, session):
    """Waits until the backup has the session's newest acknowledged write."""
    path = f"{session.ledger.parent}/{list(session.ledger.acknowledged)[-1]}"
    export = f"{AS_SERVER} snapshot export --config {CONFIG} --path {path}"
    until(lambda: f'"{path}"' in host.run(export).stdout, 90, lambda: f"the backup has {path}: {host.run(export)}")


def roll(hosts, exports, package, install, sessions):
    """Installs the package and restarts the server on one host at a time."""
    restart = blocks("upgrading.md", "Rolling upgrade or restart")[-1]
    restart = exports + re.sub(r"--connect \S+", f"--connect {CONNECT}", restart)
    for host in leader_last(hosts, exports):
        files, process = configuration(host), unit(host, "MainPID")
        output = host.do(f"exec 2>&1\n{package.into(install)}")
        # With --force-confold, dpkg prints this heading where it would have asked.
        assert "Configuration file '" not in output, output
        assert host.do("dpkg-query --show --showformat='${Version}' oxkeeper") == package.version
        assert unit(host, "MainPID") == process and not package.runs_on(host), "the installation restarted the server"
        # The restart resets this count.
        assert unit(host, "NRestarts") == "0", "a server has crashed"
        host.do(restart)
        assert package.runs_on(host)
        assert configuration(host) == files
        wait_for_writes(sessions)
        wait_for_backup(host, sessions[0])
    assert [unit(host, "NRestarts") for host in hosts] == ["0"] * len(hosts), "a server has crashed"
    hosts[0].do(f"{AS_SERVER} backup verify --config {CONFIG} --all")


def upgrade(hosts, exports, current, sessions):
    wait_for_backup(hosts[0], sessions[0])
    (check,) = blocks("upgrading.md", "Before you upgrade")
    for host in hosts:
        checked = host.run(current.into(check))
        # Warnings have the exit code 1.
        assert checked.returncode in (0, 1) and checked.stdout, checked
    roll(hosts, exports, current, blocks("upgrading.md", "Rolling upgrade or restart")[0], sessions)


def audit(hosts, exports, sessions, rolls):
    """Checks that no write and no session is lost, and that the backup has every write. Returns the figures."""
    for session in sessions:
        session.stop_writing()
    ledgers = [session.ledger for session in sessions]
    pause = max(later - earlier for it in ledgers for earlier, later in zip(it.times, it.times[1:], strict=False))
    sessions[0].write()
    for session in sessions:
        assert session.error is None and session.client.client_id[0] == session.id
        assert session.disconnections >= rolls, "a session was not moved in each roll"
        session.client.sync("/")
        assert session.client.exists(session.ephemeral).ephemeralOwner == session.id
        children = session.client.get_children(session.ledger.parent)
        assert oracle.audit(session.ledger.acknowledged, children) == oracle.Defects()
    hosts[0].do(f"{exports}oxkeeper migrate verify --walk")

    wait_for_backup(hosts[0], sessions[0])
    written = {f"{ledger.parent}/{name}" for ledger in ledgers for name in ledger.acknowledged}
    # The check before the upgrade has left the executable of this release in /tmp.
    for reader in (AS_SERVER, "sudo -u oxkeeper /tmp/oxkeeper-new/usr/bin/oxkeeper"):
        hosts[0].do(f"{reader} backup verify --config {CONFIG} --all")
        exported = hosts[0].do(f"{reader} snapshot export --config {CONFIG}").splitlines()
        assert not written - {json.loads(line).get("path") for line in exported}
    return (
        f"{len(written)} writes acknowledged, 0 lost; "
        f"{len(sessions)} sessions, {sum(it.disconnections for it in sessions)} reconnections, 0 expired; "
        f"longest pause {1000 * pause:.0f} ms for one session, {1000 * oracle.longest_gap_s(ledgers):.0f} ms for all"
    )


@pytest.mark.limit(900)
def test_a_secured_ensemble_is_upgraded_and_downgraded_under_load(previous, current, hosts, summary):
    assert previous.digest != current.digest, "both packages have the same executable"
    with writing(hosts, start_handwritten(hosts)) as sessions:
        anonymous = hosts[0].run(f"{EXPORTS}unset OXKEEPER_JAAS\noxkeeper shell --timeout 5s create /anonymous")
        assert anonymous.returncode != 0, "the servers do not require SASL"
        upgrade(hosts, EXPORTS, current, sessions)
        roll(hosts, EXPORTS, previous, blocks("upgrading.md", "Downgrading")[0], sessions)
        summary(f"{previous.version} to {current.version} and back: {audit(hosts, EXPORTS, sessions, rolls=2)}")


@pytest.mark.limit(900)
def test_a_generated_ensemble_keeps_its_lock_down_through_an_upgrade_under_load(previous, current, hosts, summary):
    options = start_generated(hosts)
    lock_down = f"{ADMIN_ENV}oxkeeper shell setAcl --inherit -R /app x509:CN=app:cdrwa"
    hosts[0].do(f"{ADMIN_ENV}oxkeeper shell create /app\n{lock_down}")
    with writing(hosts, options, "/app") as sessions:
        upgrade(hosts, ADMIN_ENV, current, sessions)
        figures = audit(hosts, ADMIN_ENV, sessions, rolls=1)
        summary(f"{previous.version} to {current.version} with a lock-down: {figures}")
        # The sessions have created all their znodes with the open ACL, under leaders of both releases.
        assert hosts[0].do(f"{ADMIN_ENV}oxkeeper shell find /app --open") == ""
        other = f"cd oxkeeper-init\noxkeeper shell --connect {CONNECT} --ca ca.pem --cert other.pem"
        assert "app" in hosts[0].do(f"{other} ls /").split()
        assert hosts[0].run(f"{other} get {sessions[0].ephemeral}").returncode == 1
        # The release notes ask for this repetition.
        hosts[0].do(lock_down)
        sessions[0].write()
        assert hosts[0].do(f"{ADMIN_ENV}oxkeeper shell find /app --open") == ""
