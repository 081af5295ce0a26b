"""The server runs on the files of an earlier user and on limited volumes, and the checks predict whether it will."""

import ctypes
import errno
import os
import platform
import shutil
import struct
import subprocess
import tempfile
from pathlib import Path

import pytest

from compat.support import harness
from compat.support.needs import needs

EARLIER, LATER = 61001, 61002
SYSTEM_CALLS = {
    "x86_64": {"flock": 73, "fsync": 74, "ftruncate": 77, "linkat": 265},
    "aarch64": {"flock": 32, "fsync": 82, "ftruncate": 46, "linkat": 37},
}


def failing(call, code):
    """Returns Popen options with which a seccomp filter makes one system call of the child fail."""
    if platform.machine() not in SYSTEM_CALLS:
        pytest.skip("the system call numbers of this machine are unknown")
    load, jump_if_equal, give, error, allow = 0x20, 0x15, 0x06, 0x50000, 0x7FFF0000
    number = SYSTEM_CALLS[platform.machine()][call]
    steps = [(load, 0, 0, 0), (jump_if_equal, 0, 1, number), (give, 0, 0, error | code), (give, 0, 0, allow)]
    program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    prctl = ctypes.CDLL(None).prctl

    def install():
        no_new_privileges, set_seccomp, filter_mode = 38, 22, 2
        assert prctl(no_new_privileges, 1, 0, 0, 0) == 0
        assert prctl(set_seccomp, filter_mode, struct.pack("HP", len(steps), ctypes.addressof(program))) == 0

    return {"preexec_fn": install}


def user(uid):
    return {"user": uid, "group": 0, "extra_groups": [], "umask": 0o027}


def oxkeeper(*words, **popen):
    environment = os.environ | {"OXKEEPER_ADMIN": str(harness.free_port()), "HOME": "/nonexistent"}
    words = [harness.binary(), *words]
    return subprocess.run(words, capture_output=True, text=True, timeout=60, env=environment, **popen)


def findings(server, level, **popen):
    """Returns what `check` and `migrate check` each say about dataDir at this level."""
    server.write_config()
    texts = [oxkeeper(*words, server.config, **popen).stdout for words in (["check"], ["migrate", "check"])]
    assert all("dataDir" in text for text in texts), texts
    return ["".join(line for line in text.splitlines() if line.split()[:2] == [level, "dataDir"]) for text in texts]


def assert_second_server_is_refused(server, **popen):
    second = oxkeeper("server", server.config, **popen)
    assert second.returncode == 3 and "in use by another Oxkeeper" in second.stdout + second.stderr, second


@pytest.fixture
@needs("root")
def shared(monkeypatch):
    """A directory that other users can reach, with the executable in it."""
    if os.geteuid() != 0:
        pytest.skip("changing the user needs root")
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        monkeypatch.setenv("OXKEEPER_BIN", shutil.copy(harness.binary(), name))
        yield Path(name)
        harness.end_all()


def open_to_group(server):
    files = server.data / "version-2"
    files.mkdir()
    for directory in (server.data, files):
        directory.chmod(0o2775)
    return files


def test_an_ensemble_continues_on_the_files_of_an_earlier_user(shared, clients):
    group = harness.Ensemble(["oxkeeper"] * 3, shared)
    directories = [open_to_group(server) for server in group]
    for turn, uid in enumerate([EARLIER, LATER, EARLIER]):
        for server in group:
            server.settings |= {"audit.enable": "true", "oxkeeper.audit.file": server.data / "audit.log"}
            server.start(**user(uid))
        client = clients.open(group.wait_serving())
        client.create(f"/turns/{turn}", makepath=True)
        assert len(client.get_children("/turns")) == turn + 1
        clients.close()
        group.kill_all()
        for files in directories:
            assert not any(file.stat().st_mode & 0o007 for file in files.glob("log.*"))
            for leftover in ("acceptedEpoch.tmp", "currentEpoch.new", "tmp-copy-acknowledged"):
                (files / leftover).touch(0o600)
    assert (group[0].data / "audit.log.2").stat().st_uid == EARLIER


@pytest.mark.parametrize("mode", [0o640, 0o600], ids=["readable", "unreadable"])
def test_the_lock_of_another_user_holds_only_while_its_server_runs(shared, mode):
    server = harness.standalone("oxkeeper", shared / "server")
    files = open_to_group(server)
    server.start(**user(EARLIER)).wait_serving()
    (files / ".oxkeeper.lock").chmod(mode)
    assert_second_server_is_refused(server, **user(LATER))
    server.kill()
    assert findings(server, "problem", **user(LATER)) == ["", ""]
    server.start(**user(LATER)).wait_serving()
    assert_second_server_is_refused(server, **user(EARLIER))


@pytest.mark.parametrize(
    ("name", "mode", "said"), [("log.1", 0o600, "cannot read"), (".", 0o3775, "sticky"), (".", 0o755, "not writable")]
)
def test_the_checks_name_the_permissions_that_stop_a_server(shared, clients, name, mode, said):
    server = harness.standalone("oxkeeper", shared / "server")
    files = open_to_group(server)
    clients.open(server.start(**user(EARLIER)).wait_serving()).create("/kept")
    clients.close()
    server.kill()
    (files / name).chmod(mode)
    log = (files / "log.1").read_bytes()
    assert all(said in text for text in findings(server, "problem", **user(LATER)))
    assert server.start(**user(LATER)).wait_exit(30) != 0
    assert (files / "log.1").read_bytes() == log


@pytest.mark.parametrize(
    ("call", "code", "said"),
    [
        ("flock", errno.ENOLCK, "without file locks"),
        ("fsync", errno.EINVAL, "without directory sync"),
        ("linkat", errno.EPERM, "without hard links"),
    ],
)
def test_a_limited_volume_works_with_a_warning(tmp_path, clients, call, code, said):
    # The data files are synced with fdatasync, so a failing fsync stands for that of a directory.
    server, volume = harness.standalone("oxkeeper", tmp_path), failing(call, code)
    assert all(said in text for text in findings(server, "warning", **volume))
    assert list(server.data.iterdir()) == []
    clients.open(server.start(**volume).wait_serving()).create("/kept")
    assert call == "linkat" or said in server.log_text()
    assert_second_server_is_refused(server, **volume)
    server.kill()
    assert clients.open(server.start(**volume).wait_serving()).exists("/kept")


@pytest.mark.parametrize(("call", "code"), [("fsync", errno.EIO), ("ftruncate", errno.ENOTSUP)])
def test_the_checks_name_an_operation_that_fails(tmp_path, call, code):
    server = harness.standalone("oxkeeper", tmp_path)
    assert all(f"os error {code}" in text for text in findings(server, "problem", **failing(call, code)))
    assert list(server.data.iterdir()) == []


def test_an_io_error_of_a_directory_sync_ends_the_server(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path)
    (server.data / "version-2").mkdir()
    assert server.start(**failing("fsync", errno.EIO)).wait_exit(30) != 0
    assert "cannot sync directory" in server.log_text()
