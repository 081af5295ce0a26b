"""Each step must give its expected result on Apache ZooKeeper and on Oxkeeper. Only one cluster runs at a time."""

import itertools

import pytest

from compat.backup import s3
from compat.clickhouse import edges, replication
from compat.clickhouse.cluster import Cluster
from compat.clickhouse.server import VERSIONS
from compat.support import harness
from compat.support.servers import APACHE

pytestmark = pytest.mark.limit(600)


def both_have(values):
    """The totals of two replicas that have these values."""
    return [[len(values), sum(values)]] * 2


INSERTED = both_have(range(10 * replication.BLOCKS))
#: The results on both kinds of server. The large steps come last, because they slow down each later restart.
EXPECTED = {
    replication.replicated_inserts: {"totals": INSERTED, "after a duplicate": INSERTED, "znodes left": False},
    replication.quorum_inserts: {"totals": INSERTED, "with one replica": "TOO_FEW_LIVE_REPLICAS"},
    replication.mutations: {"totals": both_have(range(100, 105))},
    replication.on_cluster: {"statuses": [0] * 6, "totals": both_have([7, 7]), "exists": [[[0]]] * 2},
    replication.replicated_database: {
        "tables": [[["orders"]]] * 2,
        "totals": both_have(range(10)),
        "znodes left": False,
    },
    replication.refreshable_view: {"totals": both_have(range(20))},
    edges.read_only_root: {"totals": both_have(range(10)), "outside": "KEEPER_EXCEPTION"},
    edges.java_multi_read: {"results": ["error -101", "data shared"]},
    edges.alters_of_a_wide_table: {"added": [[[30]]] * 2, "totals": both_have(range(70))},
    edges.dropped_s3_queue: {"tracked": 36_000, "znodes left": False},
    edges.long_queue: {"entries": 70_000, "insert error": None, "znodes left": False},
    edges.large_keeper_map: {"totals": [[10_000, 70_000_000]], "znodes left": False},
}
#: Version 24.8 drops an S3Queue table with one ordinary delete, which fails with NotEmpty on every server.
BY_VERSION = {("24.8", edges.dropped_s3_queue): {"znodes left": True}}


@pytest.fixture(autouse=True)
def _end_servers():
    """Replaces the common fixture, because members that a test restarts must outlive it."""


@pytest.fixture(scope="module", params=list(itertools.product(VERSIONS, [APACHE, "oxkeeper"])), ids="-on-".join)
def cluster(request, tmp_path_factory):
    version, kind = request.param
    if not (VERSIONS[version] / "installed.txt").exists():
        pytest.skip(f"ClickHouse {version} is not installed; `cargo xtask test clickhouse` installs it")
    with harness.borrowed_ports():
        cluster = Cluster(kind, version, tmp_path_factory.mktemp(f"{version}-on-{kind}-"))
        with cluster.running():
            yield cluster


def on_oxkeeper(cluster):
    return cluster.ensemble[0].kind == "oxkeeper"


def test_clickhouse_detects_the_extensions_only_on_oxkeeper(cluster):
    detected = "SELECT toString(enabled_feature_flags) LIKE '%MULTI_READ%' FROM system.zookeeper_connection"
    assert cluster.on_both(detected) == [[[on_oxkeeper(cluster)]]] * 2


def test_a_changed_named_collection_reaches_the_other_server(cluster):
    assert edges.named_collection(cluster) == {"after ALTER": [["new" if on_oxkeeper(cluster) else "old"]]}


def test_a_view_in_a_replicated_database_needs_the_extensions(cluster):
    expected = {"totals": both_have(range(20))} if on_oxkeeper(cluster) else {"refused": "NOT_IMPLEMENTED"}
    if cluster.first.version == "24.8":
        expected = {"refused": "INCORRECT_QUERY"}  # This version has no such views.
    assert replication.coordinated_view(cluster) == expected


def test_s3_queue_delivers_an_object(cluster):
    if reason := s3.unavailable():
        pytest.skip(reason)
    # Version 24.8.4 sends a request that Apache ZooKeeper answers with a marshalling error.
    works = on_oxkeeper(cluster) or cluster.first.version != "24.8"
    assert edges.read_s3_queue(cluster) == ({"rows": [[1], [2], [3]]} if works else {"refused": "KEEPER_EXCEPTION"})


@pytest.mark.parametrize("step", EXPECTED, ids=lambda step: step.__name__)
def test_same_result(cluster, step):
    if step is edges.dropped_s3_queue and (reason := s3.unavailable()):
        pytest.skip(reason)
    assert step(cluster) == EXPECTED[step] | BY_VERSION.get((cluster.first.version, step), {})
