//! `backup now`: takes one exact snapshot of a live ensemble.
//!
//! The snapshot is first written to a temporary directory and checked there.
//!
//! | module | job |
//! |---|---|
//! | `download` | gets it from the AdminServer of a member |
//! | `local` | builds it from the data directory of a member |
//! | `file` | gives it the name that `--file` asks for |

mod download;
mod file;
mod local;

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use oxkeeper_admin::ensemble::Server;
use oxkeeper_api::report::HexZxid;
use oxkeeper_backup::manifest::{Ensemble, Recorded};
use oxkeeper_backup::upload::{SingleSnapshot, add_snapshot_to};
use oxkeeper_cli_common::variables::super_auth;
use oxkeeper_cli_common::{Activity, Failure, OutputArgs, Verdict, out, outln, output, signals};
use oxkeeper_data_files::progress;
use oxkeeper_data_files::scratch::Scratch;
use oxkeeper_host::units::{grouped, size};
use oxkeeper_proto::Zxid;
use serde::Serialize;

use crate::ask::AskArgs;
use crate::backup::common::{Timestamp, fields};
use crate::backup::store::{Backup, StoreArgs};
use crate::backup::{Outcome, timeline};

/// How long an upload waits for the continuous backup to reach the snapshot's zxid.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(30);

const AFTER_HELP: &str = "\
The snapshot is the exact state at one zxid, with all znodes, ACLs and sessions. It goes to --file, \
or else into the backup that --store or --config names. There it joins the timeline that holds this \
state, or else a timeline of single snapshots. An upload needs room for the snapshot in TMPDIR. \
An encrypted backup needs its public keys, from --config or --age-recipients.

On the host of a member, give --data-dir, or --config without selecting servers. The command then \
asks that member for its last committed zxid, and reads its files up to it. This needs no \
AdminServer and no credentials, but as much memory as the server. It also works for Apache \
ZooKeeper.

Otherwise the command downloads the snapshot from the AdminServer of a serving member. This needs \
--auth for the super user. On Apache ZooKeeper, or with admin.snapshot.enabled=true, all \
permissions on / are enough. In a pod, the default is the \
super user with ZK_SUPER_PASSWORD. Apache ZooKeeper 3.9 gives an exact snapshot in this way only \
while no client writes, and the command refuses any other.

Examples:
  oxkeeper backup now --config zoo.cfg
  oxkeeper backup now --config zoo.cfg --file before-upgrade.snap
  oxkeeper backup now --connect zk1:2181 --auth-file super.auth --store s3://backups/zk";

/// Take one exact snapshot of a running ensemble, to a file or into the backup
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct NowArgs {
    /// Write the snapshot to this file, or to snapshot.ZXID in this directory
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Replace the file if it exists
    #[arg(long, requires = "file")]
    force: bool,
    /// Read the dataDir of the member that --connect names, instead of using an AdminServer
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The dataLogDir of that member, if it has one
    #[arg(long, value_name = "DIR", requires = "data_dir")]
    log_dir: Option<PathBuf>,
    #[command(flatten)]
    ask: AskArgs,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// An exact, uncompressed snapshot in the temporary directory.
#[derive(Debug)]
struct Taken {
    path: PathBuf,
    /// The AdminServer or the directory that it came from.
    source: String,
    zxid: Zxid,
    /// The state was current at this time.
    time: Timestamp,
    digest: u64,
    digest_compared: bool,
    znodes: u64,
    ensemble: Option<Ensemble>,
}

#[derive(Serialize)]
struct Report {
    source: String,
    zxid: HexZxid,
    time: Timestamp,
    znodes: u64,
    digest: String,
    digest_compared: bool,
    ensemble_id: Option<String>,
    bytes: u64,
    file: Option<String>,
    store: Option<String>,
    timeline: Option<u32>,
    stored_bytes: Option<u64>,
}

enum Destination {
    File(file::Destination),
    Store(Box<Backup>),
}

/// Runs `oxkeeper backup now`.
pub fn run(args: &NowArgs) -> Outcome {
    let destination = destination(args)?;
    let member = local::Member::named_by(args)?;
    let token = RandomState::new().hash_one(std::process::id());
    let parent = match &destination {
        Destination::File(file) => file.directory(),
        Destination::Store(_) => std::env::temp_dir(),
    };
    signals::remove_scratch_first();
    let scratch = Scratch::create(parent.join(format!(".oxkeeper-snapshot-{token:016x}")));
    let scratch = scratch.map_err(|error| write_failure(&parent, &error))?;
    let taken = match member {
        Some(member) => member.take(&scratch)?,
        None => download::take(args.ask.or_auth(super_auth).inspector()?, &scratch)?,
    };
    let mut report = Report {
        source: taken.source.clone(),
        zxid: HexZxid(taken.zxid),
        time: taken.time,
        znodes: taken.znodes,
        digest: format!("{:#x}", taken.digest),
        digest_compared: taken.digest_compared,
        ensemble_id: taken.ensemble.as_ref().map(|ensemble| ensemble.id.clone()),
        bytes: taken.path.metadata().map_err(|error| write_failure(&parent, &error))?.len(),
        file: None,
        store: None,
        timeline: None,
        stored_bytes: None,
    };
    match destination {
        Destination::File(file) => {
            let path = scratch.uninterrupted(|| file.publish(&taken.path, taken.zxid))?;
            report.file = Some(path.display().to_string());
        }
        Destination::Store(backup) => {
            // With these flags, --config may describe the store but another server.
            let own = match args.data_dir.is_some() || args.ask.names_servers()? {
                true => None,
                false => timeline::of_server(&backup, &backup.catalog()?).map(|it| it.timeline),
            };
            upload(&backup, own, taken, token, &mut report)?;
        }
    }
    match args.output.is_json() {
        true => out!("{}", output::json(&report)),
        false => print(&report),
    }
    Ok(Verdict::Fine)
}

/// Checks the destination before a server is asked for anything.
fn destination(args: &NowArgs) -> Result<Destination, Failure> {
    if args.store.timeline.is_some() {
        return Err(Failure::usage("--timeline cannot be used with `backup now`")
            .hint("A snapshot joins the timeline that holds its history."));
    }
    let StoreArgs { store, config, .. } = &args.store;
    match &args.file {
        // The variable is only a default, which --file overrides.
        Some(_) if store.is_some() && *store != std::env::var("OXKEEPER_BACKUP_URL").ok() => {
            Err(Failure::usage("--file and --store cannot be used together")
                .hint("Both say where the snapshot goes. Remove one of them."))
        }
        Some(path) => file::Destination::new(path, args.force).map(Destination::File),
        None if store.is_none() && config.is_none() => {
            Err(Failure::usage("the snapshot has no destination")
                .hint("Name a file with --file, or a backup with --store or --config."))
        }
        None => args.store.open_or_create().map(Box::new).map(Destination::Store),
    }
}

fn upload(
    backup: &Backup,
    own: Option<u32>,
    taken: Taken,
    token: u64,
    report: &mut Report,
) -> Result<(), Failure> {
    let Taken { zxid, digest, znodes, ensemble, time, path, .. } = taken;
    let recorded = Recorded { zxid, digest: Some(digest), znodes: Some(znodes) };
    let single = SingleSnapshot { recorded, ensemble, taken_ms: time.0, token };
    let activity = Activity::start(format!("Uploading the snapshot to {}", backup.name));
    let file = File::open(&path).map_err(|error| write_failure(&path, &error))?;
    let counter = progress::counter(&activity, Path::new("the snapshot to upload"), report.bytes);
    let began = Instant::now();
    let mut wait = || {
        activity.set_message(format!("Waiting for the continuous backup to reach zxid {zxid}"));
        std::thread::sleep(Duration::from_millis(250));
        began.elapsed() < CATCH_UP_LIMIT
    };
    let added =
        add_snapshot_to(&*backup.store, own, &single, &mut Counted(file, counter), &mut wait);
    let added = added.map_err(|error| backup.failure(error))?;
    report.store = Some(backup.name.clone());
    report.timeline = Some(added.timeline);
    report.stored_bytes = Some(added.snapshot.stored_bytes);
    Ok(())
}

/// A file that reports the length of each read.
struct Counted<F>(File, F);

impl<F: Fn(u64)> Read for Counted<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|read| (self.1)(*read as u64))
    }
}

fn print(report: &Report) {
    match (&report.file, &report.store, report.timeline) {
        (_, Some(store), Some(number)) => {
            outln!("Added a snapshot to timeline {number} of {store}.")
        }
        (file, ..) => outln!("Wrote a snapshot to {}.", file.as_deref().unwrap_or_default()),
    }
    let stored = report.stored_bytes.map(|bytes| format!(", {} in the store", size(bytes)));
    let check = match report.digest_compared {
        true => "equal to the server's",
        false => "not compared, because the server recorded none",
    };
    let lines = [
        ("Source", report.source.clone()),
        ("Point", format!("zxid {}, current at {}", report.zxid.0, report.time)),
        ("Znodes", grouped(report.znodes)),
        ("Digest", format!("{}, {check}", report.digest)),
        ("Size", format!("{}{}", size(report.bytes), stored.unwrap_or_default())),
    ];
    out!("{}", fields(&lines));
}

/// Describes a server that does not serve, for an error.
fn not_serving(server: &Server) -> String {
    match &server.unreachable {
        Some(reason) => format!("{}: {reason}", server.name()),
        None => format!("{} has no quorum, or is still starting", server.name()),
    }
}

fn write_failure(place: &Path, error: &dyn std::fmt::Display) -> Failure {
    Failure::new(format!("cannot write the snapshot to {}: {error}", place.display())).hint(
        "Check the free space and the permissions. An upload keeps the snapshot in the directory \
         that TMPDIR names.",
    )
}
