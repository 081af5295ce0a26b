//! Tests of the parts that send no request: the difference, the plan and the later checks.

use oxkeeper_client::{Acl, CreateMode, Stat, perms};
use oxkeeper_state::{OwnerKind, path};

use super::diff::{Action, Diff, Options, Reason};
use super::live::{Content, Live, LiveTree};
use super::plan::{MAX_BATCH_BYTES, Plan, Rights, Step, has_temporary_entry};
use super::problem::{Cause, Problem};
use super::recheck::{self, Granted};
use super::report::Report;
use super::saved::Saved;
use super::text;

const DATA: Action = Action::Change { data: true, acl: false };
const DELETE_EXTRA: Options =
    Options { delete_extra: true, skip_counters: false, change_ephemeral_parents: false };

/// A backup of the subtree `/p` with these paths, each after its parent. Entry 0 is the root.
fn backup(paths: &[&str]) -> Vec<Saved<'static>> {
    let acl = &*Acl::open_unsafe().leak();
    let all: Vec<&str> = ["/"].into_iter().chain(paths.iter().copied()).collect();
    let saved = |path: &&str| Saved {
        path: (*path).to_owned(),
        parent: all.iter().position(|it| Some(*it) == path::parent(path)),
        is_ancestor: *path == "/",
        data: None,
        acl,
        kind: OwnerKind::None,
        czxid: 1,
        ctime: 1,
        aversion: 0,
        next_sequence: 0,
    };
    all.iter().map(saved).collect()
}

/// Servers with the root and these paths, whose content is as in the backup.
fn live(paths: &[&str]) -> LiveTree {
    let stat = Stat { czxid: 1, ctime: 1, ..Stat::default() };
    let content = Content { stat, acl: Acl::open_unsafe(), has_saved_data: true, data_start: None };
    let all = ["/"].iter().chain(paths);
    all.map(|path| ((*path).to_owned(), Live::Readable(content.clone()))).collect()
}

fn edit(mut live: LiveTree, path: &str, change: impl FnOnce(&mut Content)) -> LiveTree {
    let Some(Live::Readable(content)) = live.get_mut(path) else { panic!("no {path}") };
    change(content);
    live
}

fn overwritten(content: &mut Content) {
    content.has_saved_data = false;
}

fn ephemeral(content: &mut Content) {
    content.stat.ephemeral_owner = 7;
}

fn actions<'a>(diff: &'a Diff<'_>) -> Vec<(&'a str, Action)> {
    let acting = diff.entries.iter().filter(|entry| entry.action != Action::Nothing);
    acting.map(|entry| (&*entry.path, entry.action)).collect()
}

fn all_rights(diff: &Diff<'_>) -> Rights {
    let count = diff.entries.len();
    let (all, invalid_acl) = (vec![perms::ALL; count], vec![false; count]);
    Rights { live: all.clone(), saved: all, invalid_acl, containers: true, ttls: true }
}

#[test]
fn a_small_restore_is_one_multi_with_parents_created_first_and_deleted_last() {
    let saved = backup(&["/p", "/p/a", "/p/a/b"]);
    let live = edit(live(&["/p", "/p/x", "/p/x/y"]), "/p", overwritten);
    let kept = Diff::new(&saved, live.clone(), Options::default());
    assert_eq!(actions(&kept)[3], ("/p/x", Action::Keep(Reason::Extra)));

    let diff = Diff::new(&saved, live, DELETE_EXTRA);
    let plan = Plan::new(&diff, &all_rights(&diff));
    let create = |at| Step::Create(at, CreateMode::Persistent);
    let expected = [Step::SetData(1), create(2), create(3), Step::Delete(5), Step::Delete(4)];
    assert_eq!(plan.steps, expected);
    assert!(plan.is_atomic(&diff, MAX_BATCH_BYTES));
}

#[test]
fn live_ephemerals_and_their_ancestors_stay_as_they_are() {
    let mut saved = backup(&["/p", "/p/taken", "/p/taken/child", "/p/gone"]);
    saved[4].kind = OwnerKind::Ephemeral(3);
    let live = edit(live(&["/p", "/p/taken", "/p/x", "/p/x/lock"]), "/p", overwritten);
    let live = edit(edit(live, "/p/taken", ephemeral), "/p/x/lock", ephemeral);
    let diff = Diff::new(&saved, live.clone(), DELETE_EXTRA);
    let expected = [
        ("/p", Action::Skip(Reason::AboveEphemeral)),
        ("/p/taken", Action::Skip(Reason::Ephemeral)),
        ("/p/taken/child", Action::Skip(Reason::BelowEphemeral)),
        ("/p/gone", Action::Omit),
        ("/p/x", Action::Keep(Reason::AboveEphemeral)),
        ("/p/x/lock", Action::Keep(Reason::Ephemeral)),
    ];
    assert_eq!(actions(&diff), expected);
    assert!(!diff.has_changes());

    let diff = Diff::new(&saved, live, Options { change_ephemeral_parents: true, ..DELETE_EXTRA });
    assert_eq!(actions(&diff)[0], ("/p", DATA));
    assert_eq!(actions(&diff)[1..], expected[1..]);
}

#[test]
fn counters_are_raised_by_what_the_creates_leave() {
    let mut saved = backup(&["/p", "/p/new", "/p/new/a", "/p/ahead"]);
    for (at, next) in [(0, 50), (1, 10), (2, 100), (4, 5)] {
        saved[at].next_sequence = next;
    }
    // Three children were created below /p, and two of them deleted.
    let live = edit(live(&["/p", "/p/ahead"]), "/p", |it| {
        (it.stat.cversion, it.stat.num_children) = (5, 1);
    });
    let live = edit(live, "/p/ahead", |it| it.stat.cversion = 20);
    let diff = Diff::new(&saved, live.clone(), Options::default());
    let steps = Plan::new(&diff, &all_rights(&diff)).steps;
    assert_eq!(steps[2..], [Step::Raise(1, 6), Step::Raise(2, 99)]);

    let diff = Diff::new(&saved, live, Options { skip_counters: true, ..Options::default() });
    assert_eq!(Plan::new(&diff, &all_rights(&diff)).steps.len(), 2);
}

#[test]
fn an_existing_ancestor_is_raised_only_for_a_sequential_child() {
    for (top, gap) in [("/item-0000000040", 49), ("/item", 0)] {
        let mut saved = backup(&[top]);
        saved[0].next_sequence = 50;
        assert_eq!(Diff::new(&saved, live(&[]), Options::default()).entries[0].counter_gap, gap);
    }
}

#[test]
fn a_huge_counter_is_announced_with_its_cost() {
    let mut saved = backup(&["/p"]);
    saved[1].next_sequence = 2_000_000_000;
    let diff = Diff::new(&saved, live(&[]), Options::default());
    let mut report = Report::default();
    report.describe(&diff, &Plan::new(&diff, &all_rights(&diff)));
    let warning = text::counter_warning(&report).unwrap();
    for part in ["2,000,000,000", " hours", " GB", "--skip-counters"] {
        assert!(warning.contains(part), "{warning}");
    }
    assert!(!report.atomic);
}

#[test]
fn batches_are_bounded_and_lose_nothing() {
    let data = vec![0; 3000];
    let mut saved = backup(&["/p", "/p/a", "/p/big", "/p/c"]);
    (saved[1].next_sequence, saved[3].data) = (1003, Some(&data[..]));
    let diff = Diff::new(&saved, live(&[]), Options::default());
    let plan = Plan::new(&diff, &all_rights(&diff));
    let batches: Vec<_> = plan.batches(&diff, 2000).collect();
    assert_eq!(batches[1], [Step::Create(3, CreateMode::Persistent)]);
    let raised = |step: &Step| if let Step::Raise(_, times) = step { *times } else { 0 };
    let counts: Vec<u32> = batches.iter().map(|batch| batch.iter().map(raised).sum()).collect();
    assert_eq!((counts.iter().sum::<u32>(), counts.iter().max()), (1000, Some(&13)));
    assert_eq!(batches.concat().iter().filter(|step| raised(step) == 0).count(), 4);
    assert!(plan.is_atomic(&diff, MAX_BATCH_BYTES) && !plan.is_atomic(&diff, 2000));
}

#[test]
fn only_a_parent_that_locks_the_restore_out_gets_a_temporary_entry() {
    let saved = backup(&["/p", "/p/leaf"]);
    let diff = Diff::new(&saved, live(&[]), Options::default());
    let plan = Plan::new(&diff, &Rights { saved: vec![perms::READ; 3], ..all_rights(&diff) });
    assert_eq!(plan.temporary, [false, true, false]);
    assert!(!plan.is_atomic(&diff, MAX_BATCH_BYTES));

    let read_only = [Acl::new(perms::READ, "world", "anyone")];
    let with = |entry| [read_only[0].clone(), entry];
    assert!(has_temporary_entry(&read_only, &with(Acl::new(perms::ALL, "digest", "u:h"))));
    assert!(!has_temporary_entry(&read_only, &with(Acl::new(perms::READ, "digest", "u:h"))));
    assert!(!has_temporary_entry(&read_only, &read_only));
}

#[test]
fn missing_permissions_are_found_before_any_write() {
    let saved = backup(&["/p", "/p/a"]);
    let plan = |live: LiveTree, granted| {
        let diff = Diff::new(&saved, live, Options::default());
        Plan::new(&diff, &Rights { live: vec![granted; 3], ..all_rights(&diff) })
    };
    let lacks = |path, bits| vec![Problem::new(path, Cause::NoPermission(bits))];
    assert_eq!(plan(live(&["/p"]), perms::READ).problems, lacks("/p", perms::CREATE));
    // ADMIN lets the restore in, but it never changes an ACL above the subtree.
    assert_eq!(plan(live(&["/p"]), perms::ADMIN).set_acls, [1]);
    assert_eq!(plan(live(&[]), perms::ADMIN).problems, lacks("/", perms::CREATE));
    let other_acl = edit(live(&["/p", "/p/a"]), "/p/a", |it| it.acl[0].perms = perms::READ);
    assert_eq!(plan(other_acl, perms::READ).problems, lacks("/p/a", perms::ADMIN));
    let mut unreadable = live(&[]);
    unreadable.insert("/p".to_owned(), Live::Unreadable);
    assert_eq!(plan(unreadable, perms::ALL).problems, lacks("/p", perms::READ));
}

#[test]
fn hidden_password_hashes_are_no_difference() {
    let acl = [Acl::new(perms::ALL, "digest", "ann:hash")];
    let mut saved = backup(&["/p"]);
    saved[1].acl = &acl;
    let compare = |id: &str, aversion| {
        let live = edit(live(&["/p"]), "/p", |it| {
            (it.acl, it.stat.aversion) = (vec![Acl::new(perms::ALL, "digest", id)], aversion);
        });
        let entry = &Diff::new(&saved, live, Options::default()).entries[1];
        (entry.action != Action::Nothing, entry.has_hidden_acl)
    };
    assert_eq!(compare("ann:x", 0), (false, false));
    assert_eq!(compare("ann:x", 1), (false, true));
    assert_eq!(compare("bob:x", 1), (true, false));
    assert_eq!(compare("ann:other", 1), (true, false));
}

#[test]
fn only_confirmed_writes_are_continued() {
    let saved = backup(&["/p", "/p/data", "/p/new", "/p/same"]);
    let before = edit(live(&["/p", "/p/data", "/p/same", "/p/x"]), "/p/data", overwritten);
    let shown = Diff::new(&saved, before.clone(), DELETE_EXTRA);
    let recheck = |live: LiveTree| {
        let mut now = Diff::new(&saved, live, DELETE_EXTRA);
        let problems = recheck::restrict(&mut now, &shown, &Granted::new(), true);
        let writes: Vec<_> = actions(&now).iter().map(|(path, _)| (*path).to_owned()).collect();
        (writes, problems.into_iter().map(|problem| problem.path).collect::<Vec<_>>())
    };
    let with = |paths: &[&str]| live(paths).into_iter().chain(before.clone()).collect::<LiveTree>();

    let (writes, problems) = recheck(edit(with(&["/p/new", "/p/y"]), "/p/same", overwritten));
    assert_eq!((writes, problems), (vec!["/p/data".to_owned(), "/p/x".to_owned()], vec![]));
    assert_eq!(recheck(edit(with(&[]), "/p/data", |it| it.stat.version = 1)).1, ["/p/data"]);
    assert_eq!(recheck(edit(with(&[]), "/p/x", |it| it.stat.czxid = 9)).1, ["/p/x"]);
    assert_eq!(recheck(edit(with(&["/p/new"]), "/p/new", overwritten)).1, ["/p/new"]);
    assert_eq!(recheck(with(&["/p/x/child"])).1, ["/p/x/child"]);
}

#[test]
fn the_final_check_accepts_only_the_removal_of_empty_containers() {
    let mut saved = backup(&["/p", "/p/empty", "/p/full", "/p/full/a"]);
    (saved[2].kind, saved[3].kind) = (OwnerKind::Container, OwnerKind::Container);
    let diff = Diff::new(&saved, live(&["/p"]), Options::default());
    let differs = |path| Problem::new(path, Cause::Differs);
    assert_eq!(recheck::confirm(&diff, &diff), (vec![differs("/p/full"), differs("/p/full/a")], 0));
}

#[test]
fn names_stay_text_and_long_lists_are_cut() {
    let names: Vec<_> = (0..30).map(|number| format!("/p/\u{202e}\n{number}")).collect();
    let paths: Vec<_> = ["/p"].into_iter().chain(names.iter().map(String::as_str)).collect();
    let saved = backup(&paths);
    let diff = Diff::new(&saved, live(&["/p"]), Options::default());
    let mut report = Report::default();
    report.describe(&diff, &Plan::new(&diff, &all_rights(&diff)));
    let text = text::difference(&report);
    assert_eq!(text.matches("  + /p/\\u{202e}\\n").count(), 20, "{text}");
    assert!(text.contains("and 10 more") && report.create.len() == 30, "{text}");
}
