//! `oxkeeper status`: all members in one table, and what is wrong with them.

use std::io::IsTerminal;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};
use oxkeeper_admin::ensemble::Inspector;
use oxkeeper_admin::report::SetAside;
use oxkeeper_admin::status::{Row, Status};
use oxkeeper_cli::{AskArgs, Failure, block_on, output, time};

const AFTER_HELP: &str = "\
Works with Apache ZooKeeper too. What a server does not tell is shown as -. LAG: transactions that
the member lacks; FSYNC: ms that one write to the log in a hundred takes; MEMORY: of the process
if it runs on this machine, else the part of a Java heap that is in use.

Below the table are the ensemble id, the problems (marked with !), and histories that members have
set aside. Members of different ensembles, a recovery in progress and differing digests are
problems. A history that was set aside is not, and does not change the exit code.

Exit codes: 0 all is well; 1 it serves, but something is wrong; 2 wrong arguments; 3 nobody
serves.

Examples:
  oxkeeper status --connect zk-0:2181
  oxkeeper status --watch
  oxkeeper status -o json | jq '.problems'
  oxkeeper status --admin 127.0.0.1:8081,127.0.0.1:8082     AdminServers at other ports than 8080";

/// Show all members of an ensemble in one table, and what is wrong with them
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct StatusArgs {
    #[command(flatten)]
    ask: AskArgs,
    /// Shape of the output
    #[arg(long, short, value_enum, default_value = "table")]
    output: Output,
    /// Show it again and again
    #[arg(long, value_name = "EVERY", num_args = 0..=1, default_missing_value = "2s", value_parser = time::parse)]
    watch: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    Table,
    Json,
}

/// After so many looks it is asked again who belongs to the ensemble.
const LOOKS: usize = 15;

/// Runs it.
pub fn run(args: &StatusArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.inspector()?;
    block_on(async {
        match args.watch {
            None => {
                let status = Status::of(&inspector.look(&inspector.find().await).await);
                print(&status, args.output);
                exit_code(&status)
            }
            Some(pause) => watch(&inspector, args.output, pause).await,
        }
    })
}

async fn watch(inspector: &Arc<Inspector>, output: Output, pause: Duration) -> ExitCode {
    let is_terminal = std::io::stdout().is_terminal();
    loop {
        let found = inspector.find().await;
        for _ in 0..LOOKS {
            let status = Status::of(&inspector.look(&found).await);
            if is_terminal && output == Output::Table {
                output::clear_screen();
            }
            if !print(&status, output) {
                return exit_code(&status);
            }
            tokio::time::sleep(pause).await;
            if !status.serves {
                break;
            }
        }
    }
}

fn print(status: &Status, output: Output) -> bool {
    match output {
        Output::Table => output::print(&Table(status).to_string()),
        Output::Json => output::print(&output::json(status)),
    }
}

fn exit_code(status: &Status) -> ExitCode {
    match (status.serves, status.problems.is_empty()) {
        (false, _) => 3.into(),
        (true, false) => 1.into(),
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
                 docs/operations.md, \"History was set aside\".",
            zxid.0,
            output::bytes(*bytes)
        )
    };
    let mut notes: Vec<_> = important.into_iter().map(describe).collect();
    if !routine.is_empty() {
        let bytes = output::bytes(routine.iter().map(|history| history.bytes).sum());
        notes.push(format!(
            "Server {id} has set aside {bytes} of replaced history as a precaution; no action \
                 is needed."
        ));
    }
    notes
}

fn cells(row: &Row) -> Vec<String> {
    let fsync = match (row.fsync_p99_ms, row.fsync_max_ms) {
        (Some(ms), _) => Some(format!("{ms:.0}")),
        // No write has taken longer, so neither does the one in a hundred.
        (None, Some(ms)) => Some(format!("<={ms:.0}")),
        (None, None) => None,
    };
    vec![
        output::or_dash(row.id),
        output::or_dash(row.address.as_ref()),
        row.role.clone(),
        output::or_dash(row.epoch),
        output::or_dash(row.zxid.as_ref()),
        output::or_dash(row.lag),
        output::or_dash(row.clients),
        output::or_dash(row.watches),
        output::or_dash(row.znodes),
        output::or_dash(fsync),
        output::or_dash(row.memory_bytes.map(output::bytes)),
        output::or_dash(row.version.as_ref()),
    ]
}

/// Displays a status as a table with notes below it.
pub struct Table<'a>(pub &'a Status);

impl std::fmt::Display for Table<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Table(status) = self;
        let header = [
            "ID", "ADDRESS", "ROLE", ">EPOCH", ">ZXID", ">LAG", ">CLIENTS", ">WATCHES", ">ZNODES",
            ">FSYNC", ">MEMORY", "VERSION",
        ];
        writeln!(f, "{}", output::table(&header, status.servers.iter().map(cells)))?;
        let is_single = status.is_standalone;
        match &status.margin {
            Some(margin) => writeln!(f, "{margin}")?,
            None if is_single => writeln!(f, "A single server: nobody takes over if it fails.")?,
            None if status.serves => writeln!(f, "It serves.")?,
            None => writeln!(f, "Nobody serves.")?,
        }
        if let Some(id) = &status.ensemble_id {
            writeln!(f, "Ensemble id: {id}")?;
        }
        for problem in &status.problems {
            writeln!(f, "! {}: {}", problem.of, problem.text)?;
        }
        for note in status.servers.iter().flat_map(set_aside_notes) {
            writeln!(f, "{note}")?;
        }
        status.hints.iter().try_for_each(|hint| writeln!(f, "{hint}"))
    }
}

#[cfg(test)]
mod tests;
