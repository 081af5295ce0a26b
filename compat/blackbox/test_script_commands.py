"""`ready`, `metrics`, `purge` and `control`, and the scripts of Apache ZooKeeper under their own names."""

import json
import os
import shutil
import socket
import subprocess

import pytest

from compat.support import harness


def run(*words, name=None, **more):
    """Runs the program, under the name of a script if one is given."""
    more = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "stdin": subprocess.DEVNULL} | more
    words = [str(word) for word in (name or "oxkeeper", *words)]
    return subprocess.run(words, executable=harness.binary().resolve(), check=False, text=True, timeout=30, **more)


@pytest.fixture
def closed_pipe():
    reader, writer = os.pipe()
    os.close(reader)
    yield writer
    os.close(writer)


@pytest.fixture
def server(kind, tmp_path):
    return harness.standalone(kind, tmp_path).start().wait_serving()


def test_ready_and_metrics_report_every_server(server):
    down = f"127.0.0.1:{harness.free_port()}"
    both = f"{down},{server.address}"
    text = run("ready", "--connect", both)
    assert (text.returncode, text.stdout) == (1, f"{server.address} is serving (standalone)\n")
    assert f"{down} refused the connection" in text.stderr

    done = run("ready", "--connect", both, "-o", "json")
    report = json.loads(done.stdout)
    assert (done.returncode, report["ready"]) == (1, False)
    assert [(entry["ready"], entry["mode"]) for entry in report["servers"]] == [(False, None), (True, "standalone")]

    done = run("metrics", "--connect", both, "-o", "json")
    first, second = json.loads(done.stdout)["servers"]
    assert done.returncode == 1 and first["metrics"] is None and down in first["error"]
    assert second["metrics"]["zk_server_state"] == "standalone" and second["metrics"]["zk_znode_count"] > 0


def test_with_the_default_whitelist_a_server_is_ready_and_metrics_names_the_setting(kind, tmp_path):
    server = harness.standalone(kind, tmp_path)
    del server.settings["4lw.commands.whitelist"]
    server.start().wait_serving()
    assert run("ready", server.client_port).returncode == 0
    done = run("metrics", server.client_port)
    assert (done.returncode, done.stdout) == (1, "") and "4lw.commands.whitelist" in done.stderr


def test_a_member_without_a_quorum_is_not_ready_and_has_no_metrics(kind, tmp_path):
    member = harness.Ensemble([kind] * 3, tmp_path)[0].start()
    harness.until(lambda: harness.four_letter_word(member.client_port, "srvr"), 30, "the member answers")
    for command in ("ready", "metrics"):
        done = run(command, member.client_port)
        assert (done.returncode, done.stdout) == (1, "") and "no quorum" in done.stderr, done


def test_a_tls_port_is_recognized(kind, tmp_path):
    for words in (["ca"], ["server", "localhost"]):
        assert run("certs", *words, "--dir", tmp_path).returncode == 0
    port = harness.free_port()
    settings = {
        "secureClientPort": port,
        "secureClientPortAddress": "127.0.0.1",
        "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
        "ssl.keyStore.location": tmp_path / "localhost.pem",
        "ssl.trustStore.location": tmp_path / "ca.pem",
    }
    harness.standalone(kind, tmp_path, **settings).start().wait_serving()
    local = os.environ | {"ZOOCFGDIR": str(tmp_path)}
    harness.until(lambda: run("ready", port, "--tls", env=local).returncode == 0, 20, "the TLS port is open")
    assert "zk_version" in run("metrics", port, "--tls", env=local).stdout
    for command in ("ready", "metrics"):
        done = run(command, port, "--timeout", "1s")
        assert done.returncode == 1 and "expects TLS" in done.stderr and "--tls" in done.stderr, done


def test_a_silent_port_is_not_taken_for_tls():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        done = run("ready", silent.getsockname()[1], "--timeout", "100ms")
    assert done.returncode == 1 and "did not answer within" in done.stderr and "TLS" not in done.stderr


def test_purge_takes_its_options_in_any_order(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path).start().wait_serving()
    server.stop()
    directory = server.data / "version-2"
    snapshot = (directory / "snapshot.0").read_bytes()
    for words in (["-n", 3, "--config", tmp_path], ["-n3", server.data], [server.data, "--count=3", server.data]):
        for zxid in range(4):
            (directory / f"snapshot.{zxid}").write_bytes(snapshot)
        done = run("purge", *words, "-o", "json")
        assert done.returncode == 0, done
        assert json.loads(done.stdout)["removed_snapshots"] == [str(directory / "snapshot.0")]
    for words, code in (([server.data], 2), ([server.data, "-n", 2], 2), ([tmp_path / "absent", "-n", 3], 1)):
        done = run("purge", *words)
        assert (done.returncode, done.stdout) == (code, "") and done.stderr.startswith("error: "), done


def test_control_fails_for_an_unknown_action_and_takes_config_after_the_action(tmp_path):
    assert run("control", "--config", tmp_path, "strat").returncode == 2
    assert run("--config", tmp_path, "strat", name="zkServer.sh").returncode == 0
    (tmp_path / "zoo_sample.cfg").touch()
    done = run("control", "print-cmd", "--config", tmp_path)
    assert f" {tmp_path}/zoo.cfg " in done.stdout and "zoo_sample.cfg" in done.stderr


def test_an_env_file_may_source_the_profile_of_this_machine(tmp_path):
    (tmp_path / "zookeeper-env.sh").write_text("source /etc/profile\nSERVER_JVMFLAGS=-Djute.maxbuffer=9\n")
    done = run("control", "--config", tmp_path, "print-cmd")
    assert done.returncode == 0 and "-Djute.maxbuffer=9" in done.stdout, done


def test_no_script_panics_on_a_closed_pipe(tmp_path, closed_pipe):
    server = harness.standalone("oxkeeper", tmp_path).start().wait_serving()
    directories = ("ZOOCFGDIR", "ZK_CONF_DIR", "ZK_DATA_DIR", "ZK_DATA_LOG_DIR", "ZK_LOG_DIR")
    env = os.environ | dict.fromkeys(directories, str(tmp_path / "generated")) | {"ZK_REPLICAS": "1"}
    for line in (
        f"oxkeeper ready {server.client_port}",
        f"oxkeeper metrics --connect {server.address},{server.address}",
        f"zookeeper-metrics {server.client_port}",
        "zookeeper-ready",
        "start-zookeeper -h",
        "start-zookeeper --unknown",
        "zkGenConfig.sh",
        f"zkServer.sh status {server.config}",
        f"zkServer.sh stop {server.config}",
        "zkServer.sh version",
        "zkCleanup.sh -n 2",
        "zkCli.sh -help",
        "zkServer-initialize.sh -h",
        "zkTxnLogToolkit.sh -x",
        "zkSnapShotToolkit.sh",
        "zkSnapshotComparer.sh",
        "zookeeper-server-start.sh",
    ):
        name, *words = line.split()
        assert run(*words, name=name, env=env, stdout=closed_pipe, stderr=closed_pipe).returncode in {0, 1, 2}, line


def test_a_closed_pipe_does_not_interrupt_the_recovery_of_a_log(tmp_path, clients, closed_pipe):
    server = harness.standalone("oxkeeper", tmp_path).start().wait_serving()
    client = clients.open(server)
    for number in range(4):
        client.create(f"/{number}", b"x" * 100_000)
    client.stop()
    server.stop()
    for name, stdout in (("read", subprocess.PIPE), ("unread", closed_pipe)):
        shutil.copy(server.data / "version-2/log.1", tmp_path / name)
        assert run("-rvy", tmp_path / name, name="zkTxnLogToolkit.sh", stdout=stdout).returncode == 0
    assert (tmp_path / "unread.fixed").stat().st_size == (tmp_path / "read.fixed").stat().st_size
