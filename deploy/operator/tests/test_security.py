"""TLS, SASL, certificates, restricted pods, the objects of other operators, and deletion protection."""

import json
import re

import pytest
import trustme

from deploy.operator.harness import ApiError, Cluster, Journal, Outages, holds, wait
from deploy.operator.harness.certificates import host_names, issue

JAAS = """
QuorumServer { org.apache.zookeeper.server.auth.DigestLoginModule required user_member="secret"; };
QuorumLearner { org.apache.zookeeper.server.auth.DigestLoginModule required username="member" password="secret"; };
"""
TLS_ONLY = {"mode": "only", "secret": "zk-tls"}
#: The limit for the three rollouts between plaintext and TLS only.
STEPS_LIMIT_S = 900
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


def secure_journal(namespace):
    namespace.secret("client", issue(["client"]))
    return Journal(namespace, tls_secret="client")


def modes(cluster, flag="--tls", default="plain"):
    """The values that a flag has in the pods."""
    commands = [pod["spec"]["containers"][0]["command"] for pod in cluster.pods().values()]
    return {dict(word.split("=", 1) for word in command if "=" in word).get(flag, default) for command in commands}


def metric(cluster, name):
    """The value of a metric in each server, with TLS on the metrics port."""
    namespace = cluster.namespace
    paths = [namespace.path("Pod", f"https:{pod}:7000/proxy/metrics") for pod in cluster.pods()]
    return [float(re.search(rf"^{name} (.*)", namespace.api.text("GET", path), re.M)[1]) for path in paths]


def replace_certificate(cluster, files):
    cluster.namespace.secret("zk-tls", files)
    # Any change of a pod makes the kubelet refresh its volumes, which otherwise takes a minute or two.
    for pod in cluster.pods():
        cluster.namespace.patch("Pod", pod, {"metadata": {"annotations": {"test": files["tls.crt"]}}})


@pytest.fixture
def define(api):
    """Defines a kind of another project, without a schema or a controller."""
    groups = {group["name"] for group in api.request("GET", "/apis")["groups"]}
    if groups & {"cert-manager.io", "monitoring.coreos.com"}:
        pytest.skip("needs a cluster without cert-manager and the Prometheus operator")
    created = []

    def define(group, kind):
        names = {"kind": kind, "plural": f"{kind.lower()}s"}
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        version = {"name": "v1", "served": True, "storage": True, "schema": schema}
        spec = {"group": group, "names": names, "scope": "Namespaced", "versions": [version]}
        name = f"{names['plural']}.{group}"
        api.request("POST", DEFINITIONS, {"metadata": {"name": name}, "spec": spec})
        created.append(name)

    yield define
    for name in created:
        api.request("DELETE", f"{DEFINITIONS}/{name}")


@pytest.mark.limit(3600)
def test_one_edit_turns_tls_and_sasl_on_and_another_turns_them_off(namespace, cluster, journal):
    namespace.secret("zk-tls", issue(host_names(namespace)))
    namespace.secret("zk-jaas", {"jaas.conf": JAAS})
    # The writes move from one journal to the next while the servers accept both kinds of client.
    with Outages(cluster) as outages:
        cluster.patch(tls=TLS_ONLY, sasl={"jaasSecret": "zk-jaas", "quorum": "required"})
        wait("all pods accept TLS", lambda: "plain" not in modes(cluster))
        secure = secure_journal(namespace).start()
        assert journal.finish().expired_sessions == 0
        cluster.wait_healthy(STEPS_LIMIT_S)
    assert (outages.most_down, len(outages.deleted)) == (1, 9)
    assert (modes(cluster), modes(cluster, "--quorum_sasl")) == ({"only"}, {"required"})
    assert not any("Mode" in cluster.ask(pod, "srvr") for pod in cluster.pods())

    for replicas in (4, 3):
        cluster.patch(replicas=replicas)
        cluster.wait_healthy()
        assert metric(cluster, "quorum_size") == [replicas] * replicas

    with Outages(cluster) as outages:
        cluster.patch(tls={"mode": "plain"}, sasl={"quorum": "disabled"})
        wait("all pods accept plaintext", lambda: "only" not in modes(cluster))
        plain = Journal(namespace).start()
        assert secure.finish().expired_sessions == 0
        cluster.wait_healthy(STEPS_LIMIT_S)
    assert (outages.most_down, len(outages.deleted)) == (1, 9)
    assert (modes(cluster), modes(cluster, "--quorum_sasl", "disabled")) == ({"plain"}, {"disabled"})
    assert plain.finish().expired_sessions == 0
    assert journal.check("zk-0").lost == secure.check("zk-0").lost == 0


def test_tls_is_not_turned_on_with_an_unusable_certificate(namespace, cluster, journal):
    before, names = cluster.processes(), host_names(namespace)
    cluster.patch(tls=TLS_ONLY)
    cluster.wait_condition("CertificateValid", "False", "SecretUnusable", "zk-tls does not exist")
    for reason, files in [
        ("Expired", issue(names, days_left=-1)),
        ("SecretUnusable", issue(names) | {"tls.key": issue(names)["tls.key"]}),
        ("WrongNames", issue(["zk-cs"])),
        ("NotTrusted", issue(names) | {"ca.crt": trustme.CA().cert_pem.bytes().decode()}),
    ]:
        namespace.secret("zk-tls", files)
        cluster.wait_condition("CertificateValid", "False", reason)
    cluster.wait_condition("UpToDate", "False", "WaitingForCertificate")
    assert cluster.status()["health"] == "Degraded"
    assert modes(cluster) == {"plain"}

    cluster.patch(tls=None)
    cluster.wait_healthy()
    assert cluster.processes() == before


def test_a_renewed_or_broken_certificate_restarts_no_pod(namespace, operator):
    names = host_names(namespace)
    namespace.secret("zk-tls", issue(names, days_left=2))
    cluster = Cluster(namespace).create(tls=TLS_ONLY)
    cluster.wait_condition("UpToDate", "True")
    cluster.wait_condition("CertificateValid", "False", "ExpiresSoon")
    before = cluster.processes()
    with secure_journal(namespace) as journal:
        replace_certificate(cluster, issue(names) | {"tls.crt": "not a certificate"})
        cluster.wait_condition("CertificateValid", "False", "SecretUnusable", "tls.crt")
        wait("all servers refuse the files", lambda: all(metric(cluster, "tls_files_refused")))
        assert cluster.condition("Available")["status"] != "False"
        assert journal.check().lost == 0

        replace_certificate(cluster, issue(names, days_left=80))
        wait("all servers have the new one", lambda: min(metric(cluster, "tls_certificate_seconds_left")) > 79 * 86400)
        cluster.wait_healthy()
        assert journal.finish().expired_sessions == 0
    assert cluster.processes() == before


def test_a_rollout_stops_no_pod_while_the_certificate_is_unusable(namespace, operator):
    names = host_names(namespace)
    namespace.secret("zk-tls", issue(names))
    cluster = Cluster(namespace).create(tls={"mode": "both", "secret": "zk-tls"})
    cluster.wait_healthy()
    before = cluster.processes()
    with secure_journal(namespace):
        # The running servers keep their files, but a new pod could not start.
        namespace.delete("Secret", "zk-tls")
        restart = cluster.task(restart={})
        holds("no pod is replaced", lambda: cluster.processes() == before)
        cluster.wait_condition("UpToDate", "False", "WaitingForCertificate")

        namespace.secret("zk-tls", issue(names))
        restart.wait()


def test_the_certificate_and_the_monitors_appear_once_their_kinds_exist(namespace, define, operator):
    on, off = {"enabled": True}, {"enabled": False}
    cluster = Cluster(namespace).create(replicas=1, tls={"mode": "only", "issuerRef": {"name": "internal"}})
    cluster.wait_condition("UpToDate", "False", text="kind Certificate")
    define("cert-manager.io", "Certificate")
    request = wait("the Certificate exists", lambda: namespace.find("Certificate", "zk"))["spec"]
    assert request["issuerRef"]["name"] == "internal"
    namespace.secret(request["secretName"], issue(request["dnsNames"]))
    cluster.wait_healthy()
    before = cluster.processes()

    with secure_journal(namespace):
        cluster.patch(podMonitor=on, prometheusRule=on, dashboard=on)
        cluster.wait_condition("UpToDate", "False", text="kind PodMonitor")
        assert cluster.condition("Available")["status"] == "True"
        kinds = ["PodMonitor", "ServiceMonitor", "PrometheusRule"]
        for kind in kinds:
            define("monitoring.coreos.com", kind)
        cluster.wait_healthy()
        assert [kind for kind in kinds if namespace.find(kind, "zk")] == ["PodMonitor", "PrometheusRule"]
        assert json.loads(namespace.get("ConfigMap", "zk-dashboard")["data"]["zk.json"])["panels"]

        cluster.patch(podMonitor=off, prometheusRule=off, dashboard=off, serviceMonitor=on)
        cluster.wait_healthy()
        assert [kind for kind in kinds if namespace.find(kind, "zk")] == ["ServiceMonitor"]
        assert not namespace.find("ConfigMap", "zk-dashboard")
    assert cluster.processes() == before


@pytest.mark.restricted
@pytest.mark.spec(
    server={
        "config": {"quorumListenOnAllIPs": "true", "clientPortListenBacklog": "1234"},
        "extraFlags": ["--whitelist=*"],
    },
    podTemplate={
        "metadata": {"labels": {"team": "search"}},
        "spec": {"containers": [{"name": "kubernetes-zookeeper", "env": [{"name": "TZ", "value": "UTC"}]}]},
    },
)
def test_restricted_pods_get_the_template_and_the_settings(cluster, journal):
    for name, pod in cluster.pods().items():
        (container,) = pod["spec"]["containers"]
        assert pod["metadata"]["labels"]["team"] == "search"
        assert {"TZ", "OXKEEPER_MEMBERS_FILE"} <= {variable["name"] for variable in container["env"]}
        assert "\nquorumListenOnAllIPs=true\n" in cluster.namespace.logs(name)
        assert "clientPortListenBacklog=1234" in cluster.ask(name, "conf")


@pytest.mark.restricted
def test_a_template_that_pod_security_refuses_stops_one_pod_until_it_is_reverted(cluster, journal):
    with Outages(cluster) as outages:
        cluster.patch(podTemplate={"spec": {"securityContext": {"runAsNonRoot": False}}})
        wait("a pod is missing", lambda: len(cluster.pods()) == 2)
        cluster.wait_condition("UpToDate", "False", text="kubectl describe statefulset")
        journal.wait_writing()
        cluster.patch(podTemplate=None)
        cluster.wait_healthy()
    assert (outages.most_down, len(outages.deleted)) == (1, 1)


@pytest.mark.values(deletionProtection={"enabled": True})
@pytest.mark.spec(replicas=1)
def test_deletion_protection_needs_an_annotation_and_lets_a_namespace_go(namespace, cluster, journal):
    with pytest.raises(ApiError, match="kubectl annotate") as refusal:
        cluster.delete()
    assert journal.finish().expired_sessions == 0

    namespace.kubectl(*str(refusal.value).split("run: kubectl ")[1].split())
    cluster.delete()

    cluster.create(replicas=1, paused=True)
    # Helm's record of the release ends with the namespace, so Helm cannot remove the policy afterward.
    try:
        namespace.remove()
        wait("the namespace is gone", lambda: not namespace.exists())
    finally:
        kinds = "validatingadmissionpolicy,validatingadmissionpolicybinding"
        namespace.kubectl("delete", kinds, f"oxkeeper-operator.{namespace.name}")
