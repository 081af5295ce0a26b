"""A follower waits for an Apache ZooKeeper leader whose JVM is slow to open the quorum port.

A follower that gives up cannot return while the third member is down. The ensemble then has no
quorum until the leader's initLimit has passed.
"""

import socket
import struct
import time

from compat.support import harness
from compat.support.servers import LIMIT_S

LOOKING = 0
FOLLOWERINFO = 11


def vote_as_apache(connection, leader):
    """Introduces server 3, which has no data and votes for itself in the first round."""
    address = f"127.0.0.1:{leader.election_port}".encode()
    connection.sendall(struct.pack(">qqi", -65536, 3, len(address)) + address)
    vote = struct.pack(">iqqqqii", LOOKING, 3, 0, 1, 0, 2, 0)
    connection.sendall(struct.pack(">i", len(vote)) + vote)


def test_a_follower_reaches_a_leader_that_opens_its_port_late(tmp_path):
    _, follower, leader = harness.Ensemble(["oxkeeper"] * 3, tmp_path)
    follower.start()
    harness.until(lambda: "New election" in follower.log_text(), LIMIT_S, "the election begins")
    with socket.create_connection(("127.0.0.1", follower.election_port)) as election:
        vote_as_apache(election, leader)
        time.sleep(0.8)
        with socket.create_server(("127.0.0.1", leader.quorum_port)) as port:
            port.settimeout(10)
            with port.accept()[0] as learner:
                assert struct.unpack(">i", learner.recv(4)) == (FOLLOWERINFO,)
