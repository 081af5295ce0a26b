"""Two Kafka brokers in ZooKeeper mode, with a producer and a consumer that run throughout."""

from compat.applications.steps import STEP_LIMIT_S, assert_listens_on_loopback, kill_leader, wait_for_writes
from compat.migration.applications.kafka import Kafka
from compat.migration.applications.migration import unlike
from compat.support.harness import until


def partition_leaders(kafka, topic):
    partitions = kafka.read(f"brokers/topics/{topic}")[0]["partitions"]
    return {kafka.read(f"brokers/topics/{topic}/partitions/{number}/state")[0]["leader"] for number in partitions}


def test_no_message_is_lost_when_the_leader_and_the_controller_are_killed(launch, group, summary):
    kafka = launch(Kafka)
    kafka.create("stage-first")
    wait_for_writes(kafka.load)
    assert_listens_on_loopback(kafka.processes)
    controller = kafka.controller()
    (survivor,) = set(kafka.brokers) - {controller}

    kill_leader(group, kafka.load, "topic stage-after-election")
    assert {broker: kafka.session(broker) for broker in kafka.brokers} == kafka.registered
    assert kafka.controller() is controller

    until(kafka.in_sync, STEP_LIMIT_S, "all replicas are in sync")
    assert controller.number in partition_leaders(kafka, "stage-first")
    controller.end()
    until(lambda: kafka.controller() is survivor, STEP_LIMIT_S, "the other broker is the controller")
    until(lambda: partition_leaders(kafka, "stage-first") == {survivor.number}, STEP_LIMIT_S, "the partitions move")
    wait_for_writes(kafka.load)

    controller.start()
    kafka.wait_registered(controller)
    until(kafka.in_sync, STEP_LIMIT_S, "the restarted broker catches up")
    kafka.create("stage-after-failover")
    wait_for_writes(kafka.load)

    kafka.check_sessions()
    figures, problems = kafka.end()
    assert problems == []
    assert figures["sent"] == figures["acknowledged"] == figures["received"]
    assert unlike(group) == []
    summary(f"Kafka: {figures}")
