"""The production image in the place of others, with their variables, volumes and users: docs/migrate-images.md."""

import json
import os
import subprocess

import pytest

from compat.pod import pods
from compat.support import harness
from compat.support.harness import until

NUMBERS = (1, 2, 3)


def give(directory, user, group):
    """`chown -R`, as the official image does it at each start."""
    for path in (directory, *directory.rglob("*")):
        os.chown(path, user, group)
    return directory


def give_new(directory):
    """A new directory of the image's user."""
    directory.mkdir()
    return give(directory, 1000, 1000)


def exported(file):
    """What `export` wrote: a znode a line, the first line is about the file."""
    return sorted(line for line in file.read_text().splitlines() if "path" in json.loads(line))


@pytest.fixture
def apache(tmp_path):
    """Three servers of Apache's release, with directories as the official image has them."""
    ensemble = harness.Ensemble(["apache-3.9.5"] * 3, tmp_path)
    for server in ensemble:
        server.settings["dataLogDir"] = server.directory / "datalog"
    yield ensemble
    harness.end_all()


@pytest.fixture
def image(images):
    return images["production"]


@pytest.fixture
def container(node, image):
    """Containers of a compose file: a name without a domain, and the volumes that are given."""
    made = []

    def start(name, volumes, **more):
        made.append(node.pod(name, image, volumes=volumes, domain="", **more).place())
        return made[-1].start()

    yield start
    for pod in made:
        pod.delete()


def of_apache(ensemble, file):
    words = ["shell", "--connect", ensemble[0].address, "export", "/app", file]
    pods.run(harness.binary(), *words)
    return exported(file)


@pytest.mark.slow
@pytest.mark.limit(150)
def test_services_of_the_official_image_keep_their_data_there_and_back(apache, container, tmp_path):
    apache.start()
    commands = "".join(f"create /app/{number} {'x' * number}\n" for number in range(100))
    words = [harness.binary(), "shell", "--connect", apache[1].address]
    subprocess.run(words, input=f"create /app data\n{commands}", capture_output=True, text=True, timeout=20, check=True)
    before = of_apache(apache, tmp_path / "before")
    assert len(before) == 101
    for server in apache:
        server.stop()

    members = " ".join(f"server.{number}=zoo{number}:2888:3888;2181" for number in NUMBERS)
    three = []
    for number, server in zip(NUMBERS, apache, strict=True):
        logs = server.directory / "logs"
        logs.mkdir()
        places = {"/data": server.data, "/datalog": server.directory / "datalog", "/logs": logs}
        volumes = {place: give(directory, 1000, 1000) for place, directory in places.items()}
        # The last one names the command of that image.
        command = ["zkServer.sh", "start-foreground"] if number == 3 else None
        env = {"ZOO_MY_ID": number, "ZOO_SERVERS": members}
        three.append(container(f"zoo{number}", volumes, env=env, command=command))
    for pod in three:
        pod.wait_serves()
        pod.says("oxkeeper", "shell", "export", "/app", "/logs/export")
        assert exported(pod.volumes["/logs"] / "export") == before, pod
    three[2].says("zkCli.sh", "create", "/app/ours", "x")
    assert [pod.terminate() for pod in three] == [143] * 3

    apache.start()
    after = of_apache(apache, tmp_path / "after")
    kept = {line.replace('"counter":100}', '"counter":101}') for line in before}
    assert len(after) == 102 and kept < set(after)


def test_without_a_variable_the_data_is_in_the_volume_and_scripts_find_the_configuration(container, tmp_path):
    data = give_new(tmp_path / "data")
    pod = container("zoo1", {"/data": data}).wait_serves()
    assert (data / "version-2").is_dir() and (data / "myid").read_text() == "1\n"
    assert "Mode: standalone" in pod.says("zkServer.sh", "status")


def test_a_mounted_configuration_wins_over_variables(container, tmp_path):
    data = give_new(tmp_path / "data")
    for name, place in (("zoo1", "/conf/zoo.cfg"), ("zoo2", "/opt/zookeeper/conf/zoo.cfg")):
        config = tmp_path / name
        config.write_text("dataDir=/data\nclientPort=2182\n4lw.commands.whitelist=*\n")
        pod = container(name, {"/data": data, place: config}, env={"ZOO_MY_ID": 1, "ZOO_SERVERS": "server.1=x:1:2;3"})
        until(lambda pod=pod: pod.exec("oxkeeper", "ready", "2182").returncode == 0, 20, pod.said)
        assert pod.terminate() == 143


def test_directories_that_belong_to_root_need_a_start_as_root_which_does_not_stay_root(container, tmp_path):
    data = tmp_path / "data"
    data.mkdir()
    refused = container("zoo1", {"/data": data})
    assert refused.ended() == 3
    said = refused.termination.read_text()
    assert "cannot write /data" in said and "`user: root`" in said, said
    pod = container("zoo2", {"/data": data}, user="0:0").wait_serves()
    with open(f"/proc/{pod.pid()}/status", encoding="ascii") as file:
        assert "Uid:\t1000\t1000\t1000\t1000\n" in file
    assert {path.stat().st_uid for path in (data, *data.rglob("*"))} == {1000}


# What chart 13.8.8 sets for three replicas, minServerId 5 and its default values, as far as it has an effect.
CHART = {
    "ALLOW_ANONYMOUS_LOGIN": "yes",
    "ZOO_ENABLE_AUTH": "no",
    "ZOO_DATA_LOG_DIR": "",
    "ZOO_PORT_NUMBER": "2181",
    "ZOO_4LW_COMMANDS_WHITELIST": "srvr, mntr, ruok",
    "ZOO_SERVERS": "".join(f"zk-{ordinal}.{pods.DOMAIN}:2888:3888::{ordinal + 5} " for ordinal in range(3)),
    "ZOO_LOG_LEVEL": "ERROR",
}
# With auth.client.enabled and auth.quorum.enabled.
AUTH = {
    "ALLOW_ANONYMOUS_LOGIN": "no",
    "ZOO_ENABLE_AUTH": "yes",
    "ZOO_CLIENT_USER": "ann",
    "ZOO_CLIENT_PASSWORD": "for-ann",
    "ZOO_SERVER_USERS": "ann,bob",
    "ZOO_SERVER_PASSWORDS": "for-ann,for-bob",
    "ZOO_ENABLE_QUORUM_AUTH": "yes",
    "ZOO_QUORUM_LEARNER_USER": "member",
    "ZOO_QUORUM_LEARNER_PASSWORD": "for-members",
    "ZOO_QUORUM_SERVER_USERS": "member",
    "ZOO_QUORUM_SERVER_PASSWORDS": "for-members",
}


@pytest.fixture
def chart(node, image, tmp_path):
    """Starts the pods of Bitnami's chart, with its mounts and its user."""
    made = []

    def start(env):
        for ordinal in range(3):
            volume = tmp_path / f"volume-{ordinal}"
            volume.mkdir()
            # As fsGroup leaves it.
            os.chown(volume, 0, 1001)
            volume.chmod(0o2775)
            more = {"empty_dirs": ("/tmp", "/opt/bitnami/zookeeper/conf"), "user": "1001:1001", "read_only": True}
            more |= {"volumes": {"/bitnami/zookeeper": volume}, "env": env}
            made.append(node.pod(f"zk-{ordinal}", image, command=["oxkeeper", "start"], **more).place().start())
        for pod in made:
            pod.wait_serves()
        return made

    yield start
    for pod in made:
        pod.delete()


def test_pods_of_bitnamis_chart_run_with_another_command_and_other_probes(chart):
    for ordinal, pod in enumerate(chart(CHART)):
        assert pod.is_well()
        assert (pod.volumes["/bitnami/zookeeper"] / "data/myid").read_text() == f"{ordinal + 5}\n"


def test_authentication_that_bitnamis_chart_asks_for_is_there(chart):
    first, second, _ = chart(CHART | AUTH)
    refused = first.exec("oxkeeper", "shell", "create", "/a", "x")
    assert refused.returncode != 0, refused
    jaas = "/opt/bitnami/zookeeper/conf/zoo_jaas.conf"
    first.says("oxkeeper", "shell", "--jaas", jaas, "create", "/a", "x")
    assert "x" in second.says("oxkeeper", "shell", "--jaas", jaas, "get", "/a")
