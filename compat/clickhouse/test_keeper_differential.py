"""A real ClickHouse Keeper and Oxkeeper give the same answers to generated requests of the extensions."""

from collections import Counter

import pytest

from compat.keeper import real, wire
from compat.keeper.differential import Generator, comparable, describe, outcomes, parents_of_changed
from compat.keeper.servers import connect, standalone
from compat.support.rawclient import ops

pytestmark = pytest.mark.skipif(not real.is_installed(), reason=real.NOT_INSTALLED)

ROOT, REQUESTS = "/root", 3000
#: The results that each seed must produce, both alone and in a multi or multiRead. NOAUTH is too rare for that.
EXPECTED = {
    wire.FILTERED_LIST: (ops.OK, ops.NO_NODE),
    wire.LIST_WITH_DATA: (ops.OK, ops.NO_NODE),
    wire.LIST_RECURSIVE: (ops.OK, ops.NO_NODE),
    wire.CHECK_NOT_EXISTS: (ops.OK, ops.NODE_EXISTS),
    wire.CREATE_IF_NOT_EXISTS: (ops.OK, ops.NO_NODE, ops.NO_CHILDREN_FOR_EPHEMERALS),
    wire.REMOVE_RECURSIVE: (ops.OK, ops.NOT_EMPTY),
    wire.CHECK_STAT: (ops.OK, ops.NO_NODE, ops.BAD_VERSION),
    wire.TRY_REMOVE: (ops.OK,),
}
#: The feature bits that Keeper offers by default and Oxkeeper does not, because it lacks these two features.
LIST_WITH_OPTIONS, PIPELINED_REQUESTS = 15, 16
#: Oxkeeper serves this feature, but offers it only on request.
REMOVE_RECURSIVE = 4


@pytest.fixture
def connections(tmp_path):
    """A connection to Keeper, and one to Oxkeeper."""
    server = standalone(tmp_path / "server")
    with real.Keeper(tmp_path / "keeper", {"min_time_between_fsyncs_ms": 0}) as keeper:
        with connect(keeper) as theirs, connect(server) as ours:
            yield theirs, ours


def notifications(connection):
    """The reply to a read follows the notifications of all earlier writes."""
    assert connection.has(ROOT)
    return Counter((event.type, event.path) for event in connection.take_events(barrier=False))


@pytest.mark.parametrize("seed", range(4))
def test_replies_and_notifications_are_equal(connections, seed):
    theirs, ours = connections
    theirs.create(ROOT)
    ours.create(ROOT)
    generator, seen, notified = Generator(ROOT, seed), Counter(), Counter()
    unreadable = generator.unreadable
    for number in range(REQUESTS):
        step = generator.step()
        where = f"request {number}, {describe(step)}"
        expected, reply = theirs.call(*step.request), ours.call(*step.request)
        assert comparable(step, reply) == comparable(step, expected), where
        seen += outcomes(step, reply)

        expected_events, events = notifications(theirs), notifications(ours)
        # A deliberate difference: in Keeper, a setData also fires the parent's child watch. The
        # watch is set again there, so that both servers have the same watches.
        for parent in parents_of_changed(step):
            if (event := (ops.NODE_CHILDREN_CHANGED, parent)) in expected_events - events:
                del expected_events[event]
                theirs.ok(ops.get_children(parent, watch=True))
        # A deliberate difference: Keeper also notifies a client that may not read the znode.
        expected_events -= {event: n for event, n in (expected_events - events).items() if event[1] in unreadable}
        assert events == expected_events, where
        notified.update(kind for kind, _ in events)

    wanted = {(op, error, is_part) for op, errors in EXPECTED.items() for error in errors for is_part in (False, True)}
    assert wanted - set(seen) == set()
    assert len({op for op, error, _ in seen if error == ops.NO_AUTH} & set(EXPECTED)) >= 5
    assert len(notified) == 4
    whole_tree = wire.list_recursive(ROOT)
    assert sorted(ours.ok(whole_tree)) == sorted(theirs.ok(whole_tree))


def test_only_oxkeeper_removes_a_childless_znode_with_the_limit_0(connections):
    """A deliberate difference, which the generator leaves out."""
    for connection, error in zip(connections, (ops.NOT_EMPTY, ops.OK), strict=True):
        connection.create(ROOT)
        assert connection.call(*wire.remove_recursive(ROOT, 0)).err == error


def bits(flags):
    return {bit for bit in range(8 * len(flags)) if flags[bit // 8] & 0x80 >> bit % 8}


def test_oxkeeper_offers_keepers_features_except_those_that_it_lacks(connections):
    theirs, ours = (bits(connection.read_flags()) for connection in connections)
    assert ours == theirs - {LIST_WITH_OPTIONS, PIPELINED_REQUESTS, REMOVE_RECURSIVE}
    on_request = connections[1].call(*ops.get_data(wire.FEATURE_FLAGS), xid=wire.ALL_FEATURES_XID).ok()[0]
    assert bits(on_request) == ours | {REMOVE_RECURSIVE}
