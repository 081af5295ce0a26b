"""The RPM package under a real systemd, by the commands of docs/install.md. The machines run Debian, with its `rpm`."""

import pytest

from compat.packages.service import GET, check_reload_and_log_rotation, unit
from compat.pod import install_guide
from compat.support.manual import blocks

CONFIG = "/etc/oxkeeper/zoo.cfg"
#: Debian has these programs, but its RPM database is empty.
BASE_SYSTEM = """Provides: /bin/sh /usr/sbin/groupadd /usr/sbin/useradd
%description
%files
%dir %attr(555, root, root) /usr/bin
%install
mkdir -p %{buildroot}/usr/bin
"""
#: Another release of Oxkeeper, whose sample configuration differs.
OTHER_RELEASE = """%description
%files
%config(noreplace) /etc/oxkeeper/zoo.cfg
/usr/lib/systemd/system/oxkeeper.service
%install
cp --parents /usr/lib/systemd/system/oxkeeper.service %{buildroot}
install -D /dev/null %{buildroot}/etc/oxkeeper/zoo.cfg
"""


def install_from_spec(machine, name, body):
    """Builds version 0 of a package with rpmbuild, and installs it in place of any other version."""
    header = f"Name: {name}\nVersion: 0\nRelease: 1\nSummary: Test\nLicense: Apache-2.0\nBuildArch: noarch\n"
    (machine.root / "root/test.spec").write_text(header + body)
    machine.do("rpmbuild -bb --define '__os_install_post %{nil}' test.spec")
    machine.do(f"rpm --upgrade --oldpackage rpmbuild/RPMS/noarch/{name}-0-1.noarch.rpm")


def install(machine):
    return machine.do(*blocks("install.md", "RPM package"))


@pytest.fixture
def installed(host):
    def installed(name="zk1"):
        machine = host(name, ("rpm", "logrotate"))
        install_from_spec(machine, "base-system", BASE_SYSTEM)
        assert "systemctl enable --now oxkeeper" in install(machine)
        return machine

    return installed


def test_the_files_have_their_owners_modes_and_roles(installed):
    machine = installed()
    assert machine.do("rpm --checksig oxkeeper-*.x86_64.rpm").endswith("digests OK\n")
    assert machine.do("rpm --verify oxkeeper\nsystemd-analyze verify --man=no oxkeeper.service 2>&1") == ""
    modes = machine.do(f"stat -c %U:%G:%a /etc/oxkeeper {CONFIG} /var/lib/oxkeeper /usr/bin/oxkeeper").split()
    assert modes == ["oxkeeper:oxkeeper:750", "oxkeeper:oxkeeper:640", "oxkeeper:oxkeeper:750", "root:root:755"]
    assert "statically linked" in machine.do("ldd /usr/bin/oxkeeper")

    listing = machine.do(r"rpm --query --queryformat '[%{FILENAMES}=%{FILEFLAGS:fflags}\n]' oxkeeper")
    flags = dict(line.split("=") for line in listing.splitlines())
    # The letters stand for config, noreplace, doc and license.
    expected = {
        CONFIG: "cn",
        "/etc/default/oxkeeper": "cn",
        "/etc/logrotate.d/oxkeeper": "cn",
        "/usr/share/doc/oxkeeper/docs/install.md": "d",
        "/usr/share/man/man1/oxkeeper.1.gz": "d",
        "/usr/share/licenses/oxkeeper/LICENSE": "l",
        "/usr/share/licenses/oxkeeper/THIRD-PARTY-LICENSES.txt": "l",
        "/usr/share/bash-completion/completions/oxkeeper": "",
        "/usr/share/zsh/site-functions/_oxkeeper": "",
    }
    assert {path: flags.get(path) for path in expected} == expected
    assert not [path for path in flags if "oxkeeper" not in path], "the package owns a directory of the system"


def test_a_write_survives_a_reboot_and_a_removal(installed):
    machine = installed()
    assert (unit(machine, "ActiveState"), unit(machine, "UnitFileState")) == ("inactive", "disabled")
    assert machine.do(*blocks("install.md", "A single server")).endswith("world\n")
    assert "Mode: standalone" in machine.do("/usr/share/oxkeeper/bin/zkServer.sh status")
    machine.power_off()
    machine.boot()
    assert machine.do(GET) == "world\n"

    assert "was kept" in machine.do(f"echo maxClientCnxns=77 >>{CONFIG}\nrpm --erase oxkeeper")
    assert (unit(machine, "ActiveState"), unit(machine, "LoadState")) == ("inactive", "not-found")
    assert machine.do("find /etc /usr -path '*oxkeeper*'").split() == ["/etc/oxkeeper", f"{CONFIG}.rpmsave"]
    assert f"{CONFIG}.rpmsave" in install(machine)
    assert machine.do(f"mv {CONFIG}.rpmsave {CONFIG}\nsystemctl start oxkeeper\n{GET}") == "world\n"


def test_a_downgrade_and_an_upgrade_keep_the_process_and_the_configuration(installed):
    machine = installed()
    machine.do(f"echo maxClientCnxns=77 >>{CONFIG}\nchmod 600 {CONFIG}")
    machine.do(*blocks("install.md", "A single server"))

    def state():
        config = machine.do(f"stat -c %U:%a {CONFIG}\ncat {CONFIG}")
        return unit(machine, "MainPID"), unit(machine, "UnitFileState"), config

    before = state()
    machine.do("rpm --reinstall oxkeeper-*.x86_64.rpm")
    assert state() == before
    install_from_spec(machine, "oxkeeper", OTHER_RELEASE)
    assert state() == before
    assert "was not restarted" in install(machine)
    assert state() == before
    assert "dataDir=/var/lib/oxkeeper" in machine.do(f"cat {CONFIG}.rpmnew")
    assert machine.do(f"systemctl reload oxkeeper\nsystemctl restart oxkeeper\n{GET}") == "world\n"


def test_systemctl_reloads_the_server_and_logrotate_rotates_its_audit_file(installed):
    check_reload_and_log_rotation(installed())


def test_the_server_runs_if_systemd_does_not_know_newer_system_calls(installed):
    machine = installed()
    # systemd 239 of RHEL 8 lacks these calls in @system-service. A newer RestrictNamespaces would hide the fault,
    # because it answers clone3 with ENOSYS.
    drop_in = machine.root / "etc/systemd/system/oxkeeper.service.d/old.conf"
    drop_in.parent.mkdir()
    drop_in.write_text("[Service]\nRestrictNamespaces=no\nSystemCallFilter=~clone3 close_range faccessat2 openat2\n")
    machine.do("systemctl daemon-reload")
    assert machine.do(*blocks("install.md", "A single server")).endswith("world\n")
    machine.do("systemctl reload oxkeeper")


def test_three_hosts_start_with_generated_files_and_add_a_member(installed):
    install_guide.start_generated_ensemble([installed(name) for name in install_guide.NAMES], installed("zk4"))
