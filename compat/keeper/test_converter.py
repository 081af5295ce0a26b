"""ClickHouse's keeper-converter can repeat every logged multi (section 3).

The converter sends each record as a request, with the version lowered by one, and drops a multi that fails.
"""

import io
import struct

from compat.keeper import workload
from compat.keeper.servers import wait_for_equal_zxids
from compat.support import disk
from compat.support.rawclient import ops


def number(stream):
    return struct.unpack(">i", stream.read(4))[0]


def field(stream):
    return stream.read(max(number(stream), 0))


def repeat(kind, record, versions):
    """Applies a record to `versions`, the data version of each path. Returns the number of checks in it."""
    if kind == ops.MULTI:
        parts = [(number(record), io.BytesIO(field(record))) for _ in range(number(record))]
        if any(kind == ops.ERROR for kind, _ in parts):
            return 0
        return sum(repeat(kind, part, versions) for kind, part in parts)
    if kind == ops.CREATE:
        versions[field(record)] = 0
    elif kind == ops.DELETE:
        del versions[field(record)]
    elif kind == ops.SET_DATA:
        versions[field(record)] += 1
    elif kind == ops.CHECK:
        path = field(record)
        assert path in versions and number(record) - 1 in (-1, versions[path]), path
        return 1
    return 0


def test_every_logged_check_holds(every_role, client, root):
    workload.send_and_check(client, workload.Model(root, seed=7).steps(300))
    wait_for_equal_zxids(every_role)
    versions, checks = {b"/": 0}, 0
    for path in disk.log_files(every_role.by_role["leader"].data):
        for _, kind, payload in disk.log_records(path):
            checks += repeat(kind, io.BytesIO(payload[32:]), versions)
    assert checks > 20
