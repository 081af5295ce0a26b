"""docs/install.md as printed, with the tarball. `compat/packages` follows it with the deb and a real systemd."""

import os
import shutil
from pathlib import Path

import pytest

from compat.pod import install_guide, pods
from compat.pod import test_migration_guide as migration
from compat.support.harness import until
from compat.support.manual import blocks

SUDO = """#!/bin/sh
[ "$1" = -u ] || exec "$@"
user=$2
shift 2
exec setpriv --reuid "$user" --regid "$user" --clear-groups "$@"
"""


class Host(migration.Host):
    @property
    def root(self):
        return Path(self.rootfs)

    def run(self, script):
        return self.exec("bash", "-ec", f"cd /root\n{script}", limit=60)

    def do(self, script):
        ended = self.run(script)
        assert ended.returncode == 0, (script, ended, self.run("tail -n 20 /var/log/oxkeeper.journal").stdout)
        return ended.stdout


@pytest.fixture
def start_host(node):
    images = Path(os.environ.get("OXKEEPER_IMAGES", pods.COMPAT.parent / "target/images"))
    tarballs = list(images.glob("oxkeeper-*-linux-*.tar.gz"))
    assert tarballs, "`cargo xtask test image` builds the tarball"
    hosts = []

    def start(name):
        host = Host(node, name, migration.Machine(), domain="").place()
        hosts.append(host)
        host.start()
        until(lambda: host.exec("true").returncode == 0, 10, host.said)
        for tarball in tarballs:
            shutil.copy(tarball, host.root / "root")
        tools = host.root / "usr/local/bin"
        shutil.copy(pods.COMPAT / "pod/systemctl", tools)
        (tools / "sudo").write_text(SUDO)
        for tool in ("sudo", "systemctl"):
            (tools / tool).chmod(0o755)
        return host

    yield start
    for host in hosts:
        host.delete()


def test_a_server_runs_from_the_unpacked_tarball(start_host):
    install_guide.try_the_tarball(start_host("zk1"))


def test_three_hosts_form_an_ensemble(start_host):
    hosts = [start_host(name) for name in install_guide.NAMES]
    for host in hosts:
        host.do(*blocks("install.md", "The tarball as a service"))
    install_guide.start_ensemble(hosts, tls=False)


@pytest.mark.slow
def test_the_files_of_init_form_an_ensemble_that_gains_a_member(start_host):
    hosts = [start_host(name) for name in (*install_guide.NAMES, "zk4")]
    for host in hosts:
        host.do(*blocks("install.md", "The tarball as a service"))
    install_guide.start_generated_ensemble(hosts[:3], hosts[3])
