"""The server's images of a release, in containers that run as the image's own user."""

import os
import shutil

import pytest

from compat.packages.test_files import SERVER, only
from compat.pod import pods
from compat.security.realm import MODULE, REALM, Realm

SERVICE = "zookeeper/127.0.0.1"


@pytest.fixture
def start(release, tmp_path):
    """Starts a standalone server in the image whose archive matches the pattern."""
    if reason := pods.impossible():
        pytest.skip(reason)
    with pods.Node(tmp_path) as node:

        def start(pattern, settings="", **options):
            image = pods.Image(only(release, f"{pattern}.image.tar.gz"), tmp_path)
            pod = node.pod("zk-0", image, command=["oxkeeper", "server", "/var/lib/zookeeper/zoo.cfg"], **options)
            pod.volumes = {"/var/lib/zookeeper": pod.volume} | options.get("volumes", {})
            (pod.volume / "zoo.cfg").write_text(f"dataDir=/var/lib/zookeeper/data\nclientPort=2181\n{settings}")
            return pod.place().start().wait_serves()

        yield start


@pytest.mark.parametrize("pattern", [SERVER, f"{SERVER}-compose"])
def test_a_write_survives_a_killed_container(start, pattern):
    pod = start(pattern)
    pod.says("oxkeeper", "shell", "create", "/hello", "world")
    pod.kill()
    assert pod.start().wait_serves().says("oxkeeper", "shell", "get", "/hello") == "world\n"


def test_a_client_logs_in_with_the_libraries_of_the_kerberos_image(start, tmp_path):
    realm = Realm(tmp_path / "realm").start()
    try:
        server = realm.section("Server", SERVICE)
        # The container cannot reach the KDC, so the cache gets the ticket for the server at once.
        realm.log_in("alice", "-S", SERVICE)
    finally:
        realm.stop()
    jaas = realm.folder / "jaas.conf"
    jaas.write_text(f"{server}Client {{ {MODULE} required useTicketCache=true; }};\n")
    for file in realm.folder.iterdir():
        shutil.chown(file, pods.USER, pods.USER)
    os.chmod(realm.folder, 0o755)

    settings = (
        f"java.security.auth.login.config={jaas}\n"
        "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n"
    )
    variables = {name: realm.environment[name] for name in ("KRB5_CONFIG", "KRB5CCNAME")}
    volumes = {str(realm.folder): realm.folder}
    pod = start("oxkeeper-*-kerberos-linux-x86_64", settings, env=variables, volumes=volumes)
    alice = ["oxkeeper", "shell", "--connect", "127.0.0.1:2181", "--jaas", str(jaas)]
    pod.says(*alice, "create", "/own", "secret", "auth::cdrwa")
    assert f"alice@{REALM}" in pod.says(*alice, "getAcl", "/own")
    refused = pod.exec("oxkeeper", "shell", "get", "/own")
    assert refused.returncode != 0 and "Insufficient permission" in refused.stdout + refused.stderr, refused
