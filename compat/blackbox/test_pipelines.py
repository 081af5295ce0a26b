"""Reads between pipelined writes see exactly the writes before them, and do not stop the pipeline."""

from compat.support import bulk, harness
from compat.support.rawclient import ops
from compat.support.sessions import connect

CHILDREN = 20_000
WRITES = 60


def test_each_long_list_has_exactly_the_children_that_its_session_created_before_it(tmp_path):
    server = harness.standalone("oxkeeper", tmp_path).start()
    server.wait_serving()
    with connect(server) as client:
        bulk.call_all(client, [ops.create("/list")])
        bulk.create_many(client, CHILDREN, ops.create("/list/########"))
    requests = []
    for number in range(WRITES):
        requests += [ops.create(f"/list/new{number:02}"), ops.get_children("/list")]
    flushes = int(server.metrics()["zk_cnt_fsynctime"])
    with connect(server) as client:
        replies = bulk.call_all(client, requests)
    for number, reply in enumerate(replies[1::2]):
        assert bulk.count_of(reply) == CHILDREN + number + 1
        assert reply.count(b"new") == number + 1 and f"new{number:02}".encode() in reply
    assert int(server.metrics()["zk_cnt_fsynctime"]) - flushes <= WRITES / 2
