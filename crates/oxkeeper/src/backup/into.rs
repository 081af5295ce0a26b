//! `backup restore --into`: puts a subtree of the backup back into a running ensemble.
//!
//! It uses only the client protocol, so it works with Apache ZooKeeper too.
//! [`oxkeeper_live_tree::restore`] compares and writes. Here, `source` reads the backup, `interrupt`
//! catches signals, and the other modules talk to the user.

mod args;
mod dialog;
mod interrupt;
mod list;
mod report;
#[cfg(test)]
mod server_tests;
mod source;
mod text;
#[cfg(test)]
mod text_tests;

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_admin::ensemble::{Inspector, Server};
use oxkeeper_admin::join_all;
use oxkeeper_backup::restore::restored_later;
use oxkeeper_backup::{Catalog, Point};
use oxkeeper_cli_common::{Activity, Failure, Format, block_on, errln};
use oxkeeper_client::{Access, ConnectString, Error, perms};
use oxkeeper_live_tree::acl::of_anyone;
use oxkeeper_live_tree::restore::Event;
use oxkeeper_live_tree::restore::apply::{Interrupt, Job};
use oxkeeper_live_tree::restore::diff::{self, Action, Diff, Options, Reason};
use oxkeeper_live_tree::restore::live::{self, LiveTree};
use oxkeeper_live_tree::restore::saved::Subtree;
use oxkeeper_live_tree::restore::session::Session;
use oxkeeper_live_tree::restore::spool::{self, Spool};
use oxkeeper_proto::Zxid;

pub use self::args::IntoArgs;
use self::dialog::Dialog;
use self::report::{Report, Status};
use self::source::Source;
use crate::backup::store::Backup;

/// How long a server may take to report its ensemble id.
const REPORT_LIMIT: Duration = Duration::from_secs(2);

/// Shows how the servers differ from the backup at `point`, and restores the subtree.
///
/// Call it outside of a Tokio runtime. It prints the whole result, including the point. Call
/// [`IntoArgs::check`] before the backup is opened.
pub fn run(
    args: &IntoArgs,
    backup: &Backup,
    catalog: &Catalog,
    point: Point<'_>,
    ignore_mismatches: bool,
    format: Format,
) -> Result<(), Failure> {
    oxkeeper_host::heap::unmap_large_blocks();
    let source = Source {
        backup,
        point,
        restored: restored_later(&catalog.timelines, point),
        ignore_mismatches,
        memory_bytes: source::MEMORY_BYTES,
        directories: spool::directories(),
    };
    Restore { args, source, format, catch_signals: &interrupt::on_signals }.run()
}

/// One run of the command.
struct Restore<'a> {
    args: &'a IntoArgs,
    source: Source<'a>,
    format: Format,
    /// Is called before the first write. Until then, a signal leaves nothing behind.
    catch_signals: &'a dyn Fn() -> Interrupt,
}

impl Restore<'_> {
    fn run(&self) -> Result<(), Failure> {
        let (connect, access) = self.args.servers()?;
        let manifest = self.source.point.manifest;
        let servers: Vec<_> = connect.servers.iter().map(ToString::to_string).collect();
        let mut report = Report {
            path: self.args.subtree(&connect.chroot)?,
            servers: servers.join(","),
            timeline: manifest.timeline,
            backup_ensemble_id: manifest.ensemble.as_ref().map(|ensemble| ensemble.id.clone()),
            ..Report::default()
        };
        let (mut subtree, snapshot) = self.source.subtree(&connect.chroot, &mut report)?;
        // The replayed tree is gone, and the large tables that follow cannot reuse its blocks.
        oxkeeper_host::heap::give_back_free_memory();
        if !self.args.skip_counters {
            self.source.raise_counters(&mut subtree, &mut report)?;
        }
        let password = own_password(&access, self.source.point, &subtree);
        block_on(async {
            let activity = Activity::start(format!("Connecting to {}", report.servers));
            let opened = Session::open(&connect, &access, password.as_deref()).await;
            let mut session = opened.map_err(|error| unusable(&report, &error))?;
            let ids = ensemble_ids(&connect, &access).await;
            let other = ids.iter().find(|id| Some(*id) != report.backup_ensemble_id.as_ref());
            report.live_ensemble_id = other.or(ids.first()).cloned();
            let saved = (&subtree, snapshot);
            let result = self.restore(&mut session, &access, saved, report, activity).await;
            session.client.close().await;
            result
        })?
    }

    /// Compares, asks and writes. `snapshot` is the one from which `subtree` was read.
    async fn restore(
        &self,
        session: &mut Session,
        access: &Access,
        (subtree, snapshot): (&Subtree, Zxid),
        report: Report<'_>,
        activity: Activity,
    ) -> Result<(), Failure> {
        let notify = |event| show(&activity, event);
        let live =
            session.retry(async |client| live::read(client, subtree, "Reading", &notify).await);
        let live = live.await.map_err(|error| unusable(&report, &error))?;
        // An ensemble that was restored from this backup continues its history under a new id.
        let mut successors = self.source.restored.iter().filter_map(|it| it.ensemble.as_ref());
        let is_successor = successors.any(|it| Some(&it.id) == report.live_ensemble_id.as_ref());
        let diff = self.compare(subtree, live, report.is_other_ensemble() && !is_successor);
        activity.set_message("Checking permissions");
        let plan = Job::plan(session, &diff).await.map_err(|error| unusable(&report, &error))?;
        let mut dialog = Dialog { args: self.args, format: self.format, diff: &diff, report };
        dialog.report.describe(&diff, &plan);
        drop(activity);
        if let Some(result) = dialog.propose(&plan) {
            return result;
        }

        let mut spool = Spool::new(&diff);
        // The servers may change while the user is asked, or while the backup is read again.
        let fresh_plan = (self.args.yes && spool.missing_bytes() == 0).then_some(plan);
        if spool.missing_bytes() > 0 {
            let fill = || self.source.fill(&mut spool, (subtree, snapshot), &mut dialog.report);
            if let Err(failure) = tokio::task::block_in_place(fill) {
                return dialog.end(Status::Refused, Err(failure));
            }
        }
        let has_credentials = access.is_tls() || access.has_login() || !access.auths().is_empty();
        let activity = Activity::start(format!("Restoring {}", subtree.path(subtree.top)));
        let notify = &|event| show(&activity, event);
        let job = Job { shown: &diff, spool, has_credentials, notify };
        let applied = job.apply(session, fresh_plan, (self.catch_signals)()).await;
        drop(activity);
        dialog.conclude(applied)
    }

    fn compare<'a>(&self, subtree: &'a Subtree, live: LiveTree, has_other_id: bool) -> Diff<'a> {
        let args = self.args;
        let options = Options {
            delete_extra: args.delete_extra,
            skip_counters: args.skip_counters,
            change_ephemeral_parents: args.change_ephemeral_parents,
            overwrite_recreated: args.overwrite_recreated || args.delete_extra,
            is_other_history: diff::is_other_history(subtree, &live, has_other_id),
        };
        let diff = Diff::new(subtree, live, options);
        // If only recreated znodes differ, a user at a terminal is asked whether to overwrite them.
        let offers_to_overwrite = !args.yes
            && !args.dry_run
            && io::stdin().is_terminal()
            && !diff.has_changes()
            && diff.entries.iter().any(|entry| entry.action == Action::Skip(Reason::Recreated));
        match offers_to_overwrite {
            true => Diff::new(subtree, diff.live, Options { overwrite_recreated: true, ..options }),
            false => diff,
        }
    }
}

fn show(activity: &Activity, event: Event) {
    match event {
        Event::Status(work) => activity.set_message(work),
        Event::Warning(warning) => errln!("warning: {warning}"),
        Event::Completing => errln!(
            "Removing the temporary ACL entries, after creating the children that need them. \
             Press Ctrl-C again to stop at once and leave the entries."
        ),
    }
}

/// Returns the ensemble ids that the servers report. Standalone servers and Apache ZooKeeper have
/// none.
async fn ensemble_ids(connect: &ConnectString, access: &Access) -> Vec<String> {
    let inspector = Arc::new(Inspector {
        connect: connect.clone(),
        access: access.clone(),
        admins: Vec::new(),
        limit: REPORT_LIMIT,
    });
    let asked = connect.servers.iter().map(|address| {
        inspector.clone().introduce(Server { address: Some(address.clone()), ..Server::default() })
    });
    join_all(asked).await.into_iter().filter_map(|server| server.report?.ensemble_id).collect()
}

/// Returns the password of the restore's own user, if the restore has no `--auth` and may need an
/// identity for temporary ACL entries.
///
/// It is derived from the backup rather than random, so that a second run can remove the entries of
/// an interrupted one.
fn own_password(access: &Access, point: Point<'_>, subtree: &Subtree) -> Option<String> {
    const NEEDED: i32 = perms::ALL & !perms::ADMIN;
    let is_restricted = subtree.saved.iter().any(|it| of_anyone(&it.acl) & NEEDED != NEEDED);
    let top = &subtree.saved[subtree.top];
    (is_restricted && access.auths().is_empty())
        .then(|| format!("{}-{:x}-{}", point.manifest.id, top.czxid, top.ctime))
}

fn unusable(report: &Report<'_>, error: &Error) -> Failure {
    Failure::new(format!("cannot read from {}: {error}", report.servers)).hint(match error {
        Error::ConnectionLoss(_) => {
            "Check the addresses in --into, and add --tls if they are TLS ports. `oxkeeper status` \
             shows whether the ensemble serves."
        }
        _ => "Check the credentials in --auth, --jaas or --cert. The server's log has the reason.",
    })
}
