//! The audit log: who changed what, from where, and whether it was done.
//!
//! The replica task puts events into a queue. A separate thread formats them, and writes them to
//! the server's log or to a file. If the reader of stdout stalls, that thread waits and the queue
//! fills. Events that do not fit are dropped, counted (`audit_events_lost`), and reported in the
//! audit log itself.
//!
//! Source: `docs/spec/operations.md` 7.3.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use oxkeeper_proto::ServerId;
use oxkeeper_replica::{Audit, AuditEvent};
use oxkeeper_state::auth::AuthSettings;

use crate::base::lifecycle::Lifecycle;
use crate::config::{AuditConfig, LogFormat};

mod entry;
mod file;

use entry::{Entry, Style, Verdict};
use file::{Destination, RotatingFile};

/// The approximate limit of the queued events, in bytes.
const LIMIT: usize = 64 << 20;
/// The bytes that an event takes in addition to its request.
const OVERHEAD: usize = 512;
/// How long the end of the process waits for the last lines.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a reload waits for the audit file to be reopened.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// How the host process wants audit lines that do not go to a file.
#[derive(Clone, Copy, Debug, Default)]
pub struct AuditOutput {
    /// The format of the process's log, which is the default of `oxkeeper.audit.format`.
    pub format: LogFormat,
    /// Prints a finished line into the process's log. Without it, entries become `tracing` events.
    pub print: Option<fn(&str)>,
}

/// The sending side of the queue to the audit thread.
#[derive(Debug)]
pub struct AuditLog {
    jobs: Sender<Job>,
    backlog: Arc<Backlog>,
}

#[derive(Debug, Default)]
struct Backlog {
    bytes: AtomicUsize,
    /// Events lost since the last line.
    lost: AtomicU64,
}

enum Job {
    Event(AuditEvent, usize),
    /// An event of the server itself, such as its start.
    Own(&'static str, Verdict),
    /// Opens the file again, and reports the result.
    Reopen(Sender<io::Result<()>>),
    /// Reports back when all earlier jobs are written.
    Finish(Sender<()>),
}

impl AuditLog {
    /// Opens the log of the server `my_id`. `auth` tells user names from secrets. The writer's
    /// thread ends when the log is dropped.
    pub fn start(
        config: &AuditConfig,
        output: AuditOutput,
        my_id: Option<ServerId>,
        auth: AuthSettings,
        lifecycle: &Lifecycle,
    ) -> io::Result<AuditLog> {
        let format = config.format.unwrap_or(output.format);
        let style = Style { format, my_id };
        let file = config.file.as_deref().map(RotatingFile::open).transpose()?;
        let destination = Destination { file, print: output.print };
        let (jobs, queue) = mpsc::channel();
        let backlog = Arc::new(Backlog::default());
        let mut writer =
            Writer { destination, style, auth, backlog: backlog.clone(), user: entry::own_user() };
        lifecycle.spawn("audit", move || writer.run(&queue))?;
        Ok(AuditLog { jobs, backlog })
    }

    /// Records the server's start. `done` says whether it has succeeded.
    pub fn started(&self, done: bool) {
        let verdict = if done { Verdict::Success } else { Verdict::Failure };
        self.push(Job::Own("serverStart", verdict));
    }

    /// The server is about to end.
    pub fn stopping(&self) {
        self.push(Job::Own("serverStop", Verdict::Invoked));
    }

    /// Opens the file again if it was rotated. Blocks until the earlier events are written.
    pub fn reopen(&self) -> io::Result<()> {
        let (done, reopened) = mpsc::channel();
        self.push(Job::Reopen(done));
        let late = |_| io::Error::other("the earlier events are still being written");
        reopened.recv_timeout(REOPEN_TIMEOUT).map_err(late)?
    }

    /// Waits, within a bound, until all is written.
    pub fn finish(&self) {
        let (done, finished) = mpsc::channel();
        self.push(Job::Finish(done));
        // The process must end even if its output is not being read.
        let _ = finished.recv_timeout(FLUSH_TIMEOUT);
    }

    fn push(&self, job: Job) {
        self.jobs.send(job).expect("the writer runs as long as it is sent jobs");
    }
}

impl Audit for AuditLog {
    fn record(&self, event: AuditEvent) -> bool {
        let size = OVERHEAD
            + match &event {
                AuditEvent::Write { body, .. } => body.len(),
                AuditEvent::Control { targets, .. } => targets.iter().map(String::len).sum(),
                AuditEvent::EphemeralDeleted { path, .. } => path.len(),
            };
        if self.backlog.bytes.fetch_add(size, Ordering::Relaxed) > LIMIT {
            self.backlog.bytes.fetch_sub(size, Ordering::Relaxed);
            self.backlog.lost.fetch_add(1, Ordering::Relaxed);
            return false;
        }
        self.push(Job::Event(event, size));
        true
    }
}

/// The state of the audit thread.
struct Writer {
    destination: Destination,
    style: Style,
    auth: AuthSettings,
    backlog: Arc<Backlog>,
    /// The operating system user that the server runs as.
    user: String,
}

impl Writer {
    fn run(&mut self, queue: &Receiver<Job>) {
        while let Ok(job) = queue.recv() {
            match job {
                Job::Event(event, size) => {
                    for entry in entry::of_event(event, &self.auth, &self.user) {
                        self.write(&entry);
                    }
                    self.backlog.bytes.fetch_sub(size, Ordering::Relaxed);
                }
                Job::Own(operation, verdict) => {
                    self.write(&Entry::own(&self.user, operation, verdict))
                }
                Job::Reopen(done) => {
                    let file = self.destination.file.as_mut();
                    // The caller may have stopped waiting.
                    let _ = done.send(file.map_or(Ok(()), RotatingFile::reopen));
                }
                Job::Finish(done) => {
                    // The caller may have stopped waiting.
                    let _ = done.send(());
                }
            }
            let lost = self.backlog.lost.swap(0, Ordering::Relaxed);
            if lost > 0 {
                self.write(&Entry::lost(&self.user, lost));
            }
        }
    }

    fn write(&mut self, entry: &Entry) {
        self.destination.write(entry, self.style);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deleted(path: String) -> AuditEvent {
        AuditEvent::EphemeralDeleted { session: 0x10, path }
    }

    fn log(path: &std::path::Path) -> AuditLog {
        let config = AuditConfig { file: Some(path.to_owned()), format: None };
        let (output, auth) = (AuditOutput::default(), AuthSettings::default());
        AuditLog::start(&config, output, None, auth, &Lifecycle::default()).unwrap()
    }

    #[test]
    fn lines_are_in_order_and_written_before_the_end() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let log = log(&path);
        log.started(true);
        (0..1000).for_each(|i| assert!(log.record(deleted(format!("/e-{i}")))));
        log.stopping();
        log.finish();
        let text = std::fs::read_to_string(path).unwrap();
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines.len(), 1002);
        assert!(lines[0].ends_with("\toperation=serverStart\tresult=success"), "{}", lines[0]);
        assert!(lines[1000].contains("\tznode=/e-999\t"), "{}", lines[1000]);
        assert!(lines[1001].ends_with("\toperation=serverStop\tresult=invoked"), "{}", lines[1001]);
    }

    #[test]
    fn what_has_no_room_is_told_of() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let log = log(&path);
        log.backlog.bytes.store(LIMIT + 1, Ordering::Relaxed);
        assert!(!log.record(deleted("/lost".to_owned())));
        log.backlog.bytes.store(0, Ordering::Relaxed);
        assert!(log.record(deleted("/kept".to_owned())));
        log.finish();
        let text = std::fs::read_to_string(path).unwrap();
        assert!(text.contains("znode=/kept") && !text.contains("znode=/lost"), "{text}");
        assert!(text.contains("\toperation=auditEventsLost\tevents=1\tresult=failure"), "{text}");
    }
}
