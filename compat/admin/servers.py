"""Starts servers with all that operators look at, and asks them."""

import urllib.error
import urllib.request

from compat.support import harness
from compat.support import rawclient as wire

PROMETHEUS = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"


def open_ports(server, prometheus=False):
    """Gives a server that is not started yet an AdminServer, and a metrics port if wanted."""
    server.settings |= {
        "admin.enableServer": "true",
        "admin.serverAddress": "127.0.0.1",
        "admin.serverPort": harness.free_port(),
        "admin.rateLimiterIntervalInMS": 0,
        "DigestAuthenticationProvider.superDigest": wire.SUPER_DIGEST,
    }
    if prometheus:
        server.settings |= {
            "metricsProvider.className": PROMETHEUS,
            "metricsProvider.httpHost": "127.0.0.1",
            "metricsProvider.httpPort": harness.free_port(),
        }
    return server


def single(kind, directory, **options):
    return open_ports(harness.standalone(kind, directory), **options).start().wait_serving()


def ensemble(kind, directory, observers=0, **options):
    group = harness.Ensemble([kind] * (3 + observers), directory)
    for server in group:
        open_ports(server, **options)
    for server in group.servers[3:]:
        server.role = "observer"
    return group.start()


def ask(server, path, data=None, port="admin.serverPort", **headers):
    """Status, headers and body of an answer."""
    url = f"http://127.0.0.1:{server.settings[port]}{path}"
    request = urllib.request.Request(url, data, {name.replace("_", "-"): text for name, text in headers.items()})
    try:
        with urllib.request.urlopen(request, timeout=60) as answer:
            return answer.status, answer.headers, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.headers, error.read()
