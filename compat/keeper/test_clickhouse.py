"""ClickHouse's own client detects the extensions and uses them."""

import threading

import pytest

from compat.keeper import embedded
from compat.keeper.embedded import ClickHouse, QueryError
from compat.keeper.servers import EXTENSIONS, connect, standalone
from compat.support import harness
from compat.support.checks import PATIENT
from compat.support.servers import APACHE, LIMIT_S, leader_of, start_led_by_last

either_xid = pytest.mark.parametrize("options", [{}, {"use_xid_64": "true"}], ids=["xid-32", "xid-64"])

READ_FEATURES = {
    "FILTERED_LIST",
    "MULTI_READ",
    "MULTI_WATCHES",
    "PERSISTENT_WATCHES",
    "LIST_WITH_STAT_AND_DATA",
    "GET_CHILDREN_RECURSIVE",
    "MAX_REQUEST_SIZE",
}
WRITE_FEATURES = {"CHECK_NOT_EXISTS", "CREATE_IF_NOT_EXISTS", "CHECK_STAT", "TRY_REMOVE"}
CREATE = "CREATE TABLE map (key UInt64, value String) ENGINE = KeeperMap('/map') PRIMARY KEY key"
# ClickHouse sends one multiRead for each thread, so the number of requests would depend on the machine's cores.
SELECT = "SELECT key, value FROM map ORDER BY key SETTINGS max_threads = 2"
SUM = "SELECT count(), sum(length(value)) FROM map SETTINGS max_threads = 1"
#: The server settings that docs/clickhouse.md recommends.
RECOMMENDED = {"jute.maxbuffer": 16777216}


@pytest.fixture(params=embedded.ENGINES)
def engine(request):
    """The version of ClickHouse."""
    if not (embedded.ENGINES[request.param] / "installed.txt").exists():
        pytest.skip(f"chDB {request.param} is not installed; `cargo xtask test clickhouse` installs it")
    return request.param


def insert(first, count, value="toString(number)"):
    return f"INSERT INTO map SELECT number, {value} FROM numbers({first}, {count})"


def rows(count):
    return [[number, str(number)] for number in range(count)]


def insert_and_select(clickhouse, count=1000):
    """Writes this many rows and reads them, and returns the number of requests of each statement."""
    _, inserting = clickhouse.counted(insert(0, count))
    found, selecting = clickhouse.counted(SELECT)
    assert found == rows(count)
    return inserting, selecting


def assert_few(requests):
    assert all(0 < count <= 5 for count in requests), requests


@either_xid
@pytest.mark.parametrize("compression", ["false", "true"], ids=["plain", "falls-back-from-compression"])
def test_a_thousand_rows_take_at_most_five_requests(engine, tmp_path, options, compression, summary):
    server, options = standalone(tmp_path / "server"), {**options, "use_compression": compression}
    with ClickHouse(engine, tmp_path / "clickhouse", [server.client_port], options) as clickhouse:
        clickhouse.query(CREATE)
        assert clickhouse.features() == READ_FEATURES | WRITE_FEATURES
        assert_few(requests := insert_and_select(clickhouse))
        assert clickhouse.query("SELECT key FROM map WHERE key IN (7, 5000)") == [[7]]
        clickhouse.query("ALTER TABLE map DELETE WHERE key >= 10")
        assert clickhouse.query(SELECT) == rows(10)
        clickhouse.query("DROP TABLE map SYNC")
    summary(f"INSERT and SELECT of 1,000 rows take {requests} requests in {engine} with {options}")


def test_without_the_extensions_each_row_takes_a_request(engine, tmp_path):
    server = standalone(tmp_path / "server", {EXTENSIONS: "false"})
    with ClickHouse(engine, tmp_path / "clickhouse", [server.client_port]) as clickhouse:
        clickhouse.query(CREATE)
        assert insert_and_select(clickhouse) == (1001, 1001)
        assert clickhouse.features() == set()


def test_under_an_apache_leader_clickhouse_uses_only_the_reads(engine, tmp_path):
    group = start_led_by_last(harness.Ensemble(["oxkeeper", "oxkeeper", APACHE], tmp_path, PATIENT))
    with ClickHouse(engine, tmp_path / "clickhouse", [group[0].client_port]) as clickhouse:
        clickhouse.query(CREATE)
        assert clickhouse.features() == READ_FEATURES
        assert_few(insert_and_select(clickhouse))
        clickhouse.query("DROP TABLE map SYNC")


@pytest.mark.parametrize("recursive", [False, True], ids=["in-batches", "recursively"])
def test_a_replicated_table_is_created_and_dropped_with_the_extension_writes(engine, tmp_path, recursive):
    server = standalone(tmp_path / "server", {"oxkeeper.keeperRemoveRecursive": str(recursive).lower()})
    with ClickHouse(engine, tmp_path / "clickhouse", [server.client_port]) as clickhouse, connect(server) as client:
        clickhouse.query("CREATE TABLE t (n UInt64) ENGINE = ReplicatedMergeTree('/tables/1/t', 'a') ORDER BY n")
        assert client.has("/tables/1/t/replicas/a")
        clickhouse.query("DROP TABLE t SYNC")
        assert not client.has("/tables/1/t")
    assert (int(server.metrics()["zk_op_count_remove_recursive"]) > 0) == recursive


@either_xid
def test_a_client_of_a_follower_keeps_its_session_when_the_leader_is_killed(engine, tmp_path, options):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT).start(LIMIT_S)
    leader = leader_of(group)
    with ClickHouse(engine, tmp_path / "clickhouse", [group.followers()[0].client_port], options) as clickhouse:
        clickhouse.query(CREATE)
        # The stopped leader cannot commit the insert, so the kill comes before the insert ends.
        leader.pause()
        kill = threading.Timer(0.5, leader.kill)
        kill.start()
        try:
            assert_few(insert_and_select(clickhouse))
        finally:
            kill.join()
        assert clickhouse.event("ZooKeeperInit") == 1


@either_xid
def test_a_client_of_the_killed_leader_gets_the_extensions_from_another_member(engine, tmp_path, options):
    group = start_led_by_last(harness.Ensemble(["oxkeeper"] * 3, tmp_path, PATIENT))
    ports, options = [server.client_port for server in group[::-1]], {**options, "zookeeper_load_balancing": "in_order"}
    with ClickHouse(engine, tmp_path / "clickhouse", ports, options) as clickhouse:
        clickhouse.query(CREATE)
        clickhouse.query(insert(0, 500))
        group[2].kill()
        group.wait_serving(LIMIT_S)
        assert clickhouse.query(SELECT) == rows(500)
        assert clickhouse.event("ZooKeeperInit") > 1
        assert clickhouse.features() == READ_FEATURES | WRITE_FEATURES
        assert_few(insert_and_select(clickhouse))


@pytest.mark.limit(280)
def test_a_hundred_thousand_rows_are_read_with_the_default_settings(engine, tmp_path):
    server = standalone(tmp_path / "server")
    with ClickHouse(engine, tmp_path / "clickhouse", [server.client_port]) as clickhouse:
        clickhouse.query(CREATE)
        assert_few(insert_and_select(clickhouse, 10_000))
        for first in range(10_000, 100_000, 10_000):
            clickhouse.query(insert(first, 10_000))
        assert clickhouse.query(SELECT) == rows(100_000)
        assert clickhouse.query(SUM)[0][0] == 100_000
        assert clickhouse.event("ZooKeeperInit") == 1


@either_xid
def test_an_insert_above_max_buffer_writes_nothing_and_ends_the_session(engine, tmp_path, options):
    server = standalone(tmp_path / "server")
    with ClickHouse(engine, tmp_path / "clickhouse", [server.client_port], options) as clickhouse:
        clickhouse.query(CREATE)
        clickhouse.query(insert(0, 10))
        clickhouse.query("SET insert_keeper_max_retries = 0")
        with pytest.raises(QueryError, match=r"Connection loss|Session expired"):
            clickhouse.query(insert(0, 200, "repeat('x', 10000)"))
        assert clickhouse.query(SELECT) == rows(10)
        assert clickhouse.event("ZooKeeperInit") > 1


@pytest.mark.limit(280)
def test_the_recommended_settings_allow_many_rows_and_large_values(engine, tmp_path):
    server = standalone(tmp_path / "server", RECOMMENDED)
    with ClickHouse(engine, tmp_path / "clickhouse", [server.client_port]) as clickhouse:
        clickhouse.query(CREATE)
        assert_few(insert_and_select(clickhouse, 100_000))
        for first in range(0, 8000, 1000):
            clickhouse.query(insert(first, 1000, "repeat('x', 10000)"))
        [[count, size]] = clickhouse.query(f"{SUM}, max_block_size = 100000")
        assert count == 100_000 and size > 80_000_000
