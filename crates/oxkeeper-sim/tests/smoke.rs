//! A few seeds, and that a seed is a run.

use std::ops::Range;

use oxkeeper_sim::features::Feature;
use oxkeeper_sim::{Summary, Wishes, run_seed};

/// For a seed that was chosen for its faults, which grey faults would replace.
fn without_grey_faults() -> Wishes {
    Wishes { no_grey_faults: true, ..Wishes::default() }
}

/// Runs these seeds, and up to 100 more until each of the events has occurred. Any change of the
/// protocol changes the course of a seed, so a rare event can leave a fixed range.
fn run_until_events(seeds: Range<u64>, wishes: &Wishes, events: &[&str]) -> Summary {
    let mut all = Summary::default();
    let mut missing = events.to_vec();
    for seed in seeds.start..seeds.end + 100 {
        if seeds.end <= seed && missing.is_empty() {
            break;
        }
        let run = run_seed(seed, wishes, false).map_err(|it| (seed, it.violation));
        all += &run.expect("no rule is broken");
        missing.retain(|event| !all.events.contains_key(event));
    }
    assert!(missing.is_empty(), "no run had the events: {missing:?}");
    all
}

/// Runs a seed with one fault after another left out, until a run has the wanted situation. Any
/// change of the protocol changes the course of a seed, but not its settings.
fn vary_until(seed: u64, wishes: &Wishes, is_wanted: impl Fn(&Summary) -> bool) {
    let found = (0..20).any(|fault| {
        let wishes = Wishes { without: [fault].into(), ..wishes.clone() };
        is_wanted(
            &run_seed(seed, &wishes, false)
                .map_err(|it| (fault, it.violation))
                .expect("no rule is broken"),
        )
    });
    assert!(found, "no variation of seed {seed} has the situation");
}

#[test]
fn twenty_seeds_break_no_rule() {
    let mut all = Summary::default();
    for seed in 0..20 {
        match run_seed(seed, &Wishes::default(), false) {
            Ok(run) => all += &run,
            Err(failure) => {
                panic!("seed {seed}: {}\n{}", failure.violation, failure.lines.join("\n"))
            }
        }
    }
    for event in ["subtree counted while the tree changed", "hot paths sampled"] {
        assert!(all.events.contains_key(event), "no run had the event: {event}");
    }
}

#[test]
fn applications_take_locks_and_items_through_faults() {
    let wishes = Wishes { features: [Feature::Recipes].into(), ..Wishes::default() };
    let events = ["lock or leadership acquired", "queue item taken", "lease ended"];
    run_until_events(0..8, &wishes, &events);
}

#[test]
fn an_operator_closes_sessions_and_limits_rates_through_faults() {
    let features = [Feature::Controls, Feature::Recipes].into();
    let wishes = Wishes { features, ..without_grey_faults() };
    let events = ["banned session ended early", "ping answered under a rate limit"];
    run_until_events(0..6, &wishes, &events);
}

#[test]
fn shared_notifications_and_short_pipelines_keep_every_order() {
    let wishes = Wishes { features: [Feature::Flow].into(), ..Wishes::default() };
    let events = [
        "output taken in parts",
        "pipeline filled the fair window",
        "read pinned before a write",
        "request granted before it arrived",
    ];
    run_until_events(0..6, &wishes, &events);
}

#[test]
fn damaged_members_rejoin_and_lose_nothing() {
    let wishes = Wishes { features: [Feature::Damage].into(), ..without_grey_faults() };
    run_until_events(0..6, &wishes, &["damaged files replaced"]);
}

#[test]
fn small_disks_are_reclaimed_and_lose_nothing() {
    let wishes = Wishes { features: [Feature::SmallDisks].into(), ..without_grey_faults() };
    let events = ["disk space reclaimed down to one snapshot"];
    run_until_events(0..6, &wishes, &events);
}

#[test]
fn grey_faults_end_no_live_session_and_keep_no_dead_one() {
    let features = [Feature::LongInitLimit, Feature::ChangedTimeouts].into();
    let wishes = Wishes { features, ..Wishes::default() };
    let events = ["session timeout renegotiated", "session deadlines passed on"];
    let all = run_until_events(1_000..1_015, &wishes, &events);
    for fault in ["packet loss", "bulk upload on a narrow link", "stalled synchronization"] {
        assert!(all.faults.contains_key(fault), "no run had the fault: {fault}");
    }
}

#[test]
fn installations_that_grow_and_lose_volumes_keep_one_history() {
    let wishes = Wishes { features: [Feature::Scaling].into(), ..Wishes::default() };
    let events = [
        "former standalone server refused its new members",
        "quorum of the first members emptied after growth",
    ];
    run_until_events(0..16, &wishes, &events);
}

#[test]
fn the_same_seed_gives_the_same_run_and_another_seed_another() {
    let hash =
        |seed| run_seed(seed, &Wishes::default(), false).map_err(|it| it.violation).unwrap().traces;
    assert_eq!(hash(3), hash(3));
    assert_ne!(hash(3), hash(4));
}

#[test]
fn a_backup_stays_restorable_through_clones_and_faults_of_its_store() {
    let wishes = Wishes { features: [Feature::BackupFaults].into(), ..Wishes::default() };
    let events = [
        "restorable time restored",
        "fork reported on both sides",
        "prune compared with true time",
    ];
    run_until_events(0..10, &wishes, &events);
}

#[test]
fn a_backup_may_be_unrestorable_while_its_large_first_snapshot_is_uploaded() {
    // A restore begins a further timeline.
    let wishes = Wishes { features: [Feature::Restores].into(), ..without_grey_faults() };
    vary_until(547, &wishes, |run| run.events.contains_key("further backup timeline"));
}

#[test]
fn a_quorum_forms_over_a_narrow_line_while_the_old_leaders_disk_hangs() {
    let features = [Feature::BackupFaults].into();
    let wishes = Wishes { features, last_hang: true, ..without_grey_faults() };
    vary_until(16_011_417, &wishes, |run| {
        run.faults.contains_key("narrow line to the end") && run.disks.contains_key("last hang")
    });
}

#[test]
fn a_store_that_was_slow_or_gone_causes_no_needless_timeline() {
    for seed in [679, 724] {
        let failure = run_seed(seed, &without_grey_faults(), false).err();
        assert_eq!(failure.map(|it| it.violation.to_string()), None, "seed {seed}");
    }
}

#[test]
fn a_server_that_leads_after_a_refused_truncation_publishes_snapshots() {
    let failure = run_seed(66_011_600, &without_grey_faults(), false).err();
    assert_eq!(failure.map(|it| it.violation.to_string()), None);
}

#[test]
fn a_snapshot_of_an_uncommitted_tail_may_outlive_a_power_loss_during_its_publication() {
    let failure = run_seed(95_010_343, &Wishes::default(), false).err();
    assert_eq!(failure.map(|it| it.violation.to_string()), None);
}

#[test]
fn superseded_servers_do_not_keep_interrupting_each_others_elections() {
    let failure = run_seed(95_015_927, &Wishes::default(), false).err();
    assert_eq!(failure.map(|it| it.violation.to_string()), None);
}

#[test]
fn an_interrupted_reconfig_does_not_wait_for_a_voter_that_has_lost_its_data() {
    let failure = run_seed(96_005_598, &Wishes::default(), false).err();
    assert_eq!(failure.map(|it| it.violation.to_string()), None);
}

#[test]
fn an_outage_of_the_store_does_not_make_the_uploader_look_like_a_clone() {
    let failure = run_seed(96_014_663, &Wishes::default(), false).err();
    assert_eq!(failure.map(|it| it.violation.to_string()), None);
}

#[test]
fn an_observer_master_reports_a_session_whose_creation_is_not_committed_yet() {
    let failure = run_seed(91_013_767, &Wishes::default(), false).err();
    assert_eq!(failure.map(|it| it.violation.to_string()), None);
}

/// A rule that is never armed passes every run. Each floor is well below the usual share.
#[test]
fn every_liveness_rule_is_armed_for_a_share_of_the_time_with_faults() {
    let floors = [
        ("Answered", 10.0),
        ("DeadSession", 30.0),
        ("LiveSession", 20.0),
        ("Liveness", 10.0),
        ("Minority", 20.0),
        ("ReachableQuorum", 7.0),
        ("ShortPause", 6.0),
    ];
    let mut all = Summary::default();
    let mut too_rare = Vec::new();
    // A few seeds make up the small shares, so 60 seeds can miss a floor by chance.
    for seed in 0..200 {
        all +=
            &run_seed(seed, &Wishes::default(), false).map_err(|it| (seed, it.violation)).unwrap();
        let percent = |rule| all.armed.percent(rule).unwrap_or_default();
        let below = floors.iter().filter(|(rule, floor)| percent(rule) < *floor);
        too_rare = below.map(|(rule, _)| (*rule, percent(rule))).collect();
        if 59 <= seed && too_rare.is_empty() {
            break;
        }
    }
    assert!(too_rare.is_empty(), "rules are armed too rarely, in percent: {too_rare:?}");
}
