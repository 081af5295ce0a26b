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

use oxkeeper_client::{Acl, Client, Error, ErrorCode, Event, EventKind, State};
use oxkeeper_proto::lockdown::has_marker;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::acl::{hides_digest, normalized};
use crate::compare::{Depth, Hasher, Side, compare};
use crate::keeper::{Quirks, is_ephemeral};
use crate::path::{is_system, join, parent};
use crate::request::{self, Content, Sent, is_disconnected};

/// Requests on their way at once.
const WINDOW: usize = 1024;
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
        /// The number of znodes that are known to need a look.
        pending: usize,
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
/// Fails if a connection or session is lost. Another call continues the copy.
pub async fn import(
    source: &Client,
    target: &Client,
    options: Options,
    progress: &mut impl FnMut(Progress),
) -> Result<Outcome, Error> {
    let mut copy = Copy::begin(source, target, options).await?;
    let (mut differing, mut repeats) = (Vec::new(), 0);
    loop {
        copy.follow(options.quiet, progress).await?;
        if !copy.locked.is_empty() {
            return Ok(Outcome::LockedDown(copy.locked));
        }
        copy.raise_counters().await?;
        // The root comes last, because its ACL may forbid the other writes.
        copy.changed.insert("/".to_owned());
        copy.carry().await?;
        let sides = [Side::Live(source.clone()), Side::Live(target.clone())];
        let hasher = Hasher::new(Depth::Copied).with_max_version(options.max_version);
        let compared = compare(&sides, &hasher).await?;
        if !copy.refused.is_empty() {
            return Ok(Outcome::Refused(copy.refused));
        }
        // The comparison misses a change to a znode that it had read already.
        source.sync("/").await?;
        copy.hear_pending()?;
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
        copy.change(paths);
        copy.change(compared.busy);
    }
}

struct Copy<'a> {
    source: &'a Client,
    target: &'a Client,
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
    /// Znodes whose children may be others. True: look at all that is below, too.
    listed: BTreeMap<String, bool>,
    /// What the target does not take, and why.
    refused: BTreeMap<String, Error>,
    /// Parents, whose sequence numbers count.
    parents: BTreeSet<String>,
    /// The znodes that have had the inheritance marker at the source.
    marked: BTreeSet<String>,
    /// The znodes that have it only on the target. The import ends when it finds one.
    locked: BTreeSet<String>,
    /// The writes in flight, each with the znode that it is for.
    sent: Vec<(String, Sent)>,
    /// The number of operations in the multis among them.
    repeated_in_flight: usize,
    /// Whether the import has given its session at the target an identity.
    has_own_user: bool,
    copied: usize,
    last_progress: Instant,
}

impl<'a> Copy<'a> {
    async fn begin(
        source: &'a Client,
        target: &'a Client,
        options: Options,
    ) -> Result<Copy<'a>, Error> {
        let events = source.events();
        let quirks = Quirks::of_server(source).await?;
        let target_quirks = Quirks::of_server(target).await?.of_stored_znodes();
        // An older Keeper ends the session at a recursive watch. A newer one may report the path of
        // the watch in place of the changed znode.
        let watches_each = options.watch_each
            || quirks.is_keeper
            || match source.add_watch("/", true).await {
                Ok(()) => false,
                Err(error) if is_disconnected(&error) => return Err(error),
                Err(_) => true,
            };
        let listed = BTreeMap::from([("/".to_owned(), true)]);
        // The root is copied last, but its children need to know its marker.
        let (mut marked, mut locked) = (BTreeSet::new(), BTreeSet::new());
        for (side, found) in [(source, &mut marked), (target, &mut locked)] {
            if side.get_acl("/").await.is_ok_and(|(acl, _)| has_marker(&acl)) {
                found.insert("/".to_owned());
            }
        }
        locked.retain(|root| !marked.contains(root));
        Ok(Copy {
            marked,
            locked,
            source,
            target,
            quirks,
            target_quirks,
            max_version: options.max_version,
            events,
            watches_each,
            changed: BTreeSet::new(),
            listed,
            refused: BTreeMap::new(),
            parents: BTreeSet::from(["/".to_owned()]),
            sent: Vec::new(),
            repeated_in_flight: 0,
            has_own_user: false,
            copied: 0,
            last_progress: Instant::now(),
        })
    }

    fn change(&mut self, paths: impl IntoIterator<Item = String>) {
        for path in paths {
            self.listed.insert(path.clone(), true);
            self.changed.insert(path);
        }
    }

    /// Copies all that differs, then what changes, until nothing has changed for so long.
    async fn follow(
        &mut self,
        quiet: Duration,
        progress: &mut impl FnMut(Progress),
    ) -> Result<(), Error> {
        let (mut since, mut is_first) = (Instant::now(), true);
        loop {
            if !self.locked.is_empty() {
                return Ok(());
            }
            self.hear_pending()?;
            if self.is_even() {
                if is_first {
                    progress(Progress::CaughtUp { copied: self.copied });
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
            self.carry().await?;
            since = Instant::now();
            if PROGRESS_INTERVAL <= self.last_progress.elapsed() {
                self.last_progress = Instant::now();
                let pending = self.changed.len() + self.listed.len();
                progress(Progress::Copying { copied: self.copied, pending });
            }
        }
    }

    fn hear_pending(&mut self) -> Result<(), Error> {
        while let Ok(event) = self.events.try_recv() {
            self.hear(event)?;
        }
        Ok(())
    }

    fn is_even(&self) -> bool {
        self.changed.is_empty() && self.listed.is_empty()
    }

    fn hear(&mut self, event: Event) -> Result<(), Error> {
        match event {
            // This may be the path of the recursive watch, which does not say what has changed.
            Event::Changed { path, .. } if path == "/" && !self.watches_each => {
                self.watches_each = true;
                self.change([path]);
            }
            Event::Changed { kind, path, .. } if !is_system(&path) && !self.quirks.skips(&path) => {
                // A child that is ephemeral, or gone again, is not copied but has used a number.
                if kind == EventKind::NodeChildrenChanged {
                    self.parents.insert(path.clone());
                    self.listed.entry(path).or_default();
                } else {
                    self.parents.insert(parent(&path).to_owned());
                    self.changed.insert(path);
                }
            }
            // A watch on the whole tree does not tell what it missed.
            Event::State(State::Connected) if !self.watches_each => {
                self.listed.insert("/".to_owned(), true);
            }
            Event::State(State::Expired) => {
                return Err(Error::Refused(ErrorCode::SessionExpired));
            }
            _ => {}
        }
        Ok(())
    }

    /// Compares the children of some znodes on both sides.
    async fn list(&mut self) -> Result<(), Error> {
        let mut asked = Vec::new();
        while asked.len() < WINDOW
            && let Some((path, deep)) = self.listed.pop_first()
        {
            let there = self.source.get_children(&path, self.watches_each);
            let here = self.target.get_children(&path, false);
            asked.push((path, deep, there, here));
        }
        for (path, deep, there, here) in asked {
            let names = |answer: Result<Vec<String>, Error>| match answer {
                Err(Error::Refused(ErrorCode::NoNode)) => Ok(BTreeSet::new()),
                answer => answer.map(|names| names.into_iter().collect::<BTreeSet<_>>()),
            };
            let (there, here) = match (names(there.await), names(here.await)) {
                (Ok(there), Ok(here)) => (there, here),
                (Err(error), _) | (_, Err(error)) if is_disconnected(&error) => return Err(error),
                (Err(error), _) | (_, Err(error)) => {
                    self.refused.insert(path, error);
                    continue;
                }
            };
            for name in there.union(&here) {
                let child = join(&path, name);
                let is_there = there.contains(name) && !self.quirks.skips(&child);
                let is_here = here.contains(name);
                let is_own = is_system(&child) || self.target_quirks.skips(&child);
                if is_own || !(is_there != is_here || deep && is_there) {
                    continue;
                }
                if is_there {
                    self.listed.insert(child.clone(), true);
                }
                self.changed.insert(child);
            }
        }
        Ok(())
    }

    /// Makes some znodes of the target what they are at the source.
    async fn carry(&mut self) -> Result<(), Error> {
        let mut asked = Vec::new();
        while asked.len() < WINDOW
            && let Some(path) = self.changed.pop_first()
        {
            let there = request::read(self.source, &path, self.watches_each);
            let here = request::read(self.target, &path, false);
            asked.push((path, there, here));
        }
        for (path, there, here) in asked {
            let there = content(there.await, hides_digest);
            // An entry that an interrupted import has left is about to be removed.
            let is_hidden = |entry: &Acl| hides_digest(entry) && !grant::is_temporary(entry);
            let there = if self.quirks.skips(&path) { Ok(None) } else { there };
            match (there, content(here.await, is_hidden)) {
                _ if !self.locked.is_empty() => {}
                (Ok(there), Ok(Some(here))) if self.would_unlock(&path, there.as_ref(), &here) => {
                    self.locked.insert(path);
                }
                (Ok(Some(there)), Ok(here)) => {
                    if self.quirks.next_sequence(&there.stat) > 0 {
                        self.parents.insert(path.clone());
                    }
                    self.write(path, &there, here.as_ref()).await?;
                }
                (Ok(None), Ok(Some(_))) => self.remove(&path).await?,
                (Ok(None), Ok(None)) => {}
                (Err(error), _) | (_, Err(error)) if is_disconnected(&error) => return Err(error),
                (Err(error), _) | (_, Err(error)) => drop(self.refused.insert(path, error)),
            }
        }
        self.await_writes().await
    }
}

/// Interprets the read of a znode. Returns `None` if there is nothing to copy.
fn content(
    read: Result<Content, Error>,
    is_hidden: fn(&Acl) -> bool,
) -> Result<Option<Content>, Error> {
    match read {
        Err(Error::Refused(ErrorCode::NoNode)) => Ok(None),
        Ok(znode) if is_ephemeral(&znode.stat) => Ok(None),
        // A copy of such an ACL would look equal and lock its users out.
        Ok(znode) if znode.acl.iter().any(is_hidden) => Err(Error::Refused(ErrorCode::NoAuth)),
        read => read.map(|znode| Some(Content { acl: normalized(znode.acl), ..znode })),
    }
}
