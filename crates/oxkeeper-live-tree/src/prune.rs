//! Selects the old or empty znodes of a subtree, and deletes those that have not changed since.
//!
//! Source: `docs/spec/controls.md` 5.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::time::Duration;

use oxkeeper_client::keeper::Feature;
use oxkeeper_client::{Error, ErrorCode, Stat};
use tokio::time::{Instant, sleep_until};

use crate::keeper::is_ephemeral;
use crate::link::{Failed, Link};
use crate::walk::{self, Options, Order, Walk, Znode};
use crate::write::{Change, Outcome, Writer};

/// The deletes of one second are sent in at least this many batches.
const BATCHES_PER_SECOND: u32 = 2;
/// Maximum number of deletes in a batch. In a longer one, a delete is too far from its comparison.
const MAX_BATCH: u32 = 1000;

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

/// Finds [`Criteria::old_zxid`]. If the server does not know it, the stats below `top` tell it.
pub async fn old_zxid(link: &Link<'_>, top: &str, before_ms: i64) -> Result<i64, Failed> {
    let mut newest = walk::old_zxid(link, top, before_ms).await?;
    if newest == 0 {
        let mut walk = examine(link, top);
        while let Some(znode) = walk.next().await? {
            let Some(stat) = znode.stat.filter(|_| znode.level > 0) else { continue };
            let times = [(stat.ctime, stat.czxid), (stat.mtime, stat.mzxid)];
            let old = times.into_iter().filter(|(ms, _)| *ms < before_ms);
            newest = old.map(|(_, zxid)| zxid).fold(newest, i64::max);
        }
    }
    Ok(newest)
}

fn examine<'a>(link: &Link<'a>, top: &str) -> Walk<'a> {
    let (order, skipped) = (Order::Unsorted, link.system_subtrees());
    Walk::new(link, top, Options { order, skipped, verb: "Examining", ..Options::STATS })
}

/// Yields the selected znodes of a subtree, children first.
pub struct Selection<'a> {
    walk: Walk<'a>,
    criteria: Criteria,
    /// For each level of the current branch, how many children of its znode are selected.
    selected: Vec<i32>,
    /// The number of znodes that were examined so far.
    pub examined: u64,
    /// The number of znodes that were skipped with their subtrees, because the client may not read
    /// them.
    pub unreadable: u64,
}

impl<'a> Selection<'a> {
    /// Begins below `top`, which is never selected itself.
    pub fn below(link: &Link<'a>, top: &str, criteria: Criteria) -> Selection<'a> {
        let walk = examine(link, top);
        Selection { walk, criteria, selected: Vec::new(), examined: 0, unreadable: 0 }
    }

    /// Returns the next selected znode, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Znode>, Failed> {
        while let Some(znode) = self.walk.next_child_first().await?
            && znode.level > 0
        {
            self.selected.resize(znode.level + 1, 0);
            let children = self.selected.pop();
            self.examined += u64::from(znode.stat.is_some());
            match (&znode.error, znode.stat) {
                (Some(Error::Refused(ErrorCode::NoAuth)), _) => self.unreadable += 1,
                (Some(error), _) => return Err((znode.path, error.clone())),
                (_, Some(it)) if children == Some(it.num_children) && self.criteria.accept(&it) => {
                    self.selected[znode.level - 1] += 1;
                    return Ok(Some(znode));
                }
                _ => {}
            }
        }
        Ok(None)
    }
}

/// A znode, and the stat that it must have to be deleted.
type Expected = (String, Stat);

/// Deletes selected znodes at a limited rate.
pub struct Deleter<'a> {
    link: Link<'a>,
    rate: NonZeroU32,
    /// The znodes to delete, by their levels. A parent can be compared only when its children are
    /// gone, and on a short disk the guard may refuse its delete until then.
    batches: BTreeMap<usize, Vec<Expected>>,
    next_batch: Instant,
    /// Whether the servers compare the whole stat in the transaction that deletes a znode.
    pub is_atomic: bool,
    /// The number of deletes that have succeeded.
    pub deleted: u64,
    /// The first delete that an ACL has forbidden. The others have continued.
    pub forbidden: Option<Failed>,
}

impl<'a> Deleter<'a> {
    /// Prepares to delete up to `rate` znodes per second below `top`.
    pub async fn new(link: &Link<'a>, top: &str, rate: NonZeroU32) -> Result<Self, Failed> {
        let is_atomic = link.offers(Feature::CheckStat, top).await?;
        let (link, batches, next_batch) = (link.clone(), BTreeMap::new(), Instant::now());
        Ok(Deleter { link, rate, batches, next_batch, is_atomic, deleted: 0, forbidden: None })
    }

    /// Adds a result of [`Selection::next`]. Call [`Self::flush`] after the last one.
    pub async fn push(&mut self, Znode { path, stat, level, .. }: Znode) -> Result<(), Failed> {
        let (stat, batch) = (stat.unwrap_or_default(), self.batches.entry(level).or_default());
        // Each deleted child raises the cversion by one. Any other change of children adds more.
        let cversion = stat.cversion.wrapping_add(stat.num_children);
        batch.push((path, Stat { cversion, num_children: 0, pzxid: -1, ..stat }));
        match batch.len() < MAX_BATCH.min(self.rate.get() / BATCHES_PER_SECOND) as usize {
            true => Ok(()),
            false => self.flush_from(level).await,
        }
    }

    /// Deletes the added znodes, except those that have changed.
    pub async fn flush(&mut self) -> Result<(), Failed> {
        self.flush_from(0).await
    }

    async fn flush_from(&mut self, level: usize) -> Result<(), Failed> {
        for mut batch in self.batches.split_off(&level).into_values().rev() {
            sleep_until(self.next_batch).await;
            let pause = Duration::from_secs(batch.len() as u64) / self.rate.get();
            self.next_batch = Instant::now() + pause;
            let outcomes = if self.is_atomic {
                let deletes =
                    batch.iter().map(|(path, it)| (path.clone(), Change::DeleteUnchanged(*it)));
                Writer::new(&self.link).apply(deletes.collect()).await?
            } else {
                self.compare_and_delete(&mut batch).await?
            };
            for ((path, _), outcome) in batch.into_iter().zip(outcomes) {
                use ErrorCode::{BadVersion, NoAuth, NoNode, NotEmpty};
                match outcome {
                    Ok(_) => self.deleted += 1,
                    Err(Error::Refused(BadVersion | NoNode | NotEmpty)) => {}
                    Err(error @ Error::Refused(NoAuth)) => {
                        _ = self.forbidden.get_or_insert((path, error))
                    }
                    Err(error) => return Err((path, error)),
                }
            }
        }
        Ok(())
    }

    /// A standard delete checks only the version, which a recreated znode may have too. So each stat
    /// is read again just before, also when the deletes are repeated on a new connection. Only the
    /// znodes that the outcomes are for stay in `batch`.
    async fn compare_and_delete(
        &mut self,
        batch: &mut Vec<Expected>,
    ) -> Result<Vec<Outcome>, Failed> {
        let mut repeats = 0;
        loop {
            // The reads wait for the sync at the server.
            drop(self.link.client.sync("/"));
            let paths = batch.iter().map(|(path, _)| path.clone()).collect();
            let mut walk = Walk::of_all(&self.link, paths, Options::STATS.only_tops());
            let mut deletes = Vec::new();
            for (path, expected) in std::mem::take(batch) {
                let Some(znode) = walk.next_any().await? else { break };
                if znode.stat.is_some_and(|stat| Stat { pzxid: -1, ..stat } == expected) {
                    deletes.push((path.clone(), Change::Delete { version: expected.version }));
                    batch.push((path, expected));
                }
                self.deleted += u64::from(repeats > 0 && znode.is_gone());
            }
            match Writer::new(&self.link.without_repeats()).apply(deletes).await {
                Err(lost) => self.link.recover(lost, &mut repeats).await?,
                outcomes => return outcomes,
            }
        }
    }
}
