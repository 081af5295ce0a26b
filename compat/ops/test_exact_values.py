"""JSON has whole values, and a copied command names the same znode in a real shell."""

import html
import json
import re
import subprocess
import urllib.parse
import urllib.request

import pytest

from compat.ops.shapes import OURS, Layout, Shape, Site
from compat.support import commands, harness

NAMES = ["a b", "a   b ", "'\"`x`\\n$HOME!x*", "-rf", "a\u202eb\u200b\u00a0\u2028", "x" * 20_000]


@pytest.fixture
def server(tmp_path):
    return Site(Shape(Layout.STANDALONE, whitelist="*"), (OURS,), tmp_path).start().members[0]


@pytest.fixture
def environment(server):
    variables = {"OXKEEPER_CONNECT": server.address, "OXKEEPER_ADMIN": str(harness.free_port())}
    return commands.environment(variables)


@pytest.fixture
def paste(environment):
    """Runs a command in `sh`, after collapsing its white space as HTML does."""

    def paste(command):
        script = 'oxkeeper() { "$0" "$@"; }; ' + " ".join(command.split())
        words = ["sh", "-ec", script, harness.binary()]
        return subprocess.check_output(words, env=environment, text=True, timeout=60)

    return paste


@pytest.fixture
def sources(environment):
    """Returns the commands that a page of the console names as its sources."""
    words = [harness.binary(), "console", "--listen", f"127.0.0.1:{harness.free_port()}", "-o", "json"]
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())

    def fetch(request):
        with browser.open(request, timeout=60) as response:
            return response.read().decode()

    def sources(route, **parameters):
        page = fetch(f"{url}{route}?{urllib.parse.urlencode(parameters)}")
        return [html.unescape(it) for it in re.findall(r'class="source">\s*<code>(.*?)</code>', page)]

    with subprocess.Popen(words, env=environment, stdout=subprocess.PIPE) as console:
        try:
            started = json.loads(console.stdout.readline())
            url, form = started["url"], re.findall(r'"hidden" name="(\w+)" value="([^"]*)"', fetch(started["link"]))
            fetch(urllib.request.Request(url + "login", urllib.parse.urlencode(form).encode(), {"Origin": url[:-1]}))
            yield sources
        finally:
            console.kill()


def test_the_consoles_commands_name_the_same_znode(server, clients, sources, paste):
    client = clients.open(server)
    for name in NAMES:
        path = client.create(f"/{name}", b"-e")
        copied = sources("data", path=path) + sources("locks", path=path) + sources("sizes", path=path)
        assert len(set(copied)) >= 5
        for command in set(copied):
            assert json.loads(paste(command + " -o json"))["path"] == path, command
    assert paste(*sources("search", path="/", text="-r*")) == "/-rf\n"
    assert paste(*sources("search", path="/-rf", text="-e", data="on")) == "/-rf\n"


def test_a_hint_of_the_shell_names_the_same_znode(server, clients, paste):
    client = clients.open(server)
    for name in NAMES:
        path = f"/{name}/root"
        errors = commands.oxkeeper("shell", "-c", server.address + path, "ls", "/").errors
        paste("oxkeeper shell " + re.search("run `(?:oxkeeper shell )?(.*)`", errors)[1])
        assert client.exists(path), errors


def test_watch_gives_whole_values(server, clients, environment, tmp_path):
    client, output, text = clients.open(server), tmp_path / "events", '"\x1b\u202e' * 100
    client.create("/config", text.encode())
    words = [harness.binary(), "shell", "watch", "-o", "json", "/config"]
    with output.open("w") as file, subprocess.Popen(words, env=environment, stdout=file) as watch:
        try:
            harness.until(lambda: client.set("/config", text.encode()) and output.read_text(), 30, "an event")
            client.set("/config", b"\xff" * 300)
            harness.until(lambda: re.search('"base64".*\n', output.read_text()), 30, "the binary value")
        finally:
            watch.kill()
    events = [json.loads(line) for line in output.read_text().splitlines()]
    binary = next(event for event in events if "base64" in event)
    assert (events[0]["data"], binary["before_data"], binary["base64"]) == (text, text, "/" * 400)
