"""The containers of docs/docker.md, with the variables, volumes and health checks that the page gives."""

import os
import re
import subprocess

import pytest
import yaml

from compat.pod import pods
from compat.support import harness
from compat.support.harness import until
from compat.support.manual import blocks_in

PAGE = (harness.COMPAT.parent / "docs/docker.md").read_text()
PLAINTEXT, TLS = blocks_in(PAGE, language="yaml")
SCRIPTS = blocks_in(PAGE)


@pytest.fixture
def up(node, images, tmp_path):
    """Starts the services of a Compose file, and waits until their health checks pass."""
    image, started = images["production"], []

    def start(services):
        for service in services.values():
            assert service["image"] in image.names
            volumes = {}
            for source, target, *_ in (volume.split(":") for volume in service["volumes"]):
                volumes[target] = tmp_path / source
                if not source.startswith("./"):
                    # A new named volume has the owner of the image's directory.
                    volumes[target].mkdir()
                    os.chown(volumes[target], pods.USER, pods.USER)
            pod = node.pod(service["hostname"], image, volumes=volumes, domain="", env=service["environment"])
            started.append(pod.place())
        for pod in started:
            pod.start()
        for pod, service in zip(started, services.values(), strict=True):
            form, *check = service["healthcheck"]["test"]
            assert form == "CMD"
            until(lambda pod=pod, check=check: pod.exec(*check).returncode == 0, 30, pod.said)
        return started

    yield start
    for pod in started:
        pod.delete()


def test_one_container(up):
    command = next(script for script in SCRIPTS if script.startswith("docker run"))
    service = {
        "image": re.search(r"oxkeeper:\S+", command)[0],
        "hostname": "4f5e6a7b8c9d",
        "volumes": re.findall(r"-v (\S+)", command),
        "environment": dict(re.findall(r"-e (\w+)=(\S+)", command)),
        "healthcheck": {"test": ["CMD", "oxkeeper", "ready", "2181"]},
    }
    (pod,) = up({"zk": service})
    assert pod.says("oxkeeper", "ready", "2181").strip() in command
    pod.says("zkCli.sh", "create", "/hello", "world")
    assert pod.terminate() == 143
    assert "world" in pod.start().wait_serves().says("zkCli.sh", "get", "/hello")


def test_three_containers(up):
    first, second, _ = up(yaml.safe_load(PLAINTEXT)["services"])
    assert "leader" in first.says("oxkeeper", "status")
    assert "zk_version" in first.says("oxkeeper", "metrics")
    first.says("zkCli.sh", "create", "/hello", "world")
    until(lambda: "world" in second.exec("zkCli.sh", "get", "/hello").stdout, 10, second.said)


def test_three_containers_with_tls(up, tmp_path):
    (tmp_path / "oxkeeper").symlink_to(harness.binary().resolve())
    script = next(script for script in SCRIPTS if "oxkeeper certs ca" in script)
    env = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, env=env, check=True, capture_output=True, timeout=30)
    services = {}
    for number in (1, 2, 3):
        os.chown(tmp_path / f"tls/zoo{number}.pem", pods.USER, -1)
        shared, own = TLS.split("services:")
        own = own.replace("zoo1", f"zoo{number}").replace("ZOO_MY_ID: 1", f"ZOO_MY_ID: {number}")
        services |= yaml.safe_load(f"{shared}services:{own}")["services"]
    first, *_ = up(services)
    assert not first.serves(), "there is a plaintext client port"
    # The container's network namespace stands in for the published port.
    client = next(script for script in SCRIPTS if script.startswith("oxkeeper shell"))
    assert "zookeeper" in pods.run("ip", "netns", "exec", first.namespace, "sh", "-ec", client, cwd=tmp_path, env=env)
