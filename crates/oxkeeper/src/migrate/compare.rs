//! `oxkeeper migrate compare`: lists the znodes in which two ensembles or data directories differ.

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use oxkeeper_cli_common::output;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, ServersArgs, block_on, errln, outln};
use oxkeeper_client::{Client, Settings};
use oxkeeper_data_files::directory;
use oxkeeper_data_files::files;
use oxkeeper_data_files::point_in_time::Files;
use oxkeeper_host::units::plain_count;
use oxkeeper_live_tree::compare::{self, Compared, Depth, Difference, Hasher, Side};
use oxkeeper_live_tree::link::Remote;
use serde_json::json;

const AFTER_HELP: &str = "\
A and B are each a connect string, the name of a context, or a data directory. For a server with \
a separate log directory, write DATADIR:DATALOGDIR. The command compares data, ACLs, and whether \
a znode is ephemeral. It changes nothing, and clients may keep writing. ClickHouse Keeper's own \
/keeper is not compared, and its empty ACL counts as the open ACL.

A line that starts with - is a znode that only A has, + one that only B has, and ~ one that \
differs. The credentials and TLS flags apply to both sides.

Exit codes: 0 no differences; 1 differences, or a znode or a side could not be read; \
2 wrong arguments.

Examples:
  oxkeeper migrate compare old:2181 new:2181
  oxkeeper migrate compare --exact /var/lib/zookeeper /backup/zookeeper";

/// Compare the znodes of two ensembles or data directories
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct CompareArgs {
    /// The first ensemble or data directory
    a: String,
    /// The second ensemble or data directory
    b: String,
    /// Also compare versions, zxids and timestamps, which match only within one ensemble. ACLs are
    /// then compared only by their version
    #[arg(long)]
    exact: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    servers: ServersArgs,
}

/// Runs the command.
pub fn run(args: &CompareArgs) -> Result<ExitCode, Failure> {
    let depth = if args.exact { Depth::Exact } else { Depth::Content };
    let compared = block_on(async {
        let (a, b) = (open(&args.a, &args.servers).await?, open(&args.b, &args.servers).await?);
        let _activity = Activity::start("Comparing the znodes");
        let compared = compare::compare(&[a.clone(), b.clone()], &Hasher::new(depth)).await;
        close(a).await;
        close(b).await;
        compared.map_err(|error| {
            Failure::new(format!("the comparison was interrupted: {error}"))
                .hint("Check that both sides are serving, and run it again.")
        })
    })??;
    match args.output.is_json() {
        true => print_json(&compared),
        false => print_text(&compared, &args.a),
    }
    let is_whole = compared.hidden == 0 && compared.busy.is_empty();
    Ok(u8::from(!(is_whole && compared.differences.is_empty())).into())
}

/// The kind of a difference: its sign in text, and its name in JSON as `snapshot compare` has it.
fn change(difference: &Difference) -> (char, &'static str) {
    match difference.there[..] {
        [true, true] => ('~', "differs"),
        [true, false] => ('-', "only_left"),
        _ => ('+', "only_right"),
    }
}

fn print_json(compared: &Compared) {
    let object = |found: &Difference| json!({"path": found.path, "change": change(found).1});
    output::print(&output::json(&json!({
        "znodes": compared.znodes,
        "differences": compared.differences.iter().map(object).collect::<Vec<_>>(),
        "changing": compared.busy,
        "unreadable": compared.hidden,
    })));
}

fn print_text(compared: &Compared, a: &str) {
    for found in &compared.differences {
        if !output::print(&format!("{} {}\n", change(found).0, found.path.escape_debug())) {
            return;
        }
    }
    outln!(
        "{} in {a}, {} differ",
        plain_count(compared.znodes, "znode"),
        compared.differences.len()
    );
    if !compared.busy.is_empty() {
        outln!("{} changed too fast to be compared.", plain_count(compared.busy.len(), "znode"));
    }
    if compared.hidden > 0 {
        outln!(
            "The data and children of {} were not compared, because ACLs forbid reading them. Use \
             --auth.",
            plain_count(compared.hidden, "znode")
        );
    }
}

/// Opens a directory, a context or a connect string.
async fn open(word: &str, servers: &ServersArgs) -> Result<Side, Failure> {
    let (data, log) = word.split_once(':').unwrap_or((word, word));
    // `zk1:2181` names a server, even if there is a directory `zk1`.
    let has_port = log.starts_with(|c: char| c.is_ascii_digit()) && !Path::new(log).is_dir();
    if Path::new(data).is_dir() && !has_port {
        if data == word && Files::find(Path::new(data), None).is_ok_and(|it| it.lacks_logs()) {
            return Err(Failure::usage(format!("{data} has no transaction logs")).hint(
                "Write DATADIR:DATALOGDIR. To compare only the snapshot, write DATADIR:DATADIR.",
            ));
        }
        return load(files::configured_dir(Path::new(data)), files::configured_dir(Path::new(log)));
    }
    if word.starts_with(['/', '.']) {
        return Err(Failure::usage(format!("{word}: there is no such directory")));
    }
    connect(word, servers).await.map(Side::Live)
}

/// Opens a session with the servers of a context or a connect string.
pub async fn connect(word: &str, servers: &ServersArgs) -> Result<Remote, Failure> {
    let _activity = Activity::start(format!("Connecting to {word}"));
    let args = servers.meaning(word);
    let settings = Settings {
        connect: args.connect()?,
        session_timeout: std::time::Duration::from_secs(30),
        read_only: false,
        access: args.access()?,
        resume: None,
    };
    let chroot = settings.connect.chroot.clone();
    let connected = Client::connect(settings).await.map(|client| Remote { client, chroot });
    connected.map_err(|error| Failure::new(format!("cannot connect to {word}: {error}")))
}

async fn close(side: Side) {
    if let Side::Live(remote) = side {
        remote.client.close().await;
    }
}

fn load(data: &Path, log: &Path) -> Result<Side, Failure> {
    let activity = Activity::start(format!("Loading {}", data.display()));
    let written = files::last_write(log);
    let loaded = directory::load(data, log);
    drop(activity);
    let is_live = files::last_write(log) != written;
    if is_live {
        errln!(
            "warning: a running server wrote to {} while it was read, so the result may be out of \
             date or incomplete. Stop the server, or compare with its address instead.",
            log.display()
        );
    }
    let loaded = loaded.map_err(|error| {
        Failure::new(format!("cannot load the data directory {}: {error}", data.display()))
    })?;
    // To the loader, records that are appended meanwhile look like a damaged end of the log.
    for warning in loaded.warnings.iter().filter(|_| !is_live) {
        errln!("warning: {}: {warning}", data.display());
    }
    Ok(Side::Offline(Arc::new(loaded.state)))
}
