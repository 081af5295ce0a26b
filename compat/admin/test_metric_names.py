"""No name of a znode gives a metric a name that breaks an exporter."""

import re

from compat.support import harness
from compat.support import rawclient as wire
from compat.support.sessions import connect


def keys_after_using(directory, namespaces):
    server = harness.standalone("oxkeeper", directory).start().wait_serving()
    with connect(server) as client:
        for name in namespaces:
            quota = f"/zookeeper/quota/{name}"
            creates = [
                wire.create(f"/{name}"),
                wire.create(quota),
                wire.create(f"{quota}/zookeeper_limits", b"count=5,bytes=-1"),
                wire.create(f"{quota}/zookeeper_stats", b"count=0,bytes=0"),
            ]
            client.send_all([*creates, wire.get_data(f"/{name}")])
        client.call(*wire.sync()).ok()
    return [line.split("\t")[0] for line in harness.four_letter_word(server.client_port, "mntr", 30).splitlines()]


def test_keys_are_valid_and_distinct_whatever_the_znodes_are_called(tmp_path):
    odd = ["a b", "a_x20b", "a:b", 'q"{x=1}', "back\\slash", "é", "*", "#"]
    keys = keys_after_using(tmp_path, odd + [f"app{number}" for number in range(260)])
    assert [key for key in keys if not re.fullmatch(r"\w+", key, re.ASCII)] == []
    assert len(keys) == len(set(keys))
    assert {"zk_cnt__other_read_per_namespace", "zk_a_x3ab_quota_count_limit_per_namespace"} <= set(keys)


def test_hyphens_and_dots_stay_as_in_apache_zookeeper(tmp_path):
    keys = keys_after_using(tmp_path, ["hadoop-ha", "aliases.json"])
    assert {"zk_cnt_hadoop-ha_write_per_namespace", "zk_cnt_aliases.json_write_per_namespace"} <= set(keys)
