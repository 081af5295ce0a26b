//! Sends a stream of writes in their order, in bursts.
//!
//! The caller fills the next burst while the servers work on one. A burst is sent only when the one
//! before it has all its replies, so no write overtakes another whose reply was lost.
//!
//! After a lost connection, the unanswered writes are sent again. One that had been applied is then
//! refused, so the writer reads its znode, and counts it as applied if the znode is as intended.

mod change;

use std::ops::Range;

use oxkeeper_client::{Error, ErrorCode, Stat};

pub use self::change::{Change, Cost};
use crate::link::{Failed, Link, Pending, is_interruption};
use crate::walk::{Options, Walk};

/// Maximum number of requests in a burst. The writes of other clients queue behind them.
const BURST_REQUESTS: usize = 2048;
/// A burst ends once it has this many bytes or operations.
const BURST: Cost = Cost { bytes: 4 << 20, operations: 16_000 };
/// Maximum number of operations in a multi. Other clients wait while a server applies it.
const MULTI_OPERATIONS: usize = 4000;
/// Maximum size of a multi that only repeats one write, well below any usual `jute.maxbuffer`.
const REPETITION_BYTES: usize = 64 << 10;

/// The path of a znode, and what happens to it.
pub type Write = (String, Change);

/// The result of a write. Only that of [`Change::SetAcl`] has a meaningful stat.
pub type Outcome = Result<Stat, Error>;

/// Whether changes that cost `total` fit into one multi of `max_bytes`.
pub fn fits_multi(total: Cost, max_bytes: usize) -> bool {
    total.bytes <= max_bytes && total.operations <= MULTI_OPERATIONS
}

/// Writes znodes. Call [`Writer::flush`] after the last write.
pub struct Writer<'a> {
    link: Link<'a>,
    /// The size of a multi, if writes share transactions.
    multi_bytes: Option<usize>,
    /// The next burst, and its cost.
    queue: Vec<Write>,
    queued: Cost,
    /// The current burst, and for each of its requests the indices of the writes in it.
    sent: Vec<Write>,
    replies: Vec<(Range<usize>, Pending<Stat>)>,
    /// During [`Writer::apply`], the results so far.
    outcomes: Option<Vec<Outcome>>,
    /// The number of writes that are known to be applied.
    pub applied: usize,
    /// The znodes whose writes were refused, in their order. Callers may remove entries.
    pub refused: Vec<Failed>,
}

impl<'a> Writer<'a> {
    /// Sends one request for each write, so that a refused znode does not stop the others.
    pub fn new(link: &Link<'a>) -> Writer<'a> {
        let (queue, queued, sent, replies, refused) = Default::default();
        let (link, multi_bytes, outcomes) = (link.clone(), None, None);
        Writer { link, multi_bytes, queue, queued, sent, replies, outcomes, applied: 0, refused }
    }

    /// Sends the writes in as few multis of `max_bytes` as possible, and none after the burst in
    /// which one is refused. It repeats none, because the caller must check its versions again.
    pub fn in_multis(link: &Link<'a>, max_bytes: usize) -> Writer<'a> {
        Writer { multi_bytes: Some(max_bytes), ..Writer::new(&link.without_repeats()) }
    }

    /// The link on which it writes.
    pub fn link(&self) -> &Link<'a> {
        &self.link
    }

    /// Whether it drops all further writes, because it sends multis and one was refused.
    pub fn has_stopped(&self) -> bool {
        self.multi_bytes.is_some() && !self.refused.is_empty()
    }

    /// Adds a write. A long repetition is split, and ends early if a part of it is refused.
    ///
    /// # Errors
    ///
    /// Fails if the connection stays lost, or if the session has ended.
    pub async fn push(&mut self, path: String, mut change: Change) -> Result<(), Failed> {
        let max_bytes = self.multi_bytes.unwrap_or(REPETITION_BYTES);
        let max = Cost { bytes: max_bytes, operations: MULTI_OPERATIONS };
        while let Some(part) = change.split_off_repetitions(&path, max) {
            self.queue((path.clone(), part)).await?;
            if self.has_stopped() || self.refused.last().is_some_and(|(last, _)| *last == path) {
                return Ok(());
            }
        }
        self.queue((path, change)).await
    }

    /// Sends all added writes, and waits for their results.
    pub async fn flush(&mut self) -> Result<(), Failed> {
        self.send_burst().await?;
        self.settle().await
    }

    /// Flushes, and then sends `writes`, which may not share a multi. Returns the result of each,
    /// and adds none to [`Writer::refused`].
    pub async fn apply(&mut self, writes: Vec<Write>) -> Result<Vec<Outcome>, Failed> {
        self.flush().await?;
        self.outcomes = Some(Vec::with_capacity(writes.len()));
        for write in writes {
            self.queue(write).await?;
        }
        self.flush().await?;
        Ok(self.outcomes.take().unwrap_or_default())
    }

    async fn queue(&mut self, write: Write) -> Result<(), Failed> {
        self.queued = self.queued + write.1.cost(&write.0);
        self.queue.push(write);
        if self.queued.bytes >= BURST.bytes
            || self.queued.operations >= BURST.operations
            || (self.multi_bytes.is_none() && self.queue.len() >= BURST_REQUESTS)
        {
            self.send_burst().await?;
        }
        Ok(())
    }

    async fn send_burst(&mut self) -> Result<(), Failed> {
        self.settle().await?;
        (self.sent, self.queued) = (std::mem::take(&mut self.queue), Cost::default());
        if self.has_stopped() {
            self.sent.clear();
        }
        let mut start = 0;
        while start < self.sent.len() {
            let request = start..start + self.sharing_a_request(&self.sent[start..]);
            start = request.end;
            self.send(request);
        }
        // The session's task sends the burst now, so the server works while the caller does.
        tokio::task::yield_now().await;
        Ok(())
    }

    /// How many of the first `writes` go into one request.
    fn sharing_a_request(&self, writes: &[Write]) -> usize {
        let (Some(max_bytes), mut total) = (self.multi_bytes, Cost::default()) else { return 1 };
        let fitting = writes.iter().take_while(|(path, change)| {
            total = total + change.cost(path);
            change.may_share_multi() && fits_multi(total, max_bytes)
        });
        fitting.count().max(1)
    }

    fn send(&mut self, request: Range<usize>) {
        let reply = change::send(self.link.client, &self.sent[request.clone()]);
        self.replies.push((request, reply));
    }

    /// Awaits the replies of the current burst, and records the results.
    async fn settle(&mut self) -> Result<(), Failed> {
        let mut outcomes = vec![Ok(Stat::default()); self.sent.len()];
        let (mut first_repeated, mut repeats) = (usize::MAX, 0);
        while !self.replies.is_empty() {
            let (mut lost, mut again) = (None, Vec::new());
            for (request, reply) in std::mem::take(&mut self.replies) {
                let failed = |error| (self.sent[request.start].0.clone(), error);
                match self.link.wait(reply).await {
                    Ok(stat) => {
                        (outcomes[request.start], repeats) = (Ok(stat), 0);
                        self.applied += request.len();
                    }
                    Err(error) if is_interruption(&error) && !self.link.may_repeat(&error) => {
                        return Err(failed(error));
                    }
                    // A refusal after a lost write may be its consequence.
                    Err(error) if is_interruption(&error) || lost.is_some() => {
                        lost.get_or_insert(failed(error));
                        first_repeated = first_repeated.min(request.start);
                        again.push(request);
                    }
                    Err(error) => {
                        let (index, error) = change::blame(&self.sent[request.clone()], error);
                        (outcomes[request.start + index], repeats) = (Err(error), 0);
                    }
                }
            }
            if let Some(lost) = lost {
                self.link.recover(lost, &mut repeats).await?;
                again.into_iter().for_each(|request| self.send(request));
            }
        }
        let writes = std::mem::take(&mut self.sent);
        if self.multi_bytes.is_none() {
            self.check_refused(&writes, &mut outcomes, first_repeated).await?;
        }
        if let Some(all) = &mut self.outcomes {
            all.append(&mut outcomes);
        }
        for ((path, _), outcome) in writes.into_iter().zip(outcomes) {
            if let Err(error) = outcome
                && self.refused.last().is_none_or(|(last, _)| *last != path)
            {
                self.refused.push((path, error));
            }
        }
        Ok(())
    }

    /// Counts a refused write as applied if its znode is as intended. That concerns the repeated
    /// writes, and the creates that another client has made first, as a second import does.
    async fn check_refused(
        &mut self,
        writes: &[Write],
        outcomes: &mut [Outcome],
        first_repeated: usize,
    ) -> Result<(), Failed> {
        let is_doubtful = |index: &usize| match &outcomes[*index] {
            Err(error) => {
                first_repeated <= *index || *error == Error::Refused(ErrorCode::NodeExists)
            }
            Ok(_) => false,
        };
        let doubtful = Vec::from_iter((0..writes.len()).filter(is_doubtful));
        let paths = doubtful.iter().map(|index| writes[*index].0.clone()).collect();
        let mut walk = Walk::of_all(&self.link, paths, Options::CONTENT.only_tops());
        for index in doubtful {
            if let Some(znode) = walk.next_any().await?
                && writes[index].1.is_shown_by(&znode)
            {
                outcomes[index] = Ok(znode.stat.unwrap_or_default());
                self.applied += 1;
            }
        }
        Ok(())
    }
}
