//! Carries out a confirmed plan, continues it after a lost connection, and reads the result back.

use oxkeeper_cli::{Activity, errln};
use oxkeeper_client::Error;
use oxkeeper_state::Tree;

use super::diff::{Diff, Options};
use super::plan::{MAX_BATCH_BYTES, Plan};
use super::problem::{Cause, Problem};
use super::recheck::{self, Granted};
use super::saved::Saved;
use super::send::{self, Sender};
use super::session::{MAX_ATTEMPTS, Session, is_transient};
use super::{live, rights};

/// The subtree to restore.
pub struct Job<'a> {
    pub backup: &'a Tree,
    pub top: &'a str,
    pub saved: &'a [Saved<'a>],
    pub options: Options,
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
    pub problems: Vec<Problem>,
    /// The error with which the servers have stopped answering.
    pub error: Option<Error>,
    /// The number of znodes that their ACL hides from the final check.
    pub unconfirmed: usize,
}

impl<'a> Job<'a> {
    /// Reads the servers and compares them with the backup. `verb` begins the progress message.
    pub async fn compare(
        &self,
        session: &mut Session,
        activity: &Activity,
        verb: &str,
    ) -> Result<Diff<'a>, Error> {
        let live = session
            .retry(async |client| live::read(client, self.backup, self.top, (activity, verb)).await)
            .await?;
        Ok(Diff::new(self.saved, live, self.options))
    }

    /// Asks the servers what they allow, and plans the writes for `diff`.
    pub async fn plan(session: &mut Session, diff: &Diff<'_>) -> Result<Plan, Error> {
        let rights = session.retry(async |client| rights::probe(client, diff).await).await?;
        Ok(Plan::new(diff, &rights))
    }

    /// Applies `shown`. Pass its `plan` only if that is fresh; without it, the servers are read
    /// again first, so that a change made in the meantime is found before the first write.
    pub async fn apply(
        &self,
        session: &mut Session,
        shown: &Diff<'a>,
        plan: Option<&Plan>,
    ) -> Applied {
        let activity = Activity::start(format!("Restoring {}", self.top));
        let (mut applied, mut granted) = (Applied::default(), Granted::new());
        match self.write(session, (shown, plan), &mut granted, &mut applied, &activity).await {
            Ok(problems) => {
                (applied.is_complete, applied.problems) = (problems.is_empty(), problems)
            }
            Err(error) => applied.error = Some(error),
        }
        if !granted.is_empty() {
            activity.set_message("Removing the temporary ACL entries");
            match session.retry(async |client| send::revoke(client, &granted).await).await {
                Ok(problems) => applied.problems.extend(problems),
                Err(error) => {
                    let left = granted.keys().map(|path| Problem::new(path, Cause::TemporaryAcl));
                    applied.problems.extend(left);
                    applied.error.get_or_insert(error);
                }
            }
        }
        if applied.error.is_none() && applied.problems.is_empty() {
            match self.compare(session, &activity, "Reading back").await {
                Ok(now) => (applied.problems, applied.unconfirmed) = recheck::confirm(&now, shown),
                Err(error) => applied.error = Some(error),
            }
        }
        applied
    }

    /// Runs the first two phases. The outcome of the requests that a lost connection interrupts is
    /// unknown, so the servers are then read again, and only the remaining writes are sent.
    async fn write(
        &self,
        session: &mut Session,
        (shown, mut first_plan): (&Diff<'a>, Option<&Plan>),
        granted: &mut Granted<'a>,
        applied: &mut Applied,
        activity: &Activity,
    ) -> Result<Vec<Problem>, Error> {
        let (mut max_bytes, mut failures) = (MAX_BATCH_BYTES, 0);
        loop {
            let remaining;
            let (diff, plan) = match first_plan.take() {
                Some(plan) => (shown, plan),
                None => {
                    let mut now = self.compare(session, activity, "Checking").await?;
                    let changed = recheck::restrict(&mut now, shown, granted, applied.has_written);
                    if !changed.is_empty() {
                        return Ok(changed);
                    }
                    remaining = (Job::plan(session, &now).await?, now);
                    (&remaining.1, &remaining.0)
                }
            };
            if !plan.problems.is_empty() {
                return Ok(plan.problems.clone());
            }
            let temporary = diff.entries.iter().zip(&plan.temporary).filter(|(_, is)| **is);
            let temporary = temporary.filter_map(|(entry, _)| entry.saved);
            granted.extend(temporary.map(|saved| (&*saved.path, saved.acl)));

            let client = &session.client;
            let mut sender = Sender { client, diff, plan, max_bytes, activity, applied: 0 };
            let result = sender.send().await;
            applied.has_written |= sender.applied > 0 || result.is_err();
            applied.was_split |= max_bytes < MAX_BATCH_BYTES && sender.applied > 1;
            failures = if sender.applied > 0 { 1 } else { failures + 1 };
            match result {
                Err(error) if is_transient(&error) && failures < MAX_ATTEMPTS => {
                    // A server closes the connection at a request above its `jute.maxbuffer`.
                    let next = match failures {
                        1 => "Reconnecting to continue.",
                        _ => {
                            max_bytes /= 4;
                            "Reconnecting to continue with smaller transactions, in case the \
                             servers have a low jute.maxbuffer."
                        }
                    };
                    errln!("warning: the restore was interrupted ({error}). {next}");
                    session.reconnect().await?;
                }
                result => return result,
            }
        }
    }
}
