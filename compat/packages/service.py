"""Checks of the systemd service that the deb and the rpm both install."""

from compat.packages.machines import Machine

GET = "oxkeeper shell get /hello"


def unit(machine: Machine, name: str) -> str:
    """A property of the unit, such as `ActiveState`."""
    return machine.do(f"systemctl show oxkeeper --value -p {name}").strip()


def check_reload_and_log_rotation(machine: Machine) -> None:
    """Starts the server, and checks that `systemctl reload` and logrotate take effect without a restart."""
    config, audit = "/etc/oxkeeper/zoo.cfg", "/var/log/oxkeeper/audit.log"
    machine.do(f"echo 'audit.enable=true\noxkeeper.audit.file={audit}' >>{config}\nsystemctl start oxkeeper")
    before = unit(machine, "MainPID")
    machine.do(f"echo maxClientCnxns=77 >>{config}\nsystemctl reload oxkeeper")
    assert "maxClientCnxns=77" in machine.do("exec 3<>/dev/tcp/127.0.0.1/2181; echo -n conf >&3; cat <&3")

    assert machine.run(f"echo tickTime=soon >>{config}\nsystemctl reload oxkeeper").returncode != 0
    machine.do("logrotate --force /etc/logrotate.d/oxkeeper")
    assert machine.do(f"cat {audit}") == "" and "serverStart" in machine.do(f"cat {audit}-*")
    assert (unit(machine, "ActiveState"), unit(machine, "MainPID")) == ("active", before)
