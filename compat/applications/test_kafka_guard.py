"""Kafka keeps working beside a leak, also one below its own chroot."""

import pytest

from compat.applications.conftest import SETTINGS
from compat.applications.steps import STEP_LIMIT_S, wait_for_writes
from compat.hostile import leaks, limited
from compat.migration.applications.kafka import Kafka
from compat.support import harness, memory_limit

pytestmark = pytest.mark.limit(1200)


@pytest.fixture
def group(tmp_path):
    if not memory_limit.own_cgroup():
        pytest.skip(memory_limit.NEEDS_CGROUP)
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path, SETTINGS)
    with limited.small_memory(group):
        yield group.start()


def test_kafka_works_beside_a_leak(launch, group, summary):
    kafka = launch(Kafka)
    kafka.create("stage-first")
    with leaks.Leak(group, leaks.values) as other:
        other.wait_until_refused()
        kafka.create("stage-beside-the-leak")
        kafka.end_controller(9)
        wait_for_writes(kafka.load)
        finding = limited.memory_finding(group)
        assert other.root in finding and "/kafka" not in finding

    with leaks.Leak(group, leaks.values, "/kafka/leak") as own:
        own.wait_until_refused(100)
        answers = [kafka.load.ask(f"attempt beside-{number}").strip() for number in range(10)]
        assert set(answers) == {"created"}
        wait_for_writes(kafka.load)
        old = kafka.controller()
        old.end()
        harness.until(lambda: kafka.controller() not in (None, old), STEP_LIMIT_S, "the other broker is the controller")
        wait_for_writes(kafka.load)

    for leak in (own, other):
        limited.prune(group, leak.root)
    limited.wait_until_lifted(group)
    old.start()
    kafka.wait_registered(old)
    harness.until(kafka.in_sync, STEP_LIMIT_S, "all replicas are in sync")
    kafka.create("stage-afterwards")
    wait_for_writes(kafka.load)
    figures, problems = kafka.end()
    assert problems == []
    summary(f"Kafka beside a leak: {figures}")
