"""The election port and the quorum port follow the name in the server's own server.N line."""

import socket
import subprocess

import pytest

from compat.support import harness
from compat.support.needs import needs


@needs("root")
def test_the_ports_of_a_leader_move_with_its_name(tmp_path):
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0:
        pytest.skip("a private hosts file needs root")
    hosts = tmp_path / "hosts"
    hosts.write_text("127.0.1.1 zk1.localhost\n127.0.1.2 zk2.localhost\n127.0.1.3 zk3.localhost\n")
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path)
    for server in group:
        server.host = f"zk{server.sid}.localhost"
        server.wrapper = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts]
    for server in group[:2]:
        server.start()
    leader = group.wait_serving().leader()
    zxid = leader.srvr()["Zxid"]

    def listens(host, port):
        with socket.socket() as probe:
            return probe.connect_ex((host, port)) == 0

    old, new, ports = f"127.0.1.{leader.sid}", "127.0.1.9", (leader.election_port, leader.quorum_port)
    with hosts.open("r+") as file:
        file.write(hosts.read_text().replace(old, new))
    harness.until(lambda: all(listens(new, port) and not listens(old, port) for port in ports), 15, "the ports move")
    group[2].start().wait_serving()
    assert (group.leader(), leader.srvr()["Zxid"]) == (leader, zxid)
