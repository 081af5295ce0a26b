//! `oxkeeper backup run`: the continuous backup of a server that does not upload by itself.
//!
//! | module | job |
//! |---|---|
//! | `source` | asks the server with `srvr` how far its history is committed |
//! | `pairing` | checks that the directory belongs to that server |
//! | `metrics` | serves the backup's metrics over HTTP |

mod metrics;
mod pairing;
mod source;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use oxkeeper_backup::policy::{BACKUP_RUN, Voters};
use oxkeeper_backup_store::Service;
use oxkeeper_cli_common::{AccessArgs, Failure, OutputArgs, Verdict};
use oxkeeper_config::{
    BackupConfig, BackupSettings, DataConfig, LogFormat, parse_backup_interval, parse_duration,
    parse_snapshot_interval,
};
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_server::Sidecar;
use oxkeeper_storage::ReadOnlyDisk;

use self::source::LiveServer;
use crate::backup::Outcome;
use crate::backup::store::StoreArgs;

const AFTER_HELP: &str = "\
Runs on the host of a live Apache ZooKeeper 3.6 to 3.10 or Oxkeeper server, and uploads its \
committed transactions and its snapshots until it is stopped. It only reads the data directory, \
takes no lock, and asks the server with srvr what is committed. An Oxkeeper server does the same \
by itself if its zoo.cfg sets oxkeeper.backup.url.

Run it next to every member with the same store. One of them uploads, and another takes over \
when that one stops. It cannot make the server write a snapshot or keep its logs, so snapshots \
are uploaded at most as often as the server writes them, and a purge during a long outage of the \
store can leave a gap.

The log goes to standard output; with -o json each line is a JSON object. On SIGTERM or SIGINT \
the command uploads once more and exits with 0.

Examples:
  oxkeeper backup run --config /etc/zookeeper/conf/zoo.cfg --store /mnt/backup/zk
  oxkeeper backup run --data-dir /var/lib/zookeeper --connect localhost:2181 --store /mnt/backup/zk";

/// Back up a running server continuously from its data directory
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct RunArgs {
    /// The client address of the server that owns the directory [default: from --config]
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    connect: Option<HostPort>,
    /// The server's dataDir [default: from --config]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The server's dataLogDir [default: from --config, or else the data directory]
    #[arg(long, value_name = "DIR")]
    log_dir: Option<PathBuf>,
    /// Serve Prometheus metrics at /metrics on this address
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    metrics: Option<HostPort>,
    /// The time between two uploads of transactions [default: from --config, or else 5s]
    #[arg(long, value_name = "DURATION", value_parser = parse_backup_interval)]
    interval: Option<Duration>,
    /// The least time between two uploads of a snapshot [default: from --config, or else 6h]
    #[arg(long, value_name = "DURATION", value_parser = parse_snapshot_interval)]
    snapshot_interval: Option<Duration>,
    /// How far back a restore must be possible; 0 keeps everything [default: from --config, or
    /// else 7d]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    retention: Option<Duration>,
    /// The time between two verifications; 0 turns them off [default: from --config, or else 6h]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    verify_interval: Option<Duration>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    access: AccessArgs,
}

fn parse_address(text: &str) -> Result<HostPort, String> {
    let address = oxkeeper_names::parse_host_port(text).filter(|_| !text.contains(','));
    address.ok_or_else(|| "expected one address such as localhost:2181".to_owned())
}

/// Runs `oxkeeper backup run` until a signal ends it.
pub fn run(args: &RunArgs) -> Outcome {
    if args.store.timeline.is_some() {
        return Err(Failure::usage("--timeline cannot be used with backup run").hint(
            "Leave it out. The uploader finds the timeline that holds the server's history.",
        ));
    }
    let file = args.store.settings()?;
    let config = args.backup_config(file.as_ref())?;
    let data = args.directories(file.as_ref())?;
    let address = args.address(file.as_ref())?;
    config.store.check_outside(&data).map_err(Failure::usage)?;
    let disk = ReadOnlyDisk::open(&data.data_dir, &data.log_dir).map_err(|error| {
        Failure::new(error.to_string()).hint(
            "Name the dataDir and dataLogDir of a server that has been started, and \
             run this command as a user that may read them.",
        )
    })?;
    let mut server = LiveServer::new(disk, address.clone(), args.access.access_to(&address)?);
    let member = file.and_then(|file| file.my_id.zip(file.ensemble));
    let voters = member.map(|(me, ensemble)| Voters { me, all: ensemble.voters().collect() });
    server.voters = voters.filter(|voters| !voters.all.is_empty());
    let listeners = args.metrics.as_ref().map(metrics::bind).transpose()?;

    let format = if args.output.is_json() { LogFormat::Json } else { LogFormat::Pattern };
    let internal = |error| Failure::new(format!("cannot start the backup: {error}"));
    let process = Sidecar::take_over(format).map_err(internal)?;
    server.check_pairing()?;
    let started = format!(
        "Backing up {} of the server at {address} to {} every {:?}",
        data.data_dir.display(),
        config.store.url,
        config.interval
    );
    let service =
        Service::start(config, format!("{BACKUP_RUN} for {address}"), server).map_err(internal)?;
    if let Some(listener) = listeners {
        metrics::serve(listener, service.monitor()).map_err(internal)?;
    }
    let monitor = service.monitor();
    process.wait(|| tracing::info!("{started}"), move || metrics::text(&monitor));
    service.finish();
    match service.monitor().status().zxid {
        Some(zxid) => tracing::info!("Stopped. The backup reaches zxid {zxid}"),
        None => tracing::info!("Stopped before any upload was known"),
    }
    // Joining the threads could wait for a file system or a server that hangs.
    std::mem::forget(service);
    Ok(Verdict::Fine)
}

impl RunArgs {
    fn backup_config(&self, file: Option<&BackupSettings>) -> Result<BackupConfig, Failure> {
        let store = self.store.store_config(file)?;
        let config =
            file.map_or_else(|| BackupConfig::new(store.clone()), |file| file.backup.clone());
        Ok(BackupConfig {
            store,
            interval: self.interval.unwrap_or(config.interval),
            snapshot_interval: self.snapshot_interval.unwrap_or(config.snapshot_interval),
            retention: self.retention.unwrap_or(config.retention),
            verify_interval: self.verify_interval.unwrap_or(config.verify_interval),
            ..config
        })
    }

    fn directories(&self, file: Option<&BackupSettings>) -> Result<DataConfig, Failure> {
        let of_file = file.and_then(|file| file.data.as_ref());
        let data_dir = self.data_dir.as_ref().or(of_file.map(|data| &data.data_dir));
        let data_dir = data_dir.cloned().ok_or_else(|| {
            Failure::usage("the server's data directory is not known")
                .hint("Name it with --data-dir, or name a zoo.cfg that sets dataDir with --config.")
        })?;
        let separate =
            of_file.filter(|data| data.log_dir != data.data_dir).map(|data| &data.log_dir);
        let log_dir = self.log_dir.as_ref().or(separate).unwrap_or(&data_dir).clone();
        Ok(DataConfig { data_dir, log_dir, create: false, create_database: false })
    }

    fn address(&self, file: Option<&BackupSettings>) -> Result<HostPort, Failure> {
        let address = self.connect.clone().or_else(|| file?.client.clone());
        let mut address = address.ok_or_else(|| {
            Failure::usage("the server's client address is not known")
                .hint("Name it with --connect HOST:PORT.")
        })?;
        if oxkeeper_names::is_wildcard(&address.host) {
            "localhost".clone_into(&mut address.host);
        }
        Ok(address)
    }
}
