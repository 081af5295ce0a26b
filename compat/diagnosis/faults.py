"""Stages incidents. A fault is a generator with three parts, which its `yield`s separate.

The first part configures the members before they start. The second causes the incident. If the incident has to be
kept going, each further step does that between two looks at the ensemble.
"""

import contextlib
import os
import shutil
import socket
import struct
import time
import zlib
from collections.abc import Iterator
from pathlib import Path

from compat.availability.grey import network
from compat.diagnosis.scene import Scene
from compat.hostile import leaks
from compat.support import bulk, harness, memory_limit, rawclient
from compat.support.commands import oxkeeper
from compat.support.measure import memory_mib
from compat.support.rawclient import ops
from compat.support.servers import LIMIT_S, leader_of, slow_disk
from compat.support.sessions import address_of

Steps = Iterator[None]


def killed_follower(scene: Scene) -> Steps:
    yield
    scene.follower.kill()


def frozen_follower(scene: Scene) -> Steps:
    yield
    scene.follower.pause()


def frozen_leader(scene: Scene) -> Steps:
    yield
    scene.leader.pause()


def killed_majority(scene: Scene) -> Steps:
    yield
    scene.follower.kill()
    scene.leader.kill()


def _drop_packets(scene: Scene, ports: list[int]) -> None:
    """Drops the packets from and to these ports, unless their connection belongs to the leader."""
    table, listed = f"staged{scene.leader.client_port}", ", ".join(map(str, ports))
    rules = [f"meta skgid {scene.leader.client_port} ct mark set 1", "ct mark 1 accept"]
    rules += [f"tcp {end} {{ {listed} }} drop" for end in ("sport", "dport")]
    chain = f"chain output {{ type filter hook output priority 0; {'; '.join(rules)}; }}"
    network.run("nft", "-f", "-", script=f"table inet {table} {{\n{chain}\n}}\n")


def firewall_between_followers(scene: Scene) -> Steps:
    # The group id tells the firewall which packets are the leader's.
    scene.leader.wrapper = ["setpriv", f"--regid={scene.leader.client_port}", "--clear-groups"]
    yield
    _drop_packets(scene, [port for it in (scene.follower, scene.other) for port in (it.election_port, it.quorum_port)])


def election_storm(scene: Scene) -> Steps:
    while True:
        yield
        leader = leader_of(scene.ensemble)
        leader.pause()
        leader_of([server for server in scene.ensemble if server is not leader])
        leader.resume()


def crash_loop(scene: Scene) -> Steps:
    while True:
        yield
        scene.follower.kill()
        scene.follower.start().wait_serving(LIMIT_S)


def flapping_follower(scene: Scene) -> Steps:
    scene.configure({"syncLimit": 2})
    while True:
        yield
        scene.follower.pause()
        time.sleep(6)
        scene.follower.resume()
        scene.client(sync=True).close()


def wrong_quorum_port(scene: Scene) -> Steps:
    yield
    scene.follower.stop()
    text = scene.follower.config_text()
    scene.follower.config.write_text(text.replace(f":{scene.other.quorum_port}:", f":{harness.free_port()}:"))
    scene.follower.start(write_config=False).wait_serving(LIMIT_S)


def _limit_memory(scene: Scene) -> None:
    parent = memory_limit.own_cgroup()
    assert parent, memory_limit.NEEDS_CGROUP
    # Logs and snapshots on a tmpfs would count against the limit.
    scene.keep_data_on_disk()
    scene.enter_context(memory_limit.limited(scene.ensemble, parent, 256))


def guarded_leak(scene: Scene) -> Steps:
    _limit_memory(scene)
    yield
    scene.enter_context(leaks.Leak(scene.ensemble, leaks.values)).wait_until_refused()


def full_memory(scene: Scene) -> Steps:
    _limit_memory(scene)
    scene.configure({"oxkeeper.guard": "off"})
    yield
    client = scene.client()
    while memory_mib(scene.follower, "RssAnon") < 0.83 * 256:
        client.call(*ops.create("/leak-", bytes(500_000), flags=ops.SEQUENTIAL)).ok()


def _fill(directory: Path, share: float) -> None:
    usage = shutil.disk_usage(directory)
    with (directory / "other-file").open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, int(usage.total * share) - usage.used)


def filling_disk(scene: Scene) -> Steps:
    yield
    _fill(scene.follower.data, 0.83)


def full_data_disk(scene: Scene) -> Steps:
    yield
    _fill(scene.leader.data, 0.97)


def full_log_disk(scene: Scene) -> Steps:
    disk = scene.follower.settings["dataLogDir"] = scene.mount(scene.directory / "log", 512)
    yield
    _fill(disk, 0.97)


def no_inodes(scene: Scene) -> Steps:
    yield
    disk = os.statvfs(scene.follower.data)
    network.run("mount", "-n", "-o", f"remount,nr_inodes={disk.f_files - disk.f_ffree + 4}", str(scene.follower.data))


def _delayed_disk(scene: Scene, seconds: float) -> Steps:
    disk = slow_disk(scene.follower)
    yield
    client = scene.client(scene.leader)
    disk.delay(seconds)
    while True:
        client.call(*ops.set_data("/")).ok()
        yield


def slow_fsync(scene: Scene) -> Steps:
    return _delayed_disk(scene, 0.3)


def stalled_disk(scene: Scene) -> Steps:
    return _delayed_disk(scene, 3600)


def expiring_sessions(scene: Scene) -> Steps:
    yield
    for _ in range(100):
        client = scene.client(timeout_ms=4000)
        client.call(*ops.create("/worker-", flags=ops.EPHEMERAL_SEQUENTIAL)).ok()
        client.drop()


def connection_leak(scene: Scene) -> Steps:
    scene.configure({"maxClientCnxns": 20})
    while True:
        yield
        for _ in range(40):
            with contextlib.suppress(ConnectionError):
                leaked = socket.create_connection(address_of(scene.follower), source_address=("127.0.0.9", 0))
                scene.enter_context(leaked)


def few_descriptors(scene: Scene) -> Steps:
    scene.follower.wrapper = ["prlimit", "--nofile=2000:2000"]
    scene.configure({"maxSessionTimeout": 600_000})
    yield
    while len(os.listdir(f"/proc/{scene.follower.process.pid}/fd")) < 1650:
        for _ in range(10):
            scene.client(timeout_ms=600_000)


def denied_requests(scene: Scene) -> Steps:
    yield
    client = scene.client()
    client.call(*ops.create("/secret", acl=[rawclient.ACL(rawclient.ALL, "digest", "owner:x")])).ok()
    while True:
        client.call_all([ops.get_data("/secret")] * 2000)
        yield


def other_super_password(scene: Scene) -> Steps:
    yield
    digest = rawclient.digest_id(b"super:another")
    scene.follower.jvm_flags = [f"-Dzookeeper.DigestAuthenticationProvider.superDigest={digest}"]
    scene.restart(scene.follower)


def other_max_buffer(scene: Scene) -> Steps:
    yield
    scene.restart(scene.follower, {"jute.maxbuffer": 4 << 20})


def other_backup_retention(scene: Scene) -> Steps:
    scene.with_backup()
    yield
    scene.restart(scene.follower, {"oxkeeper.backup.retention": "1d"})


def full_backup_store(scene: Scene) -> Steps:
    store = scene.with_backup()
    yield
    client = scene.client()
    network.run("mount", "-n", "-o", "remount,size=16m", str(store))
    while True:
        client.call(*ops.set_data("/", os.urandom(1_000_000))).ok()
        yield


def expiring_certificate(scene: Scene) -> Steps:
    files = scene.directory
    oxkeeper("certs", "ca", "--dir", files).ok()
    oxkeeper("certs", "server", "127.0.0.1", "--dir", files).ok()
    stores = {"keyStore": files / "127.0.0.1.pem", "trustStore": files / "ca.pem"}
    scene.configure({"sslQuorum": "true", **{f"ssl.quorum.{name}.location": file for name, file in stores.items()}})
    yield
    oxkeeper("certs", "server", "127.0.0.1", "--days", 3, "--force", "--dir", files).ok()
    scene.restart(scene.follower)


def ending_sequence_counter(scene: Scene) -> Steps:
    out = rawclient.Out().raw(b"ZKSN").int(2).long(-1).int(0).int(0)
    counters = dict.fromkeys(["", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"], 0) | {"/lock": 1_999_999_990}
    for path, cversion in counters.items():
        out.string(path).buffer(b"").long(-1).raw(struct.pack(">qqqqiiiqq", 0, 0, 0, 0, 0, cversion, 0, 0, 0))
    body = out.string("/").bytes()
    for server in scene.ensemble:
        (server.data / "version-2").mkdir()
        snapshot = server.data / "version-2/snapshot.1"
        snapshot.write_bytes(body + rawclient.Out().long(zlib.adler32(body)).string("/").bytes())
    yield
    bulk.call_all(scene.client(), [ops.create("/lock/lock-", flags=ops.SEQUENTIAL)] * 20)


def oversized_request(scene: Scene) -> Steps:
    yield
    with contextlib.suppress(rawclient.Closed, ConnectionError):
        reply = scene.client().call(*ops.create("/large", bytes(2 << 20)))
        raise AssertionError(f"the connection was not closed: {reply}")


def large_child_list(scene: Scene) -> Steps:
    yield
    client = scene.client()
    client.call(*ops.create("/queue")).ok()
    bulk.create_many(client, 9000, ops.create(f"/queue/{'x' * 90}########"))
    bulk.call_all(client, [ops.get_children("/queue")])
