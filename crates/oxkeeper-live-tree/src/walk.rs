//! Reads subtrees with pipelined requests, and hands their znodes on in order.
//!
//! A znode takes up to three steps: its stat, the list of its children if it has any, and its
//! content. The walk keeps the znodes that it has not handed on in the order of the result. In each
//! round trip, the first 4,096 of them take their next step together, while the caller works
//! on the result of the round before. A step whose reply is lost is taken again in the next round.
//!
//! Drop the walk to end it early.

mod options;
mod pair;
mod requests;
#[cfg(test)]
mod tests;
mod znode;

use std::collections::{HashSet, VecDeque};
use std::hash::BuildHasher;
use std::ops::Range;
use std::sync::Arc;

use oxkeeper_client::{Error, ErrorCode, Stat};

pub use self::options::{Options, Order};
pub use self::pair::{Pair, depth_first};
use self::requests::{Answer, List};
pub use self::requests::{old_zxid, shows_types};
use self::znode::Listing;
pub use self::znode::Znode;
use crate::link::{Failed, Link, Pending, is_interruption};
use crate::path::{graft, join, parent};

/// Maximum number of znodes in one round. The children of a requested list count too.
const WINDOW: usize = 4096;
/// A round requests no further data once it expects this many bytes.
const WINDOW_BYTES: u64 = 8 << 20;
/// Maximum number of children that a sorted walk lists with their stats, which triple the memory.
const MAX_STATS: u64 = 100_000;

/// The next step for a znode.
#[derive(Clone, Copy, PartialEq)]
enum Step {
    Stat,
    List(List),
    /// The data, or else the ACL. It is read only when nothing before the znode is left to list, so
    /// that it is fresh and is not kept for long.
    Content,
    Done,
}

/// A znode that the walk has reached.
struct Visit {
    znode: Znode,
    step: Step,
    reply: Option<Pending<Answer>>,
    /// In a sorted walk, the names from the earlier pages.
    names: Vec<String>,
    /// In an unsorted walk, the hashes of those names. On a new connection, the pages begin again.
    seen: HashSet<u64>,
    /// Whether this only continues the list of a znode that is handed on by another visit.
    is_rest: bool,
}

/// A part of the remaining walk.
enum Todo {
    Visit(Box<Visit>),
    /// The siblings with these indices, and their level.
    Siblings(Arc<Listing>, Range<usize>, usize),
}

/// A walk through one or more subtrees. Parents come before their children.
pub struct Walk<'a> {
    link: Link<'a>,
    options: Options,
    tops: Arc<Listing>,
    /// The znodes in the order of the result: the complete ones, the current round, and the rest.
    ready: VecDeque<Znode>,
    #[allow(clippy::vec_box, reason = "visits move to and from `todo` in each round")]
    window: Vec<Box<Visit>>,
    todo: VecDeque<Todo>,
    /// For [`Walk::next_child_first`], the znodes that wait for their children, and the next one.
    branch: Vec<Znode>,
    after_branch: Option<Znode>,
    /// The level of a znode that is gone, while its descendants are being dropped.
    gone_level: Option<usize>,
    /// Whether the servers may have lists with stats.
    has_stats: bool,
    /// The number of znodes that were ever added to `ready`.
    visited: u64,
    repeats: u32,
    /// The znodes that [`Walk::next`] has returned with an error.
    pub refused: Vec<Failed>,
}

impl<'a> Walk<'a> {
    /// Prepares a walk through the subtree `top`.
    pub fn new(link: &Link<'a>, top: &str, options: Options) -> Walk<'a> {
        Walk::of_all(link, vec![top.to_owned()], options)
    }

    /// Prepares a walk through each of `tops`, in the given order.
    pub fn of_all(link: &Link<'a>, tops: Vec<String>, options: Options) -> Walk<'a> {
        let (count, tops) = (tops.len(), Arc::new(Listing { names: tops, ..Listing::default() }));
        let walk = Walk {
            link: link.clone(),
            options,
            ready: VecDeque::new(),
            window: Vec::new(),
            todo: VecDeque::from([Todo::Siblings(tops.clone(), 0..count, 0)]),
            tops,
            branch: Vec::new(),
            after_branch: None,
            gone_level: None,
            has_stats: link.extensions,
            visited: 0,
            repeats: 0,
            refused: Vec::new(),
        };
        walk.report();
        walk
    }

    /// Returns the next znode, even if it is gone or cannot be read, or `None` at the end.
    ///
    /// # Errors
    ///
    /// Fails if the connection stays lost, if the session has ended, or if an unsorted list is
    /// refused after its first page.
    pub async fn next_any(&mut self) -> Result<Option<Znode>, Failed> {
        while self.ready.is_empty() && !(self.window.is_empty() && self.todo.is_empty()) {
            self.receive().await?;
            self.send();
            self.report();
            // The session's task sends the round now, so the server works while the caller does.
            tokio::task::yield_now().await;
        }
        Ok(self.ready.pop_front())
    }

    /// Like [`Walk::next_any`], but leaves out the znodes that are gone, and notes the refused ones.
    ///
    /// # Errors
    ///
    /// Also fails if the only top is missing or cannot be read.
    pub async fn next(&mut self) -> Result<Option<Znode>, Failed> {
        while let Some(znode) = self.next_any().await? {
            match znode.error.clone() {
                Some(error) if znode.level == 0 && self.tops.names.len() == 1 => {
                    return Err((znode.path, error));
                }
                Some(_) if znode.is_gone() => continue,
                Some(error) => self.refused.push((znode.path.clone(), error)),
                None => {}
            }
            return Ok(Some(znode));
        }
        Ok(None)
    }

    /// Like [`Walk::next`], but returns each parent after its children.
    pub async fn next_child_first(&mut self) -> Result<Option<Znode>, Failed> {
        loop {
            if self.after_branch.is_none() {
                self.after_branch = self.next().await?;
            }
            let level = self.branch.last().map(|last| last.level);
            match self.after_branch.take_if(|next| level < Some(next.level)) {
                Some(child) => self.branch.push(child),
                None => return Ok(self.branch.pop()),
            }
        }
    }

    /// Whether the next znode needs a round trip. This is the moment to pass on collected results.
    pub fn is_waiting(&self) -> bool {
        self.ready.is_empty()
    }

    fn report(&self) {
        let (verb, visited, all) = (self.options.verb, self.visited, self.tops.names.len() as u64);
        let Some(top) = self.tops.names.first().filter(|_| !verb.is_empty()) else { return };
        (self.link.progress)(&match self.options.levels {
            0 => format!("{verb} znode {} of {all}", all.min(visited + 1)),
            _ => format!("{verb} {top}: {visited} znodes"),
        });
    }

    /// Hands on the complete znodes at the front, and sends the next step of those that follow.
    fn send(&mut self) {
        let (mut free, mut bytes, mut is_all_listed) = (WINDOW, 0, true);
        while free > 0
            && let Some(mut visit) = self.take_next()
        {
            if visit.step == Step::Done && self.window.is_empty() && self.ready.len() < WINDOW {
                self.hand_on(visit.znode);
                continue;
            }
            let (znode, options) = (&visit.znode, &self.options);
            free -= 1;
            visit.reply = match visit.step {
                Step::Stat => {
                    is_all_listed = false;
                    Some(requests::stat(&self.link, &znode.path, options))
                }
                Step::List(list) => {
                    (free, is_all_listed) = (free.saturating_sub(znode.children() as usize), false);
                    Some(requests::list(&self.link, &znode.path, list, options.watch))
                }
                Step::Content if is_all_listed && bytes < WINDOW_BYTES => {
                    bytes += if options.data { znode.bytes() } else { 0 };
                    Some(requests::content(&self.link, &znode.path, options))
                }
                Step::Content | Step::Done => None,
            };
            self.window.push(visit);
        }
    }

    fn take_next(&mut self) -> Option<Box<Visit>> {
        while let Todo::Siblings(listing, range, level) = self.todo.front_mut()? {
            let Some(index) = range.next() else {
                self.todo.pop_front();
                continue;
            };
            let (name, stat) = (&listing.names[index], listing.stats.get(index).copied());
            let path = if *level == 0 { name.clone() } else { join(&listing.parent, name) };
            let is_last = index + 1 == range.end;
            let znode = Znode { path, level: *level, is_last, stat, ..Znode::default() };
            let step = match stat.is_none() && self.options.needs_stat(znode.level) {
                true => Step::Stat,
                false => self.step_after_stat(&znode),
            };
            return Some(Visit::new(znode, step));
        }
        if let Todo::Visit(visit) = self.todo.pop_front()? { Some(visit) } else { None }
    }

    fn hand_on(&mut self, znode: Znode) {
        if self.gone_level.is_some_and(|level| level < znode.level) {
            return;
        }
        self.gone_level = znode.is_gone().then_some(znode.level);
        self.visited += 1;
        self.ready.push_back(znode);
    }

    /// Awaits the replies of the round, and returns its znodes to `todo` with their children.
    async fn receive(&mut self) -> Result<(), Failed> {
        let (mut received, mut lost) = (Vec::with_capacity(self.window.len()), None);
        for mut visit in std::mem::take(&mut self.window) {
            let mut following = [None, None];
            if let Some(reply) = visit.reply.take() {
                match self.link.wait(reply).await {
                    Err(error) if self.link.may_repeat(&error) => {
                        lost.get_or_insert((visit.znode.path.clone(), error));
                    }
                    Err(error) if is_interruption(&error) => return Err((visit.znode.path, error)),
                    Err(error) => self.take_refusal(&mut visit, error)?,
                    Ok(answer) => following = self.take_answer(&mut visit, answer),
                }
            }
            if !visit.is_rest || matches!(visit.step, Step::List(_)) {
                received.push(Todo::Visit(visit));
            }
            received.extend(following.into_iter().flatten());
        }
        for todo in received.into_iter().rev() {
            self.todo.push_front(todo);
        }
        match lost {
            Some(lost) => self.link.recover(lost, &mut self.repeats).await,
            None => Ok(()),
        }
    }

    /// Records a reply. Returns the children that it has, and the visit for the rest of their list.
    fn take_answer(&mut self, visit: &mut Visit, answer: Answer) -> [Option<Todo>; 2] {
        self.repeats = 0;
        let znode = &mut visit.znode;
        match answer {
            Answer::List { names, stats, next } => {
                return self.take_list(visit, names, stats, next);
            }
            Answer::Stat(stat) => znode.stat = Some(stat),
            Answer::Acl(acl, stat, kind) => {
                (znode.acl, znode.stat, znode.kind) = (Some(acl), Some(stat), kind);
            }
            Answer::Data(data, stat) => {
                // Each version must come from the same reply as the value that it guards.
                let aversion = znode.stat.unwrap_or(stat).aversion;
                (znode.data, znode.stat) = (data, Some(Stat { aversion, ..stat }));
            }
        }
        visit.step = match visit.step {
            Step::Stat => self.step_after_stat(znode),
            _ => Step::Done,
        };
        [None, None]
    }

    fn take_list(
        &mut self,
        visit: &mut Visit,
        mut names: Vec<String>,
        mut stats: Vec<Stat>,
        next: u64,
    ) -> [Option<Todo>; 2] {
        let (path, level) = (visit.znode.path.clone(), visit.znode.level);
        let next = (next != 0).then_some(Step::List(List::Page(next)));
        if self.options.order != Order::Unsorted {
            visit.names.append(&mut names);
            if let Some(next) = next {
                visit.step = next;
                return [None, None];
            }
            names = std::mem::take(&mut visit.names);
            // A list with stats is sorted and has no duplicates, so it stays in step with them.
            names.sort_unstable();
            names.dedup();
        } else if next.is_some() || visit.is_rest {
            let hasher = visit.seen.hasher().clone();
            names.retain(|name| visit.seen.insert(hasher.hash_one(name)));
        }
        for skipped in self.options.skipped.iter().filter(|skipped| parent(skipped) == path) {
            if let Some(index) = names.iter().position(|name| join(&path, name) == *skipped) {
                names.remove(index);
                if index < stats.len() {
                    stats.remove(index);
                }
            }
        }
        let rest = next.map(|step| {
            let znode =
                Znode { path: path.clone(), level, stat: visit.znode.stat, ..Znode::default() };
            let mut rest = Visit::new(znode, step);
            (rest.seen, rest.is_rest) = (std::mem::take(&mut visit.seen), true);
            Todo::Visit(rest)
        });
        let (count, listing) = (names.len(), Arc::new(Listing { parent: path, names, stats }));
        visit.znode.listing = Some(listing.clone());
        visit.step = self.step_after_list();
        [Some(Todo::Siblings(listing, 0..count, level + 1)), rest]
    }

    fn take_refusal(&mut self, visit: &mut Visit, error: Error) -> Result<(), Failed> {
        let is_gone = error == Error::Refused(ErrorCode::NoNode);
        visit.step = match visit.step {
            // A child is unreadable, the reply is too large, or the server lacks the extension.
            Step::List(List::WithStats) => {
                self.has_stats &= error != Error::Refused(ErrorCode::Unimplemented);
                Step::List(List::of_names(visit.znode.children()))
            }
            // A server without pages gives the same answer as for a missing znode.
            Step::List(List::Page(_)) if is_gone => Step::List(List::Names),
            _ if visit.is_rest && is_gone => Step::Done,
            // The znode has been handed on without an error, so nobody would miss its other children.
            _ if visit.is_rest => return Err((visit.znode.path.clone(), error)),
            step => {
                visit.znode.error = Some(error);
                // The permission ADMIN shows the ACL of a znode that is otherwise unreadable.
                let may_show_acl = step != Step::Content && !is_gone && !self.options.data;
                if may_show_acl { self.step_after_list() } else { Step::Done }
            }
        };
        Ok(())
    }

    fn step_after_stat(&self, znode: &Znode) -> Step {
        let (options, children) = (&self.options, znode.children());
        // ClickHouse Keeper does not count the children of its own znode.
        let is_uncounted = || {
            znode.level == 1 && graft(self.link.chroot, &znode.path) == oxkeeper_proto::keeper::ROOT
        };
        let is_listed = children > 0
            || znode.level == 0
            || options.watch
            || options.lists_leaves
            || is_uncounted();
        let saves_memory = options.order == Order::Unsorted || options.max_children < u64::MAX;
        let max_stats = if saves_memory { WINDOW as u64 } else { MAX_STATS };
        if !is_listed || children > options.max_children || znode.level == options.levels {
            self.step_after_list()
        } else if options.watch {
            Step::List(List::Names)
        } else if self.has_stats && children <= max_stats && options.can_use_stat(znode.level + 1) {
            Step::List(List::WithStats)
        } else {
            Step::List(List::of_names(children))
        }
    }

    fn step_after_list(&self) -> Step {
        if self.options.data || self.options.acl { Step::Content } else { Step::Done }
    }
}

impl Visit {
    fn new(znode: Znode, step: Step) -> Box<Visit> {
        let (names, seen) = Default::default();
        Box::new(Visit { znode, step, reply: None, names, seen, is_rest: false })
    }
}
