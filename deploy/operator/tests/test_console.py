"""The web console, as the operator and the server's chart deploy it."""

import json
import re
import ssl

import pytest

from deploy.operator.harness import Cluster, Journal, holds, is_ready, merged, say, wait
from deploy.operator.harness.browser import browse
from deploy.operator.harness.certificates import CA, host_names, issue
from deploy.operator.harness.cluster import small_spec
from deploy.operator.harness.faults import held_down
from deploy.operator.harness.operator import CHART

NAME = "zk-console"
#: Overview says this even if it also has a finding, such as the slow disk of an overloaded machine.
ALL_SERVE = "3 of 3 participants serve"


@pytest.fixture(params=["operator", "chart"])
def deploy(request, namespace):
    """A function that creates or changes the ensemble `zk`, which has a super user, and waits until it is ready."""
    cluster = Cluster(namespace)

    def with_operator(**spec):
        cluster.create(**spec)
        cluster.wait_healthy()

    def with_chart(**values):
        values = merged(small_spec(), values) | {"scaling": {"enabled": True, "passwordSecret": "zk-super"}}
        words = ["upgrade", "--install", "zk", str(CHART.with_name("oxkeeper")), "--values=-", "--wait"]
        namespace.helm(*words, stdin=json.dumps(values))

    if request.param == "operator":
        request.getfixturevalue("operator")
        return with_operator
    namespace.secret("zk-super", {"password": "only for this test"})
    return with_chart


def pods(namespace):
    return namespace.items("Pod", "oxkeeper.internal/console=zk")


def wait_ready(namespace):
    return wait("the console is ready", lambda: [name for name, pod in pods(namespace).items() if is_ready(pod)])[0]


def objects(namespace):
    return {kind for kind in ("Deployment", "Service", "NetworkPolicy") if namespace.find(kind, NAME)}


def wait_text(browser, page, text):
    try:
        wait(f"the page /{page} shows {text}", lambda: text in browser.text(page), 90)
    except AssertionError:
        say(" ".join(browser.text(page).split()))
        raise


def lose_the_quorum(cluster, browser):
    """Checks that the login outlasts an outage, which means that the console has not restarted."""
    with held_down(cluster, "zk-1"), held_down(cluster, "zk-2"):
        wait_text(browser, "", "waiting for a quorum")
        holds("the console is ready", lambda: any(map(is_ready, pods(cluster.namespace).values())), 40)
        assert "Server 2 stopped answering" in browser.text("timeline")
    wait_text(browser, "", ALL_SERVE)


@pytest.mark.restricted
def test_the_link_in_the_log_signs_in_and_no_member_restarts(namespace, deploy):
    deploy()
    cluster = Cluster(namespace)
    before, journal = cluster.processes(), Journal(namespace).start()

    deploy(console={"enabled": True})
    pod = wait_ready(namespace)
    assert objects(namespace) == {"Deployment", "NetworkPolicy"}
    url, link = wait("the log has a link", lambda: re.findall(r"(http://\S+)/(login\S+)", namespace.logs(pod)))[-1]
    with browse(namespace, f"deployment/{NAME}", 8181, url) as browser:
        assert browser.sign_in(link)
        wait_text(browser, "", ALL_SERVE)
        wait_text(browser, "load", journal.path)

    deploy(console={"enabled": False})
    wait("the console is gone", lambda: not objects(namespace) and not pods(namespace))
    assert journal.finish().expired_sessions == 0
    assert cluster.processes() == before


@pytest.mark.restricted
def test_a_user_signs_in_to_watch_a_tls_ensemble_lose_its_quorum(namespace, deploy):
    tls = {"mode": "only", "secret": "zk-tls"}
    namespace.secret("zk-tls", issue(host_names(namespace)))
    deploy(tls=tls)
    cluster = Cluster(namespace)
    line = cluster.exec("zk-0", "oxkeeper", "console", "user", "ana", "--role=admin", stdin="only for this test\n")
    namespace.secret("users", {"users": line})
    namespace.secret("https", issue(["zk.example.com"]))
    url = "https://zk.example.com/zk"
    deploy(tls=tls, console={"enabled": True, "url": url, "usersSecret": "users", "tlsSecret": "https"})
    wait_ready(namespace)

    trust = ssl.create_default_context(cadata=CA.cert_pem.bytes().decode())
    with browse(namespace, f"service/{NAME}", 443, url, trust) as browser:
        assert not browser.sign_in(user="ana", password="wrong")
        assert browser.sign_in(user="ana", password="only for this test")
        wait_text(browser, "", ALL_SERVE)
        with Journal(namespace, tls_secret="zk-tls") as journal:
            wait_text(browser, "load", journal.path)
            wait_text(browser, "data?path=/", journal.pod)
        lose_the_quorum(cluster, browser)

    deploy(tls=tls, console={"enabled": False})
    wait("the console is gone", lambda: not objects(namespace) and not pods(namespace))


def test_missing_permissions_are_reported_only_where_they_affect_a_console(namespace, operator):
    def allow(*verbs):
        for name, role in namespace.items("Role").items():
            for rule in role["rules"]:
                if rule["resources"] == ["deployments"]:
                    rule["verbs"] = verbs
            namespace.patch("Role", name, {"rules": role["rules"]})

    def wait_event(text):
        wait(f"an event says {text}", lambda: any(text in one["message"] for one in cluster.events("ConsoleFailed")))

    # A rule needs a verb, and the operator never uses this one.
    allow("watch")
    cluster = Cluster(namespace).create(replicas=1)
    cluster.wait_healthy()
    assert not cluster.events("ConsoleFailed")

    cluster.patch(console={"enabled": True})
    wait_event(f"Cannot read the Deployment {NAME}")
    cluster.wait_healthy()

    allow("get", "create", "patch")
    wait_ready(namespace)
    cluster.patch(console={"enabled": False})
    wait_event(f"Cannot delete the Deployment {NAME}")
