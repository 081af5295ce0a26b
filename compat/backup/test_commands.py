"""`oxkeeper backup list`, `verify`, `restore --to`, `prune` and `now`, with a folder as the store."""

import base64
import contextlib
import hashlib
import json
import os
import resource
import shutil
import signal
import socket
import subprocess
import threading
from types import SimpleNamespace

import pytest
from kazoo.client import KazooClient

from compat.backup.site import LIMIT_S, Backup, Ensemble, Server, last_zxid, start_from
from compat.support import harness
from compat.support.commands import environment, oxkeeper

SUPER = "digest:super:secret"
SUPER_DIGEST = "super:" + base64.b64encode(hashlib.sha1(b"super:secret").digest()).decode()
FILES = ["acceptedEpoch", "currentEpoch"]
DAY_MS = 86_400_000


@contextlib.contextmanager
def session(server):
    client = KazooClient(server.address, timeout=30)
    client.start(LIMIT_S)
    try:
        yield client
    finally:
        client.stop()
        client.close()


@pytest.fixture(scope="module")
def history(tmp_path_factory):
    """A backup with three chains. At `point`, /app/config is `good`; later the subtree is changed."""
    directory = tmp_path_factory.mktemp("history")
    backup = Backup(str(directory / "store"))
    server = backup.standalone(directory / "server", verifyInterval=0)

    def uploaded():
        backup.wait_for(zxid := last_zxid(server))
        return zxid

    with session(server) as client:
        uploaded()
        client.create("/app/config", b"first", makepath=True)
        client.create("/app/queue/item-", sequence=True, makepath=True)
        client.create("/app/lock", ephemeral=True)
        uploaded()
        oxkeeper("backup", "now", "--config", server.config).ok()
        client.set("/app/config", b"good")
        point = uploaded()
        client.set("/app/config", b"bad")
        uploaded()
        oxkeeper("backup", "now", "--config", server.config).ok()
        for _ in range(2):
            last_item = client.create("/app/queue/item-", sequence=True)
            uploaded()
    end = uploaded()
    server.kill()
    return SimpleNamespace(folder=backup.folder, point=point, end=end, last_item=last_item)


@pytest.fixture
def store(history, backup):
    """A copy of that backup."""
    shutil.copytree(history.folder, backup.folder)
    return backup


def edit_manifest(backup, change, source=1, timeline=1):
    """Replaces the manifests of `timeline` by that of `source`, as `change` has modified it."""
    if timeline != source:
        shutil.copytree(backup.folder / f"timeline-{source}", backup.folder / f"timeline-{timeline}")
    folder = backup.folder / f"timeline-{timeline}"
    manifest = json.loads(max((folder / "manifests").glob("*.json")).read_text())["manifest"] | {"timeline": timeline}
    change(manifest)
    body = json.dumps(manifest)
    text = f'{{"format":1,"sha256":"{hashlib.sha256(body.encode()).hexdigest()}","manifest":{body}}}\n'
    for path in (folder / "manifest.json", folder / f"manifests/{manifest['generation']:012}.json"):
        path.write_text(text)


def age(manifest):
    manifest["written_ms"] -= DAY_MS


def destroy_manifests(backup, timeline):
    for path in (backup.folder / f"timeline-{timeline}").rglob("*.json"):
        path.write_text("garbage")


def logs(backup):
    """The names of the log objects, oldest first."""
    return [f"timeline-1/{log['object']['name']}" for log in backup.manifest()["ranges"][0]["logs"]]


def chains(backup):
    return [chain for found in backup.json("list")["timelines"][0]["ranges"] for chain in found["chains"]]


def contents(directory):
    return {str(path.relative_to(directory)): path.is_file() and path.read_bytes() for path in directory.rglob("*")}


def test_an_empty_store_is_listed_plainly_and_fails_everything_else(backup, tmp_path):
    backup.folder.mkdir()
    assert "There is no backup at" in backup.run("list").ok().text
    assert backup.json("list")["timelines"] == []
    for words in (["verify"], ["verify", "--all"], ["restore", "--to", tmp_path / "new"], ["prune", "--retention=1d"]):
        result = backup.run(*words)
        assert (result.code, result.text) == (1, "") and "there is no backup at" in result.errors, result
    assert not (tmp_path / "new").exists()


def test_list_shows_ranges_that_restore_accepts_and_names_unreadable_timelines(store, history, tmp_path):
    [timeline] = store.json("list")["timelines"]
    [found] = timeline["ranges"]
    assert (timeline["encryption"], found["to_zxid"], len(found["chains"])) == ("none", hex(history.end), 3)
    assert f"Restorable from {found['from']} to {found['to']}" in store.run("list").ok().text
    for flag, key in (("--time", "from"), ("--time", "to"), ("--zxid", "from_zxid"), ("--zxid", "to_zxid")):
        assert store.json("restore", "--to", tmp_path / key, flag, found[key])["restored"]
    edit_manifest(store, age, timeline=2)
    destroy_manifests(store, 2)
    result = store.run("list")
    assert result.code == 1 and "Timeline 1" in result.text and "timeline 2 cannot be read" in result.errors, result
    store.run("list", "--timeline", 1).ok()
    assert "has no timeline 3" in store.run("list", "--timeline", 3).errors
    assert "timeline 2 cannot be read" in store.run("verify").text


def test_verify_compares_with_the_server_and_records_the_result(store):
    before = contents(store.folder)
    report = store.json("verify", "--no-record")
    assert [chain["status"] for chain in report["chains"]] == ["intact"] * 3
    assert all(chain["digests_compared"] > 0 for chain in report["chains"])
    assert report["chains"][-1]["znode_count_compared"]
    assert contents(store.folder) == before
    assert "No tree was built" in store.run("verify", "--stream").ok().text
    assert [chain["verified"]["method"] for chain in chains(store)] == ["stream"] * 3
    assert "and the znode count of the server" in store.run("verify").ok().text
    assert [chain["verified"]["method"] for chain in chains(store)] == ["stream", "stream", "restore"]


def test_verify_names_every_damaged_object_until_it_is_repaired(store, history):
    names = logs(store)
    damaged = [names[0], *names[-2:]]
    (store.folder / damaged[0]).unlink()
    (store.folder / damaged[1]).write_bytes(store.read(damaged[1])[:-1])
    (store.folder / damaged[2]).write_bytes(store.read(names[1]))
    result = store.run("verify", "-o", "json")
    assert result.code == 1 and not result.json["ok"], result
    assert [chain["status"] for chain in result.json["chains"]] == ["damaged", "intact", "damaged"]
    assert [it["object"] for chain in result.json["chains"] for it in chain["damage"]] == damaged
    assert "DAMAGED" in store.run("list").ok().text
    for name in damaged:
        shutil.copy(history.folder / name, store.folder / name)
    result = store.run("verify")
    assert result.code == 1 and "according to an earlier verification" in result.text, result
    store.run("verify", "--all").ok()
    (store.folder / "timeline-1/manifest.json").write_text("{")
    result = store.run("verify")
    assert result.code == 1 and "timeline-1/manifest.json" in result.text, result


def test_verify_only_warns_if_it_cannot_record(store):
    # A folder in the place of the manifest's next generation refuses the write, even to root.
    generation = max(int(path.stem) for path in (store.folder / "timeline-1/manifests").glob("*.json"))
    (store.folder / f"timeline-1/manifests/{generation + 1:012}.json").mkdir()
    assert "cannot record the result" in store.run("verify").ok().errors


def test_a_wrong_znode_count_is_damage_that_a_restore_ignores_only_on_request(store, tmp_path):
    edit_manifest(store, lambda manifest: manifest["ranges"][0]["recorded"].update(znodes=99))
    for words in (["verify"], ["restore", "--to", tmp_path / "new"]):
        result = store.run(*words)
        assert result.code == 1 and "znode count 99" in result.output, result
    report = store.json("restore", "--to", tmp_path / "new", "--ignore-mismatches")
    assert any("znode count 99" in warning for warning in report["warnings"])


def check_restored(server, history):
    with session(server) as client:
        data, stat = client.get("/app/config")
        assert (data, stat.version) == (b"good", 1)
        assert sorted(client.get_children("/app")) == ["config", "queue"]
        assert client.create("/app/queue/item-", sequence=True) > history.last_item
        assert client.set("/app/config", b"new").mzxid >> 32 >= 1000


@pytest.mark.parametrize("kind_name", ["oxkeeper", "apache"])
def test_a_standalone_server_starts_from_a_restore(store, history, tmp_path, request, kind_name):
    kind = request.getfixturevalue("apache") if kind_name == "apache" else kind_name
    restored = tmp_path / "missing/data"
    report = store.json("restore", "--to", restored, "--zxid", hex(history.point))
    assert (report["zxid"], report["epoch"]) == (hex(history.point), 1000) and report["time"]
    assert [report[key] for key in ("sessions_removed", "ephemerals_removed", "counters_raised")] == [1, 1, 1]
    assert os.listdir(restored) == ["version-2"]
    files = sorted((restored / "version-2").iterdir())
    assert [file.name for file in files] == [*FILES, f"snapshot.{report['new_zxid'][2:]}"]
    assert [path.stat().st_mode & 0o777 for path in (restored, restored / "version-2", *files)] == [0o700] * 2 + [
        0o600
    ] * 3
    server = start_from(restored, tmp_path / "server", kind)
    assert int(server.srvr()["Node count"]) == report["znodes"]
    check_restored(server, history)


@pytest.mark.slow(only="apache")
@pytest.mark.parametrize("kind_name", ["oxkeeper", "apache"])
def test_an_ensemble_starts_from_copies_of_a_restore(store, history, tmp_path, request, kind_name):
    kind = request.getfixturevalue("apache") if kind_name == "apache" else kind_name
    text = store.run("restore", "--to", tmp_path / "restored", "--zxid", hex(history.point)).ok().text
    assert "1 session and 1 ephemeral znode removed" in text and "myid" in text
    group = Ensemble([kind] * 3, tmp_path)
    for server in group:
        shutil.copytree(tmp_path / "restored", server.data, dirs_exist_ok=True)
    check_restored(group.start(LIMIT_S)[0], history)


def test_a_restore_never_writes_into_a_directory_that_holds_data(store, tmp_path):
    top = tmp_path / "disks"
    for name in ("used/version-2/ensemble", "home/notes.txt", "logs/version-2/log.1", "volume/snapshot.5"):
        (top / name).parent.mkdir(parents=True)
        (top / name).write_text("precious")
    (top / "link").symlink_to(top / "used/version-2")
    (top / "linked").mkdir()
    (top / "linked/version-2").symlink_to(top / "volume")
    (top / "zoo.cfg").write_text(f"dataDir={top}/new\ndataLogDir={top}/logs\nserver.1=127.0.0.1:1:2\n")
    before = contents(top)
    for words, message in [
        *(
            (["--to", top / name], "already holds data")
            for name in ("used", "used/version-2/", "link", "linked", "volume")
        ),
        (["--to", top / "home"], "is not empty: it holds notes.txt"),
        (["--to", top / "home/notes.txt"], "cannot read the directory"),
        (["--to", top / "missing/../used"], "'..' follows"),
        (["--to", top / "new", "--log-dir", top / "logs"], "the log directory"),
        (["--to", top / "new", "--config", top / "zoo.cfg"], "the log directory"),
        (["--to", top / "logs", "--config", top / "zoo.cfg"], "is the dataLogDir"),
        (["--to", top / "new", "--dry-run"], "cannot be used with"),
        (["--to", top / "new", "--epoch", 999], "at least 1000"),
    ]:
        result = store.run("restore", *words)
        assert result.code in (1, 2) and message in result.errors, result
    assert contents(top) == before
    # The logs of the configured server do not matter to a restore elsewhere.
    assert store.json("restore", "--to", top / "drill", "--config", top / "zoo.cfg", "--epoch", 2000)["epoch"] == 2000
    running = Server("oxkeeper", tmp_path / "running").start().wait_serving()
    assert "in use by a running server" in store.run("restore", "--to", running.data).errors


def test_a_restore_accepts_harmless_entries_and_keeps_the_owner(store, tmp_path):
    data, volume = tmp_path / "data", tmp_path / "volume"
    for directory in (data / "lost+found", data / "version-2.17/x", volume / ".oxkeeper-restore/version-2"):
        directory.mkdir(parents=True)
    (volume / ".oxkeeper-restore/version-2/tmp-snapshot.1").write_text("left by a killed restore")
    (data / "version-2").symlink_to(volume)
    (data / "myid").write_text("1\n")
    owner = 4242 if os.geteuid() == 0 else os.geteuid()
    for path in (volume, tmp_path):
        os.chown(path, owner, -1)
    store.run("restore", "--to", data / "version-2").ok()
    assert sorted(os.listdir(volume))[:2] == FILES and (data / "version-2").is_symlink()
    store.run("restore", "--to", tmp_path / "a/b").ok()
    assert {path.stat().st_uid for path in (*volume.iterdir(), tmp_path / "a", *(tmp_path / "a").rglob("*"))} == {owner}


def test_a_failed_restore_leaves_nothing_and_can_be_repeated(store, history, tmp_path):
    target = tmp_path / "missing/data"
    command = [harness.binary(), "backup", "restore", *store.flags, "--to", target]

    def limit_file_size():
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        resource.setrlimit(resource.RLIMIT_FSIZE, (100, 100))

    full = subprocess.run(command, env=environment(), preexec_fn=limit_file_size, capture_output=True, check=False)
    assert full.returncode == 1 and b"cannot write the restore" in full.stderr, full
    assert not target.parent.exists()
    name = logs(store)[-1]
    (store.folder / name).unlink()
    result = store.run("restore", "--to", target)
    assert result.code == 1 and name in result.errors and not target.parent.exists(), result
    assert "may be issued again" in store.run("restore", "--to", target, "--zxid", hex(history.point)).ok().errors


@contextlib.contextmanager
def paused_bootstrap(store, target):
    """Runs a bootstrap until it asks its peer for the second time. Yields it and that connection."""
    with socket.create_server(("127.0.0.1", 0)) as peer:
        peer.settimeout(LIMIT_S)
        words = ["--to", target, "--bootstrap", "--timeline", "1", "--peers", f"127.0.0.1:{peer.getsockname()[1]}"]
        command = [harness.binary(), "backup", "restore", *store.flags, *words]
        with subprocess.Popen(command, env=environment(), stdout=subprocess.PIPE, text=True) as process:
            peer.accept()[0].close()
            with peer.accept()[0] as connection:
                assert connection.recv(4) == b"srvr"
                yield process, connection


def test_a_restore_stays_invisible_until_its_last_check(store, tmp_path):
    target = tmp_path / "data"
    with paused_bootstrap(store, target) as (process, _):
        assert os.listdir(target) == [".oxkeeper-restore"]
        process.terminate()
        assert process.wait(LIMIT_S) == 128 + signal.SIGTERM
    assert not target.exists()
    with paused_bootstrap(store, target) as (process, connection):
        connection.sendall(b"Mode: leader\n")
        connection.close()
        assert "is serving" in process.communicate(timeout=LIMIT_S)[0] and process.returncode == 0
    assert not target.exists()
    with paused_bootstrap(store, target) as (process, _):
        process.kill()
    store.run("restore", "--to", target).ok()
    assert os.listdir(target) == ["version-2"]


def test_a_bootstrap_restores_only_an_ensemble_that_has_not_lived_since(store, tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path, store.settings())

    def bootstrap(directory, backup=store):
        return backup.json("restore", "--to", directory, "--bootstrap", "--timeline", 1, "--peers", group.hosts)

    assert store.run("restore", "--to", tmp_path / "new", "--bootstrap").code == 2
    assert [bootstrap(server.data)["epoch"] for server in group] == [1000] * 3
    gone = Backup(str(tmp_path / "gone"))
    assert bootstrap(group[0].data, gone)["reason"] == "has_data"
    store.wait_for(last_zxid(group.start(LIMIT_S).leader()), timeline=2)
    assert bootstrap(tmp_path / "new", gone)["reason"] == "peer_serves"
    group.kill_all()
    group[0].start()
    harness.until(lambda: "ensemble_id" in oxst(group[0]), LIMIT_S, "the member answers")
    assert bootstrap(tmp_path / "new")["reason"] == "peer_has_data"
    group[0].kill()
    again = ["restore", "--to", tmp_path / "new", "--bootstrap", "--timeline", 1]
    refused = store.run(*again)
    assert refused.code == 1 and "timeline 2 has replaced" in refused.errors and "--epoch 2001" in refused.errors
    assert store.run(*again, "--epoch", 2000).code == 2
    assert store.json(*again, "--epoch", 2001)["epoch"] == 2001
    assert store.json("restore", "--to", tmp_path / "plain", "--timeline", 1)["epoch"] > 2000


def test_a_bootstrap_replaces_a_recorded_ensemble_only_if_it_names_it(store, tmp_path):
    members, target = tmp_path / "members.json", tmp_path / "new"

    def bootstrap(replaces=""):
        variables = {"OXKEEPER_MEMBERS_FILE": str(members), "OXKEEPER_REPLACES_ENSEMBLE": replaces}
        words = ["restore", "--to", target, "--bootstrap", "--timeline", 1, "-o", "json"]
        return oxkeeper("backup", *words, *store.flags, variables=variables)

    missing = bootstrap()
    assert missing.code == 1 and "members file cannot be read" in missing.output
    members.write_text('{"format": 1, "members": 3, "ensembleId": "aa"}')
    assert bootstrap().ok().json["reason"] == bootstrap("bb").ok().json["reason"] == "ensemble_recorded"
    assert not target.exists()
    assert bootstrap("aa").ok().json["restored"]
    members.unlink()
    assert bootstrap().ok().json["reason"] == "has_data"


def test_a_bootstrap_replaces_the_files_of_a_waiting_member_and_no_others(store, tmp_path):
    members = tmp_path / "members.json"
    members.write_text('{"format": 1, "members": 3, "ensembleId": "aa"}')
    variables = {"OXKEEPER_MEMBERS_FILE": str(members), "OXKEEPER_REPLACES_ENSEMBLE": "aa"}

    def restores(target):
        words = ["restore", "--to", target, "--bootstrap", "--timeline", 1, "-o", "json"]
        return oxkeeper("backup", *words, *store.flags, variables=variables).ok().json["restored"]

    member = Ensemble(["oxkeeper"] * 3, tmp_path, store.settings())[0]
    member.start()
    harness.until(lambda: oxst(member).get("phase") == "election", LIMIT_S, "the member waits")
    assert not restores(member.data)
    member.kill()
    assert restores(tmp_path / "full")
    (snapshot,) = (tmp_path / "full/version-2").glob("snapshot.*")
    for name, content in {"acceptedEpoch": b"1", "log.1": b"", "snapshot.0": snapshot.read_bytes()}.items():
        copy = shutil.copytree(member.data, tmp_path / name)
        (copy / "version-2" / name).write_bytes(content)
        before = contents(copy)
        assert not restores(copy) and contents(copy) == before
    assert restores(member.data)
    assert not restores(member.data)


def oxst(server):
    with contextlib.suppress(OSError, ValueError, TypeError):
        return {
            key: value
            for key, value in json.loads(harness.four_letter_word(server.client_port, "oxst")).items()
            if value
        }
    return {}


def test_prune_keeps_the_newest_and_the_last_verified_chain(store, history, tmp_path):
    def verify_first(manifest):
        first, second, _ = manifest["ranges"][0]["snapshots"]
        first["verified"] = {"time_ms": first["taken_ms"], "zxid": second["zxid"], "restored_ms": None}

    edit_manifest(store, verify_first)
    before = contents(store.folder)
    assert store.run("prune").code == store.run("prune", "--retention", 7).code == 2
    (tmp_path / "zoo.cfg").write_text("oxkeeper.backup.retention=1ms\n")
    planned = store.json("prune", "--config", tmp_path / "zoo.cfg", "--dry-run")
    assert [chain["reason"] for chain in planned["chains"]] == ["last_verified", "expired", "newest"]
    assert contents(store.folder) == before
    for retention in ("0", "7d"):
        assert store.json("prune", "--retention", retention)["removed_snapshots"] == 0
    assert "Removed 1 chain" in store.run("prune", "--retention", "1ms").ok().text
    assert "Gap: nothing between" in store.run("list").ok().text
    assert len(store.json("verify", "--all")["chains"]) == 2
    assert "does not hold" in store.run("restore", "--to", tmp_path / "new", "--zxid", hex(history.point)).errors


def test_a_timeline_is_deleted_only_if_it_is_idle_replaced_and_confirmed(store):
    delete = ["prune", "--delete-timeline", "--timeline", 1]
    assert store.run("prune", "--delete-timeline", "--yes").code == 2
    edit_manifest(store, lambda manifest: manifest.update(written_ms=manifest["written_ms"] + DAY_MS))
    assert "may still be uploading" in store.run(*delete, "--yes").errors
    edit_manifest(store, lambda manifest: manifest.update(written_ms=1))
    assert "would leave no backup" in store.run(*delete, "--yes").errors
    edit_manifest(store, lambda _: None, timeline=2)
    before = contents(store.folder)
    assert "Would delete timeline 1" in store.run(*delete, "--dry-run").ok().text
    assert [store.run(*delete, stdin=answer).code for answer in ("", "n\n")] == [1, 1]
    assert contents(store.folder) == before
    store.run(*delete, stdin="yes\n").ok()
    assert [timeline["timeline"] for timeline in store.json("list")["timelines"]] == [2]


def with_admin_server(kind, directory, **settings):
    """Starts a standalone server. Returns it and the flags that select it."""
    port = harness.free_port()
    admin = {"admin.enableServer": "true", "admin.serverPort": port, "admin.serverAddress": "127.0.0.1"}
    server = Server(
        kind, directory, settings={**admin, "DigestAuthenticationProvider.superDigest": SUPER_DIGEST, **settings}
    )
    server.start().wait_serving(LIMIT_S)
    return server, ["--connect", server.address, "--admin", port, "--timeout", "30s"]


def test_now_downloads_a_snapshot_and_explains_refusals(backup, tmp_path):
    server, flags = with_admin_server("oxkeeper", tmp_path / "server", **{"snapshot.compression.method": "gz"})
    out = tmp_path / "out"
    out.mkdir()
    with session(server) as client:
        client.create("/a", b"1")
    now = ["backup", "now", *flags]
    for words, code, message in [
        (now, 2, "no destination"),
        ([*now, "--file", out / "a", *backup.flags], 2, "cannot be used together"),
        ([*now, "--file", out / "a.gz"], 2, "not compressed"),
        ([*now, "--file", out / "a"], 1, "--auth"),
        ([*now, "--file", out / "a", "--auth", "digest:super:wrong"], 1, "--auth"),
        ([*now[:4], "--admin", harness.free_port(), "--file", out / "a"], 1, "no AdminServer"),
    ]:
        result = oxkeeper(*words)
        assert result.code == code and message in result.errors, result
    assert os.listdir(out) == []
    now += ["--auth", SUPER]
    report = oxkeeper(*now, "--file", out, "-o", "json").ok().json
    file = out / f"snapshot.{last_zxid(server):x}"
    assert (report["file"], report["digest_compared"]) == (str(file), True)
    assert report["znodes"] == int(server.srvr()["Node count"])
    assert os.listdir(out) == [file.name] and file.stat().st_mode & 0o777 == 0o600
    file.write_text("old")
    assert "--force" in oxkeeper(*now, "--file", file).errors and file.read_text() == "old"
    oxkeeper(*now, "--file", file, "--force").ok()
    oxkeeper("snapshot", "verify", file).ok()
    assert oxkeeper(*now, *backup.flags, "-o", "json").ok().json["timeline"] == 1
    assert backup.json("verify")["chains"][0]["digest"] == report["digest"]
    assert backup.json("restore", "--to", tmp_path / "restored")["znodes"] == report["znodes"]


def test_now_explains_the_rate_limit(tmp_path):
    _, flags = with_admin_server("oxkeeper", tmp_path / "server", **{"admin.rateLimiterIntervalInMS": 2_000_000_000})
    now = ["backup", "now", *flags, "--auth", SUPER, "--file", tmp_path / "a.snap", "--force"]
    oxkeeper(*now).ok()
    assert "too recently" in oxkeeper(*now).errors


def test_now_joins_the_timeline_of_an_ensemble_without_transactions(backup, tmp_path):
    leader = backup.ensemble(tmp_path).leader()
    harness.until(lambda: backup.read("timeline-1/manifest.json"), LIMIT_S, "the timeline has begun")
    assert backup.json("now", "--config", leader.config)["timeline"] == 1
    with session(leader) as client:
        client.create("/a")
    backup.wait_for(last_zxid(leader))
    backup.run("verify", "--all").ok()
    assert backup.json("restore", "--to", tmp_path / "restored")["znodes"] == 6


def test_now_reads_a_member_that_has_not_written_since_its_election(backup, tmp_path):
    group = Ensemble(["oxkeeper"] * 3, tmp_path).start(LIMIT_S)
    assert backup.json("now", "--config", group.leader().config)["znodes"] == 5
    with session(group.leader()) as client:
        client.create("/a")
    written = last_zxid(group.leader())
    group.leader().kill()
    harness.until(group.leader, LIMIT_S, "another member leads")
    for member in group.wait_serving(LIMIT_S).running():
        report = backup.json("now", "--config", member.config)
        assert int(report["zxid"], 16) >= written and report["znodes"] == 6
        assert report["ensemble_id"] == oxst(member)["ensemble_id"]
    assert backup.json("restore", "--to", tmp_path / "restored")["znodes"] == 6
    group.kill_all()
    result = backup.run("now", "--config", group[0].config)
    assert result.code == 1 and "connection refused" in result.errors, result


@pytest.mark.slow
def test_now_saves_the_exact_state_of_apache_under_writes(apache, tmp_path):
    server, flags = with_admin_server(apache, tmp_path / "server", **{"admin.snapshot.enabled": "true"})
    zxids, stop = {}, threading.Event()
    with session(server) as client:
        client.create("/a")
        harness.until(
            lambda: oxkeeper("backup", "now", *flags, "--auth", SUPER, "--file", tmp_path / "idle.snap").code == 0,
            LIMIT_S,
            "the AdminServer gives a snapshot",
        )

        def write():
            while not stop.is_set():
                stat = client.set("/a", b"x")
                zxids[stat.mzxid] = stat.version

        writer = threading.Thread(target=write)
        writer.start()
        try:
            harness.until(lambda: len(zxids) > 10, LIMIT_S, "the writer writes")
            local = ["--connect", server.address, "--data-dir", server.data, "--file", tmp_path / "busy.snap"]
            report = oxkeeper("backup", "now", *local, "-o", "json").ok().json
        finally:
            stop.set()
            writer.join()
    records = map(json.loads, oxkeeper("snapshot", "export", tmp_path / "busy.snap").ok().text.splitlines())
    [znode] = (record for record in records if record.get("path") == "/a")
    assert report["digest_compared"] and znode["version"] == zxids[int(report["zxid"], 16)]
