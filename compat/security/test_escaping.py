"""Text that a client has chosen reaches no output as a control character or as a line of its own."""

import json
import os
import pty
import re
import subprocess
import urllib.request

import pytest

from compat.security.test_cves import single
from compat.support import rawclient as wire
from compat.support.harness import binary, four_letter_word, free_port, until
from compat.support.sessions import connect

#: Watch paths, user names, ACL ids and data may hold all of this.
HOSTILE = "x\nFORGED\r\x1b[2J\x9b\x7f\u2028"
#: A valid path, which still has a line separator and a change of direction.
PATH = "/a\u2028FORGED\u202e"
UNSAFE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e]|^FORGED", re.MULTILINE)


def on_terminal(words):
    """The output of a command whose stdout is a terminal."""
    ours, theirs = pty.openpty()
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=theirs, stderr=theirs), open(ours, "rb", 0) as screen:
        os.close(theirs)
        output = b""
        try:
            while block := screen.read(65536):
                output += block
        except OSError:
            pass  # Linux reports the end of a terminal as an error.
    return output.decode().replace("\r\n", "\n")


def test_every_output_escapes_what_clients_have_chosen(kind, tmp_path):
    if kind != "oxkeeper":
        pytest.skip("Apache ZooKeeper prints such text as it is")
    port = free_port()
    admin = {"admin.enableServer": "true", "admin.serverPort": port, "admin.serverAddress": "127.0.0.1"}
    server = single(kind, tmp_path, **admin, **{"audit.enable": "true"})
    client = connect(server, f"{HOSTILE}:password".encode())
    acl = [*wire.OPEN_ACL, wire.ACL(wire.ALL, "digest", f"{HOSTILE}:hash")]
    client.call(*wire.create(PATH, HOSTILE.replace("\nF", "F").encode())).ok()
    client.call(*wire.create(f"{PATH}-ephemeral", flags=wire.EPHEMERAL)).ok()
    client.call(*wire.set_acl(PATH, acl)).ok()
    client.call(*wire.add_watch(f"/{HOSTILE}")).ok()
    until(lambda: "setAcl" in server.log_text(), 10, "the change is audited")

    outputs = {word: four_letter_word(server.client_port, word) for word in ("wchc", "wchp", "dump", "mntr")}
    outputs["log"] = server.log.read_bytes().decode()
    for command in ("watches", "watches_by_path", "dump", "monitor"):
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/commands/{command}", timeout=10) as answer:
            outputs[f"admin {command}"] = answer.read().decode()
    assert f"/{HOSTILE}" in json.loads(outputs["admin watches_by_path"])["path_to_session_ids"]

    log = str(next(server.data.glob("version-2/log.*")))
    shell = ["shell", "-server", server.address]
    servers = ["--connect", server.address, "--admin", str(port)]
    for words in (
        [*shell, "ls", "/"],
        [*shell, "tree", "/"],
        [*shell, "du", "/"],
        [*shell, "getAcl", PATH],
        [*shell, "get", "-o", "json", PATH],
        [*shell, "export", "/"],
        ["sessions", "--long", *servers],
        ["sessions", "-o", "json", *servers],
        ["watches", *servers],
        ["log", "dump", log],
        ["log", "dump", "-o", "json", log],
    ):
        done = subprocess.run([binary(), *words], check=False, capture_output=True, timeout=30)
        outputs[" ".join(words)] = done.stdout.decode()
    # These tools give scripts the bytes that Apache ZooKeeper's tools give them.
    for name, words in (("zkCli.sh", ["-server", server.address, "get", PATH]), ("zkTxnLogToolkit.sh", [log])):
        (tmp_path / name).symlink_to(binary().resolve())
        outputs[name] = on_terminal([tmp_path / name, *words])

    assert [name for name, text in outputs.items() if "FORGED" not in text] == []
    assert {name: UNSAFE.findall(text) for name, text in outputs.items() if UNSAFE.search(text)} == {}
