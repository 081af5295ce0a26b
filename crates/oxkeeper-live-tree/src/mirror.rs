//! Copies the tree of servers that Oxkeeper cannot join, follows its changes, and verifies that
//! both trees are equal.
//!
//! One recursive watch reports the changes, or a watch on each znode if the source has no recursive
//! watches. A changed znode is read and written again, so the order and the number of notifications
//! do not matter.

mod grant;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use oxkeeper_client::{Acl, Error, ErrorCode, Event, EventKind, Stat, State};
use oxkeeper_proto::lockdown::has_marker;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::acl::{hides_digest, normalized};
use crate::compare::{Depth, Hasher, Side, compare};
use crate::keeper::{Quirks, is_ephemeral};
use crate::link::{Failed, Link, Remote, cause, is_interruption};
use crate::path::{contains, is_system, join, line, parent};
use crate::walk::{self, Pair, Walk, Znode, depth_first};
use crate::write::Writer;

/// The time between two reports of [`Progress::Copying`].
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The import fails when the same znodes still differ after being copied again this many times.
const MAX_REPEATS: u32 = 3;

/// Options of an [`import`].
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// How long the source must stay unchanged before the trees are compared.
    pub quiet: Duration,
    /// Watches each znode even if the source has recursive watches.
    pub watch_each: bool,
    /// A higher version is neither kept nor compared. Keeping version N takes N writes.
    pub max_version: i32,
}

/// The state of a running [`import`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Reported every few seconds while there is work left.
    Copying {
        /// The number of znodes written so far.
        copied: usize,
    },
    /// Everything is copied, and the import now follows the changes.
    CaughtUp {
        /// The number of znodes written so far.
        copied: usize,
    },
}

/// The result of an [`import`].
#[derive(Debug)]
pub enum Outcome {
    /// The trees are equal.
    Equal {
        /// The number of znodes that were compared.
        znodes: usize,
    },
    /// These znodes have the inheritance marker only on the target, and were left as they are.
    LockedDown(BTreeSet<String>),
    /// These znodes could not be read or written.
    Refused(BTreeMap<String, Error>),
    /// These znodes still differ after being copied again several times.
    Unequal(Vec<String>),
}

/// Makes the tree of `target` equal to that of `source`. Znodes that only `target` has are deleted.
///
/// # Errors
///
/// Fails if a connection stays lost, or if a session has ended. Another call continues the copy.
pub async fn import(
    source: &Remote,
    target: &Remote,
    options: Options,
    progress: &mut dyn FnMut(Progress),
) -> Result<Outcome, Error> {
    let mut copy =
        Copy::begin(source.link(), target.link(), options, progress).await.map_err(cause)?;
    let (mut differing, mut repeats) = (Vec::new(), 0);
    loop {
        copy.follow(options.quiet).await.map_err(cause)?;
        if !copy.locked.is_empty() {
            return Ok(Outcome::LockedDown(copy.locked));
        }
        copy.raise_counters().await.map_err(cause)?;
        // The root comes last, because its ACL may forbid the other writes.
        copy.changed.insert("/".to_owned());
        copy.carry_changed().await.map_err(cause)?;
        let sides = [Side::Live(source.clone()), Side::Live(target.clone())];
        let hasher = Hasher::new(Depth::Copied).with_max_version(options.max_version);
        let compared = compare(&sides, &hasher).await?;
        if !copy.refused.is_empty() {
            return Ok(Outcome::Refused(copy.refused));
        }
        // The comparison misses a change to a znode that it had read already.
        copy.source.sync().await.map_err(cause)?;
        copy.hear_pending().map_err(cause)?;
        if compared.differences.is_empty() && compared.busy.is_empty() && copy.is_even() {
            return Ok(Outcome::Equal { znodes: compared.znodes });
        }
        let paths: Vec<_> = compared.differences.into_iter().map(|found| found.path).collect();
        let is_stuck = !paths.is_empty() && paths == differing && copy.is_even();
        repeats = if is_stuck { repeats + 1 } else { 0 };
        if repeats == MAX_REPEATS {
            return Ok(Outcome::Unequal(paths));
        }
        differing.clone_from(&paths);
        copy.subtrees.extend(paths.into_iter().chain(compared.busy));
    }
}

/// A znode that can be copied.
struct Content {
    data: Option<Vec<u8>>,
    stat: Stat,
    acl: Vec<Acl>,
}

struct Copy<'a> {
    source: Link<'a>,
    target: Link<'a>,
    writer: Writer<'a>,
    progress: &'a mut dyn FnMut(Progress),
    /// The quirks of the source and of the target.
    quirks: Quirks,
    target_quirks: Quirks,
    /// The highest version that is kept.
    max_version: i32,
    events: UnboundedReceiver<Event>,
    /// Each read leaves a watch, as there is none on the whole tree.
    watches_each: bool,
    /// Znodes that may differ.
    changed: BTreeSet<String>,
    /// Znodes whose children may be others.
    listed: BTreeSet<String>,
    /// The tops of the subtrees that may differ anywhere.
    subtrees: BTreeSet<String>,
    /// The subtrees that are deleted from the target at the end of the current walk, and whether
    /// each is then copied again.
    doomed: BTreeMap<String, bool>,
    /// What the target does not take, and why.
    refused: BTreeMap<String, Error>,
    /// Parents, whose sequence numbers count.
    parents: BTreeSet<String>,
    /// The znodes that have had the inheritance marker at the source.
    marked: BTreeSet<String>,
    /// The znodes that have it only on the target. The import ends when it finds one.
    locked: BTreeSet<String>,
    /// Whether the session at the target is known to have an identity.
    has_identity: bool,
    copied: usize,
    last_progress: Instant,
}

impl<'a> Copy<'a> {
    async fn begin(
        source: Link<'a>,
        target: Link<'a>,
        options: Options,
        progress: &'a mut dyn FnMut(Progress),
    ) -> Result<Copy<'a>, Failed> {
        let events = source.client.events();
        let quirks = Quirks::of(&source).await?;
        let target_quirks = Quirks::of(&target).await?.of_stored_znodes();
        // An older Keeper ends the session at a recursive watch. A newer one may report the path of
        // the watch in place of the changed znode.
        let watches_each = options.watch_each
            || quirks.is_keeper
            || match source.retry("/", || source.client.add_watch("/", true)).await {
                Ok(()) => false,
                Err(failed) if is_interruption(&failed.1) => return Err(failed),
                Err(_) => true,
            };
        // The root is copied last, but its children need to know its marker.
        let (mut marked, mut locked) = (BTreeSet::new(), BTreeSet::new());
        for (side, found) in [(&source, &mut marked), (&target, &mut locked)] {
            if side
                .retry("/", || side.client.get_acl("/"))
                .await
                .is_ok_and(|(acl, _)| has_marker(&acl))
            {
                found.insert("/".to_owned());
            }
        }
        locked.retain(|root| !marked.contains(root));
        Ok(Copy {
            marked,
            locked,
            source,
            writer: Writer::new(&target),
            target,
            progress,
            quirks,
            target_quirks,
            max_version: options.max_version,
            events,
            watches_each,
            changed: BTreeSet::new(),
            listed: BTreeSet::new(),
            subtrees: BTreeSet::from(["/".to_owned()]),
            doomed: BTreeMap::new(),
            refused: BTreeMap::new(),
            parents: BTreeSet::from(["/".to_owned()]),
            has_identity: false,
            copied: 0,
            last_progress: Instant::now(),
        })
    }

    /// Copies all that differs, then what changes, until nothing has changed for so long.
    async fn follow(&mut self, quiet: Duration) -> Result<(), Failed> {
        let (mut since, mut is_first) = (Instant::now(), true);
        loop {
            if !self.locked.is_empty() {
                return Ok(());
            }
            self.hear_pending()?;
            if self.is_even() {
                if is_first {
                    (self.progress)(Progress::CaughtUp { copied: self.copied });
                    (is_first, since) = (false, Instant::now());
                }
                let rest = quiet.saturating_sub(since.elapsed());
                match tokio::time::timeout(rest, self.events.recv()).await {
                    Ok(Some(event)) => self.hear(event)?,
                    Ok(None) | Err(_) => return Ok(()),
                }
                continue;
            }
            self.list().await?;
            self.carry_changed().await?;
            self.carry_subtrees().await?;
            since = Instant::now();
        }
    }

    fn hear_pending(&mut self) -> Result<(), Failed> {
        while let Ok(event) = self.events.try_recv() {
            self.hear(event)?;
        }
        Ok(())
    }

    fn is_even(&self) -> bool {
        self.changed.is_empty() && self.listed.is_empty() && self.subtrees.is_empty()
    }

    fn hear(&mut self, event: Event) -> Result<(), Failed> {
        match event {
            // This may be the path of the recursive watch, which does not say what has changed.
            Event::Changed { path, .. } if path == "/" && !self.watches_each => {
                self.watches_each = true;
                self.subtrees.insert(path);
            }
            Event::Changed { kind, path, .. } if !is_system(&path) && !self.quirks.skips(&path) => {
                // A child that is ephemeral, or gone again, is not copied but has used a number.
                if kind == EventKind::NodeChildrenChanged {
                    self.parents.insert(path.clone());
                    self.listed.insert(path);
                } else {
                    self.parents.insert(parent(&path).to_owned());
                    self.changed.insert(path);
                }
            }
            // A watch on the whole tree does not tell what it missed.
            Event::State(State::Connected) if !self.watches_each => {
                self.subtrees.insert("/".to_owned());
            }
            Event::State(State::Expired) => {
                return Err(("/".to_owned(), Error::Refused(ErrorCode::SessionExpired)));
            }
            _ => {}
        }
        Ok(())
    }

    /// Starts the same walk on the source and on the target.
    fn walks(&self, tops: Vec<String>, options: walk::Options) -> [Walk<'a>; 2] {
        let side = |link: &Link<'a>, skipped: &[&[&'static str]], watch| {
            let options =
                walk::Options { skipped: skipped.concat(), watch, verb: "", ..options.clone() };
            Walk::of_all(link, tops.clone(), options)
        };
        let own = [&["/zookeeper"], &self.target_quirks.skipped[..]];
        let source = side(&self.source, &[own[0], own[1], &self.quirks.skipped], self.watches_each);
        [source, side(&self.target, &own, false)]
    }

    /// Finds the children of the znodes `listed` that only one side has.
    async fn list(&mut self) -> Result<(), Failed> {
        let tops = Vec::from_iter(std::mem::take(&mut self.listed));
        let [mut source, mut target] =
            self.walks(tops, walk::Options { levels: 1, ..walk::Options::PATHS });
        while let (Some(there), Some(here)) =
            tokio::try_join!(next_top(&mut source), next_top(&mut target))?
        {
            if let Some(error) = refusal(&there).or_else(|| refusal(&here)) {
                self.refused.insert(there.path, error);
                continue;
            }
            let [one, other] = [&there, &here].map(|znode| BTreeSet::from_iter(znode.names()));
            self.subtrees
                .extend(one.symmetric_difference(&other).map(|name| join(&there.path, name)));
        }
        Ok(())
    }

    async fn carry_changed(&mut self) -> Result<(), Failed> {
        let tops = Vec::from_iter(std::mem::take(&mut self.changed));
        self.carry(tops, 0).await
    }

    async fn carry_subtrees(&mut self) -> Result<(), Failed> {
        let mut tops = Vec::from_iter(std::mem::take(&mut self.subtrees));
        tops.sort_unstable_by(|one, other| depth_first(one, other));
        tops.dedup_by(|path, top| contains(top, path));
        self.carry(tops, usize::MAX).await
    }

    /// Makes the znodes of the target what they are at the source, down to `levels` below `tops`.
    async fn carry(&mut self, tops: Vec<String>, levels: usize) -> Result<(), Failed> {
        let walks = self.walks(tops, walk::Options { levels, ..walk::Options::CONTENT });
        let (mut pair, mut unread) = (Pair::new(walks, ["/", "/"]), None::<String>);
        while self.locked.is_empty()
            && let Some((path, sides)) = pair.next().await?
        {
            // Below a znode that one side has not listed, the two sides cannot be compared.
            if levels > 0 && unread.as_ref().is_some_and(|top| contains(top, &path)) {
                continue;
            }
            let [there, here] = sides;
            let there = there.filter(|_| !self.quirks.skips(&path));
            if let Some(error) = there.iter().chain(&here).find_map(refusal) {
                self.refused.insert(unread.insert(path).clone(), error);
            } else if levels == 0 || path != "/" {
                self.carry_znode(path, there, here).await?;
            }
            self.hear_pending()?;
            if PROGRESS_INTERVAL <= self.last_progress.elapsed() {
                self.last_progress = Instant::now();
                (self.progress)(Progress::Copying { copied: self.copied });
            }
        }
        self.await_writes().await?;
        self.remove_doomed().await
    }

    async fn carry_znode(
        &mut self,
        path: String,
        there: Option<Znode>,
        here: Option<Znode>,
    ) -> Result<(), Failed> {
        // An entry that an interrupted import has left is about to be removed.
        let is_hidden = |entry: &Acl| hides_digest(entry) && !grant::is_temporary(entry);
        let (there, here) = match (content(there, hides_digest), content(here, is_hidden)) {
            (Ok(there), Ok(here)) => (there, here),
            (Err(error), _) | (_, Err(error)) => {
                self.refused.insert(path, error);
                return Ok(());
            }
        };
        if there.as_ref().is_some_and(|there| has_marker(&there.acl)) {
            self.marked.insert(path.clone());
        }
        match (there, here) {
            (_, Some(here)) if has_marker(&here.acl) && !self.is_locked_at_source(&path) => {
                self.locked.insert(path);
            }
            _ if line(&path).any(|above| self.doomed.contains_key(above)) => {}
            (Some(there), here) => {
                if self.quirks.next_sequence(&there.stat) > 0 {
                    self.parents.insert(path.clone());
                }
                self.write(path, there, here.as_ref()).await?;
            }
            (None, Some(_)) => _ = self.doomed.insert(path, false),
            (None, None) => {}
        }
        Ok(())
    }
}

async fn next_top(walk: &mut Walk<'_>) -> Result<Option<Znode>, Failed> {
    loop {
        match walk.next_any().await? {
            Some(child) if child.level > 0 => {}
            top => return Ok(top),
        }
    }
}

/// The reason why an existing znode cannot be read.
fn refusal(znode: &Znode) -> Option<Error> {
    znode.error.clone().filter(|_| !znode.is_gone())
}

/// Interprets a znode that was not refused. Returns `None` if there is nothing to copy.
fn content(znode: Option<Znode>, is_hidden: fn(&Acl) -> bool) -> Result<Option<Content>, Error> {
    match znode {
        Some(Znode { data, stat: Some(stat), acl: Some(acl), error: None, .. })
            if !is_ephemeral(&stat) =>
        {
            // A copy of such an ACL would look equal and lock its users out.
            match acl.iter().any(is_hidden) {
                true => Err(Error::Refused(ErrorCode::NoAuth)),
                false => Ok(Some(Content { data, stat, acl: normalized(acl) })),
            }
        }
        _ => Ok(None),
    }
}
