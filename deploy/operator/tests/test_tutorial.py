"""Runs the commands of docs/operator/tutorial.md, and compares their output with the page."""

import json
import os
import re
import secrets
import subprocess

import pytest
import yaml

from deploy.operator.harness import Journal, image, is_ready, say
from deploy.operator.harness.manual import MANUAL, blocks

COMMAND_LIMIT_S = 660
# A command continues on indented lines. Its output lasts until the next prompt.
COMMAND = re.compile(r"^\$ (.*\n(?: .*\n)*)((?:[^$].*\n)*)", re.MULTILINE)
# A slow `oxkeeper` command reports its progress with the elapsed time.
PROGRESS = re.compile(r"^.* \(\d+ s\)\n", re.MULTILINE)


def matches(shown, output):
    """Compares without regard to the width of columns. `…` stands for any text, and `⋮` for any lines."""

    def lines(text):
        return "".join(" ".join(line.split()) + "\n" for line in text.splitlines())

    pattern = re.escape(lines(shown)).replace("…", ".*").replace(re.escape("⋮\n"), "(?:.*\n)*")
    return re.fullmatch(pattern, lines(PROGRESS.sub("", output)))


class Terminal:
    """Runs commands in a namespace, and keeps the page's variables from one to the next."""

    def __init__(self, namespace, directory):
        self.directory = directory
        self.differences = []
        (directory / "variables").touch()
        self.prelude = f"""
            kubectl() {{ command kubectl --namespace={namespace.name} "$@"; }}
            set -o pipefail; . ./variables; trap 'declare -p N0 N1 N2 >variables 2>/dev/null' EXIT; exec 2>&1
        """

    def run(self, command):
        say(f"$ {command.strip()}")
        words = ["bash", "-c", self.prelude + command]
        return subprocess.run(words, cwd=self.directory, capture_output=True, text=True, timeout=COMMAND_LIMIT_S)

    def follow(self, step):
        commands = COMMAND.findall("".join(blocks(step, "console")))
        assert commands, step
        for command, shown in commands:
            done = self.run(command)
            if not matches(shown, done.stdout):
                self.differences.append(f"$ {command}{done.stdout}The page shows:\n{shown}")
                say(self.differences[-1])
            assert bool(done.returncode) == ("error" in shown), f"$ {command}exited with {done.returncode}"


@pytest.fixture
def node_selector(api):
    """Selects exactly four nodes by a temporary label, so that the others need not be cordoned."""
    nodes = api.request("GET", "/api/v1/nodes")["items"]
    names = [node["metadata"]["name"] for node in nodes if is_ready(node) and not node["spec"].get("taints")][:4]
    if len(names) < 4:
        pytest.skip("needs four schedulable nodes")
    key = f"oxkeeper.internal/tutorial-{secrets.token_hex(3)}"

    def label(value):
        for name in names:
            patch = {"metadata": {"labels": {key: value}}}
            api.request("PATCH", f"/api/v1/nodes/{name}", patch, "application/merge-patch+json")

    label("true")
    yield {key: "true"}
    label(None)


@pytest.mark.limit(3600)
def test_the_commands_print_what_the_page_shows(node_selector, operator, namespace, tmp_path):
    # A drain selects pods in all namespaces, so the cluster needs a name of its own.
    name = f"zk{secrets.token_hex(3)}"
    page = re.sub(r"\bzk\b", name, (MANUAL / "tutorial.md").read_text())
    _, create, *steps, clean_up = page.split("\n## ")

    manifest = yaml.safe_load(blocks(create, "yaml")[0])
    manifest["spec"] |= {"image": image(), "nodeSelector": node_selector}
    for volume in manifest["spec"]["storage"].values():
        volume["storageClass"] = os.environ.get("OXKEEPER_STORAGE_CLASS", "")
    (tmp_path / f"{name}.yaml").write_text(json.dumps(manifest))

    terminal = Terminal(namespace, tmp_path)
    terminal.follow(create)
    with Journal(namespace, f"{name}-cs:2181"):
        for step in steps:
            try:
                terminal.follow(step)
            except BaseException:
                for uncordon in re.findall("kubectl uncordon .*", step):
                    terminal.run(uncordon)
                raise
    terminal.follow(clean_up)
    assert not terminal.differences
    assert not namespace.items("PersistentVolumeClaim")
