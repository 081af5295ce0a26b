"""The log and snapshot tools say what the reference's say, and find every kind of damage."""

import json
import os
import shutil
import struct
import subprocess

import pytest

from compat.data_tools.tools import by_zxid, ours, oxkeeper, reference, run
from compat.support import harness
from compat.support.disk import log_records

SNAPSHOT_TOOLS = [
    ("zkSnapShotToolkit.sh", lambda path: [path]),
    ("zkSnapShotToolkit.sh", lambda path: ["-d", path]),
    ("zkSnapShotToolkit.sh", lambda path: ["-json", path]),
    ("zkSnapshotRecursiveSummaryToolkit.sh", lambda path: [path, "/", 0]),
    ("zkSnapshotRecursiveSummaryToolkit.sh", lambda path: [path, "/round-0", 1]),
]


def same(name, *words, script=None):
    """Both do the same; returns exit code and output."""
    expected = reference(name, *words, script=script)
    assert ours(name, *words, script=script) == expected
    return expected


@pytest.fixture
def copy(data, tmp_path):
    """A copy that a test may damage."""
    return shutil.copytree(data, tmp_path / "version-2")


def offsets(path):
    """Where each record of a log starts, and where the last one ends."""
    found = [16]
    for _zxid, _kind, payload in log_records(path):
        found.append(found[-1] + 13 + len(payload))
    return found


def write(path, offset, content):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "words"), SNAPSHOT_TOOLS)
def test_a_snapshot_is_shown_as_by_the_reference(data, name, words):
    code, text = same(name, *words(by_zxid(data, "snapshot")[-1]))
    assert code == 0 and "round-0" in text


def test_logs_are_dumped_as_by_the_reference(data):
    for path in by_zxid(data, "log")[:2]:
        code, text = same("zkTxnLogToolkit.sh", path)
        assert code == 0 and "EOF reached after" in text


@pytest.mark.slow
def test_snapshots_are_compared_as_by_the_reference(data):
    first, *_, last = by_zxid(data, "snapshot")
    words = ["-l", first, "-r", last, "-b", 2, "-n", 1]
    assert "found only in right tree" in same("zkSnapshotComparer.sh", *words)[1]
    same("zkSnapshotComparer.sh", *words, "-d")
    same("zkSnapshotComparer.sh", *words, "-i", script="\n1\n99\n/round-0\nx\n" + "\n" * 20)


@pytest.mark.slow(only="apache")
def test_a_damaged_log_is_repaired_as_by_the_reference(copy):
    path = by_zxid(copy, "log")[0]
    third = offsets(path)[2]
    write(path, third, b"\0\0\0\0\1\2\3\4")
    assert "CRC ERROR - " in same("zkTxnLogToolkit.sh", path)[1]
    fixed = path.with_name(path.name + ".fixed")
    for words, script in [(["-r", "-y"], None), (["-rv"], "n\n"), (["--recover"], "what?\nyes\n"), (["-r"], "abort\n")]:
        results = []
        for tool in (reference, ours):
            results.append((*tool("zkTxnLogToolkit.sh", *words, path, script=script), fixed.read_bytes()))
            if "abort" in (script or ""):
                results[-1] = results[-1][:2]
            fixed.unlink()
        assert results[0] == results[1], words


def test_a_log_is_chopped_as_by_the_reference(copy):
    path = by_zxid(copy, "log")[0]
    zxids = [zxid for zxid, _, _ in log_records(path)]
    for zxid in (zxids[5], zxids[-1] + 7):
        chopped = path.with_name(f"{path.name}.chopped{zxid}")
        results = []
        for tool in (reference, ours):
            results.append((*tool("zkTxnLogToolkit.sh", "-c", "-z", hex(zxid), path), chopped.read_bytes()))
            chopped.unlink()
        assert results[0] == results[1]


def test_old_files_are_purged_as_by_the_reference(data, tmp_path):
    results = []
    for tool in (reference, ours):
        work = tmp_path / "work"
        shutil.copytree(data, work / "version-2")
        code, text = tool("zkCleanup.sh", work, "-n", 3)
        results.append((code, sorted(text.splitlines()), sorted(path.name for path in work.rglob("*"))))
        work.rename(tmp_path / f"done-{len(results)}")
    assert results[0] == results[1]
    assert results[0][1], "nothing was there to purge"


@pytest.mark.slow
def test_mistakes_have_the_exit_code_of_the_reference(data, tmp_path):
    snapshot = by_zxid(data, "snapshot")[0]
    for name, words in [
        ("zkTxnLogToolkit.sh", []),
        ("zkTxnLogToolkit.sh", ["-h"]),
        ("zkTxnLogToolkit.sh", ["-x"]),
        ("zkTxnLogToolkit.sh", [tmp_path / "none"]),
        ("zkTxnLogToolkit.sh", [snapshot]),
        ("zkSnapShotToolkit.sh", []),
        ("zkSnapShotToolkit.sh", [tmp_path]),
        ("zkSnapShotToolkit.sh", ["-d", "-json", snapshot]),
        ("zkSnapshotComparer.sh", ["-l", snapshot]),
        ("zkSnapshotRecursiveSummaryToolkit.sh", [snapshot]),
        ("zkSnapshotRecursiveSummaryToolkit.sh", [snapshot, "/none", 0]),
    ]:
        same(name, *words)


def test_the_files_of_a_killed_server_are_whole(data):
    for kind in ("log", "snapshot"):
        code, text, _ = oxkeeper(kind, "verify", "-o", "json", data.parent)
        reports = [json.loads(line) for line in text.splitlines()]
        assert code == 0, reports
        assert [report["file"] for report in reports] == [str(path) for path in by_zxid(data, kind)]


def test_a_snapshot_equals_itself_and_no_other(data):
    first, *_, last = by_zxid(data, "snapshot")
    code, text, _ = oxkeeper("snapshot", "compare", last, last)
    assert code == 0 and " 0 differ, 0 only" in text
    code, text, _ = oxkeeper("snapshot", "compare", "-o", "json", first, last)
    changes = {json.loads(line)["path"]: json.loads(line)["change"] for line in text.splitlines()}
    assert code == 1 and changes["/round-0"] == "only_right" and changes["/"] == "differs"


def flip(path, offset):
    byte = path.read_bytes()[offset]
    write(path, offset, bytes([byte ^ 1]))


LOG_DAMAGE = {
    "a wrong byte": (lambda path, at: flip(path, at[3] + 30), "the record's checksum is"),
    "a length of zero": (lambda path, at: write(path, at[3] + 8, bytes(4)), "looks like the end of the log, but"),
    "a length beyond all": (lambda path, at: write(path, at[3] + 8, b"\x7f\xff\xff\xff"), "claims a length of 2147483647"),
    "no end byte": (lambda path, at: write(path, at[4] - 1, b"\0"), "looks like the end of the log, but"),
    "no magic": (lambda path, at: write(path, 0, b"what"), "a log has 0x5a4b4c47"),
    "no byte": (lambda path, at: path.write_bytes(b""), "the file is empty"),
    "7 bytes": (lambda path, at: path.write_bytes(b"ZKLG\0\0\0"), "only 7 bytes"),
    "a snapshot's header": (lambda path, at: write(path, 0, b"ZKSN"), "this is a snapshot"),
}


@pytest.mark.parametrize("damage", LOG_DAMAGE)
def test_a_damaged_log_is_told(copy, damage):
    path = by_zxid(copy, "log")[0]
    make, words = LOG_DAMAGE[damage]
    make(path, offsets(path))
    before = path.read_bytes()
    code, text, error = oxkeeper("log", "verify", path)
    assert (code, error) == (1, "") and words in text and "DAMAGED" in text
    code, text, error = oxkeeper("log", "dump", path)
    assert code == 1 and "lacks the rest of this log" in error
    code, text, error = oxkeeper("log", "repair", path)
    saved = path.with_name(f"repaired.{path.name}")
    assert saved.exists() == (code == 0), text + error
    if saved.exists():
        assert "3 records" in text
        assert oxkeeper("log", "verify", saved)[0] == 0
        assert oxkeeper("log", "repair", path)[0] == 2, "it was written over"
    assert path.read_bytes() == before


def test_a_record_that_was_never_finished_is_no_damage(copy):
    path = by_zxid(copy, "log")[-1]
    at = offsets(path)
    with path.open("r+b") as file:
        file.truncate(at[-1] - 5)
    # This file shows that the record was once complete. A server would refuse to start beside it.
    (copy / "acknowledged").unlink(missing_ok=True)
    code, text, _ = oxkeeper("log", "verify", path)
    assert code == 0 and "was never written completely" in text


SNAPSHOT_DAMAGE = {
    "a wrong byte": (lambda path: flip(path, path.stat().st_size - 100), "DAMAGED"),
    "cut in the middle": (lambda path: path.write_bytes(path.read_bytes()[: path.stat().st_size // 2]), "truncated"),
    "cut by a byte": (lambda path: path.write_bytes(path.read_bytes()[:-1]), "DAMAGED"),
    "no byte": (lambda path: path.write_bytes(b""), "empty"),
    "a log's header": (lambda path: write(path, 0, b"ZKLG"), "a transaction log"),
    "sessions without end": (lambda path: write(path, 16, struct.pack(">i", 2**31 - 1)), "DAMAGED"),
}


@pytest.mark.parametrize("damage", SNAPSHOT_DAMAGE)
def test_a_damaged_snapshot_is_told(copy, damage):
    path = by_zxid(copy, "snapshot")[-1]
    make, words = SNAPSHOT_DAMAGE[damage]
    make(path)
    code, text, error = oxkeeper("snapshot", "verify", path)
    assert (code, error) == (1, "") and words in text
    for command in ("summary", "big", "export"):
        code, text, error = oxkeeper("snapshot", command, path)
        assert code == 1 and "may be incomplete or wrong" in error, command
    assert ours("zkSnapShotToolkit.sh", path)[0] == 1


def test_what_cannot_be_read_is_exit_code_2(tmp_path):
    for words in [("log", "verify"), ("log", "dump"), ("log", "repair"), ("snapshot", "summary"), ("snapshot", "big")]:
        code, text, error = oxkeeper(*words, tmp_path / "none")
        assert (code, text) == (2, "") and "No such file" in error
        code, text, error = oxkeeper(*words, tmp_path)
        assert code == 2 and str(tmp_path) in error


def test_a_reader_that_stops_ends_us_quietly(data):
    words = f"{harness.binary()} log dump {data} | head -1"
    code, text = run("bash", "-o", "pipefail", "-c", words)
    assert (code, len(text.splitlines())) == (0, 1)


def test_a_path_without_a_leading_slash_is_refused(data):
    code, text, error = oxkeeper("log", "dump", "--path", "round-0", data)
    assert (code, text) == (2, "") and "must start with /" in error
    code, text, error = oxkeeper("log", "dump", "--path", "/nowhere", data)
    assert (code, text) == (0, "") and "No transaction" in error


def test_intact_logs_are_intact_in_any_order_and_selection(data, tmp_path):
    logs = by_zxid(data, "log")
    # Without snapshots, as in a dataLogDir, nothing excuses a gap.
    only_logs = shutil.copytree(data, tmp_path / "logs", ignore=shutil.ignore_patterns("snapshot.*"))
    copies = by_zxid(only_logs, "log")
    for files in ([data, only_logs], logs[::-1], [copies[0], copies[2]]):
        code, text, _ = oxkeeper("log", "verify", *files)
        assert code == 0, text
    copies[1].unlink()
    code, text, _ = oxkeeper("log", "verify", copies[2], copies[0])
    assert code == 1 and "in between are missing" in text


def test_a_snapshot_in_the_data_dir_covers_a_gap_in_a_separate_log_dir(data, tmp_path):
    logs = shutil.copytree(data, tmp_path / "logs", ignore=shutil.ignore_patterns("snapshot.*"))
    snapshots = shutil.copytree(data, tmp_path / "snapshots", ignore=shutil.ignore_patterns("log.*"))
    by_zxid(logs, "log")[1].unlink()
    code, text, _ = oxkeeper("log", "verify", logs)
    assert code == 1 and "--data-dir" in text
    code, text, _ = oxkeeper("log", "verify", logs, "--data-dir", snapshots)
    assert code == 0, text
    for snapshot in by_zxid(snapshots, "snapshot")[1:]:
        snapshot.unlink()
    code, text, _ = oxkeeper("log", "verify", logs, "--data-dir", snapshots)
    assert code == 1 and "in between are missing" in text and "--data-dir" not in text
    code, _, error = oxkeeper("log", "verify", logs, "--data-dir", logs)
    assert code != 0 and "snapshot" in error


def test_a_gap_between_the_newest_snapshot_and_the_oldest_log_is_found(copy):
    logs, snapshots = by_zxid(copy, "log"), by_zxid(copy, "snapshot")
    for snapshot in snapshots[1:]:
        snapshot.unlink()
    assert oxkeeper("log", "verify", copy)[0] == oxkeeper("log", "verify", logs[-1])[0] == 0
    for log in logs[:-1]:
        log.unlink()
    for argument in (copy, logs[-1]):
        code, text, _ = oxkeeper("log", "verify", argument)
        assert code == 1 and "in between are missing" in text


def test_a_closed_pipe_does_not_hide_damage(copy):
    log, snapshot = by_zxid(copy, "log")[1], by_zxid(copy, "snapshot")[-1]
    flip(log, offsets(log)[3] + 30)
    snapshot.write_bytes(b"")
    reader, writer = os.pipe()
    os.close(reader)
    for words in (["log", "verify"], ["snapshot", "verify"], ["snapshot", "summary"], ["log", "dump"]):
        done = subprocess.run([harness.binary(), *words, copy], stdout=writer, stderr=writer)
        assert done.returncode == (0 if "dump" in words else 1), words
    os.close(writer)


def test_a_repair_that_cannot_be_written_leaves_no_partial_log(copy):
    path = by_zxid(copy, "log")[0]
    at = offsets(path)
    flip(path, at[-2] + 30)
    limited = f"trap '' XFSZ; ulimit -f 1; exec {harness.binary()} log repair {path}"
    assert run("bash", "-c", limited)[0] == 2
    assert not list(copy.glob("repaired.*"))
    code, text, _ = oxkeeper("log", "repair", "-o", "json", path)
    result = json.loads(text)
    assert (code, result["outcome"], result["saved"]["records"]) == (0, "saved", len(at) - 2)
