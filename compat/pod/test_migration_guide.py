"""docs/migrate.md, followed word by word on three hosts that run Debian's ZooKeeper as a service."""

import re
import shutil
from pathlib import Path

import pytest

from compat.pod import pods
from compat.support import harness
from compat.support.harness import until
from compat.support.manual import blocks_in

pytestmark = pytest.mark.slow

GUIDE = pods.COMPAT.parent / "docs/migrate.md"
UNIT = """[Unit]
Description=Apache ZooKeeper
[Service]
Type=forking
PIDFile=/var/lib/zookeeper/zookeeper_server.pid
ExecStart=/usr/share/zookeeper/bin/zkServer.sh start
ExecStop=/usr/share/zookeeper/bin/zkServer.sh stop
"""
INSTALL = """rm -rf /etc/zookeeper /usr/share/zookeeper /usr/share/java
cp -a debian/etc debian/usr /
mkdir -p /var/log/zookeeper
ln -s conf_example /etc/zookeeper/conf
"""
MEMBERS = [f"zk-{number}" for number in range(3)]


class Machine:
    """This machine's own files as an image: a host has them under a writable layer."""

    root = "/"
    config = {"Cmd": ["sleep", "infinity"], "User": "0:0", "WorkingDir": "/root"}
    env = {"PATH": "/usr/local/bin:/usr/bin:/usr/sbin:/bin", "HOME": "/root"}


class Host(pods.Pod):
    """A container in which root may what it may on a machine of its own."""

    def _spec(self, bundle):
        spec = super()._spec(bundle)
        may = ["CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER", "CAP_KILL", "CAP_SETGID", "CAP_SETUID"]
        spec["process"]["capabilities"] = {kind: may for kind in ("bounding", "effective", "permitted")}
        return spec


def commands_of_the_guide():
    section = GUIDE.read_text().split("## Hosts with systemd")[1].split("\n## ")[0]
    lines = [line for block in blocks_in(section) for line in block.splitlines()]
    return [line for line in lines if "migrate verify" not in line]


def do(host, script, limit=90):
    """What somebody types there, to its end; the first command that fails ends it."""
    ended = host.exec("bash", "-ec", f"cd /root\n{script}", limit=limit)
    if ended.returncode:
        journal = host.exec("tail", "-n", "20", "/var/log/zookeeper.journal").stdout
        raise AssertionError(f"{host}:\n{script}\n{ended.stdout}{ended.stderr}\n{journal}")
    return ended.stdout


@pytest.fixture
def hosts(node):
    """Three hosts with a ZooKeeper that serves."""
    hosts = [Host(node, name, Machine()).place() for name in MEMBERS]
    node.pods += hosts
    servers = "".join(f"server.{id}={name}.{pods.DOMAIN}:2888:3888\n" for id, name in enumerate(MEMBERS, 1))
    config = f"tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir=/var/lib/zookeeper\nclientPort=2181\n{servers}"
    for id, host in enumerate(hosts, 1):
        host.start()
        until(lambda host=host: host.exec("true").returncode == 0, 10, lambda host=host: f"{host} runs")
        shutil.copy(harness.binary(), Path(host.rootfs, "root/oxkeeper"))
        pods.run("cp", "-a", harness.CACHE / "debian-zookeeper", Path(host.rootfs, "root/debian"))
        do(host, INSTALL)
        tools = Path(host.rootfs, "usr/local/bin")
        shutil.copy(pods.COMPAT / "pod/systemctl", tools / "systemctl")
        (tools / "sudo").write_text('#!/bin/sh\nexec "$@"\n')
        for tool in ("systemctl", "sudo"):
            (tools / tool).chmod(0o755)
        do(host, f"""cat >/etc/zookeeper/conf/zoo.cfg <<'EOF'\n{config}EOF
            mkdir -p /etc/systemd/system
            cat >/etc/systemd/system/zookeeper.service <<'EOF'\n{UNIT}EOF
            echo {id} >/var/lib/zookeeper/myid
            systemctl start zookeeper""")
    do(hosts[0], "./oxkeeper migrate verify --connect zk-0:2181")
    return dict(zip(MEMBERS, hosts, strict=True))


@pytest.mark.limit(240)
def test_the_plan_leads_from_apache_to_oxkeeper_and_back(hosts):
    first = hosts["zk-0"]
    do(first, "./oxkeeper shell --connect zk-0:2181 create /kept yes")
    plan = do(first, "./oxkeeper migrate plan --connect zk-0:2181 --on systemd")
    assert not [line for line in commands_of_the_guide() if line not in plan], "the guide says the same"
    before, *steps = re.split(r"^## ", plan, flags=re.MULTILINE)[1:]
    for host in hosts.values():
        do(host, blocks_in(before)[0])
    ways_back = []
    for done, step in enumerate(steps, 1):
        host = hosts[re.search(r": (zk-\d)", step).group(1)]
        forward, back = blocks_in(step)
        said = do(host, forward)
        assert said.endswith("all is well\n") and f"{done} of them Oxkeeper" in said, said
        ways_back.append((host, back))
    assert "All members are Oxkeeper already" in do(first, "oxkeeper migrate plan --connect zk-0:2181")
    for left, (host, back) in zip((2, 1, 0), ways_back, strict=True):
        do(host, back)
        assert f"{left} of them Oxkeeper" in do(first, "oxkeeper migrate verify --connect zk-0:2181")
    assert do(first, "oxkeeper shell --connect zk-0:2181 get /kept") == "yes\n"
