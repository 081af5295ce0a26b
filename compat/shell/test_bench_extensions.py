"""`oxkeeper bench` compares ClickHouse Keeper's extensions with standard requests, and cleans up."""

import json
import subprocess

import pytest

from compat.support import harness


def bench(shell, workload, *flags):
    words = ["bench", "-c", shell.address, "-w", workload, "--znodes", "20", "--warmup", "0s", "-d", "1ms", *flags]
    return subprocess.run(
        [str(harness.binary()), *words],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
        env=shell.environment(),
    )


@pytest.mark.parametrize("workload", ["list-with-data", "remove-recursive"])
def test_both_ways_are_measured(own, workload):
    done = bench(own, workload, "-o", "json")
    assert done.returncode == 0, done
    result = json.loads(done.stdout)
    assert (result["workload"], result["znodes"]) == (workload, 20) and result["rounds"] >= 5
    for medians in (result["raw_frames"], result["client_library"]):
        assert medians["ratio"] == pytest.approx(medians["standard_ms"] / medians["extension_ms"])
    assert own.ok("ls", "/") == "zookeeper\n"


def test_an_unexpected_child_fails_the_run(own):
    own.ok("create", "-p", "/used/bench-data/other")
    done = bench(own, "list-with-data", "--root", "/used")
    assert done.returncode == 1 and "1 unexpected children" in done.stderr, done


def test_a_server_without_the_extensions_is_reported(own):
    own.ok("create", "/keeper")
    done = bench(own, "remove-recursive")
    assert done.returncode == 1 and "does not offer" in done.stderr, done
    assert own.ok("ls", "/") == "keeper\nzookeeper\n"
