//! Builds a snapshot from the files of a member that runs on this machine.
//!
//! The log may end with proposals that are not committed, so the member is asked how far to read.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_admin::ensemble::{Inspector, Server};
use oxkeeper_admin::recover::{local_address, own_keys};
use oxkeeper_backup::replay::znode_count;
use oxkeeper_backup::{Until, restore, upload};
use oxkeeper_cli_common::{Activity, Failure, block_on, errln};
use oxkeeper_client::HostPort;
use oxkeeper_config::{BackupSettings, Invocation, Loaded};
use oxkeeper_data_files::Error;
use oxkeeper_data_files::new_directory::server_directory;
use oxkeeper_data_files::point_in_time::{self, Files, ReadError, ReadOptions, Source, TreeAt};
use oxkeeper_data_files::scratch::Scratch;
use oxkeeper_host::units::grouped;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::RealDisk;

use super::{NowArgs, Taken, not_serving, write_failure};
use crate::backup::common::Timestamp;

/// Maximum number of times that the files are read. The member may purge one meanwhile, and a
/// follower may apply a transaction before its own log has it.
const ATTEMPTS: u32 = 3;
/// The time that the log gets to catch up before another attempt.
const PAUSE: Duration = Duration::from_millis(500);

const NAME_THE_SERVER: &str = "Add --data-dir, and name that one server with --connect HOST:PORT.";

/// A server and its directories.
#[derive(Debug)]
pub struct Member {
    inspector: Arc<Inspector>,
    address: HostPort,
    data_dir: PathBuf,
    log_dir: PathBuf,
    /// Whether a flag or the configuration has named `log_dir`.
    is_log_dir_known: bool,
}

impl Member {
    /// The member whose files the flags name, or `None` if they ask for a download.
    pub fn named_by(args: &NowArgs) -> Result<Option<Member>, Failure> {
        let names_servers = args.ask.names_servers()?;
        if args.data_dir.is_none() && (names_servers || args.store.config.is_none()) {
            return Ok(None);
        }
        let settings = args.store.config.as_deref().map(BackupSettings::load).transpose();
        let settings = settings.map_err(|error| Failure::usage(error.to_string()))?;
        let configured = settings.as_ref().and_then(|settings| settings.data.as_ref());
        let data_dir = args.data_dir.as_ref().or(configured.map(|data| &data.data_dir));
        let data_dir = server_directory(data_dir.ok_or_else(|| {
            Failure::usage("the file of --config has no dataDir")
                .hint("Add --data-dir, or name the servers with --connect.")
        })?)?;
        let is_named = |path| server_directory(path).is_ok_and(|path| path == data_dir);
        let own_logs = configured.filter(|data| is_named(&data.data_dir)).map(|data| &data.log_dir);
        let log_dir = args.log_dir.as_ref().or(own_logs);
        let is_log_dir_known = log_dir.is_some();
        let log_dir = server_directory(log_dir.unwrap_or(&data_dir))?;
        let inspector = args.ask.inspector()?;
        if let Some(file) = args.store.config.as_deref().filter(|_| !names_servers)
            && let Some((inspector, address)) = through_tls_port(file, &inspector)?
        {
            return Ok(Some(Member { inspector, address, data_dir, log_dir, is_log_dir_known }));
        }
        let address = match (settings.filter(|_| !names_servers), &inspector.connect.servers[..]) {
            (Some(settings), _) => settings.client.as_ref().map(local_address),
            (None, [only]) => Some(only.clone()),
            (None, _) => None,
        };
        let address = address.ok_or_else(|| {
            Failure::usage(format!("it is not clear which server uses {}", data_dir.display()))
                .hint(NAME_THE_SERVER)
        })?;
        Ok(Some(Member { inspector, address, data_dir, log_dir, is_log_dir_known }))
    }

    /// Writes the member's committed state to a snapshot in `scratch`.
    pub fn take(&self, scratch: &Scratch) -> Result<Taken, Failure> {
        let disk = RealDisk::open_unlocked(&self.data_dir, &self.log_dir).map_err(|error| {
            Failure::new(error.to_string()).hint(
                "Run the command on the member's host, as a user who may read its files. To use an \
                 AdminServer instead, name the servers with --connect.",
            )
        })?;
        let mut attempt = 1;
        let (time, tree) = loop {
            let (time, first) = (Timestamp::now(), self.ask()?);
            // `srvr` does not read the zxid and the count in one step.
            let znodes = first.1.filter(|_| self.ask().is_ok_and(|second| second == first));
            std::thread::sleep(PAUSE * (attempt - 1));
            match self.read(first.0, znodes) {
                Err(_) if attempt < ATTEMPTS => attempt += 1,
                tree => break (time, tree?),
            }
        };
        tree.warnings.iter().for_each(|warning| errln!("warning: {warning}."));
        let activity = Activity::start("Writing the snapshot");
        let znodes = znode_count(&tree.state);
        let progress = |written| {
            activity.set_message(format!(
                "Writing znode {} of {}",
                grouped(written),
                grouped(znodes)
            ));
        };
        let failed = |error: &dyn std::fmt::Display| write_failure(&scratch.files(), error);
        let temporary = scratch.disk().map_err(|error| failed(&error))?;
        let name = restore::write_snapshot(&temporary, &tree.state, &progress);
        Ok(Taken {
            path: scratch.files().join(name.map_err(|error| failed(&error))?),
            source: self.data_dir.display().to_string(),
            zxid: tree.state.last_zxid(),
            time,
            digest: tree.state.logged_digest(),
            digest_compared: tree.digests_compared > 0,
            znodes,
            ensemble: upload::ensemble_of(&disk)?,
        })
    }

    /// Returns the member's last committed zxid and its number of znodes.
    fn ask(&self) -> Result<(Zxid, Option<u64>), Failure> {
        let server = Server { address: Some(self.address.clone()), ..Server::default() };
        let server = block_on(self.inspector.clone().introduce(server))?;
        match server.summary.zxid.filter(|_| server.is_working()) {
            Some(zxid) => Ok((zxid, server.summary.znodes)),
            None => Err(Failure::new(not_serving(&server)).hint(
                "Only a serving member knows which transactions are committed. To save the files \
                 of a stopped member, copy its version-2 directories.",
            )),
        }
    }

    /// Builds the tree at `zxid`, which must have `znodes` znodes if that number is known.
    fn read(&self, zxid: Zxid, znodes: Option<u64>) -> Result<TreeAt, Failure> {
        let (directory, address) = (self.data_dir.display(), &self.address);
        let failure = |why: String| {
            let what = format!("{directory} does not give the state of {address} at {zxid}: {why}");
            Failure::new(what).hint(
                "Check that the directory belongs to that server, and name its dataLogDir \
                 with --log-dir. `oxkeeper log verify` finds damaged files.",
            )
        };
        let activity = Activity::start(format!("Reading {directory}"));
        let files = match Files::find(&self.data_dir, Some(&self.log_dir)) {
            // A new or restored member has no log until its first write.
            Err(Error::NoFiles(..)) => Files::find(&self.data_dir, None),
            files => files,
        };
        let files = files.map_err(|error| failure(error.to_string()))?;
        let options = ReadOptions { progress: &activity, ..ReadOptions::default() };
        let read = |zxid| point_in_time::read(Source::Files(&files), Until::Zxid(zxid), options);
        let tree = match read(zxid) {
            // After an election, `srvr` reports counter 0 of the new epoch, which no transaction
            // has. The state is the one at the end of the log, if the right log was read.
            Err(ReadError::Outside { before: Some(last), after: None })
                if zxid.counter() == 0 && (files.has_logs() || self.is_log_dir_known) =>
            {
                read(last.zxid)
            }
            tree => tree,
        };
        let tree = tree.map_err(|error| match error {
            ReadError::Damaged { problem, .. } => failure(problem),
            ReadError::Unreadable(error) => failure(error.to_string()),
            _ => failure("its snapshots and logs do not have that transaction".to_owned()),
        })?;
        match (znodes, znode_count(&tree.state)) {
            (Some(reported), found) if reported != found => Err(failure(format!(
                "the server has {reported} znodes, but the files give {found}"
            ))),
            _ => Ok(tree),
        }
    }
}

/// Returns how and where to ask the server of `file`, if that must be at its `secureClientPort`.
///
/// The server's own keys replace the TLS flags, which would reject its certificate at a loopback
/// address.
fn through_tls_port(
    file: &Path,
    flags: &Inspector,
) -> Result<Option<(Arc<Inspector>, HostPort)>, Failure> {
    let loaded = Invocation::parse([file.to_string_lossy()]).and_then(|it| Loaded::read(&it));
    // The backup commands also accept a file from which no server could start.
    let Ok(Loaded { config, outgoing, .. }) = loaded else { return Ok(None) };
    let client_port_fits =
        config.client.is_some() && (!flags.access.is_tls() || config.security.clients_either);
    let Some(listener) = config.secure_client.as_ref().filter(|_| !client_port_fits) else {
        return Ok(None);
    };
    let access = own_keys(&outgoing)
        .map_err(|error| Failure::usage(error.to_string()).hint(NAME_THE_SERVER))?;
    let inspector = Inspector {
        connect: flags.connect.clone(),
        access,
        admins: Vec::new(),
        limit: flags.limit,
    };
    Ok(Some((Arc::new(inspector), local_address(listener))))
}
