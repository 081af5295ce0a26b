//! `oxkeeper status`: all members in one table, and what is wrong with them.

use std::io::IsTerminal;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::ensemble::{Ensemble, Inspector};
use oxkeeper_admin::health::{self, Health};
use oxkeeper_admin::problem::{Group, Severity};
use oxkeeper_admin::status::{Overview, Row, Status};
use oxkeeper_admin::tracker::Tracker;
use oxkeeper_api::report::SetAside;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, block_on, output, terminal};
use oxkeeper_host::units::{parse_timeout, size};

use crate::ask::AskArgs;

const AFTER_HELP: &str = "\
Works with Oxkeeper, Apache ZooKeeper and mixed ensembles. One serving member in --connect is \
usually enough to find the others. Name all members if there is no quorum, or if their client \
ports differ and are not in the server.N lines.

Columns:
  LAG     Transactions by which the member is behind the leader
  FSYNC   p99 fsync latency of the transaction log, in ms
  MEMORY  Resident memory, or the used heap of a remote JVM
  -       The server does not report this value

Problems are listed below the table, marked with !. A server that could not be asked (timeout, \
TLS, DNS or an unknown port) is reported as unknown, not as down.

Exit codes:
  0  The ensemble is serving, and no problem was found; there may be warnings
  1  The ensemble is serving, but there is a problem
  2  The arguments are wrong
  3  No serving server was found: they are down, have no quorum, or could not be asked

Examples:
  oxkeeper status --connect zk1:2181,zk2:2181,zk3:2181
  oxkeeper status --watch
  oxkeeper status -o json | jq .problems
  oxkeeper status --admin 127.0.0.1:8081,127.0.0.1:8082";

/// Show the state of every member of an ensemble, and any problems
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct StatusArgs {
    /// Refresh the status at this interval, or every 2s if none is given
    #[arg(long, value_name = "INTERVAL", num_args = 0..=1, default_missing_value = "2s", value_parser = parse_timeout)]
    watch: Option<Duration>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// The number of refreshes after which `--watch` reads the member list again.
const REFRESHES_PER_DISCOVERY: usize = 15;
/// The exit code of the commands that inspect an ensemble, if they find no serving server.
pub const NOT_SERVING: u8 = 3;

/// Runs `oxkeeper status`.
pub fn run(args: &StatusArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.inspector()?;
    let is_default_address = !args.ask.names_servers()?;
    block_on(async {
        match args.watch {
            None => {
                let activity = Activity::start("Querying the servers");
                let mut found = inspector.find().await;
                let mut ensemble = inspector.look_with_outsiders(&mut found).await;
                Tracker::once(&inspector, &mut ensemble).await;
                let overview = summarize(&ensemble, is_default_address);
                drop(activity);
                print(&overview, args.output);
                exit_code(&overview.status)
            }
            Some(pause) => watch(&inspector, args.output, pause, is_default_address).await,
        }
    })
}

/// Fails with the reasons and with the exit code [`NOT_SERVING`] unless a server is serving.
pub fn require_serving(ensemble: &Ensemble) -> Result<(), Failure> {
    if ensemble.serves() {
        return Ok(());
    }
    let health = Health::of(ensemble.config.as_ref(), &ensemble.servers);
    let lines = [vec![health.summary], health::reasons(&ensemble.servers)].concat();
    let failure = Failure::new("found no server that is serving clients").hint(lines.join("\n"));
    Err(Failure { code: NOT_SERVING, ..failure })
}

async fn watch(
    inspector: &Arc<Inspector>,
    format: OutputArgs,
    pause: Duration,
    is_default_address: bool,
) -> ExitCode {
    let is_terminal = std::io::stdout().is_terminal();
    let mut activity = Some(Activity::start("Querying the servers"));
    let (mut found, mut tracker) = (Ensemble::default(), Tracker::default());
    loop {
        // Without a quorum the member list cannot be read, and the last one is still the best.
        let again = inspector.find().await;
        if again.config.is_some() || found.config.is_none() {
            found = again;
        }
        for refresh in 0..REFRESHES_PER_DISCOVERY {
            let mut ensemble = match refresh {
                0 => inspector.look_with_outsiders(&mut found).await,
                _ => inspector.look_settled(&mut found).await,
            };
            tracker.update(inspector, &mut ensemble).await;
            let overview = summarize(&ensemble, is_default_address);
            drop(activity.take());
            if is_terminal && !format.is_json() {
                output::clear_screen();
            }
            if !print(&overview, format) {
                return exit_code(&overview.status);
            }
            tokio::time::sleep(pause).await;
            if !overview.status.serves {
                break;
            }
        }
    }
}

/// Summarizes `ensemble`, and says how to name servers if the default address did not answer.
fn summarize(ensemble: &Ensemble, is_default_address: bool) -> Overview {
    let mut overview = Overview::of(ensemble);
    if is_default_address && ensemble.servers.iter().all(|server| server.unreachable.is_some()) {
        overview.status.hints.push(
            "No server was named, so only the default address was tried. A server with another \
             port, such as a TLS port, may be healthy. Name it with --connect HOST:PORT (for TLS, \
             also --ca and --cert), or load the file admin.env from `oxkeeper init`."
                .to_owned(),
        );
    }
    overview
}

fn print(overview: &Overview, format: OutputArgs) -> bool {
    output::print(&match terminal::width() {
        _ if format.is_json() => output::json(overview),
        Some(width) => terminal::wrap(&format!("{:width$}", Table(overview)), width),
        None => Table(overview).to_string(),
    })
}

fn exit_code(status: &Status) -> ExitCode {
    match (status.serves, status.problems.is_empty()) {
        (false, _) => NOT_SERVING.into(),
        (true, false) => ExitCode::FAILURE,
        (true, true) => ExitCode::SUCCESS,
    }
}

/// One line for each history that needs attention, and one for all others together.
fn set_aside_notes(row: &Row) -> Vec<String> {
    let id = output::or_dash(row.id);
    let (important, routine): (Vec<_>, Vec<_>) =
        row.set_aside.iter().partition(|history| history.needs_attention);
    let describe = |SetAside { number, reason, zxid, bytes, .. }: &SetAside| {
        format!(
            "Server {id} has set aside history {number} (up to zxid {}, {}): {reason}. See \
                 \"History was set aside\" in the manual.",
            zxid.0,
            size(*bytes)
        )
    };
    let mut notes: Vec<_> = important.into_iter().map(describe).collect();
    if !routine.is_empty() {
        let bytes = size(routine.iter().map(|history| history.bytes).sum());
        notes.push(format!(
            "Server {id} has set aside {bytes} of replaced history as a precaution. Keep it if \
             several members have lost data, because it may then hold acknowledged writes."
        ));
    }
    notes
}

fn cells(row: &Row) -> Vec<String> {
    let fsync = match (row.fsync_p99_ms, row.fsync_max_ms) {
        (Some(ms), _) => Some(format!("{ms:.0}")),
        // The maximum is an upper bound of the p99.
        (None, Some(ms)) => Some(format!("<={ms:.0}")),
        (None, None) => None,
    };
    vec![
        output::or_dash(row.id),
        output::or_dash(row.address.as_ref()),
        row.role_for_table.clone(),
        output::or_dash(row.epoch),
        output::or_dash(row.zxid.as_ref()),
        output::or_dash(row.lag),
        output::or_dash(row.clients),
        output::or_dash(row.watches),
        output::or_dash(row.znodes),
        output::or_dash(fsync),
        output::or_dash(row.memory_bytes.map(output::size)),
        output::or_dash(row.version.as_ref()),
    ]
}

/// Displays a status as a table with notes below it. With a width, as in `{:80}`, the table fits
/// that many columns.
pub struct Table<'a>(pub &'a Overview);

impl std::fmt::Display for Table<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Table(Overview { health, status, backup, .. }) = self;
        let header = [
            "ID", "ADDRESS", "ROLE", ">EPOCH", ">ZXID", ">LAG", ">CLIENTS", ">WATCHES", ">ZNODES",
            ">FSYNC", ">MEMORY", "VERSION",
        ];
        let rows = status.servers.iter().chain(&status.non_members).map(cells);
        let table = oxkeeper_cli_common::Table::new(&header, rows);
        let table = table.hosts("ADDRESS").render(f.width());
        writeln!(f, "{table}")?;
        writeln!(f, "{}", health.summary)?;
        if let Some(id) = &status.ensemble_id {
            writeln!(f, "Ensemble id: {id}")?;
        }
        if let Some(backup) = backup {
            writeln!(f, "{}", backup.summary())?;
        }
        for group in Group::all(status.findings()) {
            let marker = if group.severity == Severity::Problem { "!" } else { "Warning:" };
            writeln!(f, "\n{}", group.title())?;
            group.lines().iter().try_for_each(|line| writeln!(f, "{marker} {line}"))?;
            if let Some(effects) = group.effects() {
                writeln!(f, "  Effects: {effects}")?;
            }
            let place = if group.is_next_step_local() { ", on the server's host" } else { "" };
            writeln!(f, "  Next{place}: {}", group.next_step())?;
        }
        let has_notes = status.servers.iter().any(|row| !row.set_aside.is_empty());
        if status.findings().next().is_some() && (has_notes || !status.hints.is_empty()) {
            writeln!(f)?;
        }
        for note in status.servers.iter().flat_map(set_aside_notes) {
            writeln!(f, "{note}")?;
        }
        status.hints.iter().try_for_each(|hint| writeln!(f, "{hint}"))
    }
}

#[cfg(test)]
mod tests;
