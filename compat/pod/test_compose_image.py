"""The image for Compose runs services that were written for other images, with their commands and health checks."""

from pathlib import Path

import pytest

from compat.pod import pods
from compat.support.harness import until

RUOK = "echo ruok | nc -w 2 localhost 2181 | grep imok"
BITNAMI = {"ALLOW_ANONYMOUS_LOGIN": "yes", "ZOO_4LW_COMMANDS_WHITELIST": "srvr,ruok"}

#: The variables, the command, the volume that the file names, the user of the replaced image, and health checks.
SERVICES = {
    "official without variables": (
        {},
        None,
        "/data",
        1000,
        ["./bin/zkServer.sh status", "wget -qO- localhost:8080/commands/ruok", "bash -c '</dev/tcp/127.0.0.1/2181'"],
    ),
    "official with a copied variable of Bitnami's": (
        {**BITNAMI, "ZOO_MY_ID": 1},
        ["sh", "-c", "chown zookeeper /data*; exec gosu zookeeper /docker-entrypoint.sh zkServer.sh start-foreground"],
        "/data",
        1000,
        [RUOK, "/apache-zookeeper-3.9.3-bin/bin/zkCli.sh ls /"],
    ),
    "official with a command that adds a setting": (
        {"ZOO_MY_ID": 1},
        ["sh", "-c", "echo 4lw.commands.whitelist=ruok,srvr >> /conf/zoo.cfg && exec zkServer.sh start-foreground"],
        "/data",
        1000,
        [RUOK],
    ),
    "official with a command that sets a variable": (
        {"ZOO_MY_ID": 1},
        ["sh", "-c", "export ZOO_4LW_COMMANDS_WHITELIST=ruok,srvr; exec zkServer.sh start-foreground"],
        "/data",
        1000,
        [RUOK],
    ),
    "official 3.4": ({"ZOO_SERVERS": "server.1=0.0.0.0:2888:3888"}, None, "/data", 1000, ["nc -z localhost 2181"]),
    "bitnami": (
        BITNAMI,
        ["/entrypoint.sh", "/run.sh"],
        "/bitnami/zookeeper",
        1001,
        [
            "/opt/bitnami/scripts/zookeeper/healthcheck.sh",
            "/opt/bitnami/zookeeper/bin/zkServer.sh status",
            "curl -fs localhost:8080/commands/ruok",
        ],
    ),
    "confluent": (
        {"ZOOKEEPER_CLIENT_PORT": 2181},
        None,
        "/var/lib/zookeeper/data",
        1000,
        [
            "cub zk-ready localhost:2181 10",
            "! cub zk-ready localhost:2182 1",
            "zookeeper-shell localhost:2181 ls / | tail -n 1 | grep -F zookeeper]",
        ],
    ),
}


@pytest.fixture(scope="module")
def image(tmp_path_factory):
    archive = pods.archives().get("compose")
    assert archive, "there is no archive; `cargo xtask image compose` builds it"
    return pods.Image(archive, tmp_path_factory.mktemp("compose"))


@pytest.mark.parametrize("name", SERVICES)
def test_a_service_becomes_healthy_and_leaves_its_volume_to_the_replaced_user(node, image, tmp_path, name):
    env, command, named, user, checks = SERVICES[name]
    # New directories on the host belong to root.
    volumes = {place: tmp_path / place.replace("/", "_") for place in sorted({named, *image.config["Volumes"]})}
    for directory in volumes.values():
        directory.mkdir()
    pod = node.pod("zookeeper", image, volumes=volumes, domain="", env=env, command=command).place()
    pod.start().wait_serves()
    for check in checks:
        until(lambda check=check: pod.exec("sh", "-c", check).returncode == 0, 10, check)
    status = Path(f"/proc/{pod.pid()}/status").read_text()
    group = 0 if name == "bitnami" else user
    assert f"Uid:\t{user}\t{user}\t{user}\t{user}\n" in status
    assert f"Gid:\t{group}\t{group}\t{group}\t{group}\n" in status
    pod.says("zkCli.sh", "create", "/kept", "value")
    assert pod.terminate() == 143

    (data,) = volumes[named].rglob("version-2")
    assert {path.stat().st_uid for path in (data.parent, *data.parent.rglob("*"))} == {user}
    assert pod.start().wait_serves().says("oxkeeper", "shell", "get", "/kept").strip() == "value"
    pod.delete()


def test_the_declared_volumes_do_not_hide_data_silently(node, image, tmp_path):
    places = sorted({"/var/lib/zookeeper", *image.config["Volumes"]})
    volumes = {place: tmp_path / place.replace("/", "_") for place in places}
    for directory in volumes.values():
        directory.mkdir()
    env = {"ZOO_DATA_DIR": "/var/lib/zookeeper/data", "ZOO_DATA_LOG_DIR": "/var/lib/zookeeper/log"}
    pod = node.pod("zookeeper", image, volumes=volumes, domain="", env=env).place()
    assert pod.start().ended() != 0
    assert "ZOO_DATA_DIR names /var/lib/zookeeper/data, which is an empty volume" in pod.said()
    for place in env.values():
        (volumes[place] / "version-2").mkdir()
    pod.start().wait_serves()
    pod.delete()
