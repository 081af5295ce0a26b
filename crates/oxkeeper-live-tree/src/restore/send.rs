//! Turns the steps of a plan into writes.

use oxkeeper_client::{Client, Error, ErrorCode};
use oxkeeper_host::units::grouped;

use super::apply::Job;
use super::diff::Diff;
use super::plan::{Plan, Step};
use super::problem::{Cause, Problem};
use super::saved::Subtree;
use super::temporary;
use crate::counter::{self, Gap};
use crate::delete::without_missing;
use crate::link::{Failed, Link, cause};
use crate::walk::{Options, Walk};
use crate::write::{Change, Writer};

/// The number of steps between two progress messages.
const PROGRESS_STEP: usize = 1000;

/// One attempt to carry out the first two phases of a plan.
pub struct Sender<'a> {
    pub job: &'a Job<'a>,
    pub diff: &'a Diff<'a>,
    pub plan: &'a Plan,
    /// The size of the writer's multis.
    pub max_bytes: usize,
}

impl Sender<'_> {
    /// Sends the writes until one is refused. Returns the refused ones.
    pub async fn send(&self, writer: &mut Writer<'_>) -> Result<Vec<Problem>, Error> {
        (writer.link().progress)("Restoring ACLs");
        for at in &self.plan.set_acls {
            let acl = self.plan.acl(self.diff, *at, self.job.has_credentials);
            let version = self.diff.content(*at).expect("the znode was read").aversion;
            writer
                .push(self.diff.path(*at), Change::SetAcl { acl, version })
                .await
                .map_err(cause)?;
        }
        // Data is only written once its znode has the backup's ACL.
        writer.flush().await.map_err(cause)?;
        if !writer.has_stopped() {
            if let Some(unread) = self.send_steps(writer).await.map_err(cause)? {
                return Ok(vec![unread]);
            }
            // Later failures usually follow from the first one.
            writer.refused.truncate(1);
        }
        problems(self.diff.subtree, &writer.refused, Cause::of)
    }

    /// Sends the second phase. Returns the znode whose data cannot be read, if that ends it.
    async fn send_steps(&self, writer: &mut Writer<'_>) -> Result<Option<Problem>, Failed> {
        let (diff, steps, mut gaps) = (self.diff, &self.plan.steps, Vec::new());
        // A counter that shares the only transaction with other steps cannot jump.
        let may_jump = steps.len() == 1 || self.plan.is_split(diff, self.max_bytes);
        for (index, step) in steps.iter().enumerate() {
            let (at, path) = (step.entry(), diff.path(step.entry()));
            match (*step, diff.saved(at), self.change(*step)) {
                _ if writer.has_stopped() => return Ok(None),
                (Step::Raise(_, missing), Some(saved), _) if may_jump => {
                    gaps.push(Gap { path, next: saved.next_sequence, missing });
                }
                (_, _, Ok(change)) => writer.push(path, change).await?,
                (_, _, Err(error)) => {
                    return Ok(Some(Problem::new(at, Cause::TemporaryFile(error.kind()))));
                }
            }
            if index.is_multiple_of(PROGRESS_STEP) {
                let (done, all) = (grouped(index as u64), grouped(steps.len() as u64));
                (writer.link().progress)(&format!("Restoring znodes: {done} of {all}"));
            }
        }
        counter::close(writer, gaps).await?;
        Ok(None)
    }

    fn change(&self, step: Step) -> std::io::Result<Change> {
        let (diff, plan) = (self.diff, self.plan);
        let version = |at| diff.content(at).expect("the znode was read").version;
        let data = |at| self.job.spool.data(diff.subtree, at).map(|data| data.map(Into::into));
        Ok(match step {
            Step::Create(at) => {
                let acl = plan.acl(diff, at, self.job.has_credentials);
                Change::Create { data: data(at)?, acl, mode: plan.mode(diff, at) }
            }
            Step::SetData(at) => Change::SetData { data: data(at)?, version: version(at) },
            Step::Delete(at) => Change::Delete { version: version(at) },
            Step::Raise(_, times) => Change::RaiseCounter(times),
        })
    }
}

/// Returns a problem for each refused write. Fails at an error that has no code.
fn problems(
    subtree: &Subtree,
    refused: &[Failed],
    cause: fn(ErrorCode) -> Cause,
) -> Result<Vec<Problem>, Error> {
    let mut problems = Vec::new();
    for (path, error) in refused {
        let Error::Refused(code) = error else { return Err(error.clone()) };
        let at = subtree.paths.borrow().find(path).expect("only known znodes are written");
        problems.push(Problem::new(at, cause(*code)));
    }
    Ok(problems)
}

/// The third phase: removes the temporary ACL entries of the znodes `granted`. It is safe to repeat,
/// and keeps the entries that another client has set. Returns the znodes that refuse.
pub async fn revoke(
    client: &Client,
    subtree: &Subtree,
    granted: &[usize],
) -> Result<Vec<Problem>, Error> {
    // After a lost connection, the caller begins again. A znode may not be readable by then.
    let link = Link::new(client).without_repeats();
    // The sync also waits for the writes that were pending when a signal arrived.
    link.sync().await.map_err(cause)?;
    let paths = granted.iter().map(|at| subtree.path(*at)).collect();
    let mut walk = Walk::of_all(&link, paths, Options::ACLS.only_tops());
    let mut writer = Writer::new(&link);
    while let Some(znode) = walk.next_any().await.map_err(cause)? {
        // A znode that is missing or unreadable has no temporary entry.
        let rest = znode.acl.as_deref().and_then(temporary::removed_from);
        if let Some((acl, stat)) = rest.zip(znode.stat) {
            let change = Change::SetAcl { acl, version: stat.aversion };
            writer.push(znode.path, change).await.map_err(cause)?;
        }
    }
    writer.flush().await.map_err(cause)?;
    problems(subtree, &without_missing(writer.refused), |_| Cause::TemporaryAcl)
}
