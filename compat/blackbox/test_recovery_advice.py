"""The recovery procedures of error messages, of the data tools and of docs/data-tools.md work as printed."""

import json
import os
import re
import shlex
import shutil
import subprocess

import pytest

from compat.support import harness
from compat.support.disk import log_records
from compat.support.manual import blocks_in

REPOSITORY = harness.COMPAT.parent
VECTORS = REPOSITORY / "crates/oxkeeper-storage/tests/vectors/storage"


@pytest.fixture(autouse=True)
def _only_oxkeeper(kind):
    if kind != "oxkeeper":
        pytest.skip("these are Oxkeeper's messages and tools")


def run(server, line):
    """Runs a printed command line in the server's directory."""
    words = shlex.split(line)
    if words[0] == "oxkeeper":
        words[0] = str(harness.binary().resolve())
    environment = {key: value for key, value in os.environ.items() if not key.startswith("ZOOCFG")}
    return subprocess.run(
        words, check=False, cwd=server.directory, env=environment, capture_output=True, text=True, timeout=60
    )


def follow(server, lines):
    """Runs printed command lines. `oxkeeper server` is started, and not waited for."""
    for line in lines:
        words = shlex.split(line)
        if words[:2] == ["oxkeeper", "server"]:
            assert server.directory / words[-1] == server.config
            start_with(server, *words[2:-1])
        else:
            done = run(server, line)
            assert done.returncode == 0, (line, done.stdout, done.stderr)


def start_with(server, *flags):
    server.jvm_flags = list(flags)
    server.start()
    server.jvm_flags = []


def commands(text):
    return [line.strip() for line in text.splitlines() if re.match(r" +(mv|oxkeeper) ", line)]


def documented(heading):
    """The lines of each `sh` block in a section of docs/data-tools.md."""
    section = (REPOSITORY / "docs/data-tools.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [block.splitlines() for block in blocks_in(section)]


def refusal(server):
    """Waits for a starting server to fail, and returns its last error."""
    assert server.wait_exit(30) != 0
    return [line for line in server.log_text().splitlines() if "ERROR" in line and "Exiting" not in line][-1]


def flag(message):
    return re.search(r"-D[\w.]+=\w+", message).group()


def filled(directory, clients, starts=1, data=b"data", flags=(), **settings):
    """A stopped server. Each start has written a log that creates /<start>-0 to /<start>-3."""
    server = harness.standalone("oxkeeper", directory, **settings)
    for start in range(starts):
        start_with(server, *flags)
        client = clients.open(server.wait_serving())
        for number in range(4):
            client.create(f"/{start}-{number}", data)
        client.stop()
        server.stop()
    if "snapCount" not in settings:
        # Without the snapshots that follow a restart, a start needs every log.
        for snapshot in server.data.glob("version-2/snapshot.[!0]*"):
            snapshot.unlink()
    return server


def logs(directory):
    return sorted((directory / "version-2").glob("log.*"), key=lambda path: int(path.suffix[1:], 16))


def damage(log, record):
    """Changes a byte of this record's payload."""
    offset = 16 + sum(13 + len(payload) for _, _, payload in list(log_records(log))[:record]) + 20
    with log.open("r+b") as file:
        file.seek(offset)
        file.write(b"XXXX")


def served(server, clients):
    client = clients.open(server.wait_serving())
    names = sorted(set(client.get_children("/")) - {"zookeeper"})
    client.stop()
    return names


def served_for_good(server, clients):
    """The znodes that are served now and also after a restart without any rescue setting."""
    names = served(server, clients)
    server.stop()
    assert served(server.start(), clients) == names
    return names


FIRST_LOG = ["0-0", "0-1", "0-2", "0-3"]


@pytest.mark.parametrize(
    ("log", "record", "left"),
    [(1, 2, [*FIRST_LOG, "1-0"]), (1, 0, FIRST_LOG), (0, 3, FIRST_LOG[:2])],
    ids=["newest log", "first record", "older log"],
)
def test_the_steps_of_log_repair_start_the_server(tmp_path, clients, log, record, left):
    server = filled(tmp_path / "it's a directory", clients, starts=2)
    damage(logs(server.data)[log], record)
    repair = re.search(r"`(oxkeeper log repair .*?)`", refusal(server.start())).group(1)
    follow(server, commands(run(server, repair).stdout))
    assert served_for_good(server, clients) == left


def test_log_repair_without_the_snapshots_says_when_later_logs_must_go(tmp_path, clients):
    server = filled(tmp_path, clients, starts=2, dataLogDir=tmp_path / "logs")
    damaged = logs(tmp_path / "logs")[0]
    damage(damaged, 3)
    first, then = run(server, f"oxkeeper log repair {damaged}").stdout.split("If the server reports missing")
    follow(server, commands(first))
    assert "missing" in refusal(server)
    follow(server, [*commands(then), commands(first)[-1]])
    assert served_for_good(server, clients) == FIRST_LOG[:2]


def test_the_documented_repair_starts_the_server(tmp_path, clients):
    server = filled(tmp_path, clients)
    damage(logs(server.data)[0], 3)
    follow(server, documented("A damaged log")[0])
    assert served_for_good(server, clients) == FIRST_LOG[:2]


def test_a_lost_end_of_the_log_is_accepted_as_the_error_says(tmp_path, clients):
    server = filled(tmp_path, clients, starts=2)
    newest = logs(server.data)[1]
    newest.write_bytes(b"ZKLG")
    short = refusal(server.start())
    assert "move the file away" in short
    newest.rename(tmp_path / "away")
    assert flag(refusal(server.start())) == flag(short)
    start_with(server, flag(short))
    assert served_for_good(server, clients) == FIRST_LOG


@pytest.mark.parametrize("extra", [0, 9], ids=["at the end of a record", "inside a record"])
def test_the_log_tools_report_a_truncated_newest_log(tmp_path, clients, extra):
    server = filled(tmp_path, clients)
    (log,) = logs(server.data)
    assert "acknowledged" not in run(server, f"oxkeeper log verify {log}").stdout
    os.truncate(log, 16 + sum(13 + len(payload) for _, _, payload in list(log_records(log))[:3]) + extra)
    verified = run(server, f"oxkeeper log verify {log}")
    assert verified.returncode == 1 and "has acknowledged transactions up to" in verified.stdout
    assert "separate dataDir" not in verified.stdout
    refusal(server.start())
    follow(server, commands(run(server, f"oxkeeper log repair {log}").stdout))
    assert served_for_good(server, clients) == FIRST_LOG[:2]


def test_files_that_are_put_back_start_the_server(tmp_path, clients):
    server = filled(tmp_path, clients, starts=2)
    snapshot = server.data / "version-2/snapshot.0"
    advised = ["put the missing file back", "put it back", "put it back"]
    for file, advice in zip([*logs(server.data), snapshot], advised, strict=True):
        file.rename(tmp_path / "away")
        assert advice in refusal(server.start())
        (tmp_path / "away").rename(file)
    whole = snapshot.read_bytes()
    snapshot.write_bytes(whole[:30] + b"XXXX" + whole[34:])
    assert "restore one" in refusal(server.start())
    snapshot.write_bytes(whole)
    assert len(served(server.start(), clients)) == 8


def test_a_snapshot_that_no_log_makes_up_for_is_restored_as_the_error_says(tmp_path, clients):
    server = filled(tmp_path, clients, starts=2, snapCount=4)
    newest = max(server.data.glob("version-2/snapshot.*"), key=lambda path: int(path.suffix[1:], 16))
    logs(server.data)[0].unlink()
    for snapshot in server.data.glob("version-2/snapshot.*"):
        if snapshot.name not in (newest.name, "snapshot.0"):
            snapshot.unlink()
    backup = newest.read_bytes()
    newest.write_bytes(backup[:30])
    assert "restore that file from a backup" in refusal(server.start())
    newest.write_bytes(backup)
    assert len(served(server.start(), clients)) == 8


def test_a_log_without_a_snapshot_is_trusted_as_the_error_says(tmp_path, clients):
    server = filled(tmp_path, clients)
    (server.data / "version-2/snapshot.0").unlink()
    key, value = re.search(r"with (\S+)=(\S+) in zoo.cfg", refusal(server.start())).groups()
    server.settings[key] = value
    server.start()
    del server.settings[key]
    assert served_for_good(server, clients) == FIRST_LOG


def test_a_long_record_is_read_after_the_limit_was_lowered(tmp_path, clients):
    server = filled(tmp_path, clients, data=b"x" * 2_200_000, flags=["-Djute.maxbuffer=3000000"])
    server.start()
    assert served(server, clients) == FIRST_LOG


def test_a_lone_check_is_skipped_as_the_error_says(tmp_path, clients):
    server = harness.standalone("oxkeeper", tmp_path, snapCount=2)
    shutil.copytree(VECTORS / "standalone-3.8.0-check-poison/data/version-2", server.data / "version-2")
    start_with(server, flag(refusal(server.start())))
    client = clients.open(server.wait_serving())

    def has_written_a_snapshot():
        client.set("/", b"")
        return len(list(server.data.glob("version-2/snapshot.*"))) > 1

    harness.until(has_written_a_snapshot, 30, "a snapshot")
    client.stop()
    served_for_good(server, clients)


def test_directories_are_put_right_as_the_errors_say(tmp_path, clients):
    server = filled(tmp_path, clients)
    server.settings["dataLogDir"] = tmp_path / "logs"
    start_with(server, "-Dzookeeper.datadir.autocreate=false")
    assert "Create it" in refusal(server)
    (tmp_path / "logs/version-2").mkdir(parents=True)
    start_with(server, "-Dzookeeper.datadir.autocreate=false")
    assert "Move all such files" in refusal(server)
    for log in logs(server.data):
        log.rename(tmp_path / "logs/version-2" / log.name)
    assert served(server.start(), clients) == FIRST_LOG


def test_members_that_all_lack_the_end_of_the_log_start_as_the_warning_says(tmp_path, clients):
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path).start()
    client = clients.open(group)
    for name in ("/kept", "/lost"):
        client.create(name)
    client.stop()
    for member in group:
        served(member, clients)
    group.kill_all()
    for member in group:
        for log in logs(member.data):
            if (offset := log.read_bytes().find(b"/lost")) >= 0:
                os.truncate(log, offset)
        member.start()
    for member in group:
        found = harness.until(lambda m=member: re.search(r"each once with (\S+=true)", m.log_text()), 30, "advice")
        member.stop()
        start_with(member, f"-D{found.group(1)}")
    assert [served(member, clients) for member in group] == [["kept"]] * 3


def test_a_replaced_history_opens_as_documented(tmp_path, clients):
    """A member's directory without an ensemble id is started in an ensemble that has other data."""
    old = filled(tmp_path / "old", clients)
    group = harness.Ensemble(["oxkeeper"] * 3, tmp_path)
    member, *others = group
    for server in others:
        server.start()
    clients.open(others[0].wait_serving()).create("/new")
    shutil.copytree(old.data / "version-2", member.data / "version-2")
    # Without this file, it is the directory of a standalone server, which would refuse the others.
    shutil.copy(others[0].data / "voters", member.data)
    assert served(member.start(), clients) == ["new"]

    warning = next(line for line in member.log_text().splitlines() if "WARN" in line and "set aside" in line)
    listing = re.search(r"`(.*)`", warning).group(1)
    assert json.loads(run(member, f"{listing} -o json").stdout)["needs_attention"]
    follow(member, commands(run(member, listing).stdout))
    (member.directory / "set-aside-1").rename(tmp_path / "as-listed")
    extract = "oxkeeper log set-aside extract data 1 --to set-aside-1"
    follow(member, ["oxkeeper log set-aside list data", extract, "oxkeeper log dump set-aside-1"])
    assert run(member, extract).returncode == 2, "the extracted directory was overwritten"
    extracted = json.loads(run(member, "oxkeeper log set-aside extract data 1 --to again -o json").stdout)
    assert extracted["complete"] and extracted["directory"] == "again"
    assert "- /0-3" in run(member, f"oxkeeper migrate compare set-aside-1 {member.address}").stdout
    follow(member, ["oxkeeper log set-aside remove data 1"])
    assert not list(member.data.glob("version-2/set-aside.*"))
    old.wipe()
    (member.directory / "set-aside-1/version-2").rename(old.data / "version-2")
    assert served(old.start(), clients) == FIRST_LOG


def test_purge_finds_the_configuration(tmp_path, clients):
    server = filled(tmp_path, clients)
    directory = server.data / "version-2"
    snapshot = (directory / "snapshot.0").read_bytes()
    for line in ["oxkeeper purge -n 3", f"oxkeeper purge --config {server.config} -n 3"]:
        for zxid in range(1, 5):
            (directory / f"snapshot.{zxid}").write_bytes(snapshot)
        follow(server, [line])
        assert len(list(directory.glob("snapshot.*"))) == 3
