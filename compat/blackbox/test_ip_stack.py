"""`java.net.preferIPv4Stack` keeps every port on IPv4."""

import os
import socket

import pytest

from compat.support.harness import Ensemble, free_port, until

KEY = "java.net.preferIPv4Stack"


def is_open(host, port):
    try:
        socket.create_connection((host, port), 10).close()
    except OSError:
        return False
    return True


@pytest.mark.parametrize("source", ["command line", "JAVA_TOOL_OPTIONS", "zoo.cfg"])
def test_no_port_listens_on_ipv6(kind, tmp_path, source):
    if kind != "oxkeeper":
        pytest.skip("the settings of the HTTP ports and the key in zoo.cfg are Oxkeeper's")
    settings = {
        "quorumListenOnAllIPs": "true",
        "admin.enableServer": "true",
        "admin.serverAddress": "0.0.0.0",
        "metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        KEY: "true",
    }
    if source != "zoo.cfg":
        del settings[KEY]
    group, flag = Ensemble([kind] * 2, tmp_path, settings), f"-D{KEY}=true"
    http = ("admin.serverPort", "metricsProvider.httpPort")
    for server in group:
        server.settings.update({key: free_port() for key in (*http, "observerMasterPort")})
        server.jvm_flags = [flag] if source == "command line" else []
        server.write_config()
        server.config.write_text(server.config_text().replace(";127.0.0.1:", ";"))
        server.start(write_config=False, env=os.environ | ({source: flag} if source.isupper() else {}))
    leader, (follower,) = group.wait_serving().leader(), group.followers()
    ports = [leader.client_port, leader.election_port, leader.quorum_port, follower.settings["observerMasterPort"]]
    ports += [leader.settings[key] for key in http]
    until(lambda: all(is_open("127.0.0.1", port) for port in ports), 30, "all ports are open")
    assert [port for port in ports if is_open("::1", port)] == []
