//! `oxkeeper recover`: brings an ensemble back from one member after a majority has lost its data.
//!
//! The command only writes a request into the data directory. The server carries the recovery out
//! (`docs/spec/quorum-protocol.md`). Everything else here protects the operator from a mistake.
//!
//! | module | what it does |
//! |---|---|
//! | `history` | reads and checks this member's data directories |
//! | `members` | asks this member's server and the other members |
//! | `verdict` | decides whether a recovery is needed, and what it will cost |
//! | `copy` | keeps a copy of this member's data |
//! | `output` | the result as text and as JSON |

use std::io::{BufRead, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use oxkeeper_proto::ensemble::Role;
use oxkeeper_server::config::{Invocation, QuorumConfig, ServerConfig};
use oxkeeper_storage::identity;

use self::copy::DataCopy;
use self::history::History;
use self::members::{Asker, Members};
use self::output::{Outcome, Recovery};
use self::verdict::Verdict;
use super::{block_on, show};
use crate::data::Format;
use crate::failure::Failure;
use crate::servers::ServersArgs;
use crate::{pod, time};

mod copy;
mod history;
mod members;
mod output;
mod verdict;

const AFTER_HELP: &str = "\
Use this when a majority of the members has lost its data for good. Run it on a member that still
has its data, as the user that runs the server. That server may be running or stopped, and the other
members may be started, with empty data directories, before or afterwards.

It shows what this member and the others have, asks for confirmation, copies this member's data to
<dataDir>/recover-copy-<zxid>, and requests the recovery. All members then continue from this
member's data. Writes that only the lost members had are gone. If the empty members have already
formed an ensemble of their own, they set its data aside.

Nothing is changed if this member's ensemble has a quorum, so it is safe to run it twice. Without
zoo.cfg, the configuration is the one that zkServer.sh would find. --connect is needed only if the
configuration does not say where the other members take clients.

Exit codes: 0 recovered, requested, or not needed; 1 refused or not confirmed; 2 wrong arguments or
configuration; 3 requested, but the running server has not taken the request up.

Examples:
  oxkeeper recover /etc/zookeeper/zoo.cfg
  kubectl exec -it zk-0 -- oxkeeper recover
  oxkeeper recover --yes -o json zoo.cfg | jq -r .outcome";

/// Bring an ensemble back from this member's data after a majority has lost its data
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct RecoverArgs {
    /// The configuration of the member that still has its data
    #[arg(value_name = "zoo.cfg")]
    path: Option<PathBuf>,
    /// A process property of the server, as on its command line
    #[arg(short = 'D', value_name = "name=value")]
    properties: Vec<String>,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Make the copy below this existing directory instead of dataDir
    #[arg(long, value_name = "DIR")]
    copy_to: Option<PathBuf>,
    /// Keep no copy, for example because you have taken a snapshot of the volume
    #[arg(long, conflicts_with = "copy_to")]
    no_copy: bool,
    /// How long to wait for a running server to serve again
    #[arg(long, default_value = "30s", value_name = "TIME", value_parser = time::parse)]
    wait: Duration,
    /// How long a server may take to answer a question
    #[arg(long, default_value = "2s", value_name = "TIME", value_parser = time::parse)]
    timeout: Duration,
    /// Text or JSON
    #[arg(long, short, value_name = "FORMAT", default_value = "text")]
    output: Format,
    #[command(flatten)]
    servers: ServersArgs,
}

/// Runs the command.
pub fn run(args: &RecoverArgs) -> Result<ExitCode, Failure> {
    let config = load_config(args)?;
    let quorum = voting_member(&config)?;
    let asker = Asker::new(&config, quorum, &args.servers, args.timeout)?;
    let members = block_on(asker.settled())?;
    let mut recovery = Recovery::new(&members);
    let outcome = if members.own_is_in_quorum() {
        // The directory of a member that serves changes all the time, so it is not read.
        recovery.warnings.extend(verdict::warnings_of_serving_member(&members));
        say(args, &recovery.findings());
        Outcome::NotNeeded
    } else {
        let history = History::read(&config, members.is_running)?;
        recovery.describe(&history);
        let is_requested = identity::is_recovery_requested(&config.data.snapshot_dir());
        match verdict::decide(&members, &history, is_requested) {
            Verdict::NotNeeded => {
                say(args, &recovery.findings());
                Outcome::NotNeeded
            }
            Verdict::Refused(failure) => {
                say(args, &recovery.findings());
                return Err(failure);
            }
            Verdict::Recover { warnings } => {
                recovery.warnings = warnings;
                say(args, &recovery.findings());
                if is_requested {
                    say(args, "A recovery has been requested already.\n");
                } else {
                    recovery.copy = request(args, &config, &history)?;
                }
                await_outcome(args, &asker, &members, &mut recovery)?
            }
        }
    };
    match args.output {
        Format::Text => show::print(&recovery.conclusion(outcome)),
        Format::Json => show::print(&recovery.json(outcome)),
    };
    Ok(if outcome == Outcome::NotTakenUp { 3.into() } else { ExitCode::SUCCESS })
}

fn load_config(args: &RecoverArgs) -> Result<ServerConfig, Failure> {
    let (path, mut words) = match &args.path {
        Some(path) => (path.clone(), Vec::new()),
        None => pod::own_server().map_err(Failure::usage)?,
    };
    let path = std::path::absolute(&path).unwrap_or(path);
    words.extend(args.properties.iter().map(|property| format!("-D{property}")));
    words.push(path.display().to_string());
    let loaded = Invocation::parse(words).and_then(|invocation| ServerConfig::load(&invocation));
    loaded.map(|(config, _)| config).map_err(|error| {
        Failure::usage(error.to_string())
            .hint("Name the zoo.cfg of the member that still has its data.")
    })
}

/// The member's ensemble settings. Only a participant can lead a recovery.
fn voting_member(config: &ServerConfig) -> Result<&QuorumConfig, Failure> {
    let Some(quorum) = &config.quorum else {
        return Err(Failure::new("this is the configuration of a standalone server")
            .hint("A standalone server has no majority to lose. Start it, or restore a backup."));
    };
    let is_observer = quorum.role == Role::Observer;
    if is_observer || quorum.members.committed().weight(quorum.me) == 0 {
        let kind = if is_observer { "an observer" } else { "a participant of weight 0" };
        let what = format!("server {} is {kind}, which cannot lead a recovery", quorum.me);
        return Err(Failure::new(what).hint(
            "If no participant has data left: stop this server and an empty participant, copy the \
             version-2\ndirectories to the participant, and run `oxkeeper recover` there.",
        ));
    }
    Ok(quorum)
}

/// Asks for confirmation, keeps the copy, and writes the request. Returns where the copy is.
fn request(
    args: &RecoverArgs,
    config: &ServerConfig,
    history: &History,
) -> Result<Option<String>, Failure> {
    let parent: &Path = args.copy_to.as_deref().unwrap_or(&config.data.data_dir);
    let copy = (!args.no_copy).then(|| DataCopy::plan(config, history, parent)).transpose()?;
    let zxid = history.last_zxid;
    say(
        args,
        &format!(
            "The ensemble will continue from this member's data (zxid {zxid}). Writes that only \
             the lost members had are gone.\n"
        ),
    );
    if !args.yes && !is_confirmed() {
        return Err(Failure::new("the recovery was not confirmed, and nothing was changed")
            .hint("Answer yes, or use --yes in a script."));
    }
    let copy = copy.map(|copy| copy.make(config, history)).transpose()?;
    let copy = copy.map(|path| path.display().to_string());
    if let Some(path) = &copy {
        say(args, &format!("A copy of this member's data is in {path}.\n"));
    }
    let directory = config.data.snapshot_dir();
    identity::request_recovery(&directory).map_err(|error| {
        Failure::new(format!("cannot request the recovery: {error}"))
            .hint("Run this command as the user that runs the server.")
    })?;
    if let Ok(owner) = directory.metadata() {
        // If root runs this command, the server must be able to read the request whatever the
        // umask is. Other users cannot give a file away, and need not.
        let request = directory.join(identity::RECOVERY_REQUEST);
        let _ = std::os::unix::fs::lchown(request, Some(owner.uid()), Some(owner.gid()));
    }
    Ok(copy)
}

/// Reads the answer from standard input, terminal or not. The end of input means no.
fn is_confirmed() -> bool {
    /// Longer lines are no answer, and endless input must not be read to its end.
    const MAX_ANSWER: u64 = 64;
    let _ = write!(std::io::stderr(), "Recover the ensemble from this member? [y/N] ");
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
    let (outcome, after) = block_on(asker.wait(args.wait))?;
    recovery.note_missing(&after);
    Ok(outcome)
}

/// Prints progress. With `-o json` it goes to standard error, which keeps the output parseable.
fn say(args: &RecoverArgs, text: &str) {
    match args.output {
        Format::Text => _ = show::print(text),
        Format::Json => _ = write!(std::io::stderr(), "{text}"),
    }
}
