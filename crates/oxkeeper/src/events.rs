//! `oxkeeper events`: the elections, restarts and other events that the members remember.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::ensemble::{Ensemble, Inspector, Server};
use oxkeeper_admin::events::{Event, History};
use oxkeeper_admin::now_ms;
use oxkeeper_cli_common::point_in_time::Time;
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, Table, block_on, output, terminal, time};
use oxkeeper_common::escape;
use oxkeeper_host::units::parse_timeout;

use crate::ask::AskArgs;
use crate::listing;

/// The pause between two queries of `--follow`.
const INTERVAL: Duration = Duration::from_secs(1);
/// `--follow` reads the member list again after this many queries.
const QUERIES_PER_DISCOVERY: usize = 30;

const AFTER_HELP: &str = "\
Each Oxkeeper server remembers up to 1,024 events since it started, and reports them also \
without a quorum. It needs an AdminServer, mntr in its 4lw.commands.whitelist, or the super user \
(--auth, --jaas or --cert). Only the super user sees paths and clients. \
Apache ZooKeeper records no events.

Times are in UTC, by each server's own clock. With --follow, -o json prints one event per line.

Exit codes:
  0  All members answered
  1  Some members did not
  2  The arguments are wrong
  3  No server did

Examples:
  oxkeeper events --since 1h  What happened during the last hour
  oxkeeper events --follow    Keep printing new events";

/// Show elections, restarts and other recent events of all members
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct EventsArgs {
    /// Show only the events after this time, such as 1h, "2 hours ago" or "yesterday 14:30"
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<i64>,
    /// Keep running, and print new events as they happen
    #[arg(long, short)]
    follow: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    ask: AskArgs,
}

/// Parses the value of `--since` into ms since 1970. A number without a unit counts seconds back.
fn parse_since(text: &str) -> Result<i64, String> {
    match parse_timeout(text) {
        Ok(age) => Ok(now_ms() - age.as_millis() as i64),
        Err(_) => Time::parse(text).map(|time| time.ms),
    }
}

/// Runs `oxkeeper events`.
pub fn run(args: &EventsArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.or_auth(super_auth).inspector()?;
    let start_ms = args.since.unwrap_or(i64::MIN);
    block_on(async {
        let activity = Activity::start("Querying the servers");
        let ensemble = listing::members(&inspector).await;
        let mut history = History::default();
        history.update(&inspector, &ensemble.servers).await;
        drop(activity);
        if history.sources.is_empty() {
            return Err(listing::unanswered("its events", &history.problems));
        }
        history.events.retain(|event| event.time_ms >= start_ms);
        if args.follow {
            return Ok(follow(&inspector, ensemble, history, start_ms, args.output).await);
        }
        let (result, notes) = match args.output.is_json() {
            true => (output::json(&history), String::new()),
            false => (table(&history.events), notes(&history)),
        };
        Ok(listing::print(&result, &notes, args.output, history.is_complete))
    })?
}

/// Prints events until the output is closed. A problem is reported when it begins.
async fn follow(
    inspector: &Arc<Inspector>,
    mut found: Ensemble,
    mut history: History,
    start_ms: i64,
    format: OutputArgs,
) -> ExitCode {
    let (mut new, mut known) = (history.events.clone(), Vec::new());
    for round in 1.. {
        for event in new.iter().filter(|event| event.time_ms >= start_ms) {
            let text = if format.is_json() { output::json_line(event) } else { line(event) };
            if !output::print(&text) {
                return ExitCode::SUCCESS;
            }
        }
        let mut begun = history.problems.clone();
        begun.retain(|problem| !known.contains(problem));
        output::print_to_stderr(&listing::notes(&begun));
        known.clone_from(&history.problems);

        tokio::time::sleep(INTERVAL).await;
        if round % QUERIES_PER_DISCOVERY == 0 {
            // Without a quorum the member list cannot be read, and the last one is still the best.
            found = Some(inspector.find().await).filter(|it| it.config.is_some()).unwrap_or(found);
        }
        // A server that was silent may be back, possibly as another release.
        if !history.is_complete || round % QUERIES_PER_DISCOVERY == 0 {
            found.servers = found.servers.iter().map(Server::without_answers).collect();
            found = inspector.look(&found).await;
        }
        new = history.update(inspector, &found.servers).await;
    }
    ExitCode::SUCCESS
}

fn description(event: &Event) -> String {
    let sentences = [&event.message].into_iter().chain(&event.cause).chain(&event.detail);
    sentences.map(String::as_str).collect::<Vec<_>>().join(" ")
}

fn line(event: &Event) -> String {
    let line = format!("{}  {}  {}", time::iso(event.time_ms), event.server, description(event));
    terminal::fit(&format!("{}\n", escape::field(&line)))
}

fn table(events: &[Event]) -> String {
    if events.is_empty() {
        return "No events were found.\n".to_owned();
    }
    let row = |it: &Event| vec![time::iso(it.time_ms), it.server.clone(), description(it)];
    Table::new(&["TIME", "SERVER", "EVENT"], events.iter().map(row)).wrapped().text()
}

/// Returns the problems, and names the servers that have forgotten or withheld something.
fn notes(history: &History) -> String {
    let forgetful = history.sources.iter().filter(|(_, source)| source.missed > 0);
    let forgotten = forgetful.map(|(name, source)| {
        format!("{} earlier events of {name} are no longer in its memory.", source.missed)
    });
    let mut notes: Vec<_> = history.problems.iter().cloned().chain(forgotten).collect();
    if history.events.iter().any(|event| event.is_redacted) {
        notes
            .push("Paths and clients are shown only to the super user, and in the log.".to_owned());
    }
    listing::notes(&notes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_one_line_with_its_cause() {
        let event = Event {
            server: "server 1".to_owned(),
            message: "Started an election.".to_owned(),
            cause: Some("A\ncause.".to_owned()),
            ..Event::default()
        };
        let start = "1970-01-01T00:00:00.000Z  server 1  Started an election. A";
        assert_eq!(line(&event), format!("{start}\\ncause.\n"));
        assert!(table(&[event]).ends_with(&format!("\n{start}?cause.\n")));
    }
}
