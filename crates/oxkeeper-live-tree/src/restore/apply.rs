//! Carries out a confirmed plan, continues it after a lost connection, and reads the result back.

use std::collections::BTreeSet;
use std::time::Duration;

use oxkeeper_client::Error;
use tokio::sync::watch;
use tokio::time::timeout;

use super::diff::Diff;
use super::plan::{MAX_BATCH_BYTES, Plan};
use super::problem::{Cause, Problem};
use super::send::{self, Sender};
use super::session::{MAX_ATTEMPTS, Session};
use super::spool::Spool;
use super::{Event, Notify, link, live, recheck, rights};
use crate::link::may_retry;
use crate::write::Writer;

/// How long an interrupted restore may go on to complete the znodes that will lock it out. This
/// leaves time for the cleanup within the 30 seconds that Kubernetes grants after SIGTERM.
const COMPLETION_LIMIT: Duration = Duration::from_secs(15);

/// The number of the signal that has asked the restore to stop, once there is one.
pub struct Interrupt(pub watch::Receiver<Option<i32>>);

impl Interrupt {
    /// Runs `work` until a signal arrives. The error is the number of that signal.
    async fn unless<T>(&mut self, work: impl Future<Output = T>) -> Result<T, i32> {
        let signal = async { *self.0.wait_for(Option::is_some).await.ok()? };
        tokio::select! {
            biased;
            Some(signal) = signal => Err(signal),
            result = work => Ok(result),
        }
    }
}

/// A restore that the user has confirmed.
pub struct Job<'a> {
    /// The difference that the user has confirmed.
    pub shown: &'a Diff<'a>,
    /// The data to write. None of it may be missing.
    pub spool: Spool,
    /// Whether the user has given credentials of any kind.
    pub has_credentials: bool,
    /// Receives the progress and the warnings.
    pub notify: Notify<'a>,
}

/// How a restore has ended.
#[derive(Debug, Default)]
pub struct Applied {
    /// Whether any write was applied, or may have been.
    pub has_written: bool,
    /// Whether all writes were sent. The problems were then found afterwards.
    pub is_complete: bool,
    /// Whether the multis had to be made smaller than planned.
    pub was_split: bool,
    /// The znodes that have stopped the restore, or that differ after it.
    pub problems: Vec<Problem>,
    /// The error with which the servers have stopped answering.
    pub error: Option<Error>,
    /// The signal that has stopped the restore.
    pub signal: Option<i32>,
    /// The number of znodes that their ACL hides from the final check.
    pub unconfirmed: usize,
}

impl<'a> Job<'a> {
    /// Reads the servers and compares them with the backup. `verb` begins the progress message.
    async fn compare(&self, session: &mut Session, verb: &'static str) -> Result<Diff<'a>, Error> {
        let subtree = self.shown.subtree;
        let live =
            session.retry(async |client| live::read(client, subtree, verb, self.notify).await);
        Ok(Diff::new(subtree, live.await?, self.shown.options))
    }

    /// Asks the servers what they allow, and plans the writes for `diff`.
    pub async fn plan(session: &mut Session, diff: &Diff<'_>) -> Result<Plan, Error> {
        let rights = session.retry(async |client| rights::probe(client, diff).await).await?;
        Ok(Plan::new(diff, &rights))
    }

    /// Applies `shown`. Pass its `plan` only if that is fresh; without it, the servers are read
    /// again first, so that a change made in the meantime is found before the first write.
    ///
    /// The temporary ACL entries are removed however the writes end.
    pub async fn apply(
        &self,
        session: &mut Session,
        plan: Option<Plan>,
        mut interrupt: Interrupt,
    ) -> Applied {
        let (shown, subtree) = (self.shown, self.shown.subtree);
        let mut applied = Applied::default();
        let mut granted = shown.znodes().filter(|at| shown.has_temporary_entry(*at)).collect();
        let writing = self.write(session, plan, &mut granted, &mut applied);
        match interrupt.unless(writing).await {
            Ok(Ok(problems)) => {
                (applied.is_complete, applied.problems) = (problems.is_empty(), problems)
            }
            Ok(Err(error)) => applied.error = Some(error),
            Err(signal) => applied.signal = Some(signal),
        }
        if applied.signal.is_some() && !granted.is_empty() {
            (self.notify)(Event::Completing);
            let completing = self.write(session, None, &mut granted, &mut applied);
            let completed = timeout(COMPLETION_LIMIT, completing).await;
            if !matches!(completed, Ok(Ok(problems)) if problems.is_empty()) {
                let warning = "a second run may need the credentials of the super user.";
                (self.notify)(Event::Warning(warning.to_owned()));
            }
        }
        let granted = Vec::from_iter(granted);
        if !granted.is_empty() {
            (self.notify)(Event::Status("Removing the temporary ACL entries".to_owned()));
            let revoke =
                session.retry(async |client| send::revoke(client, subtree, &granted).await);
            match revoke.await {
                Ok(problems) => applied.problems.extend(problems),
                Err(error) => {
                    let left = granted.iter().map(|at| Problem::new(*at, Cause::TemporaryAcl));
                    applied.problems.extend(left);
                    applied.error.get_or_insert(error);
                }
            }
        }
        if applied.is_complete && applied.problems.is_empty() {
            match interrupt.unless(self.compare(session, "Reading back")).await {
                Ok(Ok(now)) => {
                    (applied.problems, applied.unconfirmed) = recheck::confirm(&now, shown)
                }
                Ok(Err(error)) => applied.error = Some(error),
                Err(signal) => applied.signal = Some(signal),
            }
        }
        applied
    }

    /// Runs the first two phases. The outcome of the requests that a lost connection interrupts is
    /// unknown, so the servers are then read again, and only the remaining writes are sent.
    ///
    /// A signal may cancel this at any await, so `granted` and `applied` are updated before a write.
    async fn write(
        &self,
        session: &mut Session,
        mut first_plan: Option<Plan>,
        granted: &mut BTreeSet<usize>,
        applied: &mut Applied,
    ) -> Result<Vec<Problem>, Error> {
        let (mut max_bytes, mut failures) = (MAX_BATCH_BYTES, 0);
        loop {
            let mut now;
            let (diff, plan) = match first_plan.take() {
                Some(plan) => (self.shown, plan),
                None => {
                    now = self.compare(session, "Checking").await?;
                    let changed = recheck::restrict(&mut now, self.shown, applied.has_written);
                    if !changed.is_empty() {
                        return Ok(changed);
                    }
                    if applied.signal.is_some() {
                        recheck::restrict_to_locked(&mut now, granted);
                    }
                    (&now, Job::plan(session, &now).await?)
                }
            };
            if !plan.problems.is_empty() {
                return Ok(plan.problems);
            }
            granted.extend(diff.znodes().filter(|at| plan.temporary[*at]));

            let mut writer = Writer::in_multis(&link(&session.client, self.notify), max_bytes);
            let sender = Sender { diff, plan: &plan, job: self, max_bytes };
            let had_written = std::mem::replace(&mut applied.has_written, true);
            let result = sender.send(&mut writer).await;
            let has_progressed = writer.applied > 0;
            drop(writer);
            applied.has_written = had_written || has_progressed || result.is_err();
            applied.was_split |=
                max_bytes < MAX_BATCH_BYTES && has_progressed && plan.is_split(diff, max_bytes);
            failures = if has_progressed { 1 } else { failures + 1 };
            match result {
                Err(error) if may_retry(&error) && failures < MAX_ATTEMPTS => {
                    // A server closes the connection at a request above its `jute.maxbuffer`.
                    let next = match failures {
                        1 => "Reconnecting to continue.",
                        _ => {
                            max_bytes /= 4;
                            "Reconnecting to continue with smaller transactions, in case the \
                             servers have a low jute.maxbuffer."
                        }
                    };
                    let warning = format!("the restore was interrupted ({error}). {next}");
                    (self.notify)(Event::Warning(warning));
                    session.reconnect().await?;
                }
                result => return result,
            }
        }
    }
}
