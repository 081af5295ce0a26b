//! `oxkeeper status`: all members in one table, and what is wrong with them.

use std::io::IsTerminal;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::Serialize;

use super::diagnosis::{diagnose, ensembles, fsync_p99, lag};
use super::report::SetAside;
use super::source::{Ensemble, Server, Source};
use super::{AskArgs, block_on, show};
use crate::failure::Failure;
use crate::{members, time};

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
    let source = args.ask.source()?;
    block_on(async {
        match args.watch {
            None => {
                let status = Status::of(&source.look(&source.find().await).await);
                status.print(args.output);
                status.exit_code()
            }
            Some(pause) => watch(&source, args.output, pause).await,
        }
    })
}

async fn watch(source: &Arc<Source>, output: Output, pause: Duration) -> ExitCode {
    let is_terminal = std::io::stdout().is_terminal();
    loop {
        let found = source.find().await;
        for _ in 0..LOOKS {
            let status = Status::of(&source.look(&found).await);
            if is_terminal && output == Output::Table {
                show::clear_screen();
            }
            if !status.print(output) {
                return status.exit_code();
            }
            tokio::time::sleep(pause).await;
            if !status.serves {
                break;
            }
        }
    }
}

/// What is shown.
#[derive(Debug, Serialize)]
pub struct Status {
    /// Does anybody serve?
    serves: bool,
    /// What the ensemble can bear; none if it is none.
    margin: Option<String>,
    /// The id that the members share; none if they have no id or belong to several ensembles.
    ensemble_id: Option<String>,
    servers: Vec<Row>,
    problems: Vec<Problem>,
    /// How more would be seen.
    hints: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Problem {
    of: String,
    text: String,
}

#[derive(Debug, Serialize)]
struct Row {
    id: Option<i64>,
    address: Option<String>,
    /// `leader`, `follower`, `observer`, `standalone`, `read-only`, `not serving`, `no answer`.
    role: String,
    epoch: Option<u32>,
    zxid: Option<String>,
    lag: Option<u64>,
    clients: Option<u64>,
    watches: Option<u64>,
    znodes: Option<u64>,
    fsync_p99_ms: Option<f64>,
    fsync_max_ms: Option<f64>,
    memory_bytes: Option<u64>,
    version: Option<String>,
    ensemble_id: Option<String>,
    /// Whether a recovery from this member's data is in progress.
    recovering: bool,
    /// Histories that this member has replaced and kept.
    set_aside: Vec<SetAside>,
}

impl Status {
    /// What is to be said of these servers.
    pub fn of(ensemble: &Ensemble) -> Status {
        let serves =
            |id| ensemble.servers.iter().any(|server| server.id == Some(id) && server.serves());
        let problems = diagnose(ensemble).into_iter().map(|(of, text)| Problem { of, text });
        let is_all_known = ensemble.servers.iter().all(Server::is_known);
        let config = ensemble.config.as_ref().filter(|_| is_all_known);
        let ids: Vec<_> = ensembles(ensemble).into_keys().collect();
        Status {
            serves: ensemble.serves(),
            ensemble_id: ids.first().filter(|_| ids.len() == 1).map(|id| (*id).to_owned()),
            margin: config.map(|config| members::margin(config, serves)),
            servers: ensemble
                .servers
                .iter()
                .map(|server| Row::of(server, ensemble.leader()))
                .collect(),
            problems: problems.collect(),
            hints: hints(ensemble),
        }
    }

    fn print(&self, output: Output) -> bool {
        match output {
            Output::Table => show::print(&self.to_string()),
            Output::Json => show::print(&show::json(self)),
        }
    }

    fn exit_code(&self) -> ExitCode {
        match (self.serves, self.problems.is_empty()) {
            (false, _) => 3.into(),
            (true, false) => 1.into(),
            (true, true) => ExitCode::SUCCESS,
        }
    }
}

fn hints(ensemble: &Ensemble) -> Vec<String> {
    let mut hints = Vec::new();
    let strangers = ensemble.servers.iter().filter(|server| !server.is_known());
    let strangers: Vec<_> = strangers.map(Server::name).collect();
    if !strangers.is_empty() {
        let names = strangers.join(", ");
        hints.push(format!(
            "The configuration does not say where clients of {names} connect: name them all in --connect."
        ));
    }
    if ensemble.servers.iter().any(|server| server.serves() && server.metrics.is_empty()) {
        hints.push(
            "More is told by servers with mntr in 4lw.commands.whitelist, or with an AdminServer \
             (admin.enableServer=true; --admin says where, if not at port 8080)."
                .to_owned(),
        );
    }
    hints
}

impl Row {
    fn of(server: &Server, leader: Option<&Server>) -> Row {
        let (summary, metrics) = (&server.summary, &server.metrics);
        let role = match (server.mode(), &server.silence) {
            (Some(mode), _) => mode,
            (None, Some(_)) => "no answer",
            (None, None) if !server.is_known() => "-",
            (None, None) => "not serving",
        };
        let report = server.report.clone().unwrap_or_default();
        // A member without a quorum answers `srvr` with no figures, but reports what it has.
        let zxid = summary.zxid.or(report.zxid.map(|zxid| zxid.0));
        Row {
            id: server.id,
            address: server.address.as_ref().map(ToString::to_string),
            role: role.to_owned(),
            epoch: zxid.map(|zxid| zxid.epoch()),
            zxid: zxid.map(|zxid| zxid.to_string()),
            lag: lag(server, leader).filter(|_| matches!(role, "follower" | "observer")),
            clients: summary.clients,
            watches: metrics.count("watch_count"),
            znodes: summary.znodes.or(server.report.as_ref().map(|report| report.znodes)),
            fsync_p99_ms: fsync_p99(server),
            fsync_max_ms: metrics
                .seen("fsynctime")
                .filter(|seen| *seen > 0)
                .and_then(|_| metrics.number("max_fsynctime")),
            memory_bytes: server.memory,
            version: summary.version.clone(),
            ensemble_id: report.ensemble_id,
            recovering: report.recovering,
            set_aside: report.set_aside,
        }
    }

    /// One line for each history that needs attention, and one for all others together.
    fn set_aside_notes(&self) -> Vec<String> {
        let id = show::or_dash(self.id);
        let (important, routine): (Vec<_>, Vec<_>) =
            self.set_aside.iter().partition(|history| history.needs_attention);
        let describe = |SetAside { number, reason, zxid, bytes, .. }: &SetAside| {
            format!(
                "Server {id} has set aside history {number} (up to zxid {}, {}): {reason}. See \
                 docs/operations.md, \"History was set aside\".",
                zxid.0,
                show::bytes(*bytes)
            )
        };
        let mut notes: Vec<_> = important.into_iter().map(describe).collect();
        if !routine.is_empty() {
            let bytes = show::bytes(routine.iter().map(|history| history.bytes).sum());
            notes.push(format!(
                "Server {id} has set aside {bytes} of replaced history as a precaution; no action \
                 is needed."
            ));
        }
        notes
    }

    fn cells(&self) -> Vec<String> {
        let fsync = match (self.fsync_p99_ms, self.fsync_max_ms) {
            (Some(ms), _) => Some(format!("{ms:.0}")),
            // No write has taken longer, so neither does the one in a hundred.
            (None, Some(ms)) => Some(format!("<={ms:.0}")),
            (None, None) => None,
        };
        vec![
            show::or_dash(self.id),
            show::or_dash(self.address.as_ref()),
            self.role.clone(),
            show::or_dash(self.epoch),
            show::or_dash(self.zxid.as_ref()),
            show::or_dash(self.lag),
            show::or_dash(self.clients),
            show::or_dash(self.watches),
            show::or_dash(self.znodes),
            show::or_dash(fsync),
            show::or_dash(self.memory_bytes.map(show::bytes)),
            show::or_dash(self.version.as_ref()),
        ]
    }
}

impl std::fmt::Display for Status {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let header = [
            "ID", "ADDRESS", "ROLE", ">EPOCH", ">ZXID", ">LAG", ">CLIENTS", ">WATCHES", ">ZNODES",
            ">FSYNC", ">MEMORY", "VERSION",
        ];
        writeln!(f, "{}", show::table(&header, self.servers.iter().map(Row::cells)))?;
        let is_single = self.servers.iter().any(|server| server.role == "standalone");
        match &self.margin {
            Some(margin) => writeln!(f, "{margin}")?,
            None if is_single => writeln!(f, "A single server: nobody takes over if it fails.")?,
            None if self.serves => writeln!(f, "It serves.")?,
            None => writeln!(f, "Nobody serves.")?,
        }
        if let Some(id) = &self.ensemble_id {
            writeln!(f, "Ensemble id: {id}")?;
        }
        for problem in &self.problems {
            writeln!(f, "! {}: {}", problem.of, problem.text)?;
        }
        for note in self.servers.iter().flat_map(Row::set_aside_notes) {
            writeln!(f, "{note}")?;
        }
        self.hints.iter().try_for_each(|hint| writeln!(f, "{hint}"))
    }
}

#[cfg(test)]
mod tests;
