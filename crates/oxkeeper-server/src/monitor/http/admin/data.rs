//! AdminServer commands that move data or clients: `snapshot`, `restore`, `record` and
//! `shed_connections`.
//!
//! Source: `docs/spec/operations.md` 3.5, 3.6.

mod restore;

use std::fs::File;
use std::io::{self, Read};
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use hyper::body::Frame;
use oxkeeper_proto::Zxid;
use oxkeeper_replica::StateId;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};

pub(super) use self::restore::restore;
use super::{Answer, Content, Http, Request, Running, access, count, is_limited};
use crate::config::Enabled;
use crate::driver::disk::Job;

/// Bytes of a snapshot that are sent at once.
const PIECE: usize = 256 * 1024;
/// Maximum time that a backup waits for a quorum and an exact tree.
const EXACT_LIMIT: Duration = Duration::from_secs(10);
/// Maximum number of snapshots that are begun for one backup.
const SNAPSHOT_ATTEMPTS: u32 = 5;
/// At most one refused download is logged in this time.
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The duration of a recording if the request does not give one.
const RECORDED: Duration = Duration::from_secs(10);
/// How often the recorded requests are sent to the caller.
const RECORDED_EVERY: Duration = Duration::from_millis(100);
/// Maximum size of the request body of `shed_connections`, in bytes.
const SMALL: usize = 64 * 1024;

/// `GET /commands/snapshot[?streaming=false]`: takes a snapshot that is exact at one zxid, and
/// sends its file.
pub(super) async fn snapshot(http: &Http, running: &Running, request: Request) -> Option<Answer> {
    let admin = running.inspector.config().admin.as_ref()?;
    let stats = &http.shown.stats;
    // A job that ignores the status stores the refusal as its backup.
    let refused = |answer: Answer, reason: &str| {
        if !is_limited(&stats.last_refused_snapshot, REFUSAL_LOG_INTERVAL) {
            let (caller, status) = (request.caller.address, answer.status);
            tracing::warn!("Refused a snapshot download from {caller} with {status}: {reason}");
        }
        Some(answer)
    };
    if let Err(answer) = access::check(running, &request, "snapshot", admin.snapshot) {
        let reason = "the caller must be the super user. All permissions on / are enough only with \
                      admin.snapshot.enabled=true";
        return refused(answer, reason);
    }
    if admin.snapshot == Enabled::Off {
        let answer = Answer::status(StatusCode::SERVICE_UNAVAILABLE);
        return refused(answer, "admin.snapshot.enabled is false");
    }
    if !running.inspector.config().storage.last_zxid_section {
        let answer = Answer::status(StatusCode::INTERNAL_SERVER_ERROR);
        return refused(answer, "serializeLastProcessedZxid.enabled is false");
    }
    // For snapshots, Apache ZooKeeper reads the interval as microseconds instead of milliseconds.
    if is_limited(&stats.last_snapshot, admin.interval / 1000) {
        count(&stats.snapshots_limited);
        let answer = Answer::status(StatusCode::TOO_MANY_REQUESTS);
        return refused(answer, "the previous one was too recent");
    }
    let streams =
        request.query.get("streaming").is_none_or(|text| text.eq_ignore_ascii_case("true"));
    let taken = take_snapshot(running).await;
    Some(taken.map(|(zxid, file, len)| sent(zxid, streams.then_some(file), len)).unwrap_or_else(
        |error| {
            count(&stats.snapshot_errors);
            tracing::warn!("The AdminServer's snapshot command failed: {error}");
            Answer::error(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
        },
    ))
}

async fn take_snapshot(running: &Running) -> io::Result<(Zxid, File, u64)> {
    let shared = &running.port.shared;
    for _ in 0..SNAPSHOT_ATTEMPTS {
        let exact = wait_until_exact(running).await?;
        let (answer, taken) = oneshot::channel();
        running.disk.push(Job::Snapshot(
            oxkeeper_node::Op::BackupSnapshot,
            Box::new(move |snapshot| {
                // The asker may have gone.
                let _ = answer.send(snapshot);
            }),
        ));
        // If the state was replaced meanwhile, the file may hold the fuzzy tree of a SNAP.
        let taken = taken.await.map_err(io::Error::other)?.map_err(io::Error::other)?;
        let taken = taken.filter(|_| shared.state_id() == exact);
        let Some((zxid, name)) = taken else { continue };
        let path = running.inspector.config().data.snapshot_dir().join(name);
        let file = File::open(path)?;
        let len = file.metadata()?.len();
        return Ok((zxid, file, len));
    }
    Err(io::Error::other(format!(
        "the snapshot was abandoned {SNAPSHOT_ATTEMPTS} times in a row, because this server was \
         synchronizing, its znodes changed faster than its disk can write them, or its data files \
         were deleted or replaced. If `oxkeeper status` reports such files, run `oxkeeper save` or \
         finish the restore. Otherwise try again later"
    )))
}

/// Waits until the server has a quorum and an exact tree, and returns the id of that state. Without
/// a quorum, the tree may be out of date or hold transactions that were never committed.
async fn wait_until_exact(running: &Running) -> io::Result<StateId> {
    let shared = &running.port.shared;
    let until = Instant::now() + EXACT_LIMIT;
    while Instant::now() < until {
        let (id, inspector) = (shared.state_id(), running.inspector.clone());
        let mode = tokio::task::spawn_blocking(move || inspector.serving_mode()).await;
        if mode.map_err(io::Error::other)?.is_some() && shared.state.read().is_exact() {
            return Ok(id);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Err(io::Error::other(
        "this server has no quorum, or is still synchronizing with its leader. Take the snapshot \
         from a member that has a quorum, or copy the data files",
    ))
}

fn sent(zxid: Zxid, file: Option<File>, len: u64) -> Answer {
    let mut answer = Answer::status(StatusCode::OK);
    answer.headers =
        [("last_zxid", format!("{:#x}", zxid.0)), ("snapshot_size", len.to_string())].into();
    answer.content = file.map(|file| Box::new(Content::Stream(Body::new(Pieces::of(file)))));
    answer
}

/// A streamed response body, whose chunks are produced only as fast as the client reads them.
struct Pieces(mpsc::Receiver<io::Result<Bytes>>);

impl Pieces {
    /// Streams `file`, which is read on a blocking thread.
    fn of(mut file: File) -> Pieces {
        let (pieces, taken) = mpsc::channel(2);
        tokio::task::spawn_blocking(move || {
            loop {
                let mut piece = Vec::with_capacity(PIECE);
                let read = (&mut file).take(PIECE as u64).read_to_end(&mut piece);
                let piece = match read {
                    Ok(0) => break,
                    Ok(_) => Ok(Bytes::from(piece)),
                    Err(error) => Err(error),
                };
                let failed = piece.is_err();
                if pieces.blocking_send(piece).is_err() || failed {
                    break;
                }
            }
        });
        Pieces(taken)
    }
}

impl hyper::body::Body for Pieces {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.0.poll_recv(context).map(|piece| piece.map(|piece| piece.map(Frame::data)))
    }
}

/// `GET /commands/record[?seconds=10][&data=true]`: streams the requests of this server's clients
/// as they arrive.
pub(super) fn record(running: &Running, request: Request) -> Option<Answer> {
    let admin = running.inspector.config().admin.as_ref()?;
    if let Err(answer) = access::check(running, &request, "record", admin.record) {
        return Some(answer);
    }
    if admin.record == Enabled::Off {
        return Some(Answer::status(StatusCode::SERVICE_UNAVAILABLE));
    }
    let time = match request.query.get("seconds").map(|text| text.parse::<u32>()) {
        None => RECORDED,
        Some(Ok(seconds)) => Duration::from_secs(seconds.into()),
        Some(Err(_)) => {
            return Some(Answer::error(
                StatusCode::BAD_REQUEST,
                "The parameter `seconds` must be a whole number, as in ?seconds=10",
            ));
        }
    };
    let data = request.query.get("data").is_some_and(|text| text.eq_ignore_ascii_case("true"));
    let Some(recording) = running.port.record(data) else {
        return Some(Answer::error(
            StatusCode::CONFLICT,
            "Another recording is in progress on this server. Try again when it has ended",
        ));
    };
    let (pieces, taken) = mpsc::channel(2);
    let running = running.clone();
    let ids = access::identities(&running, &request).unwrap_or_default();
    tokio::spawn(async move {
        let end = Instant::now() + time;
        let mut ended = false;
        while !ended {
            tokio::time::sleep(RECORDED_EVERY.min(time)).await;
            let (piece, full) = recording.take();
            // A reload may have changed the super user.
            let current = access::identities(&running, &request).unwrap_or_default();
            if !ids.iter().all(|id| current.contains(id)) {
                break;
            }
            ended = full || end <= Instant::now();
            // The caller may have disconnected.
            if pieces.send(Ok(piece.into())).await.is_err() {
                break;
            }
        }
    });
    let mut answer = Answer::status(StatusCode::OK);
    answer.content = Some(Box::new(Content::Stream(Body::new(Pieces(taken)))));
    Some(answer)
}

/// `POST /commands/shed_connections` with `{"percentage": 0-100}` (ZOOKEEPER-5015): closes about
/// that share of the client connections, chosen at random, so that their clients reconnect to any
/// server.
pub(super) async fn shed_connections(
    _: &Http,
    running: &Running,
    request: Request,
) -> Option<Answer> {
    if let Err(answer) = access::check_super_user(running, &request) {
        return Some(answer);
    }
    let bad = |error: &str| Some(Answer::error(StatusCode::BAD_REQUEST, error));
    let Ok(body) = axum::body::to_bytes(request.body, SMALL).await else {
        return bad("Invalid JSON or failed to read request body");
    };
    let Ok(asked) = serde_json::from_slice::<Value>(&body) else {
        return bad("Invalid JSON or failed to read request body");
    };
    let Some(percentage) = asked.get("percentage") else {
        return bad("Missing required field: percentage");
    };
    let percentage = percentage.as_i64().unwrap_or(0);
    if !(0..=100).contains(&percentage) {
        return bad("Percentage must be between 0 and 100");
    }
    let mut shed = 0;
    for client in running.port.clients() {
        if ((crate::base::random::random() % 100) as i64) < percentage {
            client.close();
            client.wake();
            shed += 1;
        }
    }
    running.port.shared.metrics.connections_shed.fetch_add(shed, Ordering::Relaxed);
    tracing::info!(
        "Closed {shed} client connections for the command shed_connections ({percentage}% \
         requested)"
    );
    let mut answer = Answer::status(StatusCode::OK);
    answer.fields.insert("connections_shed".to_owned(), shed.into());
    answer.fields.insert("percentage_requested".to_owned(), percentage.into());
    Some(answer)
}
