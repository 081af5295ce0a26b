//! Drives the guard with figures alone. Server 1 leads three voters.

use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_state::memory::rules::{Resource, Verdict};
use oxkeeper_state::prepare::Growth;

use super::decisions::Write;
use super::levels::{Figures, Guarding, Orders};
use super::members::Ensemble;
use super::*;

const MIB: i64 = 1 << 20;
const HOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
/// The budget is 200 MiB, and the short level begins at 170 MiB.
const SMALL: MemorySample = MemorySample::with_limit(256 * MIB);
const LARGE: MemorySample = MemorySample::with_limit(4096 * MIB);
const CROWDED: MemorySample =
    MemorySample { machine_limit: SMALL.limit, taken_by_group: LARGE.limit - SMALL.limit, ..LARGE };

struct Leader;

impl Ensemble for Leader {
    fn leads(&self) -> bool {
        true
    }

    fn is_voter(&self, member: ServerId) -> bool {
        member <= 3
    }

    fn follows_now(&self, _: ServerId) -> bool {
        true
    }

    fn is_quorum(&self, included: &dyn Fn(ServerId) -> bool) -> bool {
        2 <= (1..=3).filter(|member| included(*member)).count()
    }
}

fn figures(me: ServerId, mebibytes: i64) -> Figures {
    let state_bytes = mebibytes * MIB;
    let used = MemoryUse { znodes: state_bytes, ..MemoryUse::default() };
    Figures { me, tick_ms: 1000, used, state_bytes, last_zxid: Zxid(10), ..Figures::default() }
}

fn member(me: ServerId, sample: MemorySample, mebibytes: i64) -> (Guarding, Orders) {
    let mut guard = Guarding::default();
    guard.set_sample(sample, mebibytes * MIB, true, 0);
    let orders = guard.update(&figures(me, mebibytes), None, 0);
    (guard, orders)
}

#[test]
fn any_own_limit_decides_but_only_a_quorum_of_crowded_machines() {
    for (samples, expected) in [
        ([LARGE, LARGE, LARGE], Level::Normal),
        ([LARGE, LARGE, SMALL], Level::Short),
        ([LARGE, LARGE, CROWDED], Level::Normal),
        ([CROWDED, LARGE, LARGE], Level::Normal),
        ([LARGE, CROWDED, CROWDED], Level::Short),
    ] {
        let (mut leader, _) = member(1, samples[0], 0);
        for (id, sample) in (2..).zip(&samples[1..]) {
            let notice = member(id, *sample, 180).0.notice(id, None, None);
            leader.take_notice(Some(id), Some(&notice), 0);
        }
        let orders = leader.update(&figures(1, 180), Some(&Leader), 0);
        assert_eq!(orders.status.memory.level, expected, "{samples:?}");
        assert_eq!(orders.needs_ledger, expected == Level::Short);
    }
}

#[test]
fn the_buffers_of_a_crowded_member_shrink() {
    assert_eq!([LARGE, CROWDED].map(|sample| member(1, sample, 180).1.taken), [0, 11]);
}

#[test]
fn each_change_of_a_level_is_reported_once() {
    let (mut guard, _) = member(1, SMALL, 0);
    let counts = [100, 160, 165, 180, 180, 10].map(|mebibytes| {
        guard.update(&figures(1, mebibytes), None, 0);
        guard.changed_levels(GuardMode::Enforce).len()
    });
    assert_eq!(counts, [0, 1, 0, 1, 0, 1]);
}

#[test]
fn the_late_sessions_of_a_host_share_an_account_that_ends_with_the_shortage() {
    let (mut guard, _) = member(1, SMALL, 190);
    let growth = &Growth { bytes: 100, stores: true, ..Growth::default() };
    let write = |session, began_elsewhere| Write {
        session,
        host: Some(HOST),
        op: OpCode::Create.code(),
        len: 100,
        growth,
        began_elsewhere,
        grown: 0,
        all_grown: 10 * MIB,
        state_bytes: 190 * MIB,
    };
    let closed = Some(Verdict::Close(Resource::Memory));
    (1..=8).for_each(|session| guard.add_session(session, HOST));
    // One session counts with one allowance, however much it has grown.
    guard.charge_hosts([(1, 10 * MIB)]);
    assert_eq!(guard.judge_write(write(2, None), 0), None);
    guard.charge_hosts((2..=8).map(|session| (session, MIB)));
    assert_eq!(guard.judge_write(write(2, None), 0), closed);
    assert_eq!(guard.judge_write(write(20, Some(Zxid(9))), 0), None);
    assert_eq!(guard.judge_write(write(21, Some(Zxid(11))), 0), closed);
    for mebibytes in [160, 190] {
        guard.update(&figures(1, mebibytes), None, 0);
    }
    assert_eq!(guard.judge_write(write(2, None), 0), None);
}

#[test]
fn a_host_gets_sessions_again_once_its_earlier_ones_have_ended() {
    let (mut guard, _) = member(1, SMALL, 190);
    (0..1000).for_each(|session| guard.add_session(session, HOST));
    assert_eq!(guard.judge_session(HOST, false, 1000, 0), Some(Resource::Memory));
    assert_eq!(guard.judge_session([10, 0, 0, 1].into(), false, 1000, 0), None);
    guard.forget_ended_sessions(1000, |session| session < 10);
    assert_eq!(guard.judge_session(HOST, false, 1000, 0), None);
}
