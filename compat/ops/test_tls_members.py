"""An ensemble that has only TLS ports changes its members, and `status` explains what it finds there."""

import pytest

from compat.ops.shapes import APACHE, OURS, Layout, Member, Shape, Site
from compat.support import harness
from compat.support import rawclient as wire
from compat.support.harness import until

SUPER = ["--auth", "digest:" + wire.SUPER_PASSWORD.decode()]
SETTINGS = ("", "# Members can change.", "reconfigEnabled = true")


def start(kinds, directory):
    return Site(Shape(Layout.CLASSIC_ONE_HOST, tls_only=True, extra=SETTINGS), kinds, directory).start()


def new_server(site):
    site.members.append(Member(site, OURS, 4))
    site.members[-1].write_config()
    return site.members[-1]


def restart(member):
    """Restarts a server from its own files, once they list server 4."""

    def is_stored():
        _, found, dynamic = member.config.read_text().partition("dynamicConfigFile=")
        return found and "server.4=" in (member.directory / dynamic.strip()).read_text()

    until(is_stored, 20, "it stores the member list")
    member.stop()
    member.start(write_config=False).wait_serving(120)


@pytest.mark.slow(only="apache")
@pytest.mark.limit(240)
@pytest.mark.parametrize("product", [OURS, APACHE])
def test_a_member_joins_and_leaves_without_a_plaintext_port(product, run, tmp_path):
    if reason := harness.unavailable(product):
        pytest.skip(reason)
    site = start((product,), tmp_path)
    joiner = new_server(site).start().wait_serving()
    added = run("members", "add", joiner.member_line(), *site.flags(), *SUPER, "-o", "json").ok().json
    assert [member["configured_address"] for member in added["members"]] == [None] * 4
    assert joiner.log_text().count("binding to port") == 1

    kept = [line for line in joiner.config_text().splitlines() if not line.startswith("server.")]
    assert joiner.config.read_text().splitlines()[:-1] == kept
    joiner.kind = product
    restart(joiner)
    removed = run("members", "remove", "1", *site.flags(), *SUPER, "-o", "json").ok().json
    assert [member["id"] for member in removed["members"]] == [2, 3, 4]


@pytest.mark.parametrize("separator", [";;", ";"])
def test_a_tls_port_in_the_member_line_survives_a_restart(separator, run, tmp_path):
    site = start((OURS,), tmp_path)
    joiner = new_server(site)
    line = joiner.member_line() + separator + joiner.address
    text = joiner.config_text().replace(joiner.member_line(), line)
    joiner.config.write_text(text.replace("secureClientPort", "# secureClientPort") if separator == ";;" else text)
    joiner.start(write_config=False).wait_serving()
    run("members", "add", line, *site.flags(site.voters if separator == ";;" else None), *SUPER).ok()
    until(lambda: "dynamicConfigFile=" in joiner.config.read_text(), 20, "it rewrites zoo.cfg")
    assert run("reload", "--pid", joiner.process.pid, "-o", "json").ok().json["needs_restart"] == []
    restart(joiner)
    assert "Mode" not in harness.four_letter_word(joiner.client_port, "srvr")
    assert "cannot open" not in joiner.log_text()
    assert ";;" not in run("shell", *site.flags(), "get", "/zookeeper/config").ok().text


def test_a_line_that_would_open_the_first_plaintext_port_is_refused(run, tmp_path):
    site = start((OURS,), tmp_path)
    joiner, port = new_server(site).start().wait_serving(), harness.free_port()
    for server in (site.members[0], joiner):
        for ports in (f";{port}", f";127.0.0.1:{port};{server.client_port}"):
            refused = run("members", "add", server.member_line() + ports, *site.flags(), *SUPER, "--force")
            assert refused.code == 2 and "would open a plaintext port" in refused.errors, refused
    run("members", "add", refused.errors.split("'")[1], *site.flags(), *SUPER).ok()
    assert joiner.log_text().count("binding to port") == 1


def test_a_peer_address_cannot_be_added_twice(run, tmp_path):
    site = start((OURS,), tmp_path)
    line = site.members[0].member_line().replace("server.1", "server.4")
    refused = run("members", "add", line, *site.flags(), *SUPER)
    assert refused.code == 2 and "servers 1 and 4 would both have" in refused.errors, refused


def test_status_lists_a_server_without_a_vote_whether_or_not_it_is_named(run, tmp_path):
    site = start((OURS,), tmp_path)
    joiner = new_server(site).start().wait_serving()
    for seeds, address in ((site.voters, None), (site.members, joiner.address)):
        status = run("status", *site.inspect_flags(seeds), "-o", "json").json
        assert [row["id"] for row in status["servers"]] == [1, 2, 3], status
        assert [(row["id"], row["address"]) for row in status["non_members"]] == [(4, address)], status
        assert "non-voting" in run("status", *site.inspect_flags(seeds)).text.splitlines()[4]
        assert "3 of 3" in status["summary"] and "members add" in " ".join(status["hints"]), status


def test_status_names_a_refused_certificate_and_a_plaintext_port(run, tmp_path):
    site = Site(Shape(Layout.STANDALONE, tls_only=True), (OURS,), tmp_path).start()
    plain = harness.standalone(OURS, tmp_path / "plain").start().wait_serving()
    other = tmp_path / "other"
    other.mkdir()
    run("certs", "ca", "--dir", other).ok()
    run("certs", "client", "app", "--dir", other).ok()
    for server, flags, role, reason in (
        (site.members[0], ["--ca", site.ca, "--cert", other / "app.pem"], "bad certificate", "client certificate"),
        (site.members[0], ["--ca", other / "ca.pem"], "bad certificate", "server's certificate"),
        (plain, ["--ca", site.ca], "TLS error", "secureClientPort"),
    ):
        status = run("status", "--connect", server.address, *flags, "-o", "json").json
        assert status["servers"][0]["role"] == "no answer" and reason in status["problems"][0]["text"], status
        assert role in run("status", "--connect", server.address, *flags).text.splitlines()[1]
