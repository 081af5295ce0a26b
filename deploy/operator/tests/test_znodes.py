"""OxkeeperZnode resources: their znodes, ACLs, quotas, ConfigMaps and conditions."""

import base64
import json
import os
import time

import pytest
import trustme

from deploy.operator.harness import API_VERSION, Cluster, Journal, figures, holds, wait

KIND = "OxkeeperZnode"
OPEN, NO_ADMIN = ["world:anyone:cdrwa"], ["world:anyone:cdrw"]
#: Somewhat more than the time between two checks of a ready znode.
CHECK_S = 70
JAAS = """
Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_tools="secret"; };
Client { org.apache.zookeeper.server.auth.DigestLoginModule required username="tools" password="secret"; };
"""


class Znode:
    """Creates a resource for the cluster `zk`."""

    def __init__(self, namespace, name, path, **spec):
        self.namespace, self.name = namespace, name
        spec = {"cluster": "zk", "path": path, **spec}
        namespace.apply({"apiVersion": API_VERSION, "kind": KIND, "metadata": {"name": name}, "spec": spec})

    def patch(self, **spec):
        self.namespace.patch(KIND, self.name, {"spec": spec})
        return self

    def wait(self, reason="Ready", text=""):
        def has_reason():
            found = self.namespace.get(KIND, self.name)
            wanted = (found["metadata"]["generation"], reason)
            conditions = [one for one in found["status"].get("conditions", []) if one["type"] == "Ready"]
            return [one for one in conditions if (one["observedGeneration"], one["reason"]) == wanted]

        (condition,) = wait(f"{self.name} is {reason}", has_reason, 3 * CHECK_S)
        assert (condition["status"] == "True") == (reason == "Ready") and text in condition["message"], condition
        return self

    def events(self):
        return [event["reason"] for event in self.namespace.events() if event["involvedObject"]["name"] == self.name]


def shell(cluster, *words):
    """Runs a command of the shell as the super user, and returns its result."""
    password = base64.b64decode(cluster.namespace.get("Secret", "zk-super")["data"]["password"]).decode()
    output = cluster.exec("zk-0", "oxkeeper", "shell", f"--auth=digest:super:{password}", "--output=json", *words)
    return json.loads(output or "null")


def test_a_znode_is_created_repaired_and_kept(namespace, operator):
    app = Znode(namespace, "app", "/apps/a", acl=NO_ADMIN, quota={"hardCount": 2, "bytes": 50}).wait("ClusterNotFound")
    assert not namespace.find("ConfigMap", "app")
    cluster = Cluster(namespace).create(server={"properties": {"zookeeper.enforceQuota": "true"}})
    cluster.wait_healthy()
    with Journal(namespace):
        app.wait()
        servers = f"zk-cs.{namespace.name}.svc:2181"
        data = namespace.get("ConfigMap", "app")["data"]
        assert data == {"connectString": f"{servers}/apps/a", "servers": servers, "chroot": "/apps/a"}
        client = ["oxkeeper", "shell", f"--connect={data['connectString']}"]
        cluster.exec("zk-1", *client, "create", "/first", "kept")
        assert "quota" in namespace.exec("zk-1", *client, "create", "/second", check=False).stderr.lower()
        assert [shell(cluster, "getAcl", path)["acl"] for path in ("/apps", "/apps/a")] == [OPEN, NO_ADMIN]

        cluster.patch(paused=True)
        app.patch(quota={"hardBytes": 90}).wait("ClusterPaused")
        shell(cluster, "setAcl", "/apps/a", "ip:127.0.0.2:r")
        holds("a paused cluster's znode is left alone", lambda: app.events()[-1] == "ClusterPaused", 12)
        assert shell(cluster, "listquota", "/apps/a")["bytes"] == {"used": 4, "warned": 50, "refused": None}
        cluster.patch(paused=False)
        app.wait()
        assert shell(cluster, "getAcl", "/apps/a")["acl"] == NO_ADMIN

        # Nothing tells the operator about these changes.
        started = time.monotonic()
        shell(cluster, "delquota", "/apps/a")
        namespace.delete("ConfigMap", "app")
        wait("both are back", lambda: app.events().count("QuotaSet") == 3 and namespace.find("ConfigMap", "app"))
        figures(repair_s=round(time.monotonic() - started))

        app.patch(acl=None, quota=None).wait()
        namespace.delete(KIND, "app")
        wait("the ConfigMap is gone", lambda: not namespace.find("ConfigMap", "app"))
        assert shell(cluster, "getAcl", "/apps/a")["acl"] == NO_ADMIN
        assert shell(cluster, "listquota", "/apps/a")["bytes"] == {"used": 4, "warned": 50, "refused": 90}
        assert shell(cluster, "get", "/apps/a/first")["data"] == "kept"


@pytest.mark.spec(replicas=1)
def test_conflicts_and_mistakes_are_explained(namespace, cluster, journal):
    shell(cluster, "create", "-p", "/a/b", "kept")
    Znode(namespace, "first", "/a/b", acl=NO_ADMIN, quota={"count": 5}).wait()
    second = Znode(namespace, "second", "/a/b", acl=OPEN).wait("PathTaken", "first")
    assert shell(cluster, "getAcl", "/a/b")["acl"] == NO_ADMIN
    Znode(namespace, "above", "/a", quota={"count": 5}).wait("NestedQuota", "/a/b has one")
    Znode(namespace, "below", "/a/b/c", quota={"count": 5}).wait("NestedQuota", "/a/b has one")
    Znode(namespace, "hard", "/hard", quota={"hardCount": 5}).wait("QuotaNotEnforced", "enforceQuota")
    Znode(namespace, "sasl", "/sasl", acl=["sasl:app:r"]).wait("AclRefused", "sasl.clients")
    Znode(namespace, "zk-members", "/members").wait("ConfigMapTaken")
    assert list(namespace.get("ConfigMap", "zk-members")["data"]) == ["members.json"]
    namespace.delete(KIND, "first")
    second.wait()
    assert (shell(cluster, "getAcl", "/a/b")["acl"], shell(cluster, "get", "/a/b")["data"]) == (OPEN, "kept")

    # Like adopted pods, the running ones do not know this password.
    namespace.secret("zk-super", {"password": "changed"})
    second.wait("NotSuperUser", "restart task")
    cluster.task(restart={}).wait()
    second.patch(acl=NO_ADMIN).wait()
    cluster.patch(server={"properties": {"zookeeper.skipACL": "yes"}})
    cluster.wait_healthy()
    second.patch(acl=OPEN).wait("AclNotEnforced")


@pytest.mark.spec(replicas=1)
def test_many_znodes_share_sessions_and_write_nothing_while_idle(namespace, cluster, journal):
    znodes = [Znode(namespace, f"app-{n}", f"/apps/{n}", acl=NO_ADMIN, quota={"count": 9}) for n in range(40)]
    for znode in znodes:
        znode.wait()
    journal.finish()

    def zxid():
        return int(cluster.ask("zk-0", "srvr").split("Zxid: ")[1].split()[0], 16)

    def objects():
        return namespace.items(KIND), namespace.items("ConfigMap"), znodes[0].events()

    first, before = zxid(), objects()
    time.sleep(CHECK_S)
    transactions = zxid() - first
    figures(znodes=len(znodes), idle_s=CHECK_S, transactions=transactions)
    # At most one session is opened and closed every 10 seconds.
    assert 0 < transactions <= 2 * (CHECK_S // 10 + 1)
    assert objects() == before


def test_it_works_if_clients_need_tls_and_a_login(namespace, operator):
    authority = trustme.CA()
    issued = authority.issue_cert(f"*.zk-hs.{namespace.name}.svc.cluster.local", f"zk-cs.{namespace.name}.svc", "zk-cs")
    files = {"ca.crt": authority.cert_pem, "tls.crt": issued.cert_chain_pems[0], "tls.key": issued.private_key_pem}
    namespace.secret("tls", {key: pem.bytes().decode() for key, pem in files.items()})
    namespace.secret("jaas", {"jaas.conf": JAAS})
    sasl = {"jaasSecret": "jaas", "clients": "required"}
    cluster = Cluster(namespace).create(replicas=1, tls={"mode": "only", "secret": "tls"}, sasl=sasl)
    cluster.wait_healthy()
    with Journal(namespace, tls_secret="tls", secret="jaas", flags=["--jaas=/secret/jaas.conf"]):
        app = Znode(namespace, "app", "/app", acl=["sasl:app:cdrwa"]).wait()
        app.patch(acl=["sasl:app:r", "x509:CN=app,O=test:rw"]).wait()
        assert shell(cluster, "getAcl", "/app")["acl"] == ["sasl:app:r", "x509:CN=app,O=test:rw"]
    namespace.secret("jaas", {"jaas.conf": JAAS.replace('password="secret"', 'password="wrong"')})
    app.wait("LoginFailed", "section Client")


def test_the_path_survives_a_restore(namespace, operator):
    claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    claim["storageClassName"] = os.environ.get("OXKEEPER_STORAGE_CLASS")
    namespace.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "store"}, "spec": claim})
    backup = {"url": "/var/lib/zookeeper-backup/zk", "volume": {"persistentVolumeClaim": {"claimName": "store"}}}
    cluster = Cluster(namespace).create(backup=backup)
    cluster.wait_healthy()
    with Journal(namespace) as journal:
        Znode(namespace, "old", "/old", acl=NO_ADMIN).wait()
    address = namespace.get("ConfigMap", "old")["data"]["connectString"]
    shell(cluster, "create", "/old/data", "kept")
    point = shell(cluster, "stat", "/old/data")["stat"]["czxid"]
    new = Znode(namespace, "new", "/new", acl=NO_ADMIN).wait()
    wait("the point is in the backup", lambda: int(cluster.status()["backup"]["zxid"], 16) >= int(point, 16))

    status = cluster.status()
    cluster.lose_volumes(*cluster.pods())
    cluster.wait_condition("Available", "False", "AllDataLost")
    # A resource that is applied again has another UID, and must still find its data.
    namespace.delete(KIND, "old")
    old = Znode(namespace, "old", "/old", acl=NO_ADMIN).wait("ClusterUnavailable")
    restore = {"ensembleId": status["ensembleId"], "timeline": status["backup"]["timeline"], "zxid": point}
    cluster.task(restore=restore).wait()
    cluster.wait_healthy()

    old.wait()
    assert namespace.get("ConfigMap", "old")["data"]["connectString"] == address
    assert cluster.exec("zk-0", "oxkeeper", "shell", f"--connect={address}", "get", "/data").strip() == "kept"
    wait("the znode from after the restored point is back", lambda: new.events().count("Created") == 2)
    assert shell(cluster, "getAcl", "/new")["acl"] == NO_ADMIN
    assert journal.check("zk-0").lost == 0
