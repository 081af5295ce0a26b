"""`top` names the right host, and `sessions` counts and pages, with each kind of access."""

import contextlib
import csv
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from compat.large_session.steps import ephemeral, fill
from compat.ops.shapes import APACHE, OURS, Layout, Shape, Site
from compat.support import harness, rawclient
from compat.support.rawclient import ops

SUPER = ["--auth", "digest:" + rawclient.SUPER_PASSWORD.decode()]
BUSY, QUIET, WRITER = "127.0.0.66", "127.0.0.20", "127.0.0.30"
FAST = ("forceSync=no", "maxSessionTimeout=600000")
ACCESS = {
    "whitelist": ({"whitelist": "conf,cons,dump,wchc,mntr"}, []),
    "admin-server": ({"admin": True}, []),
    "super-user": ({}, SUPER),
}


def connect(member, host):
    client = rawclient.Client((member.host, member.client_port), 60, (host, 0))
    client.handshake(timeout_ms=600_000)
    return client


def short_session(member, host, requests):
    with connect(member, host) as client:
        client.call_all([*requests, ops.close_session()])


@contextlib.contextmanager
def repeating(work):
    done = threading.Event()

    def repeat():
        while not done.wait(0.01):
            work()

    with ThreadPoolExecutor() as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
            running.result()


@pytest.mark.parametrize("access", ACCESS)
def test_top_names_the_hosts_behind_short_sessions_errors_and_a_herd(access, run, tmp_path):
    shape, auth = ACCESS[access]
    site = Site(Shape(Layout.PORTS_IN_LINES, extra=FAST, **shape), (OURS,), tmp_path).start()
    first, second, third = site.members
    watchers = [connect(first, QUIET) for _ in range(3)]
    watchers[0].call(*ops.create("/config")).ok()
    for watcher in watchers:
        watcher.call(*ops.add_watch("/config")).ok()
    failing = [ops.get_data("/none")] * 30 + [ops.multi([ops.check("/"), ops.check("/", 9), ops.check("/")])]

    def work():
        short_session(second, BUSY, failing)
        short_session(third, WRITER, [ops.set_data("/config")])
        watchers[0].call(*ops.exists("/none"))

    def sample():
        rates = run("top", "--every", "1s", "-o", "json", *site.inspect_flags(), *auth).ok().json
        return sum(herd["notifications"] for herd in rates["herds"]) * rates["seconds"] > 15 and rates

    with repeating(work):
        rates = harness.until(sample, 40, "a sample with several rounds")
    hosts = {host["host"]: host for host in rates["hosts"]}
    assert next(iter(hosts)) == BUSY and hosts[BUSY]["connects"] > 0 and rates["has_all_causes"], rates
    assert [hosts[QUIET][key] for key in ("sessions", "watches", "errors")] == [3, 3, {}], rates
    assert [(it["error"], it["host"]) for it in rates["errors"]] == [("NoNode", BUSY), ("BadVersion", BUSY)], rates
    assert (rates["herds"][0]["from"], rates["herds"][0]["path"]) == (WRITER, "/config" if auth else None), rates


@pytest.mark.slow
def test_top_blames_no_host_for_the_short_sessions_of_apache_zookeeper(run, tmp_path):
    if reason := harness.unavailable(APACHE):
        pytest.skip(reason)
    site = Site(Shape(Layout.STANDALONE, whitelist="*", extra=FAST), (APACHE,), tmp_path).start()

    def sample():
        text = run("top", "--once", "--every", "1s", *site.inspect_flags()).ok().text
        assert "Short connections are not counted" in text
        return 0 < text.find("\nunknown") < text.find(QUIET)

    (member,) = site.members
    with connect(member, QUIET), repeating(lambda: short_session(member, BUSY, [ops.get_data("/")] * 50)):
        harness.until(sample, 40, "unknown hosts ahead of the quiet one")


@pytest.mark.parametrize("access", ACCESS)
def test_sessions_counts_and_lists_without_asking_for_a_whole_list(access, run, tmp_path):
    shape, auth = ACCESS[access]
    site = Site(Shape(Layout.STANDALONE, extra=FAST, **shape), (OURS,), tmp_path).start()
    (member,) = site.members
    flags = [*site.inspect_flags(), *auth]
    large, small = connect(member, BUSY), connect(member, QUIET)
    fill(large, "/e", 5000)
    watched = [f"/w/{number:04}" for number in range(5000)]
    large.call(*ops.set_watches(0, exist=watched)).ok()
    small.call(*ops.create("/lock", flags=ops.EPHEMERAL)).ok()
    small.call(*ops.get_children("/", watch=True)).ok()

    for words in ([], ["--path", "/w/0007"]):
        assert run("sessions", *words, *flags).ok().text.splitlines()[1].split()[-5:-3] == ["5000", "5000"]
    for words in ([], ["--session", f"{large.session:#x}"], ["--from", BUSY]):
        listed = run("sessions", *words, "-o", "json", *flags).ok().json[0]
        assert (listed["ephemerals"], listed["watches"]) == ([ephemeral("/e", n) for n in range(5000)], watched)
    (holder,) = run("sessions", "--path", "/lock", "-o", "json", *flags).ok().json
    assert (holder["ephemerals"], holder["watches"]) == (["/lock"], ["/"] if auth else [])
    assert "Processing dump" not in member.log_text() and "Processing wchc" not in member.log_text()


def test_a_path_is_no_formula_in_csv(run, tmp_path):
    site = Site(Shape(Layout.STANDALONE, extra=FAST), (OURS,), tmp_path).start()

    def sample():
        text = run("top", "--hot-paths", "--every", "1s", "-o", "csv", *site.inspect_flags(), *SUPER).ok().text
        return [row["name"] for row in csv.DictReader(text.splitlines(keepends=True))]

    with connect(site.members[0], BUSY) as client, repeating(lambda: client.call(*ops.get_data('=1,"\n2'))):
        assert harness.until(sample, 40, "a sampled path") == ["'=1,\"\n2"]
