//! `backup restore --into`: puts a subtree of the backup back into a running ensemble.
//!
//! It uses only the client protocol, so it works with Apache ZooKeeper too.
//!
//! | module | job |
//! |---|---|
//! | `saved`, `live` | read the subtree from the backup and from the servers |
//! | `diff` | decides what happens to each znode |
//! | `rights`, `plan` | find out what the servers allow, and order the writes accordingly |
//! | `apply`, `send`, `session` | send the writes, and continue after a lost connection |
//! | `recheck` | finds concurrent changes, and checks the result |
//! | `report`, `text`, `problem` | describe all this to the user |

mod apply;
mod args;
mod diff;
mod live;
mod plan;
mod problem;
mod recheck;
mod report;
mod rights;
mod saved;
mod send;
mod session;
#[cfg(test)]
mod tests;
mod text;

use std::collections::HashMap;
use std::fs::OpenOptions;
use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::process::ExitCode;

use oxkeeper_admin::text::quote;
use oxkeeper_backup::replay::Replayed;
use oxkeeper_backup::restore::later_sequence_numbers;
use oxkeeper_backup::{Manifest, Point, Store};
use oxkeeper_cli::{Activity, Failure, Format, block_on, output, time};
use oxkeeper_client::{Access, ConnectString, Error, perms};
use oxkeeper_files::escape::field;
use oxkeeper_state::{NodeId, OwnerKind, Tree};

use self::apply::{Applied, Job};
pub use self::args::IntoArgs;
use self::diff::Options;
use self::problem::Problem;
use self::report::{Report, Status};
use self::saved::Saved;
use self::session::Session;

/// Shows how the servers differ from `replayed`, the tree at `point`, and restores the subtree.
///
/// Call it outside of a Tokio runtime. It prints the whole result, including the point. Call
/// [`IntoArgs::check`] before the backup is read. `restored` has the timelines that were restored
/// from that of the point.
pub fn run(
    args: &IntoArgs,
    store: &dyn Store,
    point: Point<'_>,
    restored: &[&Manifest],
    replayed: &Replayed,
    format: Format,
) -> Result<ExitCode, Failure> {
    let (connect, access) = args.servers()?;
    let top = args.subtree(&connect.chroot)?;
    let state = &replayed.state;
    let servers: Vec<_> = connect.servers.iter().map(ToString::to_string).collect();
    let mut report = Report {
        path: top.clone(),
        servers: servers.join(","),
        timeline: point.manifest.timeline,
        zxid: state.last_zxid().to_string(),
        time: replayed.time_ms.map(time::iso),
        backup_ensemble_id: point.manifest.ensemble.as_ref().map(|ensemble| ensemble.id.clone()),
        ..Report::default()
    };
    let mut saved = saved::collect(state, find(&state.tree, &report, &connect)?);
    if !args.skip_counters {
        let later = later_counters(store, point, restored, &state.tree, &mut report)?;
        saved::raise_counters(&mut saved, &later);
    }
    let options = Options {
        delete_extra: args.delete_extra,
        skip_counters: args.skip_counters,
        change_ephemeral_parents: args.change_ephemeral_parents,
    };
    let job = Job { backup: &state.tree, top: &top, saved: &saved, options };
    let password = own_password(&access, point, &saved);
    block_on(async {
        let activity = Activity::start(format!("Connecting to {}", report.servers));
        let opened = Session::open(&connect, &access, password.as_deref()).await;
        let mut session = opened.map_err(|error| unusable(&report, &error))?;
        let ids = session::ensemble_ids(&connect, &access).await;
        let other = ids.iter().find(|id| Some(*id) != report.backup_ensemble_id.as_ref());
        report.live_ensemble_id = other.or(ids.first()).cloned();
        let mut restore = Restore { args, format, report };
        let result = restore.run(&job, &mut session, activity).await;
        session.client.close().await;
        result.map(|()| ExitCode::SUCCESS)
    })?
}

/// Finds the top of the subtree in the backup.
fn find(tree: &Tree, report: &Report, connect: &ConnectString) -> Result<NodeId, Failure> {
    let (path, zxid) = (field(&report.path), &report.zxid);
    let Some(node) = tree.lookup(&report.path) else {
        let chroot = match &*connect.chroot {
            "" => String::new(),
            chroot => format!("--path is relative to the chroot {} in --into. ", field(chroot)),
        };
        let history = format!("oxkeeper backup history {}", quote(&path));
        return Err(Failure::new(format!("{path} does not exist in the backup at zxid {zxid}"))
            .hint(format!(
                "{chroot}Run `{history}` to see when it existed, and choose such a point with \
                 --time or --zxid."
            )));
    };
    if matches!(tree.owner_kind(node), OwnerKind::Ephemeral(_)) {
        return Err(Failure::new(format!("{path} is an ephemeral znode at zxid {zxid}"))
            .hint("Ephemeral znodes are not restored. The client that owns it must create it."));
    }
    Ok(node)
}

/// Returns, for the znodes of `tree`, the next sequence numbers that the backup shows after `point`.
fn later_counters(
    store: &dyn Store,
    point: Point<'_>,
    restored: &[&Manifest],
    tree: &Tree,
    report: &mut Report,
) -> Result<HashMap<String, i32>, Failure> {
    let activity = Activity::start("Reading the sequence numbers that were issued later");
    let mut later = HashMap::<String, i32>::new();
    let read = later_sequence_numbers(store, point, restored, &|_| {}, &mut |parent, next| {
        if let Some(known) = later.get_mut(parent) {
            *known = next.max(*known);
        } else if tree.lookup(parent).is_some_and(|node| tree.persisted(node).cversion < next) {
            later.insert(parent.to_owned(), next);
        }
    });
    drop(activity);
    match read {
        Ok(()) => {}
        Err(error) if error.is_damage() => report.warn(format!(
            "{error}. That is after the restored point, but sequence numbers that were issued \
             after the damage may be issued again."
        )),
        Err(error) => {
            return Err(Failure::new(format!("cannot read the backup after the point: {error}"))
                .hint("Try again, or pass --skip-counters to restore without that part."));
        }
    }
    Ok(later)
}

/// Returns the password of [`session::OWN_USER`], if the restore has no `--auth` and may need an
/// identity for temporary ACL entries.
///
/// It is derived from the backup rather than random, so that a second run can remove the entries of
/// an interrupted one.
fn own_password(access: &Access, point: Point<'_>, saved: &[Saved<'_>]) -> Option<String> {
    const NEEDED: i32 = perms::ALL & !perms::ADMIN;
    let is_restricted = saved.iter().any(|it| rights::of_anyone(it.acl) & NEEDED != NEEDED);
    let top = saved.iter().find(|it| !it.is_ancestor)?;
    (is_restricted && access.auths().is_empty())
        .then(|| format!("{}-{:x}-{}", point.manifest.id, top.czxid, top.ctime))
}

fn unusable(report: &Report, error: &Error) -> Failure {
    Failure::new(format!("cannot read from {}: {error}", report.servers)).hint(match error {
        Error::ConnectionLoss(_) => {
            "Check the addresses in --into, and add --tls if they are TLS ports. `oxkeeper status` \
             shows whether the ensemble serves."
        }
        _ => "Check the credentials in --auth, --jaas or --cert. The server's log has the reason.",
    })
}

/// The dialog with the user.
struct Restore<'a> {
    args: &'a IntoArgs,
    format: Format,
    report: Report,
}

impl Restore<'_> {
    async fn run(
        &mut self,
        job: &Job<'_>,
        session: &mut Session,
        activity: Activity,
    ) -> Result<(), Failure> {
        let diff = job.compare(session, &activity, "Reading").await;
        let diff = diff.map_err(|error| unusable(&self.report, &error))?;
        activity.set_message("Checking permissions");
        let plan = Job::plan(session, &diff).await;
        let plan = plan.map_err(|error| unusable(&self.report, &error))?;
        self.report.describe(&diff, &plan);
        drop(activity);

        let can_write = diff.has_changes() && plan.problems.is_empty();
        let asks = can_write && !self.args.dry_run && !self.args.yes;
        self.show_plan(can_write, asks && io::stdin().is_terminal());
        if !plan.problems.is_empty() {
            let failure = self.failure("nothing was changed, because of", &plan.problems);
            return self.end(Status::Refused, Err(failure));
        }
        if !can_write {
            return self.end(Status::Unchanged, Ok(text::unchanged(&self.report)));
        }
        if self.args.dry_run {
            let text = "\nThis was a dry run. Nothing was changed.\n";
            return self.end(Status::Planned, Ok(text.to_owned()));
        }
        if asks && !io::stdin().is_terminal() {
            let failure = Failure::usage(
                "nothing was changed, because there is no terminal to ask",
            )
            .hint("Pass --yes to restore without confirmation, or --dry-run to only compare.");
            return self.end(Status::Planned, Err(failure));
        }
        if asks && !self.is_confirmed() {
            let failure = Failure::new("the restore was not confirmed, and nothing was changed");
            return self.end(Status::Declined, Err(failure));
        }
        let applied = job.apply(session, &diff, (!asks).then_some(&plan)).await;
        self.conclude(&applied)
    }

    /// Prints the difference and the warnings. A user who is asked always sees the difference.
    fn show_plan(&mut self, can_write: bool, asks: bool) {
        let report = &mut self.report;
        let mut text = text::difference(report);
        if can_write {
            text += &text::consequences(report);
        }
        let is_text = self.format == Format::Text;
        if is_text {
            output::print(&text);
        }
        if asks && !(is_text && io::stdout().is_terminal()) {
            output::print_to_stderr(&text);
        }
        if let Some(warning) = text::counter_warning(report) {
            report.warn(warning);
        }
        if report.is_other_ensemble() {
            report.warn(format!(
                "these servers belong to another ensemble than the backup: their ensemble id is \
                 {}, and the backup's is {}.",
                output::or_dash(report.live_ensemble_id.as_ref()),
                output::or_dash(report.backup_ensemble_id.as_ref()),
            ));
        }
    }

    /// Asks at the terminal. The session stays alive meanwhile, on the runtime's other threads.
    fn is_confirmed(&self) -> bool {
        /// A longer line is no answer.
        const MAX_ANSWER_BYTES: u64 = 64;
        let Report { path, servers, .. } = &self.report;
        let other = if self.report.is_other_ensemble() { "ANOTHER ensemble, at " } else { "" };
        let question = format!("\nRestore {} into {other}{}? [y/N] ", field(path), field(servers));
        // The question must be visible even if standard error is redirected.
        match OpenOptions::new().write(true).open("/dev/tty") {
            Ok(mut terminal) if !io::stderr().is_terminal() => {
                let _ = terminal.write_all(question.as_bytes());
            }
            _ => output::print_to_stderr(&question),
        }
        let mut answer = String::new();
        io::stdin().lock().take(MAX_ANSWER_BYTES).read_line(&mut answer).is_ok()
            && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
    }

    fn conclude(&mut self, applied: &Applied) -> Result<(), Failure> {
        self.report.atomic &= !applied.was_split;
        self.report.unconfirmed = applied.unconfirmed;
        let status = if applied.has_written { Status::Failed } else { Status::Refused };
        let state = match (applied.is_complete, applied.has_written) {
            (true, _) => "all changes were applied, but the restore ended with",
            (false, true) => "the restore is incomplete, because of",
            (false, false) => "nothing was changed, because of",
        };
        if let Some(error) = &applied.error {
            self.report.add_problems(&applied.problems);
            let what = format!("{state} this error: {error}{}", text::problems(&self.report));
            let hint = format!(
                "Run the command again with --zxid {} to continue. If the connection is lost each \
                 time, a znode may be larger than the servers' jute.maxbuffer.",
                self.report.zxid
            );
            return self.end(status, Err(Failure::new(what).hint(hint)));
        }
        if !applied.problems.is_empty() {
            let failure = self.failure(state, &applied.problems);
            return self.end(status, Err(failure));
        }
        self.end(Status::Restored, Ok(text::restored(&self.report)))
    }

    /// Records `problems`, and returns the error that lists them after `start`.
    fn failure(&mut self, start: &str, problems: &[Problem]) -> Failure {
        self.report.add_problems(problems);
        let number = output::counted(problems.len(), "problem");
        let mut hints = Vec::new();
        for hint in problems.iter().map(|problem| problem.cause.hint(&self.report.zxid)) {
            if !hints.contains(&hint) {
                hints.push(hint);
            }
        }
        Failure::new(format!("{start} {number}:{}", text::problems(&self.report)))
            .hint(hints.join("\n"))
    }

    /// Prints the report as JSON, or the last lines of the text.
    fn end(&mut self, status: Status, result: Result<String, Failure>) -> Result<(), Failure> {
        self.report.status = status;
        match (self.format, &result) {
            (Format::Json, _) => _ = output::print(&output::json(&self.report)),
            (Format::Text, Ok(text)) => _ = output::print(text),
            (Format::Text, Err(_)) => {}
        }
        result.map(drop)
    }
}
