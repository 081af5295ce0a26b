"""A few seeds, and faults that the judge must notice. `python -m compat.data_files` runs hundreds of seeds."""

import shutil

import pytest

from compat.data_files import files, judge
from compat.data_files.campaign import Outcome, judge_plan
from compat.data_files.plan import Plan, Restart, Setup, Write, plan_of
from compat.data_files.site import APACHE, OURS, Member
from compat.support import harness
from compat.support.rawclient import ops

#: Short plans: a clean-up by age and a move under running servers, a restore, a late mount, and a visit.
SEEDS = [84, 13, 119, 41, 80]
TWO_RESTARTS = Plan(0, Setup(), (Write(3), Restart(), Write(3), Restart()))


@pytest.fixture(autouse=True)
def tools():
    if reason := files.unavailable() or harness.unavailable(APACHE):
        pytest.skip(reason)


@pytest.mark.parametrize("seed", SEEDS)
def test_the_data_survives_the_operator(seed, tmp_path):
    verdict = judge_plan(plan_of(seed), tmp_path / "run")
    assert not verdict.has_failed, str(verdict)


def judge_faulty_server(launch, monkeypatch, tmp_path):
    """Judges a server that is started by `launch(member, start)`, which imitates a bug of Oxkeeper."""
    start = Member.launch
    monkeypatch.setattr(Member, "launch", lambda it, _: launch(it, start) if it.kind == OURS else start(it))
    monkeypatch.setattr(judge, "FINDING_S", 0)
    return judge_plan(TWO_RESTARTS, tmp_path / "run")


def test_a_tree_that_never_existed_breaks_rule_1(monkeypatch, tmp_path):
    def lose_a_znode(member, start):
        start(member)
        if member.starts == 2:
            with judge.session(member.wait_serving()) as client:
                client.call(*ops.delete("/write-00001")).ok()

    verdict = judge_faulty_server(lose_a_znode, monkeypatch, tmp_path)
    assert verdict.outcome == Outcome.RULE_1 and judge.Fault.NEVER_EXISTED in verdict.details, str(verdict)


def test_an_older_tree_without_a_finding_breaks_rule_1(monkeypatch, tmp_path):
    def roll_back(member, start):
        if member.starts == 1:
            shutil.copytree(member.data, tmp_path / "old")
        elif member.starts == 2:
            shutil.rmtree(member.data)
            (tmp_path / "old").rename(member.data)
        start(member)

    verdict = judge_faulty_server(roll_back, monkeypatch, tmp_path)
    assert verdict.outcome == Outcome.RULE_1 and judge.Fault.SILENTLY_OLDER in verdict.details, str(verdict)


def test_a_refusal_where_apache_zookeeper_serves_breaks_rule_2(monkeypatch, tmp_path):
    def lose_the_snapshots(member, start):
        for file in files.numbered(member.files(), "snapshot"):
            file.unlink()
        start(member)

    verdict = judge_faulty_server(lose_the_snapshots, monkeypatch, tmp_path)
    assert verdict.outcome == Outcome.RULE_2, str(verdict)
