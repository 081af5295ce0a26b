"""An ensemble of pods turns to TLS by rolling updates, as the chart's `tls.mode` has it: docs/spec/kubernetes.md 4.1."""

import json
import shutil
import subprocess
import sys

import pytest
import trustme

from compat.pod import pods
from compat.support.harness import until

pytestmark = pytest.mark.slow

COMMAND = [
    "start-zookeeper",
    "--servers=3",
    "--data_dir=/var/lib/zookeeper/data",
    "--admin_port=8080",
    "--metrics_port=7000",
    "--tls_dir=/var/lib/zookeeper/tls",
]
PORTS = {"clients": 2181, "election": 3888, "metrics": 7000, "admin": 8080}
# What a kubelet and a scraper do: they come without a certificate.
GET = """
import ssl, sys, urllib.request
context = ssl._create_unverified_context()
try:
    with urllib.request.urlopen(sys.argv[1], timeout=2, context=context) as answer:
        print(answer.read().decode())
except OSError as error:
    sys.exit(str(error))
"""
# Whether a port shows a certificate of the authority, for a name, to whom has one; and what it says in the open.
SHAKE = """
import socket, ssl, sys
address, name, folder = (sys.argv[1], int(sys.argv[2])), sys.argv[3], sys.argv[4]
context = ssl.create_default_context(cafile=folder + "/ca.crt")
context.load_cert_chain(folder + "/tls.crt", folder + "/tls.key")
with socket.create_connection(address, 2) as plain, context.wrap_socket(plain, server_hostname=name):
    pass
with socket.create_connection(address, 2) as plain:
    plain.sendall(b"ruok")
    try:
        print(plain.recv(4).decode(errors="replace"))
    except OSError:
        print()
"""


def inside(pod, program, *words):
    """Runs a program in the pod's network."""
    command = ["ip", "netns", "exec", pod.namespace, sys.executable, "-c", program, *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, timeout=10)


@pytest.fixture
def ensemble(node, images):
    """Three pods with a certificate as cert-manager puts it into a Secret."""
    authority = trustme.CA()
    issued = authority.issue_cert(f"*.{pods.DOMAIN}", "zk-cs.default.svc", "localhost")
    with pods.stateful_set(
        node, images["production"], COMMAND, read_only=True, empty_dirs=("/opt/zookeeper/conf", "/tmp")
    ) as three:
        for pod in three:
            folder = pod.volume / "tls"
            folder.mkdir()
            (folder / "tls.key").write_bytes(issued.private_key_pem.bytes())
            (folder / "tls.crt").write_bytes(b"".join(part.bytes() for part in issued.cert_chain_pems))
            (folder / "ca.crt").write_bytes(authority.cert_pem.bytes())
        yield three


@pytest.mark.limit(150)
def test_an_ensemble_turns_to_tls_step_by_step_until_no_port_is_open_without(ensemble):
    def start(pod, mode):
        pod.command = [*COMMAND, f"--tls={mode}"]
        pod.start()

    def wait_ready(pod, mode):
        url = f"{'https' if mode == 'only' else 'http'}://127.0.0.1:8080/readyz"
        until(lambda: "ready: " in inside(pod, GET, url).stdout, 30, lambda: f"{pod} is ready with {mode}")

    for pod in ensemble:
        start(pod, "plain")
    for pod in ensemble:
        wait_ready(pod, "plain")
    for mode in ("accept", "both", "only"):
        for pod in reversed(ensemble):
            assert pod.terminate() == 143
            start(pod, mode)
            wait_ready(pod, mode)
    for pod in ensemble:
        for what, port in PORTS.items():
            done = inside(pod, SHAKE, pod.address, port, "localhost", pod.volume / "tls")
            assert done.returncode == 0, f"{what}: {done.stderr}"
            assert "imok" not in done.stdout, f"{what}: it answers in the open"
        assert "\ntls_certificate_seconds_left " in inside(pod, GET, "https://127.0.0.1:7000/metrics").stdout


@pytest.mark.limit(150)
@pytest.mark.parametrize("modes", [("only", "both"), ("both", "only")], ids="-".join)
def test_an_ensemble_scales_before_and_after_a_change_of_the_tls_mode(modes, ensemble, node, images):
    files = {"OXKEEPER_CA": "ca.crt", "OXKEEPER_CERT": "tls.crt", "OXKEEPER_KEY": "tls.key"}
    variables = {name: f"/var/lib/zookeeper/tls/{file}" for name, file in files.items()}

    def start(pod, mode):
        pod.command = [*COMMAND, "--reconfig=true", f"--tls={mode}"]
        pod.env |= {**variables, "OXKEEPER_CONNECT": f"{pod.name}.{pods.DOMAIN}:2181", "ZK_SUPER_PASSWORD": "secret"}
        pod.start()

    def wait_ready(pod):
        until(lambda: pod.exec("oxkeeper", "ready").returncode == 0, 40, f"{pod} is ready")

    def scale(count):
        members = json.loads(ensemble[0].says("oxkeeper", "members", "scale", str(count), "-o", "json"))["members"]
        assert [member["problem"] for member in members] == [None] * count

    for pod in ensemble:
        start(pod, modes[0])
    for pod in ensemble:
        wait_ready(pod)
    joiner = node.pod("zk-3", images["production"], command=COMMAND).place()
    try:
        shutil.copytree(ensemble[0].volume / "tls", joiner.volume / "tls")
        for mode in modes:
            start(joiner, mode)
            scale(4)
            for pod in [joiner, *ensemble]:
                assert pod.terminate() == 143
                start(pod, mode)
                wait_ready(pod)
                done = inside(pod, SHAKE, pod.address, 2181, "localhost", pod.volume / "tls")
                assert done.returncode == 0 and ("imok" in done.stdout) == (mode == "both"), done
            assert "0 watches" in joiner.says("oxkeeper", "watches")
            scale(3)
            assert joiner.terminate() == 143
    finally:
        joiner.delete()
