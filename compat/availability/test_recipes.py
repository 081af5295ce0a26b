"""A short run of the campaign `compat.recipes`, and the rules by which it counts."""

import pytest

from compat.recipes import campaign, faults, report
from compat.recipes.events import backward_tokens, overlaps, parse


def overlaps_in(*lines):
    found = overlaps(parse("".join(f"{line}\n" for line in lines)))
    return [(overlap.seconds, overlap.is_from_starvation) for overlap in found]


@pytest.mark.parametrize("end", ["released", "suspended", "lost"])
def test_holds_overlap_only_if_the_first_ends_after_the_second_begins(end):
    assert overlaps_in("1 kazoo-0.a acquired", f"2 kazoo-0.a {end}", "3 kazoo-0.b acquired") == []
    assert overlaps_in("1 kazoo-0.a acquired", "2 kazoo-0.b acquired", f"3 kazoo-0.a {end}") == [(1, False)]
    assert overlaps_in("1 kazoo-0.a acquired", "2 kazoo-1.b acquired", f"3 kazoo-0.a {end}") == []


@pytest.mark.parametrize(
    ("pause", "explains"),
    [("19 kazoo paused 2", True), ("19 kazoo paused 0.5", False), ("9 kazoo paused 2", False)]
    + [("19 curator paused 2", False)],
)
def test_only_a_long_and_recent_pause_of_the_holder_explains_an_overlap(pause, explains):
    lines = ["1 kazoo-0.a acquired", pause, "20 kazoo-0.b acquired", "21 kazoo-0.a suspended"]
    assert overlaps_in(*lines) == [(1, explains)]


@pytest.mark.parametrize(("client", "is_from_server"), [("a", False), ("b", True)])
def test_a_replaced_znode_explains_an_overlap_only_if_it_was_the_first_holders(client, is_from_server):
    text = f"1 latch.a acquired\n2 latch.b acquired\n3 latch.{client} released\n3 latch.{client} replaced\n"
    assert [overlap.is_from_server for overlap in overlaps(parse(text))] == [is_from_server]


@pytest.mark.parametrize(("library", "explains"), [("command", True), ("kazoo", False)])
def test_libraries_overlap_on_a_shared_lock(library, explains):
    ours, theirs = "shared-all-0.command-lock.mobile", "shared-all-0.kazoo-Lock.mobile"
    lines = [f"1 {ours} acquired", f"19 {library} paused 2", f"20 {theirs} acquired", f"21 {ours} released"]
    assert overlaps_in(*lines) == [(1, explains)]


@pytest.mark.parametrize(
    ("later", "count"),
    [
        (["a released", "b acquired token 10"], 0),
        (["a released", "c acquired", "b acquired token 8"], 1),
        (["a released", "a acquired token 9"], 1),
        (["a suspended", "b acquired token 9"], 1),
        (["a suspended", "a acquired token 9"], 0),
        (["a suspended", "c acquired", "a acquired token 9"], 1),
    ],
)
def test_a_token_grows_unless_its_holder_resumes(later, count):
    text = "".join(f"{time} lock.{line}\n" for time, line in enumerate(["a acquired token 9", *later]))
    assert len(backward_tokens(parse(text))) == count


def test_a_schedule_depends_on_its_seed_and_has_every_kind_of_fault():
    assert faults.schedule(1, 600) == faults.schedule(1, 600) != faults.schedule(2, 600)
    assert {fault.kind for fault in faults.schedule(1, 600)} == set(faults.KINDS)


@pytest.mark.slow
@pytest.mark.limit(600)
def test_real_recipes_have_no_overlap_and_no_orphan_under_faults(tmp_path):
    kinds = ["break-all", "partition-follower", "isolate-minority", "freeze-leader", "stall-leader"]
    schedule = [faults.Fault(kind, seconds=9, follower=0) for kind in kinds]
    outcome = campaign.run("oxkeeper", tmp_path, schedule, seed=1)
    report.print_violations(outcome)
    assert any(event.kind == "suspended" for event in outcome.events), "the faults have reached no client"
    holders = {event.library for event in outcome.events if (event.lock, event.kind) == ("shared-all-0", "acquired")}
    assert holders == {"oxkeeper", "command", "curator", "kazoo"}
    assert not outcome.has_violations
