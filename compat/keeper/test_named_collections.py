"""ClickHouse's child watch fires when a named collection is altered, and nobody else's does (section 2)."""

import pytest

from compat.keeper import wire
from compat.keeper.servers import connect, standalone
from compat.support.rawclient import ops

CHILDREN_CHANGED = 4


@pytest.mark.parametrize(
    ("detect", "read_only", "listing", "fires"),
    [
        (True, True, wire.filtered_list, True),
        (True, True, ops.get_children, True),
        (True, False, wire.filtered_list, True),
        (True, False, ops.get_children, False),
        (False, True, ops.get_children, False),
    ],
)
def test_an_altered_definition_fires_the_child_watch_once(tmp_path, detect, read_only, listing, fires):
    with connect(standalone(tmp_path), detect, read_only=read_only) as client:
        client.create("/named", "/named/s3.sql", "/named/other")
        client.create("/named/secret.sql", acl=[ops.ACL(ops.WRITE, "world", "anyone")])
        before = client.ok(ops.exists("/named"))
        client.ok(listing("/named", watch=True))
        client.ok(ops.set_data("/named/other"))
        client.ok(ops.set_data("/named/secret.sql"))
        assert client.notifications() == []
        for _ in range(2):
            client.ok(ops.set_data("/named/s3.sql"))
        assert client.notifications() == [(CHILDREN_CHANGED, "/named")] * fires
        assert client.ok(ops.exists("/named")) == before
