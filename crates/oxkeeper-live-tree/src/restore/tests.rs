//! Tests of the parts that send no request: the difference, the plan and the later checks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use oxkeeper_client::{Acl, Stat, perms};
use oxkeeper_state::OwnerKind;

use super::diff::{Action, Diff, Options, Reason};
use super::live::{Live, LiveTree};
use super::paths::{Paths, ROOT};
use super::plan::{MAX_BATCH_BYTES, Plan, Rights, Step};
use super::problem::{Cause, Problem};
use super::saved::{Saved, Subtree};
use super::value::Value;
use super::{recheck, temporary};

const DATA: Action = Action::Change { data: true, acl: false };
const DELETE_EXTRA: Options = Options {
    delete_extra: true,
    skip_counters: false,
    change_ephemeral_parents: false,
    overwrite_recreated: true,
    is_other_history: false,
};

/// A znode as the servers return it.
#[derive(Clone)]
struct Content {
    stat: Stat,
    acl: Vec<Acl>,
    data: Option<&'static [u8]>,
}

/// The live znodes by path. `None` stands for an unreadable one.
type Servers = BTreeMap<String, Option<Content>>;

/// A backup of the subtree `/p` with these paths, each after its parent. Entry 0 is the root.
fn backup(paths: &[&str]) -> Subtree {
    let saved = Saved {
        data: Value::Null,
        acl: Rc::new(Acl::open_unsafe()),
        kind: OwnerKind::None,
        czxid: 1,
        ctime: 1,
        aversion: 0,
        next_sequence: 0,
    };
    let saved = vec![saved; paths.len() + 1];
    let subtree = Subtree { paths: RefCell::new(Paths::default()), saved, top: 1, zxid: 1 };
    paths.iter().for_each(|path| _ = index(&subtree, path));
    subtree
}

fn index(subtree: &Subtree, path: &str) -> usize {
    let names = path.split('/').filter(|name| !name.is_empty());
    names.fold(ROOT, |parent, name| subtree.paths.borrow_mut().add(parent, name))
}

/// Servers with the root and these paths, whose content is as in the backup.
fn live(paths: &[&str]) -> Servers {
    let stat = Stat { czxid: 1, ctime: 1, ..Stat::default() };
    let content = Content { stat, acl: Acl::open_unsafe(), data: None };
    ["/"].iter().chain(paths).map(|path| ((*path).to_owned(), Some(content.clone()))).collect()
}

fn diff_of(subtree: &Subtree, servers: Servers, options: Options) -> Diff<'_> {
    let mut live = LiveTree::default();
    for (path, content) in servers {
        let at = index(subtree, &path);
        match content {
            Some(Content { stat, acl, data }) => live.add(subtree, at, data, &(acl, stat)),
            None => live.insert(at, Live::Unreadable),
        }
    }
    Diff::new(subtree, live, options)
}

fn edit(mut live: Servers, path: &str, change: impl FnOnce(&mut Content)) -> Servers {
    let Some(Some(content)) = live.get_mut(path) else { panic!("no {path}") };
    change(content);
    live
}

fn overwritten(content: &mut Content) {
    content.data = Some(b"other");
}

fn ephemeral(content: &mut Content) {
    content.stat.ephemeral_owner = 7;
}

fn actions(diff: &Diff<'_>) -> Vec<(&'static str, Action)> {
    let all = diff.znodes().map(|at| (&*diff.path(at).leak(), diff.entries[at].action));
    all.filter(|(_, action)| *action != Action::Nothing).collect()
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
    let kept = diff_of(&saved, live.clone(), Options::default());
    assert_eq!(actions(&kept)[3], ("/p/x", Action::Keep(Reason::Extra)));

    let diff = diff_of(&saved, live, DELETE_EXTRA);
    let plan = Plan::new(&diff, &all_rights(&diff));
    let create = Step::Create;
    let expected = [Step::SetData(1), create(2), create(3), Step::Delete(5), Step::Delete(4)];
    assert_eq!(plan.steps, expected);
    assert!(plan.is_atomic(&diff, MAX_BATCH_BYTES));
}

#[test]
fn live_ephemerals_and_their_ancestors_stay_as_they_are() {
    let mut saved = backup(&["/p", "/p/taken", "/p/taken/child", "/p/gone"]);
    saved.saved[4].kind = OwnerKind::Ephemeral(3);
    let live = edit(live(&["/p", "/p/taken", "/p/x", "/p/x/lock"]), "/p", overwritten);
    let live = edit(edit(live, "/p/taken", ephemeral), "/p/x/lock", ephemeral);
    let diff = diff_of(&saved, live.clone(), DELETE_EXTRA);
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

    let diff = diff_of(&saved, live, Options { change_ephemeral_parents: true, ..DELETE_EXTRA });
    assert_eq!(actions(&diff)[0], ("/p", DATA));
    assert_eq!(actions(&diff)[1..], expected[1..]);
}

#[test]
fn counters_are_raised_by_what_the_creates_leave() {
    let mut saved = backup(&["/p", "/p/new", "/p/new/a", "/p/ahead"]);
    for (at, next) in [(0, 50), (1, 10), (2, 100), (4, 5)] {
        saved.saved[at].next_sequence = next;
    }
    // Three children were created below /p, and two of them deleted.
    let live = edit(live(&["/p", "/p/ahead"]), "/p", |it| {
        (it.stat.cversion, it.stat.num_children) = (5, 1);
    });
    let live = edit(live, "/p/ahead", |it| it.stat.cversion = 20);
    let diff = diff_of(&saved, live.clone(), Options::default());
    let steps = Plan::new(&diff, &all_rights(&diff)).steps;
    assert_eq!(steps[2..], [Step::Raise(1, 6), Step::Raise(2, 99)]);

    let diff = diff_of(&saved, live, Options { skip_counters: true, ..Options::default() });
    assert_eq!(Plan::new(&diff, &all_rights(&diff)).steps.len(), 2);
}

#[test]
fn an_existing_ancestor_is_raised_only_for_a_sequential_child() {
    for (top, gap) in [("/item-0000000040", 49), ("/item", 0)] {
        let mut saved = backup(&[top]);
        saved.saved[0].next_sequence = 50;
        assert_eq!(diff_of(&saved, live(&[]), Options::default()).entries[0].counter_gap, gap);
    }
}

#[test]
fn a_plan_is_atomic_only_if_it_fits_into_one_multi() {
    let data = vec![0; 3000];
    let mut saved = backup(&["/p", "/p/a", "/p/big", "/p/c"]);
    (saved.saved[1].next_sequence, saved.saved[3].data) = (1003, Value::Whole(data.into()));
    let diff = diff_of(&saved, live(&[]), Options::default());
    let plan = Plan::new(&diff, &all_rights(&diff));
    assert!(plan.is_atomic(&diff, MAX_BATCH_BYTES) && !plan.is_atomic(&diff, 2000));
}

#[test]
fn only_a_parent_that_locks_the_restore_out_gets_a_temporary_entry() {
    let saved = backup(&["/p", "/p/leaf"]);
    let diff = diff_of(&saved, live(&[]), Options::default());
    let plan = Plan::new(&diff, &Rights { saved: vec![perms::READ; 3], ..all_rights(&diff) });
    assert_eq!(plan.temporary, [false, true, false]);
    assert!(!plan.is_atomic(&diff, MAX_BATCH_BYTES));

    let read_only = [Acl::new(perms::READ, "world", "anyone")];
    let with = |entry| [read_only[0].clone(), entry];
    let removed = |perms, id| temporary::removed_from(&with(Acl::new(perms, "digest", id)));
    assert_eq!(removed(perms::ALL, "oxkeeper-restore:h"), Some(read_only.to_vec()));
    assert_eq!(removed(perms::READ, "oxkeeper-restore:h"), None);
    assert_eq!(removed(perms::ALL, "administrator:h"), None);
    assert_eq!(temporary::removed_from(&read_only), None);
}

#[test]
fn missing_permissions_are_found_before_any_write() {
    let saved = backup(&["/p", "/p/a"]);
    let plan = |live: Servers, granted| {
        let diff = diff_of(&saved, live, Options::default());
        Plan::new(&diff, &Rights { live: vec![granted; 3], ..all_rights(&diff) })
    };
    let lacks = |path, bits| vec![Problem::new(index(&saved, path), Cause::NoPermission(bits))];
    assert_eq!(plan(live(&["/p"]), perms::READ).problems, lacks("/p", perms::CREATE));
    // ADMIN lets the restore in, but it never changes an ACL above the subtree.
    assert_eq!(plan(live(&["/p"]), perms::ADMIN).set_acls, [1]);
    assert_eq!(plan(live(&[]), perms::ADMIN).problems, lacks("/", perms::CREATE));
    let other_acl = edit(live(&["/p", "/p/a"]), "/p/a", |it| it.acl[0].perms = perms::READ);
    assert_eq!(plan(other_acl, perms::READ).problems, lacks("/p/a", perms::ADMIN));
    let mut unreadable = live(&[]);
    unreadable.insert("/p".to_owned(), None);
    assert_eq!(plan(unreadable, perms::ALL).problems, lacks("/p", perms::READ));
}

#[test]
fn hidden_password_hashes_are_no_difference() {
    let acl = [Acl::new(perms::ALL, "digest", "ann:hash")];
    let mut saved = backup(&["/p"]);
    saved.saved[1].acl = Rc::new(acl.to_vec());
    let compare = |id: &str, aversion| {
        let live = edit(live(&["/p"]), "/p", |it| {
            (it.acl, it.stat.aversion) = (vec![Acl::new(perms::ALL, "digest", id)], aversion);
        });
        let entry = &diff_of(&saved, live, Options::default()).entries[1];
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
    let shown = diff_of(&saved, before.clone(), DELETE_EXTRA);
    let recheck = |live: Servers| {
        let mut now = diff_of(&saved, live, DELETE_EXTRA);
        let problems = recheck::restrict(&mut now, &shown, true);
        let writes: Vec<_> = actions(&now).iter().map(|(path, _)| (*path).to_owned()).collect();
        (writes, problems.into_iter().map(|problem| saved.path(problem.at)).collect::<Vec<_>>())
    };
    let with = |paths: &[&str]| live(paths).into_iter().chain(before.clone()).collect::<Servers>();

    let (writes, problems) = recheck(edit(with(&["/p/new", "/p/y"]), "/p/same", overwritten));
    assert_eq!((writes, problems), (vec!["/p/data".to_owned(), "/p/x".to_owned()], vec![]));
    assert_eq!(recheck(edit(with(&[]), "/p/data", |it| it.stat.version = 1)).1, ["/p/data"]);
    assert_eq!(recheck(edit(with(&[]), "/p/x", |it| it.stat.czxid = 9)).1, ["/p/x"]);
    assert_eq!(recheck(edit(with(&["/p/new"]), "/p/new", overwritten)).1, ["/p/new"]);
    assert_eq!(recheck(with(&["/p/x/child"])).1, ["/p/x/child"]);
}

#[test]
fn an_interrupted_restore_completes_only_the_znodes_that_will_lock_it_out() {
    let mut saved = backup(&["/p", "/p/begun", "/p/begun/a", "/p/begun/a/b", "/p/new", "/p/new/a"]);
    let read_only = Rc::new(vec![Acl::new(perms::READ, "world", "anyone")]);
    (saved.saved[2].acl, saved.saved[5].acl) = (read_only.clone(), read_only.clone());
    let live = edit(live(&["/p", "/p/begun", "/p/begun/extra"]), "/p", overwritten);
    let live = edit(live, "/p/begun", |it| it.acl = temporary::added_to(&read_only, true));
    let mut now = diff_of(&saved, live, DELETE_EXTRA);
    recheck::restrict_to_locked(&mut now, &[2, 5].into());
    assert_eq!(actions(&now), [("/p/begun/a", Action::Create)]);
}

#[test]
fn the_final_check_accepts_only_the_removal_of_empty_containers() {
    let mut saved = backup(&["/p", "/p/empty", "/p/full", "/p/full/a"]);
    (saved.saved[2].kind, saved.saved[3].kind) = (OwnerKind::Container, OwnerKind::Container);
    let diff = diff_of(&saved, live(&["/p"]), Options::default());
    let differs = |path| Problem::new(index(&saved, path), Cause::Differs);
    assert_eq!(recheck::confirm(&diff, &diff), (vec![differs("/p/full"), differs("/p/full/a")], 0));
}
