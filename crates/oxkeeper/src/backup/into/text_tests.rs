//! Tests of the text that describes a restore.

use oxkeeper_client::{Stat, perms};
use oxkeeper_live_tree::restore::diff::{Diff, Options};
use oxkeeper_live_tree::restore::live::LiveTree;
use oxkeeper_live_tree::restore::paths::ROOT;
use oxkeeper_live_tree::restore::plan::{Plan, Rights};
use oxkeeper_live_tree::restore::saved::Subtree;
use oxkeeper_state::{State, Tree};

use super::report::Report;
use super::text;

/// Passes to `check` the report of a restore that creates these children of the root.
fn describe(names: &[String], next_sequence: u32, check: impl Fn(&Report<'_>)) {
    let mut subtree = Subtree::collect(&State::new(0), Tree::ROOT);
    let mut saved = subtree.saved[ROOT].clone();
    saved.next_sequence = next_sequence;
    for name in names {
        subtree.paths.get_mut().add(ROOT, name);
        subtree.saved.push(saved.clone());
    }
    let mut live = LiveTree::default();
    live.add(&subtree, ROOT, None, &(saved.acl.to_vec(), Stat::default()));
    let diff = Diff::new(&subtree, live, Options::default());
    let (all, invalid_acl) = (vec![perms::ALL; names.len() + 1], vec![false; names.len() + 1]);
    let rights =
        Rights { live: all.clone(), saved: all, invalid_acl, containers: true, ttls: true };
    let mut report = Report::default();
    report.describe(&diff, &Plan::new(&diff, &rights));
    check(&report);
}

#[test]
fn a_huge_counter_is_announced_with_its_cost() {
    describe(&["p".to_owned()], 2_000_000_000, |report| {
        let warning = text::counter_warning(report).unwrap();
        for part in ["2,000,000,000", " hours", " GiB", "--skip-counters"] {
            assert!(warning.contains(part), "{warning}");
        }
        assert!(!report.atomic);
    });
}

#[test]
fn names_stay_text_and_long_lists_are_cut() {
    let names: Vec<_> = (0..30).map(|number| format!("\u{202e}\n{number}")).collect();
    describe(&names, 0, |report| {
        let text = text::difference(report);
        assert_eq!(text.matches("  + /\\u{202e}\\n").count(), 20, "{text}");
        assert!(text.contains("and 10 more") && report.create.len() == 30, "{text}");
    });
}
