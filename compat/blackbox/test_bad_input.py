"""Bad configuration, bad bytes and bad peers: a clear error or a closed connection, nothing lost, the server alive."""

import resource
import select
import socket
import struct
import subprocess
import time

import pytest

from compat.support import rawclient
from compat.support.harness import Ensemble, Server, standalone, until
from compat.support.measure import memory_mib
from compat.support.sessions import connect
from compat.support.skips import without_root
from compat.support.writers import Writers

EXIT_LIMIT_S = 25
GARBAGE = {
    "random": bytes((17 * n + 3) % 256 for n in range(4096)),
    "zeros": bytes(4096),
    "negative length": struct.pack(">i", -5) + b"x" * 64,
    "huge length": struct.pack(">i", 0x7FFFFFFF) + b"x" * 4096,
    "just over the limit": struct.pack(">i", 1048576) + b"x" * 4096,
    "http": b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
    "tls hello": bytes.fromhex("16030100c8010000c40303") + bytes(200),
    "half a length": b"\x00\x00",
    "nothing": b"",
}


def starts_and_ends(server, **popen):
    """Starts a server that must end by itself; returns its exit status and all it printed."""
    server.start(write_config=False, **popen)
    try:
        code = server.wait_exit(EXIT_LIMIT_S)
    except subprocess.TimeoutExpired:
        pytest.fail(f"{server} still runs after {EXIT_LIMIT_S} s:\n{server.log_tail()}")
    return code, server.log_text()


def assert_serves(server):
    """A fresh session can write and read."""
    with connect(server, timeout_ms=10000) as client:
        path = client.call(*rawclient.create("/alive-", b"x", flags=rawclient.SEQUENTIAL)).ok()
        client.call(*rawclient.get_data(path)).ok()
        client.close()


class TestConfiguration:
    """Each of these ends the process with the reference's exit status and words that name the cause."""

    @pytest.mark.parametrize(
        ("change", "status", "words"),
        [
            (lambda text: text + "server.4=nonsense\n", 2, ["does not have the form"]),
            (lambda text: text + "server.4=127.0.0.1:1:2:king\n", 2, ["king"]),
            (lambda text: text + "server.4=127.0.0.1:port:2\n", 2, ["port"]),
            (lambda text: "".join(line for line in text.splitlines(True) if "dataDir" not in line), 2, ["dataDir"]),
            (lambda text: text + "tickTime=soon\n", 2, ["soon"]),
            (lambda text: text + "syncEnabled=maybe\n", 2, ["syncEnabled"]),
            (lambda text: text + "initLimit=0\n", 2, ["initLimit"]),
            (lambda text: text + "minSessionTimeout=9\nmaxSessionTimeout=8\n", 2, ["inSessionTimeout"]),
        ],
        ids=["server line", "role", "port", "no dataDir", "number", "boolean", "initLimit", "session timeouts"],
    )
    def test_a_bad_line_is_refused(self, kind, tmp_path, change, status, words):
        server = Ensemble([kind] * 3, tmp_path)[0]
        server.write_config()
        server.config.write_text(change(server.config_text()))
        code, output = starts_and_ends(server)
        assert code == status and all(word in output for word in words), f"status {code}:\n{server.log_tail()}"

    def test_a_missing_file_is_named(self, kind, tmp_path):
        server = standalone(kind, tmp_path)
        code, output = starts_and_ends(server)
        assert code == 2 and "zoo.cfg" in output, f"status {code}:\n{server.log_tail()}"

    def test_an_unreadable_file_is_named(self, kind, tmp_path):
        """A directory in the file's place: unreadable for root too."""
        server = standalone(kind, tmp_path)
        server.config.mkdir()
        code, output = starts_and_ends(server)
        assert code == 2 and "zoo.cfg" in output, f"status {code}:\n{server.log_tail()}"

    @pytest.mark.parametrize(
        ("content", "status", "words"),
        [(None, 2, "myid"), ("abc\n", 2, "abc"), ("9\n", 1, "9")],
        ids=["missing", "not a number", "not a member"],
    )
    def test_a_wrong_myid_is_refused(self, kind, tmp_path, content, status, words):
        server = Ensemble([kind] * 3, tmp_path)[0]
        server.write_config()
        myid = server.data / "myid"
        myid.unlink()
        if content is not None:
            myid.write_text(content)
        code, output = starts_and_ends(server)
        assert code == status and words in output, f"status {code}:\n{server.log_tail()}"

    def test_a_missing_data_directory_is_made_or_refused_as_configured(self, kind, tmp_path):
        server = standalone(kind, tmp_path)
        server.data.rmdir()
        server.start().wait_serving().kill()
        server = standalone(kind, tmp_path / "refused", **{"datadir.autocreate": "false"})
        server.data.rmdir()
        server.write_config()
        code, output = starts_and_ends(server)
        assert code == 3 and str(server.data) in output, f"status {code}:\n{server.log_tail()}"

    def test_a_file_in_place_of_the_data_is_refused(self, kind, tmp_path):
        server = standalone(kind, tmp_path)
        server.write_config()
        (server.data / "version-2").write_text("not a directory")
        code, output = starts_and_ends(server)
        assert code in (1, 3) and "version-2" in output, f"status {code}:\n{server.log_tail()}"

    def test_a_client_port_in_use_is_named(self, kind, tmp_path):
        server = standalone(kind, tmp_path)
        server.write_config()
        with socket.create_server(("127.0.0.1", server.client_port)):
            code, output = starts_and_ends(server)
        # Apache says "Address already in use" and leaves out which.
        assert code == 1 and ("in use" in output), f"status {code}:\n{server.log_tail()}"
        assert kind != "oxkeeper" or str(server.client_port) in output, output

    def test_a_second_server_on_the_same_directory_harms_nothing(self, kind, tmp_path):
        """Ours locks the directory; Apache does not, so it is not tried on it."""
        if kind != "oxkeeper":
            pytest.skip("Apache takes no lock on its directory")
        first = standalone(kind, tmp_path / "first").start().wait_serving()
        second = standalone(kind, tmp_path / "second")
        second.write_config()
        second.config.write_text(second.config_text().replace(str(second.data), str(first.data)))
        code, output = starts_and_ends(second)
        assert code != 0 and str(first.data) in output, f"status {code}:\n{second.log_tail()}"
        assert_serves(first)

    def test_a_second_server_with_the_same_id_harms_nothing(self, kind, tmp_path):
        """It finds the ports of that id in use and ends, or stays outside; the others go on."""
        group = Ensemble([kind] * 3, tmp_path).start()
        leader = group.leader()
        double = Server(kind, tmp_path / "double", sid=1)
        double.write_config()
        lines = [f"{key}={value}" for key, value in double.settings.items()]
        lines += [f"dataDir={double.data}", *(server.member_line() for server in group)]
        with Writers.roaming(group, "/double") as writers:
            double.config.write_text("\n".join(lines) + "\n")
            code, output = starts_and_ends(double)
            writers.wait_for_progress(seconds=20)
        assert code != 0 and "in use" in output, f"status {code}:\n{double.log_tail()}"
        assert group.leader() is leader and len(group.followers()) == 2
        writers.assert_sound(group)

    def test_two_lines_with_the_same_id_are_refused_with_both_places(self, kind, tmp_path):
        """Apache takes the last line, as of every properties file, and says nothing."""
        group = Ensemble([kind] * 3, tmp_path)
        for server in group:
            server.write_config()
            server.config.write_text(f"server.2=127.0.0.1:{server.quorum_port}:1\n" + server.config_text())
        if kind == "oxkeeper":
            server = group[0]
            code, output = starts_and_ends(server)
            assert code == 2 and "server.2" in output and "lines 1 and" in output, f"status {code}:\n{server.log_tail()}"
            return
        for server in group:
            server.start(write_config=False)
        group.wait_serving()
        assert_serves(group[1])


class TestDiskFull:
    @without_root("mounting a tmpfs needs root")
    def test_a_full_disk_ends_the_server_and_loses_nothing(self, kind, tmp_path):
        server = standalone(kind, tmp_path, preAllocSize=64, snapCount=1000000)
        # With the guard, the writes are refused before the disk is full.
        server.settings["oxkeeper.guard"] = "off"
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m", "tmpfs", server.data], check=True, timeout=10)
        try:
            server.start().wait_serving()
            acked = self.fill(server)
            code = server.wait_exit(20)
            # Apache was seen to end with 0 as well as with 1.
            assert (code != 0 or kind != "oxkeeper") and acked > 10, f"status {code}, {acked} writes"
            assert "No space left" in server.log_text(), server.log_tail()
            subprocess.run(["mount", "-o", "remount,size=64m", server.data], check=True, timeout=10)
            server.start().wait_serving()
            with connect(server, timeout_ms=10000) as client:
                count = len(client.call(*rawclient.get_children("/full")).ok())
                assert acked <= count <= acked + 1, f"{acked} acknowledged, {count} found"
                client.close()
            server.kill()
        finally:
            if server.alive():
                server.kill()
            subprocess.run(["umount", server.data], check=True, timeout=10)

    @staticmethod
    def fill(server):
        """Writes until the server gives up; returns how many writes it acknowledged."""
        acked = 0
        try:
            with connect(server, timeout_ms=10000) as client:
                client.call(*rawclient.create("/full", b"")).ok()
                for number in range(2000):
                    if client.call(*rawclient.create(f"/full/{number}", bytes(10000))).err != rawclient.OK:
                        break
                    acked += 1
        except (OSError, rawclient.Closed):
            pass
        return acked


@pytest.mark.parametrize("port", ["client_port", "quorum_port", "election_port"])
def test_garbage_on_a_port_is_closed_and_harms_nobody(kind, port, tmp_path):
    group = Ensemble([kind] * 3, tmp_path).start()
    leader = group.leader()
    with Writers.roaming(group, "/garbage") as writers:
        for server in group:
            if port == "quorum_port" and server is not leader:
                continue  # only a leader listens there
            for content in GARBAGE.values():
                throw(getattr(server, port), content)
        peers = [fake_peer(leader, port, sid) for sid in (99, 2**62, -7)]
        time.sleep(1)
        writers.wait_for_progress(seconds=20)
        for peer in peers:
            peer.close()
    assert group.leader() is leader and len(group.followers()) == 2, "the garbage caused an election"
    assert writers.longest_gap_s() < 2
    writers.assert_sound(group)
    for server in group:
        assert_serves(server)


def throw(port, content):
    """Sends bytes and closes, with whatever answer."""
    with socket.create_connection(("127.0.0.1", port), timeout=5) as conn:
        try:
            conn.sendall(content)
            conn.settimeout(0.05)
            conn.recv(65536)
        except OSError:
            pass


def fake_peer(server, port, sid):
    """A peer that introduces itself as the port expects and then neither reads nor writes."""
    introduction = {
        "client_port": b"",
        # V1 election greeting: protocol, sid, address.
        "election_port": struct.pack(">qqi9s", -65536, sid, 9, b"host:1234"),
        # OBSERVERINFO with LearnerInfo(sid, 0x10000, config version 0).
        "quorum_port": struct.pack(">iqiqiqi", 16, 0, 20, sid, 0x10000, 0, -1),
    }[port]
    conn = socket.create_connection(("127.0.0.1", getattr(server, port)), timeout=5)
    conn.sendall(introduction)
    return conn


def test_frames_that_break_the_rules_close_only_their_own_connection(kind, tmp_path):
    server = standalone(kind, tmp_path).start().wait_serving()
    address = ("127.0.0.1", server.client_port)
    good = rawclient.Client.connect(address, timeout_ms=10000)
    truncated = rawclient.create("/x", b"data")[1][:-6]
    bad_frames = [
        struct.pack(">i", 0x7FFFFFFF),
        struct.pack(">i", -1),
        struct.pack(">iii", 8, 1, rawclient.CREATE),  # no body
        struct.pack(">iii", 8 + len(truncated), 2, rawclient.CREATE) + truncated,
        struct.pack(">iiii", 12, 3, rawclient.GET_DATA, 0x7FFFFFFF),  # a path of 2 GB
        struct.pack(">iiii", 12, 4, rawclient.MULTI, -1),
    ]
    for bad in bad_frames:
        with rawclient.Client.connect(address, timeout_ms=10000) as client:
            client.sock.sendall(bad)
            client.sock.settimeout(10)
            try:
                while client.sock.recv(65536):  # an error reply is as good as a closed connection
                    break
            except ConnectionResetError:
                pass
    good.call(*rawclient.create("/good", b"")).ok()
    good.close()
    assert_serves(server)


@pytest.mark.slow
@pytest.mark.limit(150)
def test_ten_thousand_connections_that_never_send_a_byte(kind, summary, tmp_path):
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    count = min(10000, hard - 1000)
    server = standalone(kind, tmp_path).start().wait_serving()
    with connect(server, timeout_ms=60000) as good:
        before_kb = 1024 * memory_mib(server, "VmRSS")
        silent = [silent_connection(server) for _ in range(count)]
        try:
            start = time.monotonic()
            for number in range(50):
                good.call(*rawclient.create(f"/beside-{number}", b"")).ok()
            took_s = time.monotonic() - start
            assert took_s < 5, f"50 writes beside them took {took_s:.1f} s"
            assert_serves(server)
            grown_kb = 1024 * memory_mib(server, "VmRSS") - before_kb
            # The reference closes a connection without a session after 10 to 20 s.
            closed = wait_closed(silent, 40)
            assert closed == count, f"only {closed} of {count} were closed"
        finally:
            for conn in silent:
                conn.close()
        good.call(*rawclient.create("/afterwards", b"")).ok()
        good.close()
    summary(f"{kind}: {count} silent connections: {grown_kb / count:.1f} KiB each, 50 writes beside them {took_s:.2f} s")


def silent_connection(server):
    conn = socket.socket()
    conn.settimeout(10)
    conn.connect(("127.0.0.1", server.client_port))
    conn.setblocking(False)
    return conn


def wait_closed(connections, seconds):
    """How many of these connections the other side has closed within the time."""
    poll = select.poll()
    waiting = {conn.fileno() for conn in connections}
    for number in waiting:
        poll.register(number, select.POLLIN)
    end = time.monotonic() + seconds
    while waiting and time.monotonic() < end:
        for number, _event in poll.poll(1000):  # they never get a byte, so readable means closed
            poll.unregister(number)
            waiting.discard(number)
    return len(connections) - len(waiting)


@pytest.mark.slow
@pytest.mark.limit(150)
def test_a_client_that_never_reads_costs_the_others_nothing(kind, summary, tmp_path):
    """It asks for far more than it takes; the server must not keep all of it in memory."""
    # Apache queues every reply, so it is asked for what its heap can hold.
    requests = 20000 if kind == "oxkeeper" else 500
    server = standalone(kind, tmp_path).start().wait_serving()
    address = ("127.0.0.1", server.client_port)
    with rawclient.Client.connect(address, timeout_ms=20000) as good:
        good.call(*rawclient.create("/big", bytes(100_000))).ok()
        before_kb = 1024 * memory_mib(server, "VmRSS")
        greedy = rawclient.Client.connect(address, timeout_ms=20000)
        greedy.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        greedy.sock.setblocking(False)
        block = b"".join(greedy.encode(*rawclient.get_data("/big"))[1] for _ in range(requests))
        slowest_s, end = 0.0, time.monotonic() + 4
        while time.monotonic() < end:
            try:
                block = block[greedy.sock.send(block) :] if block else block
            except BlockingIOError:
                pass
            except OSError:
                break  # closing such a connection is an answer too
            start = time.monotonic()
            good.call(*rawclient.set_data("/big", bytes(100_000))).ok()
            slowest_s = max(slowest_s, time.monotonic() - start)
            time.sleep(0.01)
        grown_mb = (1024 * memory_mib(server, "VmRSS") - before_kb) / 1024
        assert slowest_s < 2, f"a write beside it took {slowest_s:.1f} s"
        if kind == "oxkeeper":
            assert grown_mb < 256, f"the server grew by {grown_mb:.0f} MiB"
        greedy.drop()
        good.call(*rawclient.get_data("/big")).ok()
        good.close()
    assert_serves(server)
    summary(f"{kind}: beside a client that never reads: slowest write {slowest_s * 1000:.0f} ms, grown {grown_mb:.0f} MiB")


def test_a_session_outlives_a_killed_server(kind, tmp_path):
    """What was acknowledged before kill -9 is there after it, ephemerals of the open session included."""
    server = standalone(kind, tmp_path).start().wait_serving()
    client = connect(server, timeout_ms=30000)
    client.call(*rawclient.create("/kept", b"v", flags=rawclient.EPHEMERAL)).ok()
    server.kill()
    client.drop()
    server.start().wait_serving()
    again = client.resume(timeout_ms=30000)
    assert again.session == client.session
    assert again.call(*rawclient.get_data("/kept")).ok()[0] == b"v"
    again.close()
    until(server.serving, 5, "it serves")
