"""Measures the requests that the console sends to the servers, and the throughput that it costs them."""

import contextlib
import math
import statistics
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from compat.console.bench.servers import ask, checked, running
from compat.console.bench.tab import kept_open
from compat.console.processes import Console
from compat.support import harness, measure, report

CONTROL, SAMPLING = "no console", "no console, `hot_paths` all the time"
PAGES = {"Overview is open": "", "Load is open": "load"}
_LOAD = ["--connections", 12, "--outstanding", 32, "--root", "/bench", "--keep"]
#: The console asks for the settings and the events when it starts.
_SETTLE_S = 1


def requests(directory: Path, seconds: float) -> None:
    # Without AdminServers, every request of the console goes to a client port, which counts it.
    with running(directory / "requests", **{"admin.enableServer": "false"}) as ensemble:

        def received() -> int:
            return sum(int(server.metrics()["zk_packets_received"]) for server in ensemble)

        def rate() -> str:
            time.sleep(_SETTLE_S)
            before = received()
            time.sleep(seconds)
            return f"{(received() - before) / seconds:.1f}"

        rows = [["no console, only this measurement", rate()]]
        with Console(ensemble, directory / "console.log") as console:
            for browsers in (1, 20):
                with kept_open(console, "", browsers):
                    rows.append([f"browsers on Overview: {browsers}", rate()])
    report.table(f"The requests that three servers receive, over {seconds:g} s.", ["", "per second"], rows)


@contextlib.contextmanager
def _observed(ensemble: harness.Ensemble, case: str, seconds: int, log: Path) -> Iterator[None]:
    if case in PAGES:
        with Console(ensemble, log) as console, kept_open(console, PAGES[case]):
            yield
    elif case == SAMPLING:
        with ThreadPoolExecutor() as pool:
            answers = pool.map(lambda server: ask(server, f"hot_paths?seconds={seconds + 1}"), ensemble)
            yield
            assert all(checked(answer)["requests"] for answer in answers)
    else:
        yield


def _change(values: list[float], controls: list[float]) -> str:
    """The geometric mean of the changes within each round, and two standard errors of it."""
    logs = [math.log(value / control) for value, control in zip(values, controls, strict=True)]
    error = f" ± {2 * statistics.stdev(logs) / math.sqrt(len(logs)):.1%}" if len(logs) > 1 else ""
    return f"{math.expm1(statistics.fmean(logs)):+.1%}{error}"


def throughput(directory: Path, workload: str, seconds: int, rounds: int) -> None:
    cases = [CONTROL, *PAGES, SAMPLING]
    rates, costs_us = defaultdict(list), defaultdict(list)
    with running(directory / workload) as ensemble:

        def cpu_s() -> float:
            return sum(measure.cpu_seconds(server.process.pid) for server in ensemble)

        measure.bench(ensemble.hosts, 1, "--workload", workload, *_LOAD)
        for number in range(rounds):
            # The order rotates, so that no case always follows the same one.
            for case in cases[number % len(cases) :] + cases[: number % len(cases)]:
                with _observed(ensemble, case, seconds, directory / "console.log"):
                    before_s = cpu_s()
                    result = measure.bench(ensemble.hosts, seconds, "--workload", workload, *_LOAD)
                    costs_us[case].append((cpu_s() - before_s) * 1e6 / result["operations"])
                assert not result["errors"], result
                rates[case].append(result["throughput"])

    def cells(values: dict[str, list[float]], case: str, form: str) -> list[str]:
        return [report.spread(values[case], form), "" if case == CONTROL else _change(values[case], values[CONTROL])]

    report.table(
        f"`oxkeeper bench --workload {workload}` at saturation, in {rounds} interleaved rounds of {seconds} s. The "
        "figures are medians and ranges. A change is the mean over the rounds, with two standard errors. The target is "
        "that sampling costs under 3% of the throughput.",
        ["", "requests per second", "change", "the servers' CPU time per request, in µs", "change"],
        [[case, *cells(rates, case, ",.0f"), *cells(costs_us, case, ".2f")] for case in cases],
    )
