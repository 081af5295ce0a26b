//! `oxkeeper recover`: brings an ensemble back from one member after a majority has lost its data.
//!
//! This module leads the operator through the steps of [`oxkeeper_admin::recover`].

use std::io::{BufRead, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::recover::{
    self, Asker, DataCopy, History, Members, Outcome, Verdict, read_history, voting_member,
};
use oxkeeper_cli_common::{Activity, Failure, Format, OutputArgs, ServersArgs, block_on, output};
use oxkeeper_config::{Invocation, Loaded, ServerConfig};
use oxkeeper_host::units::parse_timeout;
use oxkeeper_scripts::environment::{self, OwnServer};

use self::report::Recovery;
use crate::backup::store::StoreArgs;

mod backup;
mod report;

const AFTER_HELP: &str = "\
Use this when a majority of the members has permanently lost its data. Run it on a member that \
still has its data, as the user that runs the server. That server may be running or stopped. \
Afterwards, start this server first if it is stopped, and then the other stopped members one at a \
time. If members that have data elect a leader without this server, the request is dropped. A \
member that has lost its data needs only myid in its data directory.

The command shows the data of each member, asks for confirmation, makes a safety copy in \
DATADIR/recover-copy-ZXID, and requests the recovery. All members then continue from this \
member's data, or from newer data of the same ensemble on another running member. Writes that \
were stored only on the lost members are lost. If the empty members have formed an ensemble of \
their own, its data is replaced, and set aside on those members.

If the configuration or --store names a backup, the command compares it with this member. If the \
backup is newer, it prints the commands that restore it instead; --yes still recovers from this \
member. A backup that cannot be read is reported, and does not prevent the recovery.

Also use this command on a former standalone server that refuses its new members, because they \
were started first.

Nothing is changed if this member's ensemble has a quorum, so it is safe to run the command \
twice. --connect is needed only if the configuration does not give the client addresses of the \
other members. See \"A majority has lost its data\" in the manual.

Exit codes: 0 recovered, requested, or not needed; 1 refused or not confirmed; 2 wrong arguments \
or configuration; 3 requested, but the running server has not picked up the request, or has \
dropped it.

Examples:
  sudo -u oxkeeper oxkeeper recover /etc/oxkeeper/zoo.cfg
  kubectl exec -it zk-0 -- oxkeeper recover
  oxkeeper recover --yes -o json zoo.cfg | jq -r .outcome";

/// Recover an ensemble from this member after a majority has lost its data
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct RecoverArgs {
    /// The configuration file of the member that still has its data [default: the one that
    /// zkServer.sh would use]
    #[arg(value_name = "zoo.cfg")]
    path: Option<PathBuf>,
    /// A system property that the server has on its command line
    #[arg(short = 'D', value_name = "name=value")]
    properties: Vec<String>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Make the safety copy in this existing directory instead of dataDir
    #[arg(long, value_name = "DIR")]
    copy_to: Option<PathBuf>,
    /// Make no safety copy, for example because you have a snapshot of the volume
    #[arg(long, conflicts_with = "copy_to")]
    no_copy: bool,
    /// How long to wait for a running server to serve again
    #[arg(long, default_value = "30s", value_name = "TIME", value_parser = parse_timeout)]
    wait: Duration,
    /// How long to wait for the answer of each server
    #[arg(long, default_value = "2s", value_name = "TIME", value_parser = parse_timeout)]
    timeout: Duration,
    /// How long to wait for the backup's store
    #[arg(long, default_value = "10s", value_name = "TIME", value_parser = parse_timeout)]
    backup_timeout: Duration,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    servers: ServersArgs,
    #[command(flatten)]
    backup: StoreArgs,
}

/// Runs the command.
pub fn run(args: &RecoverArgs) -> Result<ExitCode, Failure> {
    let (file, Loaded { config, outgoing, .. }) = load_config(args)?;
    let quorum = voting_member(&config)?;
    let mut access = args.servers.access()?;
    let has_no_keys = !access.is_tls() || args.servers.names_no_keys();
    if has_no_keys && (config.client.is_none() || access.is_tls()) {
        access = recover::own_keys(&outgoing)?;
    }
    let named = match args.servers.named()? {
        Some(_) => args.servers.connect()?.servers,
        None => Vec::new(),
    };
    let asker = Asker::new(&config, quorum, named, access, args.timeout);
    let members = with_progress("Querying the members", || block_on(asker.settled()))?;
    let mut recovery = Recovery::new(&members);
    let outcome = if members.own_is_in_quorum() {
        // The directory of a member that serves changes all the time, so it is not read.
        recovery.warnings.extend(recover::warnings_of_serving_member(&members));
        say(args, &recovery.findings());
        Outcome::NotNeeded
    } else {
        let history = with_progress("Reading this member's data", || {
            read_history(&config, members.is_running)
        })?;
        recovery.describe(&history);
        let requested = recover::requested(&config);
        match recover::decide(&members, &history, requested.is_some()) {
            Verdict::NotNeeded => {
                say(args, &recovery.findings());
                Outcome::NotNeeded
            }
            Verdict::Refused(failure) => {
                say(args, &recovery.findings());
                return Err(failure.into());
            }
            Verdict::Recover { warnings } => {
                recovery.warnings = warnings;
                if let Some(store) = backup::store_args(&args.backup, &file, &config) {
                    let newest = recover::newest_zxid(&members, &history);
                    let comparison = with_progress("Reading the backup", || {
                        backup::compare(&store, args.backup_timeout, &config, &history, newest)
                    });
                    recovery.warnings.extend(comparison.warnings());
                    recovery.backup = Some(comparison);
                }
                say(args, &recovery.findings());
                if requested.is_some() {
                    say(args, "A recovery was already requested, and has not finished yet.\n");
                } else {
                    let is_behind = recovery.backup.as_ref().is_some_and(|backup| backup.newer);
                    recovery.copy = prepare(args, &config, &history, is_behind)?;
                }
                let above = recovery.backup.as_ref().map_or(0, |backup| backup.highest_epoch);
                // An earlier run may have been unable to read the backup.
                if requested < Some(above) {
                    recover::request(&config, above)?;
                }
                await_outcome(args, &asker, &members, &mut recovery)?
            }
        }
    };
    match args.output.format() {
        Format::Text => output::print(&recovery.conclusion(outcome)),
        Format::Json => output::print(&recovery.json(outcome)),
    };
    let has_failed = matches!(outcome, Outcome::NotTakenUp | Outcome::Dropped);
    Ok(if has_failed { 3.into() } else { ExitCode::SUCCESS })
}

/// Returns the absolute path of the configuration file, and the configuration.
fn load_config(args: &RecoverArgs) -> Result<(PathBuf, Loaded), Failure> {
    let (path, mut words) = match &args.path {
        Some(path) => (path.clone(), Vec::new()),
        None => match environment::own_server(true) {
            OwnServer { failure: Some(text), .. } => {
                return Err(
                    Failure::usage(text).hint("Correct that, or name the member's zoo.cfg.")
                );
            }
            server => (server.config, server.properties),
        },
    };
    if let (None, Some(note)) = (&args.path, environment::other_config(&path, "recover")) {
        output::print_to_stderr(&format!("note: {note}\n"));
    }
    let path = std::path::absolute(&path).unwrap_or(path);
    words.extend(args.properties.iter().map(|property| format!("-D{property}")));
    words.push(path.display().to_string());
    let loaded = Invocation::parse(words).and_then(|invocation| Loaded::read(&invocation));
    loaded.map(|loaded| (path, loaded)).map_err(|error| {
        Failure::usage(error.to_string())
            .hint("Name the zoo.cfg of the member that still has its data.")
    })
}

/// Asks for confirmation, and makes the safety copy. Returns where the copy is.
fn prepare(
    args: &RecoverArgs,
    config: &ServerConfig,
    history: &History,
    backup_is_newer: bool,
) -> Result<Option<String>, Failure> {
    let parent: &Path = args.copy_to.as_deref().unwrap_or(&config.data.data_dir);
    let copy = with_progress("Checking for an earlier safety copy", || {
        (!args.no_copy).then(|| DataCopy::plan(config, history, parent)).transpose()
    })?;
    let zxid = history.last_zxid;
    say(
        args,
        &format!(
            "The ensemble will continue from this member's data (zxid {zxid}), or from newer data \
             of the same ensemble on a running member.\nWrites that were stored only on the lost \
             members will be lost.\n"
        ),
    );
    if !args.yes && !is_confirmed(backup_is_newer) {
        return Err(Failure::new("the recovery was not confirmed, and nothing was changed")
            .hint("Answer yes, or use --yes in a script."));
    }
    let copy = with_progress("Making the safety copy", || {
        copy.map(|copy| copy.make(config, history)).transpose()
    })?;
    let copy = copy.map(|path| path.display().to_string());
    if let Some(path) = &copy {
        say(args, &format!("A copy of this member's data is in {path}.\n"));
    }
    Ok(copy)
}

/// Reads the answer from standard input, terminal or not. The end of input means no.
fn is_confirmed(backup_is_newer: bool) -> bool {
    /// Longer lines are no answer, and endless input must not be read to its end.
    const MAX_ANSWER: u64 = 64;
    let although = if backup_is_newer { ", although the backup is newer" } else { "" };
    let _ = write!(std::io::stderr(), "Recover the ensemble from this member{although}? [y/N] ");
    let mut answer = String::new();
    let read = std::io::stdin().lock().take(MAX_ANSWER).read_line(&mut answer);
    if !std::io::IsTerminal::is_terminal(&std::io::stdin()) || !answer.ends_with('\n') {
        // Nothing has echoed a newline.
        let _ = writeln!(std::io::stderr());
    }
    read.is_ok() && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

/// Waits for a running server to carry the request out, and notes how the members are then.
fn await_outcome(
    args: &RecoverArgs,
    asker: &Asker,
    before: &Members,
    recovery: &mut Recovery,
) -> Result<Outcome, Failure> {
    if !before.is_running {
        return Ok(Outcome::Requested);
    }
    say(args, &format!("Waiting up to {:?} for the running server.\n", args.wait));
    let (outcome, after) =
        with_progress("Waiting for the ensemble to serve", || block_on(asker.wait(args.wait)))?;
    recovery.note_missing(&after);
    Ok(outcome)
}

fn with_progress<T>(message: &str, work: impl FnOnce() -> T) -> T {
    let _activity = Activity::start(message);
    work()
}

/// Prints a finding or a step. With `-o json` it goes to standard error, to keep the output JSON.
fn say(args: &RecoverArgs, text: &str) {
    match args.output.format() {
        Format::Text => _ = output::print(text),
        Format::Json => output::print_to_stderr(text),
    }
}
