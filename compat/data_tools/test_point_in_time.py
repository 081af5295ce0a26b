"""`snapshot export`, `big`, `summary` and `compare` give the tree that clients had made at a zxid or a time."""

import base64
import json
import os
import re
import shutil
import subprocess
import time
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from compat.data_tools.tools import by_zxid, oxkeeper
from compat.support import harness, rawclient, sessions

ROUNDS = 6
connect = partial(sessions.connect, timeout_ms=60000)


def instant():
    """A time that is later than every transaction so far, and earlier than every later one."""
    start = time.time_ns() // 10**6
    harness.until(lambda: time.time_ns() // 10**6 > start + 2, 10, "the clock advances")
    return f"@{(start + 1) / 1000:.3f}"


def write_round(client, number, states):
    """Pipelines writes, so that Apache ZooKeeper's snapshots overlap some. Records the tree after each."""
    tree = dict(states[max(states)])
    steps = [(f"/app/r{number}-{index}", b"%d" % index) for index in range(60)]
    steps += [("/app/config", b"round %d, write %d" % (number, index)) for index in range(20)]
    steps += [(f"/app/r{number}-{index}", None) for index in range(0, 60, 3)]

    def request(path, data):
        if data is None:
            return rawclient.delete(path)
        return rawclient.set_data(path, data) if path == "/app/config" else rawclient.create(path, data)

    for (path, data), reply in zip(steps, client.call_all([request(*step) for step in steps]), strict=True):
        reply.ok()
        tree = {name: value for name, value in (tree | {path: data}).items() if value is not None}
        states[max(states) + 1] = tree
    assert reply.zxid == max(states)


def wait_for_snapshots(server, client, logs):
    """Waits until the server writes no snapshot. Apache ZooKeeper's are visible while they are unfinished."""
    # A failed request is logged too. Early in a log it cannot have caused the next snapshot.
    while client.call(*rawclient.delete("/missing")).zxid - zxid_of(by_zxid(logs, "log")[-1]) > 40:
        pass

    def is_complete():
        if server.kind == "oxkeeper":
            return len(by_zxid(server.data / "version-2", "snapshot")) > 1
        # Each log begins with an attempt to take a snapshot. The files cannot be counted instead: a snapshot is
        # named after the last applied transaction, so under pipelined writes two of them can have the same name.
        log = server.log_text()
        return log.count("Snapshot taken in") + log.count("Too busy to snap") >= len(by_zxid(logs, "log"))

    harness.until(is_complete, 60, "the snapshots are complete")


@pytest.fixture(scope="module", params=["oxkeeper", "apache-3.9.5"])
def site(request, tmp_path_factory):
    """A running server with compressed snapshots and a dataLogDir, and the tree of /app after each zxid."""
    if reason := harness.unavailable(request.param):
        pytest.skip(reason)
    directory = tmp_path_factory.mktemp(request.param)
    settings = {"snapCount": 100, "preAllocSize": 64, "snapshot.compression.method": "gz"}
    server = harness.standalone(request.param, directory, dataLogDir=directory / "logs", **settings)
    server.start().wait_serving(60)
    try:
        with connect(server) as client:
            tree = {"/app": b"top", "/app/config": b"first"}
            client.call(*rawclient.create("/apple", b"no part of /app")).ok()
            replies = client.call_all([rawclient.create(path, data) for path, data in tree.items()])
            states, times = {replies[-1].zxid: tree}, {}
            for number in range(ROUNDS):
                times[max(states)] = instant()
                write_round(client, number, states)
            wait_for_snapshots(server, client, directory / "logs" / "version-2")
            source = [server.data, "--log-dir", directory / "logs"]
            yield SimpleNamespace(server=server, source=source, states=states, times=times, logs=directory / "logs")
    finally:
        server.kill()


@pytest.fixture
def flat(site, tmp_path):
    """A copy of all snapshots and logs in one directory that is not called version-2."""
    for path in [*by_zxid(site.server.data / "version-2", "snapshot"), *by_zxid(site.logs / "version-2", "log")]:
        shutil.copy2(path, tmp_path)
    return tmp_path


def znodes(text):
    return {line["path"]: base64.b64decode(line["data"]) for line in map(json.loads, text.splitlines())}


def export(*words):
    code, text, errors = oxkeeper("snapshot", "export", "--path", "/app", *words)
    assert code == 0 and "warning" not in errors, errors
    return znodes(text)


def zxid_of(path):
    return int(Path(path).name.split(".")[1], 16)


def test_each_point_of_a_running_server_is_the_tree_that_clients_had_made(site):
    snapshots = [zxid_of(path) for path in by_zxid(site.server.data / "version-2", "snapshot")]
    assert len(snapshots) > 1
    near_snapshots = {zxid + distance for zxid in snapshots[:5] for distance in (-1, 0, 1, 2, 7)}
    for zxid in sorted((near_snapshots | {min(site.states), max(site.states)}) & site.states.keys()):
        assert export(*site.source, "--until", hex(zxid)) == site.states[zxid], hex(zxid)
    for zxid, moment in site.times.items():
        assert export(*site.source, "--until", moment) == site.states[zxid], moment
    assert export(*site.source) == export(*site.source, "--until", "now") == site.states[max(site.states)]


def test_summary_big_and_ncdu_take_the_point_and_the_path(site):
    zxid = max(site.times)
    words, tree = [*site.source, "--until", site.times[zxid], "--path", "/app/"], site.states[zxid]
    code, text, errors = oxkeeper("snapshot", "summary", *words, "-o", "json")
    summary = json.loads(text)
    assert (code, summary["zxid"], summary["znodes"]) == (0, hex(zxid), len(tree))
    assert summary["data_bytes"] == sum(map(len, tree.values()))
    assert re.search(rf"up to zxid {zxid:#x}, of \d{{4}}-", errors), errors
    usage = json.loads(oxkeeper("snapshot", "big", *words, "-o", "json")[1])
    assert [(entry["path"], entry["znodes"]) for entry in usage["most_children"]] == [("/app", len(tree) - 1)]
    assert usage["largest_znodes"][0]["path"] == usage["most_data"][0]["path"] == "/app/config"
    top = json.loads(oxkeeper("snapshot", "export", "--ncdu", *words)[1])[3]
    assert (top[0]["name"], len(top)) == ("/app", len(tree))
    for command in ("summary", "big", "export"):
        code, text, errors = oxkeeper("snapshot", command, *site.source, "--path", "/ap")
        assert (code, text) == (2, "") and "/ap does not exist" in errors


def test_one_source_is_compared_at_two_points(site):
    zxid = max(site.times)
    code, text, _ = oxkeeper("snapshot", "compare", *site.source, "--left-until", site.times[zxid], "-o", "json")
    changes = {line["path"]: line["change"] for line in map(json.loads, text.splitlines())}
    added = site.states[max(site.states)].keys() - site.states[zxid].keys()
    assert code == 1 and changes.keys() == added | {"/app", "/app/config"}
    points = ["--left-until", site.times[zxid], "--right-until", hex(zxid)]
    assert oxkeeper("snapshot", "compare", *site.source, *points)[0] == 0
    assert oxkeeper("snapshot", "compare", *site.source, "--left-until", hex(zxid), "--path", "/apple")[0] == 0


def test_a_snapshot_file_is_continued_by_its_log_unless_there_are_several_sources(site, flat):
    first, *_, last = by_zxid(flat, "snapshot")
    assert export(first) == site.states[max(site.states)]
    assert "/app" not in oxkeeper("snapshot", "export", first, "--no-log")[1]
    assert oxkeeper("snapshot", "compare", first, last)[0] == 1
    assert oxkeeper("snapshot", "compare", first, last, "--until", "now")[0] == 0
    lines = oxkeeper("snapshot", "summary", first, last, "-o", "json")[1].splitlines()
    assert [json.loads(line)["zxid"] for line in lines] == [hex(zxid_of(first)), hex(zxid_of(last))]
    code, _, errors = oxkeeper("snapshot", "summary", site.server.data)
    assert code == 2 and "--log-dir" in errors


@pytest.mark.parametrize("until", ["2001-01-01T00:00:00Z", "2999-01-01T00:00:00Z", "0x7fffffff"])
def test_a_point_outside_the_files_is_refused_with_one_that_is_accepted(flat, until):
    code, text, errors = oxkeeper("snapshot", "summary", flat, "--until", until)
    assert (code, text) == (2, "")
    for nearest in re.search(r"point is --until (0x\w+), of (\S+Z)\.", errors).groups():
        assert oxkeeper("snapshot", "summary", flat, "--until", nearest)[0] == 0


def test_a_missing_log_is_named_and_earlier_points_are_still_read(site, flat):
    first, *later = by_zxid(flat, "snapshot")
    lost = by_zxid(flat, "log")[1]
    for path in [*later, lost]:
        path.unlink()
    (flat / "log.fffff").write_bytes(by_zxid(flat, "log")[0].read_bytes()[:16] + b"\xff" * 64)
    code, text, errors = oxkeeper("snapshot", "export", flat)
    assert (code, text) == (1, "") and f"--until {zxid_of(lost) - 1:#x}" in errors, errors
    assert export(first, "--until", hex(zxid_of(lost) - 1)) == site.states[zxid_of(lost) - 1]


def test_a_damaged_snapshot_is_reported_and_replaced_by_an_older_one(site, flat):
    damaged = by_zxid(flat, "snapshot")[-1]
    damaged.write_bytes(damaged.read_bytes()[:100])
    code, text, errors = oxkeeper("snapshot", "export", flat, "--path", "/app", "--until", "now")
    assert code == 1 and damaged.name in errors and znodes(text) == site.states[max(site.states)]


def test_import_reads_the_export_of_a_subtree_and_of_the_whole_tree(site, tmp_path):
    zxid = max(site.times)
    target = harness.standalone("oxkeeper", tmp_path / "target").start().wait_serving(60)
    try:
        for words, place, top in [(["--path", "/app"], [], "/app"), (["--path", "/app"], ["/copy"], "/copy"),
                                  ([], ["/all"], "/all/app")]:  # fmt: skip
            (tmp_path / "export").write_text(
                oxkeeper("snapshot", "export", *site.source, "--until", hex(zxid), *words)[1]
            )
            code, _, errors = oxkeeper("shell", "--connect", target.address, "import", tmp_path / "export", *place)
            assert code == 0, errors
            expected = {top + path.removeprefix("/app"): data for path, data in site.states[zxid].items()}
            assert znodes(oxkeeper("snapshot", "export", target.data, "--path", top)[1]) == expected
    finally:
        target.kill()


def resolve(text, zone, directory, **variables):
    """Standard error of a command that is given the time `text` in the time zone `zone`."""
    command = [harness.binary(), "snapshot", "summary", directory, "--until", text]
    environment = os.environ | {"TZ": zone} | variables
    return subprocess.run(command, capture_output=True, text=True, timeout=60, env=environment).stderr


@pytest.mark.parametrize("zone", ["CET-1CEST,M3.5.0,M10.5.0/3", "Europe/Berlin"])
def test_local_times_follow_tz_and_daylight_saving_time(zone, tmp_path):
    if "," not in zone and not Path("/usr/share/zoneinfo", zone).exists():
        pytest.skip("the tzdata package is not installed")
    for text, expected in [
        ("2026-01-15 12:00", "is 2026-01-15T11:00:00.000Z"),
        ("2026-07-15 12:00", "is 2026-07-15T10:00:00.000Z"),
        ("2026-10-25 03:00", "is 2026-10-25T02:00:00.000Z"),
        ("2026-10-25 02:30", "2026-10-25T02:30:00+02:00 or 2026-10-25T02:30:00+01:00"),
        ("2026-03-29 02:00", "2026-03-29T01:00:00+01:00 or 2026-03-29T03:00:00+02:00"),
        ("-90s", '"-90s" is 2'),
    ]:
        assert expected in resolve(text, zone, tmp_path), text
    assert "Mars/Olympus" in resolve("2026-01-15 12:00", "Mars/Olympus", tmp_path)


def test_only_utc_and_rules_work_without_their_zone_file(tmp_path):
    zones = tmp_path / "zones"
    zones.mkdir()
    (zones / "Other").write_bytes(b"TZif")  # An empty directory would be passed over.
    for zone in ["", "UTC", ":UTC", "GMT", "Etc/UTC", "<+00>0"]:
        assert "is 2026-01-15T12:00:00.000Z" in resolve("2026-01-15 12:00", zone, tmp_path, TZDIR=str(zones)), zone
    for zone in ["Europe/Berlin", "CET-1CEST", "+01:00"]:
        assert f'the zone "{zone}"' in resolve("2026-01-15 12:00", zone, tmp_path, TZDIR=str(zones)), zone
