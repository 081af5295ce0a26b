"""Every diagnostic command tells the truth about every usual shape of ensemble.

A server that cannot be asked is never reported as down, and a lost quorum never exits with 0.
"""

import re
import socket
import tarfile
import threading

import pytest

from compat.ops.shapes import APACHE, OURS, Layout, Shape, Site
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.harness import until
from compat.support.measure import memory_mib

SHAPES = {
    "standalone": Shape(Layout.STANDALONE),
    "standalone_tls_admin": Shape(Layout.STANDALONE, admin=True, tls_only=True),
    "classic": Shape(Layout.CLASSIC),
    "classic_whitelist_observer": Shape(Layout.CLASSIC, whitelist="*", observer=True),
    "classic_admin": Shape(Layout.CLASSIC, admin=True),
    "classic_tls": Shape(Layout.CLASSIC, tls_only=True),
    "one_host": Shape(Layout.CLASSIC_ONE_HOST),
    "one_host_whitelist_admin": Shape(Layout.CLASSIC_ONE_HOST, whitelist="*", admin=True),
    "one_host_tls_whitelist": Shape(Layout.CLASSIC_ONE_HOST, whitelist="*", tls_only=True),
    "other_ports": Shape(Layout.CLASSIC_OTHER_PORTS),
    "ports_in_lines_observer": Shape(Layout.PORTS_IN_LINES, observer=True),
    "dynamic_file_whitelist": Shape(Layout.DYNAMIC_FILE, whitelist="*"),
}
KINDS = {"oxkeeper": (OURS,), "apache": (APACHE,), "mixed": (APACHE, OURS)}
CASES = [
    pytest.param(shape, servers, id=f"{kinds}-{name}")
    for kinds, servers in KINDS.items()
    for name, shape in SHAPES.items()
    if not (kinds == "mixed" and shape.layout is Layout.STANDALONE)
]
#: Words that send an operator to the recovery runbook.
ALARM = re.compile(r"no quorum|lost its quorum|nobody serves|is down|\d down|nothing is listening|not serving", re.I)
SUPER = ["--auth", "digest:" + wire.SUPER_PASSWORD.decode()]


def no_alarm(result):
    assert not ALARM.search(result.text + result.errors), result
    return result


def status(run, site, seeds=None):
    """The result of `status`, and its problems except a slow disk, which is a fault of the test machine."""
    result = run("status", *site.inspect_flags(seeds), "-o", "json")
    problems = [problem for problem in result.json["problems"] if "fsync" not in problem["text"]]
    assert result.code == (3 if not result.json["serves"] else 1 if result.json["problems"] else 0), result
    return result, problems


def client_lists(run, site, seeds=None):
    commands = (["sessions"], ["watches"], ["top", "--every", "50ms"])
    return [run(*command, *site.inspect_flags(seeds), "-o", "json") for command in commands]


def check(run, member):
    """The findings of `check`, without those about the test machine."""
    result = run("check", member.config, "--timeout", "20s", "-o", "json")
    assert result.code == ["ok", "warning", "problem"].index(result.json["level"]), result
    findings = result.json["findings"]
    return [found for found in findings if found["topic"] not in ("clock", "fsync", "limits", "dataDir")]


def bundle(run, site, member, name):
    file = site.directory / f"{name}.tar.gz"
    words = ["-f", file, "--seconds", "0", "--logs", member.log, "-o", "json"]
    made = run("debug", "bundle", member.config, *site.inspect_flags(), *words)
    assert made.code == 0 and made.json["file"] == str(file), made
    with tarfile.open(file) as archive:
        return {entry.name.partition("/")[2]: archive.extractfile(entry).read().decode() for entry in archive}


def assert_healthy(run, site):
    shape, last = site.shape, site.members[-1]
    modes = [member.mode() for member in site.members]
    result, problems = status(run, site)
    assert no_alarm(result).json["availability"] == "serving" and not problems, result
    assert [server["role"] for server in result.json["servers"]] == modes, result
    for member, server in zip(site.members, result.json["servers"], strict=True):
        assert 0.5 < server["memory_bytes"] / 2**20 / memory_mib(member, "VmRSS") < 2, result

    members = no_alarm(run("members", *site.flags(), "-o", "json"))
    if shape.layout is Layout.STANDALONE:
        assert members.code == 1 and "standalone" in members.errors, members
    else:
        assert members.code == 0 and [member["state"] for member in members.json["members"]] == modes, members
        assert members.json["summary"].startswith("3 of 3 participants serve"), members

    for result in client_lists(run, site):
        no_alarm(result)
        assert result.code == 0 if shape.lists_clients else result.code != 0 and "whitelist" in result.errors, result

    assert run("check-config", last.config, "-o", "json").json["level"] != "problem"
    findings = check(run, last)
    assert not [found for found in findings if found["topic"] != "settings" and found["level"] != "ok"], findings
    assert any(f"is running: process {last.process.pid} " in found["message"] for found in findings), findings
    files = bundle(run, site, last, "healthy")
    assert f"\nPid:\t{last.process.pid}\n" in files["process/status"] and files["logs/server.log"]
    assert not ALARM.search(files["status.txt"]), files["status.txt"]


def assert_healthy_from_one_seed(run, site):
    seeds = site.members[:1]
    result, problems = status(run, site, seeds)
    assert no_alarm(result).json["availability"] == "serving", result
    members = no_alarm(run("members", *site.flags(seeds), "-o", "json"))
    assert members.code == 0 and members.json["availability"] == "serving", members
    if site.shape.one_seed_finds_all:
        assert not problems and result.json["margin"].startswith("3 of 3"), result
        assert members.json["summary"].startswith("3 of 3"), members
    for result in client_lists(run, site, seeds):
        no_alarm(result)


def assert_forgotten_tls_is_named(run, site):
    plain = ["--connect", site.flags()[1]]
    for command in (["status"], ["sessions"], ["watches"], ["top", "--once"], ["members"]):
        result = no_alarm(run(*command, *plain, "--timeout", "20s"))
        assert result.code != 0 and "--tls" in result.text + result.errors, result
        assert "0 sessions" not in result.text and "0 watches" not in result.text, result


def assert_one_member_is_down(run, site, down):
    result, problems = status(run, site)
    assert result.code == 1 and result.json["margin"].startswith("2 of 3"), result
    assert [problem["of"] for problem in problems] == [f"server {down.sid}"], result
    members = run("members", *site.flags(), "-o", "json")
    assert members.code == 0 and members.json["summary"].startswith("2 of 3"), members
    assert all(result.code != 0 for result in client_lists(run, site))
    # The only server that is named is down, which says nothing about the ensemble.
    alone = run("status", *site.flags([down]))
    assert alone.code == 3 and "may still be serving" in alone.text and "quorum" not in alone.text, alone


def assert_not_serving(run, site):
    result, _ = status(run, site)
    assert result.code == 3 and result.json["availability"] == "not-serving", result
    members = run("members", *site.flags(), "-o", "json")
    assert members.code == 1 and not members.text and ALARM.search(members.errors), members
    for result in client_lists(run, site):
        assert result.code == 3 and ALARM.search(result.errors), result
    assert ALARM.search(bundle(run, site, site.members[0], "down")["status.txt"])


@pytest.mark.slow(
    only=(
        "apache", "mixed", "oxkeeper-standalone_", "oxkeeper-classic_", "oxkeeper-one_host",
        "oxkeeper-other_ports", "oxkeeper-ports_in_lines", "oxkeeper-dynamic_file",
    )
)
@pytest.mark.limit(400)
@pytest.mark.parametrize(("shape", "servers"), CASES)
def test_commands_tell_the_truth(shape, servers, run, tmp_path):
    for reason in filter(None, map(harness.unavailable, servers)):
        pytest.skip(reason)
    site = Site(shape, servers, tmp_path).start()
    assert_healthy(run, site)
    if shape.tls_only:
        assert_forgotten_tls_is_named(run, site)
    if shape.layout is Layout.STANDALONE:
        site.members[0].kill()
    else:
        assert_healthy_from_one_seed(run, site)
        first, second = [member for member in site.voters if member.mode() == "follower"]
        first.kill()
        assert_one_member_is_down(run, site, first)
        second.kill()
        running = [member for member in site.members if member.alive()]
        until(lambda: not any(member.serving() for member in running), 60, "the rest notices the loss")
        findings = check(run, running[0])
        assert sum(found["topic"] == "members" and found["level"] == "warning" for found in findings) == 2, findings
    assert_not_serving(run, site)


def test_members_that_time_out_are_not_a_lost_quorum(run, tmp_path):
    """The client ports in the member list accept connections and never answer, as behind some firewalls."""
    site = Site(Shape(Layout.CLASSIC_OTHER_PORTS), (OURS,), tmp_path).start()
    seed = site.members[0]
    with socket.create_server(("127.0.0.2", seed.client_port)), socket.create_server(("127.0.0.3", seed.client_port)):
        result = no_alarm(run("status", *site.flags([seed]), "--timeout", "1s"))
    assert result.code == 1 and "the state of servers 2 and 3 is unknown" in result.text, result


def test_a_name_that_does_not_resolve_is_not_a_server_that_is_down(run):
    # The label is too long to be valid, so no DNS server is asked.
    result = no_alarm(run("status", "--connect", f"{'a' * 70}.invalid:2181", "-o", "json"))
    assert result.code == 3 and result.json["availability"] == "unknown", result


def test_another_service_on_the_port_is_not_a_server_without_a_quorum(run):
    with socket.create_server(("127.0.0.1", harness.free_port())) as listener:

        def refuse():
            try:
                while True:
                    with listener.accept()[0] as link:
                        link.recv(100)
                        link.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
            except OSError:
                return

        threading.Thread(target=refuse, daemon=True).start()
        result = no_alarm(run("status", "--connect", f"127.0.0.1:{listener.getsockname()[1]}", "-o", "json"))
        listener.shutdown(socket.SHUT_RDWR)
    assert result.json["availability"] == "unknown" and "Check the port" in result.text, result


def test_required_authentication_is_not_a_lost_quorum(run, tmp_path):
    extra = ("enforce.auth.enabled=true", "enforce.auth.schemes=digest")
    site = Site(Shape(Layout.CLASSIC, extra=extra), (OURS,), tmp_path).start()
    result, problems = status(run, site, site.members[:1])
    assert no_alarm(result).json["availability"] == "serving" and not problems, result
    assert "--auth" in " ".join(result.json["hints"]), result
    members = no_alarm(run("members", *site.flags()))
    assert members.code == 1 and "--auth" in members.errors, members
    assert "3 of 3" in run("members", *site.flags(), *SUPER).text


def test_a_leader_that_takes_no_clients_is_healthy(run, tmp_path):
    site = Site(Shape(Layout.CLASSIC, extra=("leaderServes=no",)), (OURS,), tmp_path)
    for member in site.members:
        member.start()
    until(lambda: sum(member.serving() for member in site.members) == 2, 60, "the followers serve")
    result, problems = status(run, site)
    assert not problems and result.json["margin"].startswith("3 of 3"), result


@pytest.mark.slow(only="apache")
@pytest.mark.parametrize("products", ["oxkeeper", "apache"])
def test_adding_a_member_with_reconfig_off_names_the_setting(products, run, tmp_path):
    site = Site(Shape(Layout.PORTS_IN_LINES), KINDS[products], tmp_path).start()
    line = "server.4=127.0.0.1:{}:{};127.0.0.1:{}".format(*(harness.free_port() for _ in range(3)))
    result = run("members", "add", line, *site.flags(), "--timeout", "10m", seconds=30)
    assert result.code == 1 and "reconfigEnabled is false" in result.errors, result


def test_changes_work_or_are_refused_truthfully_when_members_cannot_be_asked(run, tmp_path):
    site = Site(Shape(Layout.CLASSIC_ONE_HOST), (OURS,), tmp_path).start()
    (leader,) = [member for member in site.members if member.mode() == "leader"]
    other = next(member for member in site.members if member is not leader)
    refused = no_alarm(run("members", "remove", other.sid, *site.flags([leader]), *SUPER))
    assert refused.code == 1 and "could not be asked" in refused.errors, refused
    moved = run("members", "transfer-leader", other.sid, *site.flags([leader]), *SUPER, "-o", "json")
    assert moved.code == 0 and (moved.json["previous_leader"], moved.json["leader"]) == (leader.sid, None), moved
    until(lambda: other.mode() == "leader", 20, "the other member leads")
