//! Downloads a snapshot from an AdminServer, and accepts it only if it is exact.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use oxkeeper_admin::admin_server::{Admin, AdminAddress, AdminError, DEFAULT_PORT};
use oxkeeper_admin::ensemble::{Inspector, Server};
use oxkeeper_backup::manifest::Ensemble;
use oxkeeper_cli_common::{Activity, Failure, block_on};
use oxkeeper_data_files::exactness::{self, Exact};
use oxkeeper_data_files::scratch::Scratch;
use oxkeeper_host::units::size;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::Compression;
use oxkeeper_storage::container::{Decompressor, GZIP_MAGIC, SNAPPY_MAGIC};
use tokio::time::{Instant, sleep, sleep_until};

use super::{Taken, not_serving, write_failure};
use crate::backup::common::Timestamp;

/// Maximum number of snapshots that are requested, if they are fuzzy or rate-limited.
const ATTEMPTS: u32 = 3;
/// The pause between two requests. It is above the default rate limit of 300 ms.
const PAUSE: Duration = Duration::from_millis(500);
/// Maximum time without data. A server writes the whole snapshot before it sends the first byte.
const SILENCE_LIMIT: Duration = Duration::from_secs(600);

const USE_FILES: &str = "On the host of a member, the command can read its files instead, and \
                         needs no AdminServer. Give --config without --connect, OXKEEPER_CONNECT \
                         or a context, or --data-dir with only that member in --connect.";

/// Takes a snapshot of the leader, or else of another serving member with an AdminServer.
pub fn take(inspector: Arc<Inspector>, scratch: &Scratch) -> Result<Taken, Failure> {
    let activity = Activity::start("Looking for a serving member");
    block_on(async {
        let (server, admin) = choose(&inspector).await?;
        let path = scratch.files().join("download");
        let mut attempt = 0;
        loop {
            attempt += 1;
            activity.set_message(format!("Waiting for {admin} to write a snapshot"));
            let (time, before) = (Timestamp::now(), last_zxid(&inspector, &admin).await);
            match download(&inspector, &admin, &path, &activity).await? {
                Err(AdminError::Status(status)) if status == 429 && attempt < ATTEMPTS => {}
                Err(error) => return Err(refusal(&admin, &error)),
                Ok(()) => {
                    let after = last_zxid(&inspector, &admin).await;
                    activity.set_message("Checking the snapshot");
                    match check(&admin, &path, before.filter(|_| before == after))? {
                        Ok(exact) => return Ok(taken(&server, &admin, &path, time, exact)),
                        Err(why) if attempt == ATTEMPTS => return Err(fuzzy(&admin, why)),
                        Err(_) => {}
                    }
                }
            }
            sleep(PAUSE).await;
        }
    })?
}

async fn choose(inspector: &Arc<Inspector>) -> Result<(Server, Admin), Failure> {
    let members = inspector.find().await;
    let mut ensemble = inspector.look(&members).await;
    if inspector.access.is_tls() && ensemble.servers.iter().all(|server| server.admin.is_none()) {
        ensemble = with_https(inspector, &members.servers).look(&members).await;
    }
    let leader = ensemble.leader().into_iter();
    // The leader comes first, because only it is sure to have every acknowledged write.
    let serving: Vec<_> = leader.chain(&ensemble.servers).filter(|it| it.serves()).collect();
    if serving.is_empty() {
        let reasons: Vec<_> = ensemble.servers.iter().map(not_serving).collect();
        return Err(Failure::new("no server is serving, so there is no committed state to save")
            .hint(reasons.join("\n")));
    }
    let found = serving.iter().find_map(|server| Some(((*server).clone(), server.admin.clone()?)));
    found.ok_or_else(|| {
        Failure::new("no AdminServer of a serving member answers").hint(format!(
            "Name it with --admin PORT, or with --admin https://HOST:PORT, --ca and --cert. The \
             file admin.env from `oxkeeper init` sets these. If the servers have no AdminServer, \
             set admin.enableServer=true.\n\
             {USE_FILES}"
        ))
    })
}

/// Returns an inspector that uses HTTPS for the AdminServers of which only the port is known.
fn with_https(inspector: &Inspector, servers: &[Server]) -> Arc<Inspector> {
    let default = [AdminAddress::Port(DEFAULT_PORT)];
    let named = if inspector.admins.is_empty() { &default[..] } else { &inspector.admins[..] };
    let mut admins = Vec::new();
    for admin in named {
        match admin {
            AdminAddress::At(_) => admins.push(admin.clone()),
            AdminAddress::Port(port) => admins.extend(servers.iter().filter_map(|server| {
                let host = &server.address.as_ref()?.host;
                Some(AdminAddress::At(Admin { is_tls: true, ..Admin::new(host, *port) }))
            })),
        }
    }
    let (connect, access) = (inspector.connect.clone(), inspector.access.clone());
    Arc::new(Inspector { connect, access, admins, limit: inspector.limit })
}

async fn last_zxid(inspector: &Inspector, admin: &Admin) -> Option<Zxid> {
    let answer = inspector.ask_admin(admin, "server_stats").await.ok()?;
    oxkeeper_admin::answers::Summary::of_json(&answer).zxid
}

/// Writes the answer to `path`. The inner error is the server's.
async fn download(
    inspector: &Inspector,
    admin: &Admin,
    path: &Path,
    activity: &Activity,
) -> Result<Result<(), AdminError>, Failure> {
    let mut file = File::create(path).map_err(|error| write_failure(path, &error))?;
    let (deadline, mut bytes, mut failed) = (Cell::new(Instant::now() + SILENCE_LIMIT), 0, None);
    let take = |piece: &[u8]| {
        bytes += piece.len() as u64;
        activity.set_message(format!("Downloading the snapshot from {admin}: {}", size(bytes)));
        deadline.set(Instant::now() + SILENCE_LIMIT);
        file.write_all(piece).inspect_err(|error| failed = Some(write_failure(path, error)))
    };
    let silence = async {
        while Instant::now() < deadline.get() {
            sleep_until(deadline.get()).await;
        }
    };
    let result = tokio::select! {
        result = admin.download(&inspector.access, "snapshot", take) => result,
        () = silence => Err(io::Error::from(io::ErrorKind::TimedOut).into()),
    };
    failed.map_or(Ok(result), Err)
}

/// Decompresses the file if the server has compressed it, and checks it.
fn check(
    admin: &Admin,
    path: &Path,
    unchanged_at: Option<Zxid>,
) -> Result<Result<Exact, &'static str>, Failure> {
    let local = |error: io::Error| write_failure(path, &error);
    let (mut file, mut start) = (File::open(path).map_err(local)?, Vec::new());
    (&file).take(4096).read_to_end(&mut start).and_then(|_| file.rewind()).map_err(local)?;
    // An unknown command is answered with status 200 too.
    if let Ok(answer) = serde_json::from_slice::<serde_json::Value>(&start) {
        let message = answer["error"].as_str().unwrap_or("it sent no snapshot");
        return Err(refusal(admin, &AdminError::Refused(message.to_owned())));
    }
    let compression = match start {
        _ if start.starts_with(&GZIP_MAGIC) => Some(Compression::Gzip),
        _ if start.starts_with(&SNAPPY_MAGIC) => Some(Compression::Snappy),
        _ => None,
    };
    if let Some(compression) = compression {
        // The open file stays readable after its name is reused.
        let mut plain =
            std::fs::remove_file(path).and_then(|()| File::create(path)).map_err(local)?;
        io::copy(&mut Decompressor::new(compression, file), &mut plain).map_err(|error| {
            Failure::new(format!("cannot decompress the snapshot from {admin}: {error}"))
        })?;
        file = File::open(path).map_err(local)?;
    }
    exactness::check(&mut file, &admin.to_string(), unchanged_at).map_err(|error| {
        Failure::new(format!("the downloaded snapshot is damaged: {error}"))
            .hint("Run the command again. If it fails again, read the server's log.")
    })
}

fn taken(server: &Server, admin: &Admin, path: &Path, time: Timestamp, exact: Exact) -> Taken {
    let id = server.report.as_ref().and_then(|report| report.ensemble_id.clone());
    Taken {
        path: path.to_owned(),
        source: admin.to_string(),
        zxid: exact.zxid,
        time,
        digest: exact.digest,
        digest_compared: exact.digest_compared,
        znodes: exact.znodes,
        // `oxst` tells only the id. With these values, a wrong guess merely begins a new timeline
        // or makes a restore ask for --timeline.
        ensemble: id.map(|id| Ensemble { id, recovery: format!("{:016x}", 0), founded: true }),
    }
}

fn fuzzy(admin: &Admin, why: &str) -> Failure {
    Failure::new(format!("{admin} gave no exact snapshot in {ATTEMPTS} attempts: {why}")).hint(
        format!(
            "Apache ZooKeeper's snapshots are fuzzy while clients write, and need the transaction \
             log.\n{USE_FILES}"
        ),
    )
}

fn refusal(admin: &Admin, error: &AdminError) -> Failure {
    let status = match error {
        AdminError::Status(status) => status.as_u16(),
        // These are the fixed messages of the AdminServer for the two statuses.
        AdminError::Refused(text) if text.starts_with("Not authorized") => 403,
        AdminError::Refused(text) if text.starts_with("Not authenticated") => 401,
        AdminError::Refused(text) if text.starts_with("Auth info is missing") => 401,
        _ => 0,
    };
    let advice = match (status, error) {
        (401 | 403, _) => {
            "Give --auth digest:USER:PASSWORD or --auth-file for the super user. On Apache \
             ZooKeeper, or with admin.snapshot.enabled=true, all permissions on / are enough. A \
             wrong password is refused in the same way."
        }
        (429, _) => {
            "The server took another snapshot too recently (admin.rateLimiterIntervalInMS). Try \
             again later."
        }
        (503, _) => "The command is turned off. Set admin.snapshot.enabled=true on the server.",
        (_, AdminError::Refused(text)) if text.starts_with("Unknown command") => {
            "Apache ZooKeeper has the command `snapshot` from version 3.9 on."
        }
        _ => "The server's log may give the reason.",
    };
    Failure::new(format!("cannot get a snapshot from {admin}: {error}"))
        .hint(format!("{advice}\n{USE_FILES}"))
}
