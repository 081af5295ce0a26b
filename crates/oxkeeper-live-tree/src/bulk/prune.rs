//! Selects the old or empty znodes of a subtree, and deletes those that have not changed since.
//!
//! Source: `docs/spec/controls.md` 5.

use std::num::NonZeroU32;
use std::time::Duration;

use oxkeeper_client::keeper::{self, ChildFilter, Feature};
use oxkeeper_client::{Error, ErrorCode, Operation, Stat};
use tokio::time::{Instant, sleep_until};

use super::{Bulk, Failed, WINDOW};
use crate::keeper::is_ephemeral;
use crate::path::{graft, is_system, join};

/// The deletes of one second are sent in at least this many batches.
const BATCHES_PER_SECOND: u32 = 20;

/// The conditions that a znode and all its descendants must meet to be selected.
#[derive(Clone, Copy, Debug)]
pub struct Criteria {
    /// Neither its data nor its list of children has changed after this zxid.
    pub zxid: i64,
    /// Its data was last written before this time, in ms since 1970.
    pub before_ms: Option<i64>,
    /// With `before_ms`, the newest zxid that is known to be older than that. A stat has no time for
    /// the last change of the children, so this dates it.
    pub old_zxid: i64,
    /// Whether it must have no data.
    pub is_empty: bool,
}

impl Criteria {
    fn accept(&self, stat: &Stat) -> bool {
        // No transaction has created the built-in znodes of a server.
        stat.czxid != 0
            && !is_ephemeral(stat)
            && stat.mzxid.max(stat.pzxid) <= self.zxid
            && self.before_ms.is_none_or(|before_ms| {
                stat.mtime < before_ms && stat.pzxid <= self.old_zxid.max(stat.mzxid)
            })
            && (!self.is_empty || stat.data_length == 0)
    }
}

impl Bulk<'_> {
    /// Finds [`Criteria::old_zxid`]. If the server does not know it, the stats below `top` tell it.
    pub async fn old_zxid(&self, top: &str, before_ms: i64) -> Result<i64, Failed> {
        if let Some(page) = self.page(top, 0, before_ms).await?
            && page.end.old_zxid != 0
        {
            return Ok(page.end.old_zxid);
        }
        // No znode is as old as the zxid 0, so this walk selects none.
        let criteria =
            Criteria { zxid: 0, before_ms: Some(before_ms), old_zxid: 0, is_empty: false };
        let mut selection = Selection::below(self, top, criteria).await?;
        while selection.next().await?.is_some() {}
        Ok(selection.old_zxid)
    }
}

/// A walk that yields the selected znodes, children first. It keeps only some children of the znodes
/// on its current branch, or all if the server has no pages.
pub struct Selection<'a> {
    bulk: &'a Bulk<'a>,
    criteria: Criteria,
    branch: Vec<Parent>,
    /// The number of znodes that were examined so far.
    pub examined: u64,
    /// The number of znodes that were skipped with their subtrees, because the client may not read
    /// them.
    pub unreadable: u64,
    /// The newest zxid that one of them shows to be older than [`Criteria::before_ms`].
    old_zxid: i64,
}

struct Parent {
    path: String,
    stat: Stat,
    /// The children whose stats were not read yet.
    names: Vec<String>,
    /// The cursor of the page that follows `names`, or 0.
    cursor: u64,
    /// The children that are examined next.
    next: Vec<(String, Stat)>,
    selected_children: i32,
}

impl<'a> Selection<'a> {
    /// Begins below `top`, which is never selected itself.
    pub async fn below(bulk: &'a Bulk<'a>, top: &str, criteria: Criteria) -> Result<Self, Failed> {
        let mut selection = Selection {
            bulk,
            criteria,
            branch: Vec::new(),
            examined: 0,
            unreadable: 0,
            old_zxid: 0,
        };
        selection.descend(top.to_owned(), Stat::default()).await?;
        Ok(selection)
    }

    /// Returns the next selected znode, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<(String, Stat)>, Failed> {
        while let Some(parent) = self.branch.last_mut() {
            let (path, stat, selected_children) = match parent.next.pop() {
                Some((path, stat)) if stat.num_children == 0 => (path, stat, 0),
                Some((path, stat)) => match self.descend(path, stat).await {
                    Ok(()) | Err((_, Error::Refused(ErrorCode::NoNode))) => continue,
                    // Older releases of Apache ZooKeeper show the stat of an unreadable znode.
                    Err((_, Error::Refused(ErrorCode::NoAuth))) => {
                        self.unreadable += 1;
                        continue;
                    }
                    Err(failed) => return Err(failed),
                },
                None if parent.names.is_empty() && parent.cursor != 0 => {
                    (parent.names, parent.cursor) = next_page(self.bulk, parent).await?;
                    continue;
                }
                None if parent.names.is_empty() => {
                    let done = self.branch.pop().expect("the loop has found a parent");
                    (done.path, done.stat, done.selected_children)
                }
                None => {
                    let names = parent.names.drain(parent.names.len().saturating_sub(4 * WINDOW)..);
                    let paths = names.map(|name| join(&parent.path, &name));
                    let paths = paths.filter(|path| !is_system(&graft(self.bulk.chroot, path)));
                    parent.next = stats(self.bulk, paths.collect(), &mut self.unreadable).await?;
                    self.examined += parent.next.len() as u64;
                    let times = parent.next.iter().map(|(_, stat)| stat);
                    let times = times.flat_map(|it| [(it.ctime, it.czxid), (it.mtime, it.mzxid)]);
                    let old = times.filter(|(ms, _)| Some(*ms) < self.criteria.before_ms);
                    self.old_zxid = old.map(|(_, zxid)| zxid).fold(self.old_zxid, i64::max);
                    (self.bulk.progress)(&format!("Examined {} znodes", self.examined));
                    continue;
                }
            };
            if let Some(parent) = self.branch.last_mut()
                && selected_children == stat.num_children
                && self.criteria.accept(&stat)
            {
                parent.selected_children += 1;
                return Ok(Some((path, stat)));
            }
        }
        Ok(None)
    }

    async fn descend(&mut self, path: String, stat: Stat) -> Result<(), Failed> {
        let client = self.bulk.client;
        // Oxkeeper 0.4.0 sends Keeper's list in parts, but builds the standard one in memory.
        let list = || async {
            match client.list_filtered(&path, ChildFilter::All, false).await {
                Err(Error::Refused(ErrorCode::Unimplemented)) => {
                    client.get_children(&path, false).await
                }
                listed => listed.map(|(names, _)| names),
            }
        };
        let (names, cursor) = match self.bulk.page(&path, 0, 0).await? {
            Some(page) => (page.names, page.end.next),
            None => {
                (self.bulk.retry(list(), list).await.map_err(|error| (path.clone(), error))?, 0)
            }
        };
        self.branch.push(Parent {
            path,
            stat,
            names,
            cursor,
            next: Vec::new(),
            selected_children: 0,
        });
        Ok(())
    }
}

/// Returns the names and the cursor of the page that follows those of `parent`.
async fn next_page(bulk: &Bulk<'_>, parent: &Parent) -> Result<(Vec<String>, u64), Failed> {
    match bulk.page(&parent.path, parent.cursor, 0).await? {
        Some(page) if page.end.is_continued => Ok((page.names, page.end.next)),
        None if stats(bulk, vec![parent.path.clone()], &mut 0).await?.is_empty() => {
            Ok(Default::default())
        }
        // Beginning again would count children twice.
        _ => {
            let cause = "a long list of children cannot be continued on a new connection";
            Err((parent.path.clone(), Error::ConnectionLoss(cause.to_owned())))
        }
    }
}

/// Returns those of `paths` that exist, with their stats. Counts those that the client may not
/// read.
async fn stats(
    bulk: &Bulk<'_>,
    paths: Vec<String>,
    unreadable: &mut u64,
) -> Result<Vec<(String, Stat)>, Failed> {
    let mut found = Vec::new();
    let take = |path: String, answer: Result<Option<Stat>, Error>| {
        match answer {
            Ok(stat) => found.extend(stat.map(|stat| (path, stat))),
            Err(Error::Refused(ErrorCode::NoAuth)) => *unreadable += 1,
            Err(error) => return Err((path, error)),
        }
        Ok(())
    };
    bulk.each(None, paths, |path| bulk.client.exists(path, false), take).await?;
    Ok(found)
}

/// Deletes selected znodes at a limited rate.
pub struct Deleter<'a> {
    bulk: &'a Bulk<'a>,
    rate: NonZeroU32,
    /// The znodes to delete, each with the stat that it must have by then.
    batch: Vec<(String, Stat)>,
    next_batch: Instant,
    /// Whether the servers compare the whole stat in the transaction that deletes a znode.
    pub is_atomic: bool,
    /// The number of deletes that have succeeded.
    pub deleted: u64,
    /// The first delete that an ACL has forbidden. The others have continued.
    pub forbidden: Option<Failed>,
}

impl<'a> Deleter<'a> {
    /// Prepares to delete up to `rate` znodes per second.
    pub async fn new(bulk: &'a Bulk<'a>, rate: NonZeroU32) -> Result<Self, Error> {
        let is_atomic = bulk.wait(bulk.client.features()).await?.has(Feature::CheckStat);
        let (batch, next_batch) = (Vec::new(), Instant::now());
        Ok(Deleter { bulk, rate, batch, next_batch, is_atomic, deleted: 0, forbidden: None })
    }

    /// Adds a result of [`Selection::next`]. Call [`Self::flush`] after the last one.
    pub async fn push(&mut self, path: String, stat: Stat) -> Result<(), Failed> {
        let is_full =
            WINDOW.min((self.rate.get() / BATCHES_PER_SECOND) as usize) <= self.batch.len();
        if is_full || !self.is_atomic && stat.num_children > 0 {
            self.flush().await?;
        }
        // Each deleted child raises the cversion by one. Any other change of children adds more.
        let cversion = stat.cversion.wrapping_add(stat.num_children);
        self.batch.push((path, Stat { cversion, num_children: 0, pzxid: -1, ..stat }));
        Ok(())
    }

    /// Deletes the added znodes, except those that have changed.
    pub async fn flush(&mut self) -> Result<(), Failed> {
        let (bulk, mut batch) = (self.bulk, std::mem::take(&mut self.batch));
        sleep_until(self.next_batch).await;
        self.next_batch =
            Instant::now() + Duration::from_secs(batch.len() as u64) / self.rate.get();
        if !self.is_atomic {
            return self.compare_and_delete(batch).await;
        }
        let delete = |(path, stat): &(String, Stat)| {
            let delete = Operation::Delete { path, version: stat.version };
            bulk.client.keeper_multi(&[keeper::Operation::CheckStat { path, stat }, delete.into()])
        };
        // On a short disk, the guard may refuse a delete until those of its children are applied.
        while !batch.is_empty() {
            let (mut refused, mut is_first) = (Vec::new(), true);
            let take = |znode: (String, Stat), answer: Result<_, Error>| {
                let is_refused =
                    matches!(answer, Err(Error::Multi { code: ErrorCode::BadArguments, .. }));
                if !std::mem::take(&mut is_first) && is_refused {
                    refused.push(znode);
                    return Ok(());
                }
                self.count(znode.0, answer.map(drop))
            };
            bulk.each(None, batch, delete, take).await?;
            batch = refused;
        }
        Ok(())
    }

    /// A standard delete checks only the version, which a recreated znode may have too. So each stat
    /// is read again just before, and no request is repeated on a new connection.
    async fn compare_and_delete(&mut self, batch: Vec<(String, Stat)>) -> Result<(), Failed> {
        let (bulk, client) = (self.bulk, self.bulk.client);
        bulk.wait(client.sync("/")).await.map_err(|error| ("/".to_owned(), error))?;
        let reads: Vec<_> = batch.iter().map(|(path, _)| client.exists(path, false)).collect();
        let mut deletes = Vec::new();
        for ((path, expected), read) in batch.into_iter().zip(reads) {
            let stat = match bulk.wait(read).await {
                Err(Error::Refused(ErrorCode::NoAuth)) => None,
                stat => stat.map_err(|error| (path.clone(), error))?,
            };
            if stat.is_some_and(|stat| Stat { pzxid: -1, ..stat } == expected) {
                deletes.push((client.delete(&path, expected.version), path));
            }
        }
        for (reply, path) in deletes {
            self.count(path, bulk.wait(reply).await)?;
        }
        Ok(())
    }

    fn count(&mut self, path: String, answer: Result<(), Error>) -> Result<(), Failed> {
        use ErrorCode::{BadVersion, NoAuth, NoNode, NotEmpty};
        match answer {
            Ok(()) => self.deleted += 1,
            Err(Error::Refused(code) | Error::Multi { code, .. })
                if matches!(code, BadVersion | NoNode | NotEmpty) => {}
            Err(error @ (Error::Refused(NoAuth) | Error::Multi { code: NoAuth, .. })) => {
                self.forbidden.get_or_insert((path, error));
            }
            Err(error) => return Err((path, error)),
        }
        Ok(())
    }
}
