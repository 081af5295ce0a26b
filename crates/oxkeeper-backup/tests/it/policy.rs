//! One uploader never weakens the retention or the encryption of a backup.

use oxkeeper_backup::health::Problem;
use oxkeeper_backup::policy::{self, Policy, Protection, Voters};
use oxkeeper_backup::store::MemoryStore;
use oxkeeper_backup::upload::{Settings, Uploader};

use crate::member::*;

const STRICT: Protection = Protection { retention_ms: Some(0), encrypted: true };
const SHORT: Protection = Protection { retention_ms: Some(7), ..STRICT };
const PLAIN: Protection = Protection { encrypted: false, ..STRICT };

/// The uploaders of one history, of which one runs at a time.
struct Turns {
    store: MemoryStore,
    member: Member,
    of_backup_run: bool,
}

impl Turns {
    fn new() -> Turns {
        Turns { store: MemoryStore::default(), member: Member::new(1, 1), of_backup_run: false }
    }

    /// Runs server `me` of three voters with these settings, and returns whether it has uploaded.
    fn run(&mut self, me: i64, Protection { retention_ms, encrypted }: Protection) -> bool {
        let (member, of_backup_run) = (&mut self.member, self.of_backup_run);
        let mut settings = Settings::new(String::new(), member.server.now_ms, INTERVAL_MS, 1 << 30);
        settings.policy =
            Policy { retention_ms, encrypted: Some(encrypted), of_backup_run, ..Policy::default() };
        member.uploader = Uploader::new(settings);
        member.server.voters = Some(Voters { me, all: [1, 2, 3].into() });
        member.work(&self.store, 12, 1);
        member.uploader.status().uploaded_bytes > 0
    }

    fn recorded(&self, timeline: u32) -> Protection {
        manifest(&self.store, timeline).policy.unwrap().protection()
    }

    fn is_reported(&self) -> bool {
        self.member.problems().contains(&Problem::PolicyDiffers)
    }
}

#[test]
fn a_policy_becomes_weaker_only_with_the_last_voter() {
    for weak in [SHORT, PLAIN] {
        let mut turns = Turns::new();
        // Server 1 withdraws its request, and server 4 is an observer.
        for (me, own) in [(1, STRICT), (1, weak), (2, weak), (1, STRICT), (3, weak), (4, weak)] {
            assert_eq!(turns.run(me, own), own.encrypted);
            assert_eq!((turns.recorded(1), turns.is_reported()), (STRICT, own == weak));
        }
        assert!(turns.run(1, weak) && !turns.is_reported());
        assert_eq!((turns.recorded(1), manifest(&turns.store, 1).ranges.len()), (weak, 1));
        assert!(turns.run(2, STRICT));
        assert_eq!(turns.recorded(1), STRICT);
    }
}

#[test]
fn voters_that_ask_for_different_things_get_neither() {
    let mut turns = Turns::new();
    for (me, own) in [(1, STRICT), (1, SHORT), (2, PLAIN), (3, SHORT), (3, PLAIN)] {
        turns.run(me, own);
        assert_eq!(turns.recorded(1), STRICT);
    }
}

#[test]
fn backup_run_weakens_its_own_policy_but_not_that_of_a_server() {
    for (first, second, result) in
        [(false, false, SHORT), (false, true, STRICT), (true, true, SHORT)]
    {
        let mut turns = Turns::new();
        turns.member.server.alone = true;
        for (of_backup_run, own) in
            [(first, STRICT), (second, STRICT), (second, SHORT), (second, SHORT)]
        {
            turns.of_backup_run = of_backup_run;
            assert!(turns.run(1, own));
        }
        assert_eq!(turns.recorded(1), result);
    }
}

#[test]
fn a_new_timeline_stays_encrypted_until_an_operator_decides() {
    let mut turns = Turns::new();
    turns.run(1, STRICT);
    turns.member = Member::new(2, 2);
    turns.member.server.now_ms = 20_000;
    for me in [1, 2, 3, 1] {
        assert!(!turns.run(me, PLAIN) && turns.is_reported());
    }
    pollster::block_on(policy::replace(&turns.store, 2, PLAIN)).unwrap();
    turns.member.work(&turns.store, 12, 1);
    assert_eq!(turns.member.problems(), []);
    assert_eq!([turns.recorded(1), turns.recorded(2)], [STRICT, PLAIN]);
}
