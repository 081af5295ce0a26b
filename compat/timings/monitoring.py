"""Four-letter words, metrics, and the commands that ask about one lock, beside many idle sessions."""

import contextlib
from collections.abc import Callable, Iterator
from functools import partial

from compat.availability import crowd
from compat.security.certificates import listening
from compat.support import harness
from compat.support.rawclient import ops
from compat.timings import meter
from compat.timings.results import Row, Sample
from compat.timings.sites import APACHE, APACHE_SERVER, AS_SUPER_USER, SESSION_TIMEOUT_MS, Plan, Site, running

LOCK = "/batch-lock"
_PROMETHEUS = {
    "metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
    "metricsProvider.httpHost": "127.0.0.1",
}
_REPEATS = 20


def most_sessions(plan: Plan) -> int:
    """Ten thousand connections fit the usual limits on open files and on ports."""
    return min(plan.small, 10_000)


@contextlib.contextmanager
def idle_sessions(site: Site, count: int) -> Iterator[None]:
    members = crowd.join(site.server, crowd.Group(count, ops.ping(), depth=0), 0, SESSION_TIMEOUT_MS)
    try:
        yield
    finally:
        for member in members:
            member.link.close()


@contextlib.contextmanager
def held_lock(site: Site) -> Iterator[str]:
    """Holds `LOCK`, and provides the id of the holder's session."""
    with site.connect(is_direct=True) as client:
        client.call(*ops.create(LOCK)).ok()
        client.call(*ops.create(f"{LOCK}/lock-", flags=ops.EPHEMERAL_SEQUENTIAL)).ok()
        yield f"{client.session:#x}"


def _repeated(site: Site, ask: Callable[[], str], expected: str, times: int = 1) -> Sample:
    """Measures answers that have `expected` at least this many times. One more answer warms the server up."""
    ask()
    with meter.measured(site) as sample:
        for _ in range(_REPEATS):
            answer = ask()
            assert answer.count(expected) >= times, f"{expected!r} is missing from {answer[:500]!r}"
    return sample


def _answers(site: Site, sessions: int) -> dict[str, Sample]:
    def get(port_setting: str, path: str) -> str:
        return site.request(port_setting, path).decode()

    word = partial(harness.four_letter_word, site.server.client_port)
    samples = {
        "ruok": _repeated(site, partial(word, "ruok"), "imok"),
        "srvr": _repeated(site, partial(word, "srvr"), "Mode: standalone"),
        "mntr": _repeated(site, partial(word, "mntr"), "zk_znode_count"),
        "cons": _repeated(site, partial(word, "cons"), "sid=", sessions),
        "/commands/monitor": _repeated(site, partial(get, "admin.serverPort", "/commands/monitor"), "znode_count"),
    }
    if site.server.kind != APACHE:
        samples["/metrics"] = _repeated(site, partial(get, "metricsProvider.httpPort", "/metrics"), "znode_count")
    return samples


def _lock_commands(site: Site, holder: str) -> dict[str, Sample]:
    commands = {"locks PATH": ["locks", LOCK], "sessions --path": ["sessions", "--path", LOCK]}
    flags = [*site.flags, *AS_SUPER_USER, "-o", "json"]
    return {name: meter.command([*words, *flags], meter.contains(holder), site) for name, words in commands.items()}


def rows(plan: Plan) -> Iterator[Row]:
    with contextlib.ExitStack() as stack:
        prometheus = {**_PROMETHEUS, "metricsProvider.httpPort": harness.free_port()}
        site = stack.enter_context(running(plan, settings=prometheus))
        holder = stack.enter_context(held_lock(site))
        alone, counts = _lock_commands(site, holder), [0, most_sessions(plan) // 10, most_sessions(plan)]
        answers = {}
        for before, count in zip([0, *counts], counts, strict=False):
            stack.enter_context(idle_sessions(site, count - before))
            answers[count] = _answers(site, count)
            for name, ours in _lock_commands(site, holder).items() if count else []:
                yield Row(name, f"{count:,} idle sessions", ours, "the same without idle sessions", alone[name])
    with contextlib.ExitStack() as stack:
        site = stack.enter_context(running(plan, APACHE, settings={"admin.enableServer": "true"}))
        listening(site.server.settings["admin.serverPort"])
        for before, count in zip([0, *counts], counts, strict=False):
            stack.enter_context(idle_sessions(site, count - before))
            theirs = _answers(site, count)
            for name, ours in answers[count].items():
                # The installed jars of Apache ZooKeeper lack its Prometheus provider.
                like = name if name in theirs else "/commands/monitor"
                what = f"{count:,} idle sessions"
                yield Row(f"{name}, {_REPEATS} times", what, ours, f"{APACHE_SERVER}: {like}", theirs[like])
