"""Two HBase masters and two region servers, with a client that writes rows throughout."""

from compat.applications.steps import STEP_LIMIT_S, assert_listens_on_loopback, kill_leader, wait_for_writes
from compat.migration.applications.hbase import HBase
from compat.migration.applications.migration import unlike
from compat.support.harness import until


def test_no_row_is_lost_when_the_leader_the_master_and_a_region_server_are_killed(launch, group, summary):
    hbase = launch(HBase)
    hbase.load.ask("table first")
    wait_for_writes(hbase.load)
    assert_listens_on_loopback(hbase.processes)

    kill_leader(group, hbase.load, "table after-election")
    assert hbase.sessions() == set(hbase.registered.values())

    hbase.kill(hbase.master)
    backup_session = hbase.registered[hbase.backup_master]
    until(lambda: hbase.owner("master") == backup_session, STEP_LIMIT_S, "the backup master takes over")
    hbase.load.ask("table after-failover")
    wait_for_writes(hbase.load)

    # Clients find hbase:meta through a znode, so the loss of its server depends most on the ensemble.
    (killed,) = hbase.servers_of("hbase:meta")
    assert killed in hbase.servers_of("first")
    hbase.kill(killed)
    wait_for_writes(hbase.load)
    assert hbase.servers_of("hbase:meta") == hbase.servers_of("first") == set(hbase.region_servers) - {killed}

    figures, problems = hbase.end()
    assert problems == []
    assert unlike(group) == []
    summary(f"HBase: {figures}")
