"""docs/lockdown.md, followed on two running ClickHouse servers."""

import contextlib
import itertools
from concurrent.futures import ThreadPoolExecutor

import pytest
from kazoo.security import make_digest_acl_credential

from compat.applications.lockdown import SUPER_SETTINGS, Lockdown
from compat.clickhouse.cluster import Cluster, table_path
from compat.clickhouse.server import VERSIONS
from compat.support.commands import oxkeeper

pytestmark = [
    pytest.mark.limit(600),
    pytest.mark.skipif(
        not VERSIONS["25.8"].exists(), reason="chDB is not installed; run `cargo xtask test clickhouse`"
    ),
]


@pytest.fixture
def cluster(tmp_path):
    """A cluster on an open ensemble, whose client ports also accept TLS."""
    for words in (["ca"], ["server", "localhost", "127.0.0.1"], ["client", "clickhouse"]):
        oxkeeper("certs", *words, "--dir", tmp_path).ok()
    cluster = Cluster("oxkeeper", "25.8", tmp_path)
    for member in cluster.ensemble:
        member.settings |= SUPER_SETTINGS | {
            "client.portUnification": "true",
            "ssl.keyStore.location": tmp_path / "localhost.pem",
            "ssl.trustStore.location": tmp_path / "ca.pem",
        }
    with cluster.running():
        yield cluster


def configure(server, text):
    (server.directory / "config.d").mkdir(exist_ok=True)
    (server.directory / "config.d/login.xml").write_text(f"<clickhouse>{text}</clickhouse>")


def insert(server, table, value):
    server.query(f"INSERT INTO {table} VALUES ({value}, 1)")


@contextlib.contextmanager
def inserting(cluster, table):
    """Inserts on both servers until the block ends, and then checks that each has all rows."""
    ending = False

    def run():
        for count, server in enumerate(itertools.cycle(cluster.servers), 1):
            insert(server, table, count)
            if ending:
                return count

    with ThreadPoolExecutor(1) as pool:
        rows = pool.submit(run)
        try:
            yield
        finally:
            ending = True
    assert cluster.totals(table) == [[rows.result()] * 2] * 2


def test_with_a_certificate_clickhouse_inherits(cluster, clients, tmp_path):
    guide = Lockdown(cluster.ensemble, clients, "/clickhouse", "x509:CN=clickhouse")
    nodes = "".join(
        f"<node><host>127.0.0.1</host><port>{member.client_port}</port><secure>1</secure></node>"
        for member in cluster.ensemble
    )
    login = f"""
        <zookeeper replace="replace">{nodes}</zookeeper>
        <openSSL><client>
          <certificateFile>{tmp_path}/clickhouse.pem</certificateFile>
          <privateKeyFile>{tmp_path}/clickhouse.pem</privateKeyFile>
          <caConfig>{tmp_path}/ca.pem</caConfig>
        </client></openSSL>"""
    with cluster.table("old"):
        assert guide.identities() == {"none"}
        for server in cluster.servers:
            # A reload is not enough, because it does not apply the section `openSSL`.
            configure(server, login)
            server.restart()
            cluster.wait_until_writable()
        with inserting(cluster, "old"):
            guide.protect()
            with cluster.table("protected"), inserting(cluster, "protected"):
                cluster.kill_leader()
        with cluster.table("after_election"), inserting(cluster, "after_election"):
            guide.verify()


def test_with_an_identity_clickhouse_sets_its_own_acl(cluster, clients):
    guide = Lockdown(cluster.ensemble, clients, "/clickhouse", "digest:clickhouse")

    def reload_with_login(server):
        configure(server, "<zookeeper><identity>clickhouse:secret</identity></zookeeper>")
        server.query("SYSTEM RELOAD CONFIG")
        cluster.wait_until_writable()

    with cluster.table("events"):
        reload_with_login(cluster.first)
        insert(cluster.first, "events", 1)
        # The replica without the identity cannot read the new entry of the replication log.
        stuck = "SELECT last_queue_update_exception LIKE '%Not authenticated%' FROM system.replicas"
        cluster.second.wait_for(stuck, [[1]])
        reload_with_login(cluster.second)
        assert cluster.totals("events") == [[1, 1]] * 2

        guide.protect(f"digest:{make_digest_acl_credential('clickhouse', 'secret')}")
        cluster.kill_leader()
        insert(cluster.second, "events", 2)
        assert cluster.totals("events") == [[2, 2]] * 2
        guide.verify()
        log = f"{table_path('events')}/log"
        acl, _ = guide.admin.get_acls(f"{log}/{max(guide.admin.get_children(log))}")
        assert [entry.id.scheme for entry in acl] == ["digest"]
