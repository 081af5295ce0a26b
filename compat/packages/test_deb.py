"""The Debian package under a real systemd, by the commands of docs/install.md and docs/upgrading.md."""

import re

import pytest

from compat.packages.service import GET, check_reload_and_log_rotation, unit
from compat.pod import install_guide
from compat.support.harness import until
from compat.support.manual import blocks, blocks_in


def wait_for_zookeeper(machine):
    srvr = "exec 3<>/dev/tcp/127.0.0.1/2181; echo -n srvr >&3; timeout 5 cat <&3"
    until(lambda: "Mode: " in machine.run(srvr).stdout, 90, lambda: machine.run("journalctl -u zookeeper").stdout)


@pytest.fixture
def installed(host):
    def installed(name="zk1", packages=()):
        machine = host(name, packages)
        machine.do(*blocks("install.md", "Debian package"))
        return machine

    return installed


def test_a_write_survives_a_restart_a_reboot_an_upgrade_and_a_purge(installed):
    machine = installed()
    assert (unit(machine, "ActiveState"), unit(machine, "UnitFileState")) == ("inactive", "disabled")
    assert machine.do("systemd-analyze verify --man=no oxkeeper.service 2>&1") == ""
    assert machine.do(*blocks("install.md", "A single server")).endswith("world\n")
    assert machine.run("oxkeeper ready zk1:2181").returncode != 0, "the sample accepts other hosts"
    assert "Mode: standalone" in machine.do("/usr/share/oxkeeper/bin/zkServer.sh status")

    machine.do("systemctl stop oxkeeper")
    assert (unit(machine, "ActiveState"), unit(machine, "Result")) == ("inactive", "success")
    machine.power_off()
    machine.boot()
    assert machine.do(GET) == "world\n"

    before = unit(machine, "MainPID")
    assert "was not restarted" in machine.do("dpkg --install oxkeeper_*_amd64.deb")
    assert unit(machine, "MainPID") == before

    machine.do("apt-get purge -y oxkeeper")
    assert unit(machine, "ActiveState") == "inactive" and not (machine.root / "usr/bin/oxkeeper").exists()
    assert not list((machine.root / "etc").rglob("*oxkeeper*"))
    machine.do(*blocks("install.md", "Debian package"))
    assert machine.do(f"systemctl start oxkeeper\n{GET}") == "world\n"


def test_the_unit_takes_flags_and_a_log_directory_and_reports_a_failed_start(installed):
    machine = installed()
    machine.do(*blocks("install.md", "Changing the unit"))
    machine.do("echo 'SERVER_JVMFLAGS=\"-Xmx1g -Dzookeeper.4lw.commands.whitelist=*\"' >>/etc/default/oxkeeper")
    machine.do("sed -i /^4lw/d /etc/oxkeeper/zoo.cfg")
    machine.do(*blocks("install.md", "A single server"))
    assert list((machine.root / "srv/oxkeeper-log/version-2").glob("log.*"))
    assert machine.do("exec 3<>/dev/tcp/127.0.0.1/2181; echo -n ruok >&3; cat <&3") == "imok"

    # A private /tmp would let this server start, and lose its data at every restart.
    machine.do("sed -i -e 's|^dataDir=.*|dataDir=/tmp/data|' -e /^dataLogDir/d /etc/oxkeeper/zoo.cfg")
    assert machine.run("systemctl restart oxkeeper").returncode != 0
    assert "Read-only file system" in machine.do("journalctl --sync; journalctl -u oxkeeper")

    machine.do("echo tickTime=soon >>/etc/oxkeeper/zoo.cfg")
    assert machine.run("systemctl restart oxkeeper").returncode != 0
    assert (unit(machine, "ActiveState"), unit(machine, "ExecMainStatus")) == ("failed", "2")


def test_systemctl_reloads_the_server_and_logrotate_rotates_its_audit_file(installed):
    check_reload_and_log_rotation(installed(packages=("logrotate",)))


def test_three_hosts_are_upgraded_and_change_their_members(installed):
    hosts = [installed(name) for name in install_guide.NAMES]
    exports = install_guide.start_ensemble(hosts, tls=False)
    digest = hosts[0].do("oxkeeper digest super:secret").strip().split("->")[1]
    settings = f"reconfigEnabled=true\nDigestAuthenticationProvider.superDigest={digest}"
    install, _, restart = blocks("upgrading.md", "Rolling upgrade or restart")
    for host in hosts:
        host.do(f"echo '{settings}' >>/etc/oxkeeper/zoo.cfg\n{install}{restart}")
    hosts[0].do(f"{exports}oxkeeper members remove 3 --auth digest:super:secret")
    configuration = hosts[0].root / "etc/oxkeeper/zoo.cfg"

    def members():
        dynamic = re.search(r"dynamicConfigFile=/(.*)", configuration.read_text())
        return (hosts[0].root / dynamic.group(1)).read_text() if dynamic else ""

    until(lambda: "server.2" in members() and "server.3" not in members(), 20, configuration.read_text)
    assert hosts[0].do(exports + GET) == "world\n"


def test_three_hosts_form_an_ensemble_with_tls(installed):
    hosts = [installed(name) for name in install_guide.NAMES]
    install_guide.start_ensemble(hosts, tls=True)
    assert hosts[0].run("exec 3<>/dev/tcp/127.0.0.1/2181").returncode != 0, "a plaintext port is open"


def test_it_installs_beside_debians_zookeeper_and_takes_over_its_data(host):
    machine = host(packages=("zookeeperd", "default-jre-headless"))
    zkcli = "/usr/share/zookeeper/bin/zkCli.sh -server 127.0.0.1:2181"
    wait_for_zookeeper(machine)
    machine.do(f"{zkcli} create /hello world")
    machine.do(*blocks("install.md", "Debian package"))
    assert unit(machine, "ActiveState") == "inactive" and machine.run("command -v zkCli.sh").returncode != 0
    assert machine.do(GET) == "world\n"

    forward, back = blocks("install.md", "Replacing Debian's ZooKeeper")
    machine.do(forward)
    assert unit(machine, "ActiveState") == "active" and machine.run("systemctl is-active zookeeper").returncode != 0
    assert machine.do(GET) == "world\n"
    machine.do(f"oxkeeper shell set /hello again\n{back}apt-get purge -y oxkeeper")
    wait_for_zookeeper(machine)
    assert "\nagain\n" in machine.do(f"{zkcli} get /hello")


def test_the_migration_plan_replaces_a_zookeeper_that_an_init_script_starts(host):
    machine = host(packages=("zookeeperd", "default-jre-headless"))
    wait_for_zookeeper(machine)
    machine.do(*blocks("install.md", "Debian package"))
    plan = machine.do("oxkeeper shell create /hello world >&2\noxkeeper migrate plan")
    _, forward, back = blocks_in(plan)
    assert machine.run(forward.splitlines()[-1]).returncode == 2, "ZooKeeper is still running"

    assert machine.do(forward).endswith("all is well\n")
    assert machine.do("stat -c %U /proc/$(systemctl show zookeeper --value -p MainPID)") == "zookeeper\n"
    machine.do("oxkeeper shell set /hello again")
    assert machine.do(back).endswith("all is well\n")
    assert machine.do(GET) == "again\n"
