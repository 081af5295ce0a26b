"""`backup restore --into` reproduces ACLs exactly, also below the inheritance marker."""

import pytest

from compat.backup.test_into import case, source  # noqa: F401
from compat.support.rawclient import ops

MARKED = [*ops.OPEN_ACL, ops.ACL(0, "ip", "0.0.0.3")]


@pytest.mark.parametrize("lost", ["", "/open"], ids=["with the parent", "below a live parent"])
def test_an_open_znode_below_a_marker_stays_open(case, lost):  # noqa: F811
    top = case.top
    case.do(ops.create(top), ops.create(f"{top}/open"), ops.set_acl(top, MARKED), ops.create(f"{top}/inherits"))
    saved = case.mark()
    assert saved[f"{top}/open"][1] != saved[f"{top}/inherits"][1]
    if lost:
        case.do(ops.delete(top + lost))
    else:
        case.delete_all()
    assert case.json("--yes", path=top + lost)["open_below_marker"] == [f"{top}/open"]
    assert case.contents() == saved
