"""An export is complete or replaces nothing, and its import reproduces counters and types."""

import json
import time

import pytest

END = 2**31 - 1
MAX_BUFFER = 2**20 - 1
OPEN = "world:anyone:cdrwa"


def import_queue(own, counter):
    lines = [{"subtree": "/queue", "version": 2}, {"path": "", "acl": ["world:anyone:cdrwa"], "counter": counter}]
    own.ok("import", "-", script="".join(json.dumps(line) + "\n" for line in [*lines, {"end": 1}]))


def next_item(own, parent):
    return json.loads(own.ok("-o", "json", "create", "-s", f"{parent}/item-"))["path"].rpartition("-")[2]


@pytest.mark.parametrize("form", [[], ["-b"]], ids=["lines", "binary"])
def test_an_imported_queue_goes_on_with_new_numbers_and_keeps_its_types(own, tmp_path, form):
    own.ok("create", "/queue")
    assert [next_item(own, "/queue") for _ in range(3)][-1] == "0000000002"
    own.ok(script="delete /queue/item-0000000000\ncreate -c /queue/container\n")
    own.ok("export", *form, "/queue", str(tmp_path / "queue"))
    own.ok("import", str(tmp_path / "queue"), "/copy")
    assert next_item(own, "/copy") == next_item(own, "/queue") == "0000000004"
    lines = [json.loads(line) for line in own.ok("export", "/copy").splitlines()]
    assert [line["path"] for line in lines if line.get("container")] == ["/container"]


def test_a_large_counter_takes_one_transaction(own):
    started = time.monotonic()
    import_queue(own, 50_000_000)
    assert next_item(own, "/queue") == "0050000000" and time.monotonic() - started < 30


def test_a_sequential_create_fails_at_the_end_of_the_counter(own):
    import_queue(own, END - 1)
    assert next_item(own, "/queue") == str(END - 1)
    assert own.run("create", "-s", "/queue/item-").returncode == 1
    own.ok("create", "/queue/plain")


def test_an_export_of_version_1_is_imported(own):
    lines = '{"subtree":"/old","version":1}\n{"path":"","data":"x","acl":["world:anyone:cdrwa"]}\n{"end":1}\n'
    own.ok("import", "-", script=lines)
    assert own.ok("get", "/old") == "x\n"


@pytest.mark.parametrize("acl", ["ip:10.0.0.1:cdrwa", "digest:bob:Kd3fbFlnPUNuVSLLSbAu0K7IbCE=:a,world:anyone:r"])
def test_an_incomplete_export_replaces_nothing(own, tmp_path, acl):
    own.ok(script=f"create /app\ncreate /app/closed x {acl}\n")
    (tmp_path / "earlier").write_text("complete")
    assert own.run("export", "/app", str(tmp_path / "earlier")).returncode == 1
    assert (tmp_path / "earlier").read_text() == "complete"
    assert '"end"' not in own.run("export", "/app").stdout


@pytest.mark.parametrize("exists", [False, True], ids=["create", "overwrite"])
def test_an_import_names_a_znode_that_is_too_large_before_it_writes(own, exists):
    def run(size):
        znodes = [{"path": path, "data": "x" * size * (path == "/b"), "acl": [OPEN]} for path in ("", "/a", "/b")]
        lines = [{"subtree": "/app", "version": 2}, *znodes, {"end": 3}]
        return own.run("import", "-x", "overwrite", "-", script="".join(json.dumps(line) + "\n" for line in lines))

    if exists:
        own.ok(script="create /app\ncreate /app/b\n")
    # The request has a header, a path, the length of the data, and a version or flags and an ACL.
    largest = MAX_BUFFER - (26 if exists else 53)
    refused = run(largest + 1)
    words = " ".join(refused.stderr.split())
    assert refused.returncode == 1 and "nothing was imported: /app/b is too large" in words, refused
    assert f"jute.maxbuffer to at least {MAX_BUFFER + 1}" in words
    assert own.run("stat", "/app/a" if exists else "/app").returncode != 0
    assert run(largest).returncode == 0
