"""The previous release can lead and follow members that serve ClickHouse Keeper's extensions."""

from compat.keeper import workload
from compat.keeper.servers import EXTENSIONS, connect
from compat.keeper.takeover import check_the_writes_follow_the_leader
from compat.support.checks import PATIENT
from compat.support.harness import PREVIOUS, Ensemble
from compat.support.servers import start_led_by_last


def test_a_leader_of_the_previous_release_takes_the_writes_away(tmp_path):
    check_the_writes_follow_the_leader(tmp_path, PREVIOUS, {EXTENSIONS: "false"})


def test_the_previous_release_follows_extension_writes(tmp_path):
    group = start_led_by_last(Ensemble([PREVIOUS, "oxkeeper", "oxkeeper"], tmp_path, PATIENT))
    model = workload.Model("/app", seed=4)
    with connect(group[1]) as client:
        client.create("/app")
        workload.send_and_check(client, model.steps(2000))
    with connect(group[0], detect=False) as client:
        model.check_tree(client)
    assert group[0].metrics()["zk_digest_mismatches_count"] == "0"


def test_a_client_of_the_previous_release_gets_the_results_of_writes_without_effect(tmp_path):
    group = start_led_by_last(Ensemble([PREVIOUS, "oxkeeper", "oxkeeper"], tmp_path, PATIENT))
    model = workload.Model("/app", seed=5)
    with connect(group[0]) as client:
        client.create("/app")
        workload.send_and_check(client, model.steps(1000))
        model.check_tree(client)
