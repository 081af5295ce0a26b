//! `oxkeeper top`: request rates by operation, top-level znode and client.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};
use oxkeeper_admin::activity::{ClientRate, Counts, ErrorRate, HerdRate, HostRate, Rates, Sample};
use oxkeeper_admin::ensemble::Inspector;
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{Activity, Failure, Table, block_on, output, terminal};
use oxkeeper_host::units::parse_timeout;

use crate::ask::AskArgs;
use crate::status::{NOT_SERVING, require_serving};

mod causes;
mod csv;
mod hot_paths;
mod screen;

/// The interval without `--every`.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(2);

const AFTER_HELP: &str = "\
All figures are per second, except SESSIONS, WAITING (outstanding requests) and WATCHES. READ and \
WRITTEN are bytes. The path * stands for all paths that are not listed. A host includes its \
connections that have ended. Failing requests, and writers that notify many watchers, get tables \
of their own.

Oxkeeper reports all figures to the super user (--auth, --jaas or --cert), and through its \
AdminServer. Otherwise, and for Apache ZooKeeper, the four-letter commands mntr and cons provide \
some of them.

With --hot-paths, all members sample their requests for 1 to 60 whole seconds, and the 50 busiest \
paths are listed. Sequential siblings count as one path, such as /queue/item-*. This needs Oxkeeper \
and the super user; otherwise only top-level znodes are shown.

Keys:
  n, r, w, b  Sort by requests, reads, writes or bytes
  h           Group clients by host, or list them by session
  space       Pause or resume
  q           Quit

Exit codes with --once or --hot-paths:
  0  All servers reported rates. A note names any figures that are missing
  1  Some servers did not
  2  The arguments are wrong
  3  No server did

Examples:
  oxkeeper top --connect zk1:2181
  oxkeeper top --hot-paths --every 10s
  oxkeeper top --once --every 10s -o csv > load.csv";

/// Show request rates by operation, top-level znode and client
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct TopArgs {
    /// The interval over which rates are measured [default: 2s, or 10s with --hot-paths]
    #[arg(long, value_name = "TIME", value_parser = parse_timeout)]
    every: Option<Duration>,
    /// Print one sample of the busiest paths at any depth, and exit
    #[arg(long)]
    hot_paths: bool,
    /// Print one sample and exit
    #[arg(long)]
    once: bool,
    /// Output format; csv and json imply --once
    #[arg(long, short, value_enum, value_name = "FORMAT", default_value = "text")]
    output: Output,
    /// The same as `-o json`
    #[arg(long, hide = true)]
    json: bool,
    /// The column to sort by
    #[arg(long, value_enum, value_name = "COLUMN", default_value = "requests")]
    sort: Sort,
    #[command(flatten)]
    ask: AskArgs,
}

/// The formats of `OutputArgs`, and CSV.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Output {
    Text,
    Csv,
    Json,
}

/// The column that rows are sorted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Sort {
    Requests,
    Reads,
    Writes,
    Bytes,
}

/// The advice for servers that are serving, but report no rates.
const HOW_TO_ENABLE: &str =
    "Without the super user or an AdminServer, top needs both mntr and cons.";

impl Sort {
    /// Returns the headings of the columns that decide the order.
    fn headings(self) -> &'static [&'static str] {
        match self {
            Sort::Requests => &["REQUESTS"],
            Sort::Reads => &["READS"],
            Sort::Writes => &["WRITES"],
            Sort::Bytes => &["READ", "WRITTEN"],
        }
    }

    /// Returns the columns that a narrow terminal may leave out, the least important first.
    fn optional_columns(self) -> impl Iterator<Item = &'static str> {
        [
            "WRITTEN", "READ", "WATCHES", "WAITING", "SESSION", "SESSIONS", "CONNECTS", "WRITES",
            "READS", "REQUESTS",
        ]
        .into_iter()
        .filter(move |heading| !self.headings().contains(heading))
    }

    fn of(self, counts: &Counts<f64>) -> f64 {
        match self {
            Sort::Requests => counts.requests,
            Sort::Reads => counts.reads.unwrap_or(0.0),
            Sort::Writes => counts.writes.unwrap_or(0.0),
            Sort::Bytes => counts.bytes().unwrap_or(0.0),
        }
    }
}

/// Runs `oxkeeper top`.
pub fn run(args: &TopArgs) -> Result<ExitCode, Failure> {
    let inspector = args.ask.or_auth(super_auth).inspector()?;
    let format = if args.json { Output::Json } else { args.output };
    if args.hot_paths {
        return hot_paths::run(args, format, &inspector);
    }
    let every = args.every.unwrap_or(DEFAULT_INTERVAL);
    match args.once || format != Output::Text {
        true => once(every, args.sort, format, &inspector),
        false => screen::run(inspector, every, args.sort),
    }
}

fn once(
    every: Duration,
    sort: Sort,
    format: Output,
    inspector: &Arc<Inspector>,
) -> Result<ExitCode, Failure> {
    let activity = Activity::start("Querying the servers");
    let ensemble = block_on(async { inspector.look(&inspector.find().await).await })?;
    drop(activity);
    require_serving(&ensemble)?;
    let message = format!("Measuring request rates for {every:?}");
    // The default interval is just long enough for progress to flash up.
    let activity = (every > DEFAULT_INTERVAL).then(|| Activity::start(message));
    let rates = block_on(async {
        let before = Sample::take(inspector, &ensemble.servers).await;
        tokio::time::sleep(every).await;
        Sample::take(inspector, &ensemble.servers).await.since(&before)
    })?;
    drop(activity);
    if rates.told.0 == 0 {
        let failure = Failure::new("the servers are serving, but none reports its request rates");
        let hint = format!("{}\n{HOW_TO_ENABLE}", rates.problems.join("\n"));
        return Err(Failure { code: NOT_SERVING, ..failure.hint(hint) });
    }
    let view = View::of(&rates, sort);
    output::print(&match format {
        Output::Json => output::json(&rates),
        Output::Csv => view.csv(),
        Output::Text => terminal::fit(&view.text()),
    });
    if format != Output::Text {
        output::print_to_stderr(&view.missing_note());
    }
    Ok(if rates.told.0 == rates.told.1 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Rates as lines, sorted.
struct View {
    told: (usize, usize),
    operations: Vec<(String, f64)>,
    paths: Vec<(String, Counts<f64>)>,
    clients: Vec<ClientRate>,
    hosts: Vec<HostRate>,
    errors: Vec<ErrorRate>,
    herds: Vec<HerdRate>,
    /// Sentences that say what the tables leave out.
    caveats: Vec<String>,
    sort: Sort,
    /// False if the client table would be empty only because servers do not list their clients.
    shows_clients: bool,
    problems: Vec<String>,
}

impl View {
    fn of(rates: &Rates, sort: Sort) -> View {
        let mut operations: Vec<_> = rates.operations.clone().into_iter().collect();
        operations.retain(|(_, rate)| *rate > 0.0);
        operations.sort_by(|one, two| two.1.total_cmp(&one.1));
        let mut paths: Vec<_> = rates.paths.clone().into_iter().collect();
        paths.retain(|(_, counts)| counts.requests > 0.0);
        paths.sort_by(|one, two| sort.of(&two.1).total_cmp(&sort.of(&one.1)));
        let mut clients = rates.clients.clone();
        clients.sort_by(|one, two| sort.of(&two.counts).total_cmp(&sort.of(&one.counts)));
        let shows_clients = rates.has_all_clients || !clients.is_empty();
        let problems = rates.problems.clone();
        View {
            told: rates.told,
            operations,
            paths,
            clients,
            hosts: causes::hosts(rates, sort),
            errors: rates.errors.clone(),
            herds: rates.herds.clone(),
            caveats: rates.caveats.iter().cloned().chain(rates.unlisted_sessions()).collect(),
            sort,
            shows_clients,
            problems,
        }
    }

    /// One line for all of it.
    fn summary(&self) -> String {
        let operations =
            self.operations.iter().map(|(name, rate)| format!("{name} {}", number(*rate)));
        let operations = operations.collect::<Vec<_>>().join("  ");
        match operations.is_empty() {
            true if self.told.0 == 0 => "No server reports its request rates.".to_owned(),
            true if !self.problems.is_empty() => "No operations were reported.".to_owned(),
            true => "No operations were counted.".to_owned(),
            false => format!("Requests per second: {operations}"),
        }
    }

    /// Returns the table of the first `count` paths.
    fn path_table(&self, count: usize) -> Table {
        let paths = self.paths.iter().take(count);
        let rows = paths
            .map(|(path, counts)| std::iter::once(path.clone()).chain(cells(counts)).collect());
        Table::new(&PATH_HEADER, rows).shortened("PATH").optional(self.sort.optional_columns())
    }

    /// Returns the table of the first `count` clients.
    fn client_table(&self, count: usize) -> Table {
        let rows = self.clients.iter().take(count).map(client_cells);
        Table::new(&CLIENT_HEADER, rows).optional(self.sort.optional_columns())
    }

    fn text(&self) -> String {
        let mut text = format!("{}\n", self.summary());
        for (is_shown, table) in [
            (!self.paths.is_empty(), self.path_table(usize::MAX)),
            (!self.hosts.is_empty(), self.host_table(usize::MAX)),
            (!self.errors.is_empty(), self.error_table(usize::MAX)),
            (!self.herds.is_empty(), self.herd_table(usize::MAX)),
            (self.shows_clients, self.client_table(usize::MAX)),
        ] {
            if is_shown {
                text += &format!("\n{}", table.text());
            }
        }
        text + &self.missing_note()
    }

    /// Returns lines that say which figures are missing and why, or nothing if none is.
    fn missing_note(&self) -> String {
        let servers = match self.told {
            (told, all) if told < all => format!(
                "! The rates of {} of {all} servers are missing. Run `oxkeeper status` to see why.\n",
                all - told
            ),
            _ => String::new(),
        };
        self.problems
            .iter()
            .chain(&self.caveats)
            .fold(servers, |text, problem| format!("{text}! {problem}\n"))
    }
}

const PATH_HEADER: [&str; 6] = ["PATH", ">REQUESTS", ">READS", ">WRITES", ">READ", ">WRITTEN"];
const CLIENT_HEADER: [&str; 9] = [
    "CLIENT",
    "SESSION",
    ">REQUESTS",
    ">READS",
    ">WRITES",
    ">READ",
    ">WRITTEN",
    ">WAITING",
    ">WATCHES",
];

fn cells(counts: &Counts<f64>) -> [String; 5] {
    let bytes = |rate: Option<f64>| output::or_dash(rate.map(|rate| output::size(rate as u64)));
    [
        number(counts.requests),
        output::or_dash(counts.reads.map(number)),
        output::or_dash(counts.writes.map(number)),
        bytes(counts.read_bytes),
        bytes(counts.written_bytes),
    ]
}

fn client_cells(client: &ClientRate) -> Vec<String> {
    let names = [client.from.clone(), client.session.clone()];
    let ends = [client.outstanding.to_string(), output::or_dash(client.watches)];
    names.into_iter().chain(cells(&client.counts)).chain(ends).collect()
}

/// Small rates with a digit behind the point.
fn number(rate: f64) -> String {
    match rate {
        0.0 => "0".to_owned(),
        rate if rate < 10.0 => format!("{rate:.1}"),
        rate => format!("{rate:.0}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rates() -> Rates {
        let counts = |reads, writes| Counts {
            requests: reads + writes,
            reads: Some(reads),
            writes: Some(writes),
            read_bytes: Some(2048.0),
            written_bytes: Some(5.0),
        };
        let client = |session: &str, from: &str, counts| ClientRate {
            session: session.to_owned(),
            from: from.to_owned(),
            counts,
            outstanding: 1,
            watches: Some(2),
            server: "server 1".to_owned(),
            identities: None,
        };
        Rates {
            seconds: 1.0,
            told: (2, 3),
            has_all_clients: false,
            problems: Vec::new(),
            operations: [("get_data".to_owned(), 110.0), ("sync".to_owned(), 0.0)].into(),
            paths: [("/a".to_owned(), counts(100.0, 1.0)), ("/b,c".to_owned(), counts(10.0, 2.5))]
                .into(),
            clients: vec![
                client("0x1", "10.0.0.1:5", counts(100.0, 1.0)),
                client("0x2", "10.0.0.1:6", counts(10.0, 2.5)),
            ],
            hosts: vec![HostRate {
                host: "10.0.0.1".to_owned(),
                counts: counts(110.0, 3.5),
                sessions: 2,
                ..HostRate::default()
            }],
            unattributed: Some(900.0),
            ..Rates::default()
        }
    }

    #[test]
    fn what_asks_for_most_comes_first() {
        let first = |sort| View::of(&rates(), sort).paths[0].0.clone();
        assert_eq!((first(Sort::Reads), first(Sort::Writes)), ("/a".to_owned(), "/b,c".to_owned()));
    }

    #[test]
    fn a_look_is_a_table_that_says_who_is_missing() {
        assert_eq!(
            View::of(&rates(), Sort::Requests).text(),
            "\
Requests per second: get_data 110

PATH  REQUESTS  READS  WRITES  READ  WRITTEN
/a         101    100     1.0  2.0K        5
/b,c        12     10     2.5  2.0K        5

HOST      SESSIONS  CONNECTS  REQUESTS  READS  WRITES  READ  WRITTEN  WAITING  WATCHES
unknown          -         -       900      -       -     -        -        -        -
10.0.0.1         2         -       114    110     3.5  2.0K        5        0        -

CLIENT      SESSION  REQUESTS  READS  WRITES  READ  WRITTEN  WAITING  WATCHES
10.0.0.1:5  0x1           101    100     1.0  2.0K        5        1        2
10.0.0.1:6  0x2            12     10     2.5  2.0K        5        1        2
! The rates of 1 of 3 servers are missing. Run `oxkeeper status` to see why.
"
        );
    }

    #[test]
    fn a_comma_in_a_name_is_none_of_the_table() {
        let csv = View::of(&rates(), Sort::Requests).csv();
        assert!(csv.contains("\npath,\"/b,c\",,12.500,10.000,2.500,2048.000,5.000\n"), "{csv}");
        assert!(csv.contains("\nclient,0x2,10.0.0.1:6,"), "{csv}");
    }
}
