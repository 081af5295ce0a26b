"""The four-letter commands and the metric that monitoring scripts know from ClickHouse Keeper."""

from compat.support import harness
from compat.support import rawclient as wire
from compat.support.checks import PATIENT
from compat.support.sessions import connect

UNSUPPORTED = "apiv clrs csnp jmdp jmep jmfp jmst lgif lgrq pfev rclc rcvr rqld ydld".split()
#: Keeper's names of the feature flags, by bit. A hyphen stands for one that Oxkeeper does not implement.
FLAGS = (
    "filtered_list multi_read check_not_exists create_if_not_exists remove_recursive multi_watches check_stat "
    "persistent_watches - try_remove list_with_stat_and_data get_children_recursive - - max_request_size"
).split()


def start(directory, settings=None):
    return harness.Server("oxkeeper", directory, settings=settings).start().wait_serving()


def ask(server, command):
    return harness.four_letter_word(server.client_port, command, 30)


def listing(bits):
    return "".join(f"{name}\t{bits >> (15 - bit) & 1}\n" for bit, name in enumerate(FLAGS) if name != "-")


def test_ftfl_shows_what_clickhouse_would_detect(tmp_path):
    server = start(tmp_path)
    with connect(server, read_only=True) as client:
        flags, _ = client.call(*wire.get_data("/keeper/feature_flags")).ok()
        assert "multi_read\t1\n" in ask(server, "ftfl") == listing(int.from_bytes(flags[:2]))
        client.call(*wire.create("/keeper")).ok()
    assert ask(server, "ftfl") == listing(0)


def test_ftfl_shows_no_feature_if_the_extensions_are_off(tmp_path):
    assert ask(start(tmp_path, {"oxkeeper.keeperExtensions": "false"}), "ftfl") == listing(0)


def test_other_commands_are_refused_with_or_without_the_whitelist(tmp_path):
    server = start(tmp_path, {"4lw.commands.whitelist": "csnp"})
    assert ask(server, "ftfl") == "ftfl is not executed because it is not in the whitelist.\n"
    for command in UNSUPPORTED:
        assert ask(server, command).startswith(f"{command} is not executed because Oxkeeper does not support")
    assert ask(server, "abcd") == ""


def test_the_leader_counts_its_connected_voters_as_followers(tmp_path):
    group = harness.Ensemble(["oxkeeper"] * 4, tmp_path, PATIENT)
    group[3].role = "observer"
    leader = group.start().leader()
    assert [server.metrics().get("zk_followers") for server in group] == ["2" if s is leader else None for s in group]
    group.followers()[0].kill()
    harness.until(lambda: leader.metrics().get("zk_followers") == "1", 30, "the leader misses the follower")
