//! The AdminServer's `restore` command: an uploaded snapshot becomes the tree of the ensemble.
//!
//! One restore runs at a time. It runs in a task of its own, which holds the lock until the outcome
//! is known, even if the HTTP client has gone away. Source: `docs/spec/operations.md` 3.5.

use std::io::{self, Read};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use http_body_util::BodyExt;
use oxkeeper_proto::Zxid;
use oxkeeper_replica::Input;
use oxkeeper_replica::replica::Restored;
use oxkeeper_state::{RestoreRepairs, State, StateLoader};
use oxkeeper_storage::snapshot_reader::read_stream;
use tokio::sync::mpsc;

use crate::config::Enabled;
use crate::driver::task::Event;
use crate::monitor::http::admin::{Answer, Request, access, count, is_limited};
use crate::monitor::http::{Http, Running};

/// Maximum time from the end of the upload until the server serves the restored tree.
const RESTORE_LIMIT: Duration = Duration::from_mins(30);
/// An upload that sends nothing for this long is given up, so that it cannot block other restores.
const UPLOAD_IDLE_LIMIT: Duration = Duration::from_secs(60);
/// The ensemble continues in an epoch above the backup's, so a backup must leave some epochs free.
const MAX_BACKUP_EPOCH: u32 = 0x7fff_ffef;
/// Maximum number of znodes with a lost ACL whose paths are logged and reported.
const MAX_REPORTED_PATHS: usize = 1000;

/// An uploaded snapshot that is ready to be installed.
struct Backup {
    state: Box<State>,
    /// The last zxid as the file states it; 0 if it has no sections.
    zxid: Zxid,
    repairs: RestoreRepairs,
}

/// `POST /commands/restore`: replaces the tree of this server, and of its ensemble, by the snapshot
/// in the body.
pub(in crate::monitor::http::admin) async fn restore(
    http: &Http,
    running: &Running,
    request: Request,
) -> Option<Answer> {
    let config = running.inspector.config();
    let admin = config.admin.as_ref()?;
    if let Err(answer) = access::check(running, &request, "restore", admin.restore) {
        return Some(answer);
    }
    let stats = &http.shown.stats;
    if admin.restore == Enabled::Off {
        return Some(Answer::status(StatusCode::SERVICE_UNAVAILABLE));
    }
    if !config.storage.last_zxid_section {
        return Some(Answer::status(StatusCode::INTERNAL_SERVER_ERROR));
    }
    let Ok(in_progress) = stats.restoring.clone().try_lock_owned() else {
        count(&stats.restore_errors);
        discard(request.body);
        let error = "another restore is in progress, so this one changed nothing. Wait for the \
                     other one to end, then try again";
        return Some(Answer::error(StatusCode::CONFLICT, error));
    };
    if is_limited(&stats.last_restore, admin.interval) {
        count(&stats.restores_limited);
        discard(request.body);
        return Some(Answer::status(StatusCode::TOO_MANY_REQUESTS));
    }
    let (http, running) = (http.clone(), running.clone());
    let task = tokio::spawn(async move {
        let answer = run(&http, &running, request.body).await;
        drop(in_progress);
        answer
    });
    let failed = |error| {
        format!(
            "the outcome of the restore is unknown: {error}. Check the data before you repeat it"
        )
    };
    Some(
        task.await.unwrap_or_else(|error| {
            Answer::error(StatusCode::INTERNAL_SERVER_ERROR, failed(error))
        }),
    )
}

/// Carries out a restore, and counts and logs its outcome.
async fn run(http: &Http, running: &Running, mut body: Body) -> Answer {
    let (stats, begun) = (&http.shown.stats, Instant::now());
    let restored = async {
        if !matches!(http.readiness().await?, "leader" | "standalone") {
            return Err(
                "this server is not the leader, so nothing was changed. Run the restore at the \
                 leader, which sends the data to the other members"
                    .to_owned(),
            );
        }
        let Backup { state, zxid, repairs } = read(running, &mut body).await?;
        install(http, running, state).await?;
        Ok((zxid, repairs))
    };
    match restored.await {
        Ok((zxid, repairs)) => {
            stats.restore_time.record(begun.elapsed().as_millis() as u64);
            tracing::info!(
                "Restored the snapshot of zxid {zxid} in {} ms",
                begun.elapsed().as_millis()
            );
            let mut answer = Answer::status(StatusCode::OK);
            answer.fields.insert("last_zxid".to_owned(), zxid.0.into());
            report(repairs, &mut answer);
            answer
        }
        Err(error) => {
            count(&stats.restore_errors);
            tracing::warn!("The AdminServer's restore command failed: {error}");
            discard(body);
            Answer::error(StatusCode::INTERNAL_SERVER_ERROR, error)
        }
    }
}

/// Logs the repairs that a fuzzy backup needed, and adds them to the answer.
fn report(repairs: RestoreRepairs, answer: &mut Answer) {
    let RestoreRepairs { orphaned_ephemerals, mut lost_acls } = repairs;
    if orphaned_ephemerals > 0 {
        tracing::warn!(
            "The backup lacks the sessions of {orphaned_ephemerals} ephemeral znodes, so these \
             znodes were not restored."
        );
        answer.fields.insert("orphaned_ephemerals".to_owned(), orphaned_ephemerals.into());
    }
    if !lost_acls.is_empty() {
        let total = lost_acls.len();
        lost_acls.truncate(MAX_REPORTED_PATHS);
        tracing::warn!(
            "The backup lacks the ACLs of {total} znodes, which were set while it was taken. Only \
             the super user can access these znodes until it sets their ACLs again: {lost_acls:?}"
        );
        answer.fields.insert("lost_acl_count".to_owned(), total.into());
        answer.fields.insert("lost_acl_paths".to_owned(), lost_acls.into());
    }
}

/// Reads the rest of a refused upload in the background. Most HTTP clients read the answer only
/// after they have sent everything, and would see a broken connection instead.
fn discard(mut body: Body) {
    tokio::spawn(async move { while let Ok(Some(_)) = next_piece(&mut body).await {} });
}

/// The next bytes of the upload, or `None` at its end.
async fn next_piece(body: &mut Body) -> Result<Option<Bytes>, String> {
    let stalled = |_| {
        format!("the upload stalled for {} s, so nothing was changed", UPLOAD_IDLE_LIMIT.as_secs())
    };
    let frame = tokio::time::timeout(UPLOAD_IDLE_LIMIT, body.frame()).await.map_err(stalled)?;
    let frame = frame
        .transpose()
        .map_err(|error| format!("the upload was interrupted, so nothing was changed: {error}"))?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

/// Builds the tree, on a thread that may block, while the body comes in.
async fn read(running: &Running, body: &mut Body) -> Result<Backup, String> {
    let (pieces, taken) = mpsc::channel::<Bytes>(2);
    let config = running.inspector.config();
    let (options, limit) = (crate::driver::settings::state_options(config), config.read_limit());
    let build = tokio::task::spawn_blocking(move || {
        let mut loader = StateLoader::new(crate::base::random::random(), options);
        let upload = Upload { taken, piece: Bytes::new() };
        let info = read_stream(upload, "the uploaded snapshot", &mut loader, limit);
        let info = info.map_err(|error| error.to_string())?;
        let zxid = info.last_zxid.or(info.digest.map(|digest| digest.zxid)).unwrap_or_default();
        let mut state = Box::new(loader.finish(zxid)?);
        let highest = state.highest_zxid();
        if highest > Zxid::new(MAX_BACKUP_EPOCH, u32::MAX) {
            return Err(format!(
                "the snapshot cannot be restored: it contains zxid {highest}, which leaves no \
                 higher epoch for the ensemble to continue in"
            ));
        }
        let repairs = state.prepare_for_restore();
        Ok(Backup { state, zxid, repairs })
    });
    while let Some(piece) = next_piece(body).await? {
        // The builder has ended early, with an error that is returned below.
        if pieces.send(piece).await.is_err() {
            break;
        }
    }
    drop(pieces);
    build.await.map_err(|error| error.to_string())?
}

/// The request body as a blocking reader.
struct Upload {
    taken: mpsc::Receiver<Bytes>,
    piece: Bytes,
}

impl Read for Upload {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() {
            match self.taken.blocking_recv() {
                Some(piece) => self.piece = piece,
                None => return Ok(0),
            }
        }
        let len = self.piece.len().min(into.len());
        into[..len].copy_from_slice(&self.piece.split_to(len));
        Ok(len)
    }
}

/// Hands the tree to the replica, and waits until the server serves it.
async fn install(http: &Http, running: &Running, state: Box<State>) -> Result<(), String> {
    running.port.mailbox.push(Event::input(Input::Restore(state)));
    let until = Instant::now() + RESTORE_LIMIT;
    while Instant::now() < until {
        tokio::time::sleep(Duration::from_millis(20)).await;
        let inspector = running.inspector.clone();
        let restored = tokio::task::spawn_blocking(move || inspector.restored()).await;
        match restored.ok().flatten() {
            Some(Restored::GivenUp | Restored::Never) => {
                return Err("this server is no longer the leader, so nothing was changed. Repeat \
                            the restore at the new leader"
                    .to_owned());
            }
            Some(Restored::Done) if http.readiness().await.is_ok() => {
                // The other members may have elected a leader that lacks the restored tree.
                if running.port.shared.state.read().is_restored() {
                    return Ok(());
                }
                return Err("another server became the leader, and its data has replaced the \
                            restored data on this server. Repeat the restore at the new leader"
                    .to_owned());
            }
            _ => {}
        }
    }
    Err(format!(
        "the server is still not serving after {} minutes, and the restore may yet take effect. \
         Run `oxkeeper status` and check the data before you repeat it",
        RESTORE_LIMIT.as_secs() / 60
    ))
}
