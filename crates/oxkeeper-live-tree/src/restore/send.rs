//! Sends the writes of a plan.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use oxkeeper_client::{Acl, Client, Error, ErrorCode, Operation};
use oxkeeper_host::units::{duration, grouped};

use super::diff::Diff;
use super::plan::{COUNTER_CHILD, Plan, Step};
use super::problem::{Cause, Problem};
use super::saved::{CLOSED_ACL, Subtree};
use super::spool::Spool;
use super::{Event, temporary};
use crate::counter::{JUMP_GAP, increment, jump};
use crate::path::join;
use crate::request::{Sent, refusal, sent};

/// Maximum number of multis whose replies are pending. Other clients' writes queue behind them.
const MULTI_WINDOW: usize = 4;
/// Maximum number of ACL requests whose replies are pending.
const ACL_WINDOW: usize = 256;

/// One attempt to carry out the first two phases of a plan.
pub struct Sender<'a> {
    pub client: &'a Client,
    pub diff: &'a Diff<'a>,
    pub plan: &'a Plan,
    pub spool: &'a Spool,
    /// Whether the session has an identity besides [`temporary::OWN_USER`].
    pub has_credentials: bool,
    pub max_bytes: usize,
    pub notify: &'a dyn Fn(Event),
    /// The number of requests that the servers have applied.
    pub applied: usize,
}

impl Sender<'_> {
    /// Sends the writes until one is refused. Returns the refused ones.
    pub async fn send(&mut self) -> Result<Vec<Problem>, Error> {
        let problems = self.set_acls().await?;
        // Data is only written once its znode has the backup's ACL.
        if problems.is_empty() { self.send_batches().await } else { Ok(problems) }
    }

    async fn set_acls(&mut self) -> Result<Vec<Problem>, Error> {
        (self.notify)(Event::Status("Restoring ACLs".to_owned()));
        let mut problems = Vec::new();
        for some in self.plan.set_acls.chunks(ACL_WINDOW) {
            let ask = |at: &usize| {
                let version = self.diff.content(*at).expect("the znode was read").aversion;
                let temporary = self.temporary_acl(*at);
                let acl = temporary.as_deref().unwrap_or(self.diff.acl_to_send(*at));
                self.client.set_acl(&self.diff.path(*at), acl, version)
            };
            let replies: Vec<_> = some.iter().map(ask).collect();
            for (at, reply) in some.iter().zip(replies) {
                match refusal(reply.await)? {
                    None => self.applied += 1,
                    Some((_, code)) => problems.push(Problem::new(*at, Cause::of(code))),
                }
            }
            if !problems.is_empty() {
                break;
            }
        }
        Ok(problems)
    }

    async fn send_batches(&mut self) -> Result<Vec<Problem>, Error> {
        let mut progress = Progress::new(&self.plan.steps);
        let mut batches = self.plan.batches(self.diff, self.max_bytes);
        let (mut pending, mut problem) = (VecDeque::new(), None);
        let mut jumped = BTreeMap::new();
        loop {
            while problem.is_none()
                && pending.len() < MULTI_WINDOW
                && let Some(batch) = batches.next()
            {
                // The steps before a long count have been sent, so its znode exists by now.
                if let [Step::Raise(at, times)] = batch[..]
                    && JUMP_GAP <= times
                    && !jumped.contains_key(&at)
                {
                    jumped.insert(at, self.jump(at).await?);
                }
                let batch = without_needless_raises(batch, &mut jumped);
                if batch.is_empty() {
                    continue;
                }
                match self.ask(&batch) {
                    Ok(answer) => pending.push_back((answer, batch)),
                    Err(unread) => problem = Some(unread),
                }
            }
            let Some((answer, batch)) = pending.pop_front() else {
                return Ok(problem.into_iter().collect());
            };
            match refusal(answer.await)? {
                None => {
                    self.applied += 1;
                    (self.notify)(progress.advance(&batch));
                }
                // Later failures usually follow from the first one.
                Some((failed, code)) => {
                    problem.get_or_insert(Problem::new(entry_of(&batch, failed), Cause::of(code)));
                }
            }
        }
    }

    /// Tries to raise the counter of the entry `at` in one transaction. Returns the remaining gap.
    async fn jump(&mut self, at: usize) -> Result<u32, Error> {
        let Some(saved) = self.diff.saved(at) else { return Ok(u32::MAX) };
        let path = self.diff.path(at);
        let child = join(&path, COUNTER_CHILD);
        let gap = jump(self.client, (&path, &child), &*CLOSED_ACL, saved.next_sequence).await?;
        self.applied += usize::from(gap == Some(0));
        Ok(gap.unwrap_or(u32::MAX))
    }

    fn ask(&self, batch: &[Step]) -> Result<Sent, Problem> {
        let diff = self.diff;
        let version = |at| diff.content(at).expect("the znode was read").version;
        let data = |at| {
            let data = self.spool.data(diff.subtree, at);
            data.map_err(|error| Problem::new(at, Cause::TemporaryFile(error.kind())))
        };
        // The operations borrow their paths, their data and their ACLs.
        let mut owned = Vec::with_capacity(batch.len());
        for step in batch {
            let path = diff.path(step.entry());
            owned.push(match *step {
                Step::Create(at) => {
                    let acl = self.temporary_acl(at).map(Cow::Owned);
                    (path, data(at)?, acl.unwrap_or_else(|| diff.acl_to_send(at).into()))
                }
                Step::SetData(at) => (path, data(at)?, Cow::default()),
                Step::Delete(_) => (path, None, Cow::default()),
                Step::Raise(..) => (join(&path, COUNTER_CHILD), None, Cow::default()),
            });
        }
        let mut operations = Vec::with_capacity(batch.len());
        for (step, (path, data, acl)) in batch.iter().zip(&owned) {
            let (at, data) = (step.entry(), data.as_deref());
            match *step {
                Step::Create(_) => {
                    let mode = self.plan.mode(diff, at);
                    operations.push(Operation::Create { path, data, acl, mode });
                }
                Step::SetData(_) => {
                    operations.push(Operation::SetData { path, data, version: version(at) });
                }
                Step::Delete(_) => {
                    operations.push(Operation::Delete { path, version: version(at) });
                }
                Step::Raise(_, times) => {
                    let pair = increment(path, &*CLOSED_ACL);
                    (0..times).for_each(|_| operations.extend_from_slice(&pair));
                }
            }
        }
        // Data near `jute.maxbuffer` fits into a plain request, but not into a multi.
        Ok(match operations[..] {
            [Operation::Create { path, data, acl, mode }] => {
                sent(self.client.create(path, data, acl, mode))
            }
            [Operation::SetData { path, data, version }] => {
                sent(self.client.set_data(path, data, version))
            }
            _ => sent(self.client.multi(&operations)),
        })
    }

    fn temporary_acl(&self, at: usize) -> Option<Vec<Acl>> {
        let added = || temporary::added_to(self.diff.restored_acl(at), self.has_credentials);
        self.plan.temporary[at].then(added)
    }
}

/// Shortens the raises of `batch` to the `gaps` that are known to remain, and updates those.
fn without_needless_raises(mut batch: Vec<Step>, gaps: &mut BTreeMap<usize, u32>) -> Vec<Step> {
    batch.retain_mut(|step| {
        let Step::Raise(at, times) = step else { return true };
        if let Some(gap) = gaps.get_mut(at) {
            *times = (*times).min(*gap);
            *gap -= *times;
        }
        *times > 0
    });
    batch
}

/// Returns the entry that the operation with index `operation` of a batch is about.
fn entry_of(batch: &[Step], operation: usize) -> usize {
    let mut end = 0;
    let step = batch.iter().find(|step| {
        end += if let Step::Raise(_, times) = step { 2 * *times as usize } else { 1 };
        operation < end
    });
    step.unwrap_or(&batch[0]).entry()
}

/// Counts the applied steps. Index 0 is for znodes, and index 1 for sequence numbers.
struct Progress {
    done: [u64; 2],
    total: [u64; 2],
    counting_since: Instant,
}

impl Progress {
    fn new(steps: &[Step]) -> Progress {
        Progress { done: [0; 2], total: Progress::sum(steps), counting_since: Instant::now() }
    }

    fn sum(steps: &[Step]) -> [u64; 2] {
        steps.iter().fold([0; 2], |[znodes, numbers], step| match step {
            Step::Raise(_, times) => [znodes, numbers + u64::from(*times)],
            _ => [znodes + 1, numbers],
        })
    }

    /// Counts `batch` as applied, and returns the message to show.
    fn advance(&mut self, batch: &[Step]) -> Event {
        let [znodes, numbers] = Progress::sum(batch);
        self.done = [self.done[0] + znodes, self.done[1] + numbers];
        let of = |at: usize| format!("{} of {}", grouped(self.done[at]), grouped(self.total[at]));
        if self.done[1] == 0 {
            self.counting_since = Instant::now();
            return Event::Status(format!("Restoring znodes: {}", of(0)));
        }
        let share_left = (self.total[1] - self.done[1]) as f64 / self.done[1] as f64;
        let left_ms = self.counting_since.elapsed().as_millis() as f64 * share_left;
        let left = duration(left_ms as i64);
        Event::Status(format!("Raising sequence counters: {}, {left} left", of(1)))
    }
}

/// The third phase: removes the temporary ACL entries of the znodes `granted`. It is safe to repeat,
/// and keeps the entries that another client has set. Returns the znodes that refuse.
pub async fn revoke(
    client: &Client,
    subtree: &Subtree,
    granted: &[usize],
) -> Result<Vec<Problem>, Error> {
    // The sync also waits for the writes that were pending when a signal arrived.
    client.sync("/").await?;
    let mut problems = Vec::new();
    for some in granted.chunks(ACL_WINDOW) {
        let reads: Vec<_> = some.iter().map(|at| client.get_acl(&subtree.path(*at))).collect();
        let mut writes = Vec::new();
        for (at, read) in some.iter().zip(reads) {
            match read.await {
                Ok((live, stat)) => {
                    if let Some(rest) = temporary::removed_from(&live) {
                        writes.push((at, client.set_acl(&subtree.path(*at), &rest, stat.aversion)));
                    }
                }
                // A znode that is missing or unreadable has no temporary entry.
                other => _ = refusal(other)?,
            }
        }
        for (at, write) in writes {
            if refusal(write.await)?.is_some_and(|(_, code)| code != ErrorCode::NoNode) {
                problems.push(Problem::new(*at, Cause::TemporaryAcl));
            }
        }
    }
    Ok(problems)
}
