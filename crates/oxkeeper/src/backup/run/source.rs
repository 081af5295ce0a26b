//! A server in another process, as the uploader sees it.
//!
//! The `Zxid` of `srvr` is the last transaction applied to the tree, in every role of Apache
//! ZooKeeper. Members apply only committed transactions while they serve, and a standalone server
//! only logged ones. A new leader shows the first zxid of its epoch once a quorum follows it. A
//! read-only server has replayed its whole log, so its zxid may never have been committed.

use std::time::{Duration, Instant};

use oxkeeper_admin::answers::{Mode, Summary};
use oxkeeper_admin::four_letter::{self, Refusal};
use oxkeeper_backup::origin::Site;
use oxkeeper_backup::policy::Voters;
use oxkeeper_backup::upload::{Position, Source};
use oxkeeper_cli_common::Failure;
use oxkeeper_client::Access;
use oxkeeper_proto::Zxid;
use oxkeeper_proto::ensemble::HostPort;
use oxkeeper_storage::ReadOnlyDisk;

use super::pairing::Pairing;

/// The limit for one `srvr`.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// A directory and a server that disagree for this long do not belong together.
const PAIRING_LIMIT: Duration = Duration::from_secs(5);
/// The pause between two comparisons at the start.
const PAIRING_PAUSE: Duration = Duration::from_millis(200);
/// The node count is used when the zxid has not changed for this long. Apache ZooKeeper changes the
/// tree a moment before the zxid, and reads the two without a lock.
const QUIET: Duration = Duration::from_millis(100);

/// What a serving server has answered to `srvr`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Answer {
    mode: Mode,
    zxid: Zxid,
    znodes: Option<u64>,
    /// The packets received since the start. It reveals a restart between two questions.
    received: Option<u64>,
}

impl Answer {
    /// Parses an answer. The error completes a sentence about the server.
    fn read(text: &str) -> Result<Answer, String> {
        let Summary { mode, zxid, znodes, .. } = Summary::read(text);
        let received = text.lines().find_map(|line| line.strip_prefix("Received: ")?.parse().ok());
        let problem = match (Refusal::of(text), mode, zxid) {
            (Some(Refusal::NotWhitelisted), ..) => "refuses srvr. Add it to 4lw.commands.whitelist",
            (Some(Refusal::NotServing), ..) => "is starting or has no quorum",
            (None, Some(Mode::ReadOnly), Some(_)) => {
                "is read-only, so it cannot tell what is committed"
            }
            (None, Some(mode), Some(zxid)) => return Ok(Answer { mode, zxid, znodes, received }),
            _ => "gives no valid answer to srvr. Check --connect, and use --tls for a TLS port",
        };
        Err(problem.to_owned())
    }

    /// Whether the server has certainly kept its history since it answered `before`.
    fn continues(&self, before: &Answer) -> bool {
        self.mode == before.mode
            && self.zxid.epoch() == before.zxid.epoch()
            && self.zxid >= before.zxid
            && self.received >= before.received
    }
}

/// Turns consecutive answers into positions.
#[derive(Default)]
struct History {
    number: u64,
    /// The last answer, and since when its zxid and node count have been the same.
    last: Option<(Answer, Instant)>,
}

impl History {
    fn position(&mut self, answer: Answer, now: Instant) -> Position {
        let last = self.last.take().filter(|(last, _)| answer.continues(last));
        self.number += u64::from(last.is_none());
        let same =
            last.filter(|(last, _)| (last.zxid, last.znodes) == (answer.zxid, answer.znodes));
        let since = same.map_or(now, |(_, since)| since);
        let position = Position {
            committed: answer.zxid,
            history: self.number,
            alone: answer.mode == Mode::Standalone,
            sync_limit_ms: 0,
            reconfigured: None,
            digest: None,
            znodes: answer.znodes.filter(|_| now >= since + QUIET),
        };
        self.last = Some((answer, since));
        position
    }
}

/// A live server and its directories.
pub(super) struct LiveServer {
    /// The voters in the file of `--config`.
    pub voters: Option<Voters>,
    disk: ReadOnlyDisk,
    address: HostPort,
    access: Access,
    started: Instant,
    history: History,
    /// The comparison of the directory with the history that has this number.
    pairing: (u64, Pairing),
    /// The last problem that was logged.
    logged: Option<String>,
}

/// Why there is no position.
enum Obstacle {
    /// The server does not tell. The text completes a sentence about it.
    Server(String),
    /// The directory does not match the server, at least for the moment.
    Directory(String),
}

impl LiveServer {
    pub fn new(disk: ReadOnlyDisk, address: HostPort, access: Access) -> LiveServer {
        let (history, pairing) = Default::default();
        LiveServer {
            voters: None,
            disk,
            address,
            access,
            started: Instant::now(),
            history,
            pairing,
            logged: None,
        }
    }

    /// Parses an answer to `srvr`. A leader with `leaderServes=no` is asked for its report instead.
    fn understand(&self, text: &str) -> Result<Answer, String> {
        if Refusal::of(text) == Some(Refusal::NotServing)
            && let Some(report) =
                four_letter::leader_without_clients(&self.access, &self.address, ASK_TIMEOUT)
            && let Some(zxid) = report.zxid
        {
            // A leader that has restarted has another epoch, so no packet count is needed.
            let (mode, znodes) = (Mode::Leader, Some(report.znodes));
            return Ok(Answer { mode, zxid: zxid.0, znodes, received: None });
        }
        Answer::read(text)
    }

    fn look(&mut self) -> Result<Position, Obstacle> {
        let text =
            four_letter::ask(&self.access, &self.address, "srvr", ASK_TIMEOUT).map_err(|error| {
                format!("does not answer: {error}. Check that it runs, and --connect")
            });
        let answer = text.and_then(|text| self.understand(&text)).map_err(|problem| {
            self.history.last = None;
            Obstacle::Server(problem)
        })?;
        let position = self.history.position(answer, Instant::now());
        if self.pairing.0 != position.history {
            self.pairing = (position.history, Pairing::default());
        }
        self.pairing.1.check(&self.disk, position.committed).map_err(Obstacle::Directory)?;
        Ok(position)
    }

    /// Fails if the server serves and the directory is not its own. A server that is down is no
    /// error, since it may be started later.
    pub fn check_pairing(&mut self) -> Result<(), Failure> {
        while let Err(Obstacle::Directory(problem)) = self.look() {
            if self.pairing.1.age() >= PAIRING_LIMIT {
                return Err(Failure::new(self.mismatch(&problem)).hint(PAIRING_HINT));
            }
            std::thread::sleep(PAIRING_PAUSE);
        }
        Ok(())
    }

    fn mismatch(&self, problem: &str) -> String {
        format!("the data directory does not match the server at {}: {problem}", self.address)
    }
}

const PAIRING_HINT: &str = "Check that --connect names the server that writes to this directory, \
    that --data-dir and --log-dir are its dataDir and dataLogDir, and that this user may read them.";

impl Source for LiveServer {
    type Disk = ReadOnlyDisk;

    fn disk(&self) -> ReadOnlyDisk {
        self.disk.clone()
    }

    fn position(&mut self) -> Option<Position> {
        let result = self.look();
        let problem = match &result {
            Ok(_) => None,
            Err(Obstacle::Server(problem)) => {
                Some(format!("the server at {} {problem}", self.address))
            }
            Err(Obstacle::Directory(_)) if self.pairing.1.age() < PAIRING_LIMIT => return None,
            Err(Obstacle::Directory(problem)) => {
                Some(format!("{}. {PAIRING_HINT}", self.mismatch(problem)))
            }
        };
        if problem != self.logged {
            match &problem {
                Some(problem) => {
                    tracing::warn!("The backup waits, because {problem}")
                }
                None => tracing::info!(
                    "The server at {} serves, and the backup continues",
                    self.address
                ),
            }
            self.logged = problem;
        }
        result.ok()
    }

    /// Another process cannot ask for a snapshot, so the uploader waits for the server's next one.
    fn request_snapshot(&mut self) {}

    fn writes_snapshots_on_request(&self) -> bool {
        false
    }

    fn voters(&self) -> Option<Voters> {
        self.voters.clone()
    }

    fn site(&mut self) -> Site {
        Site { members: Vec::new(), directory: oxkeeper_backup_store::directory_id(&self.disk) }
    }

    /// The directory is only read, so the server purges as it is configured to.
    fn keep_logs_from(&mut self, _: Zxid) {}

    fn mono_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    fn wall_ms(&self) -> i64 {
        oxkeeper_backup_store::wall_ms()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(mode: &str, zxid: &str, received: u64) -> Result<Answer, String> {
        Answer::read(&format!("Received: {received}\nZxid: {zxid}\nMode: {mode}\nNode count: 7\n"))
    }

    #[test]
    fn only_a_server_with_a_quorum_has_a_position() {
        assert!(answer("observer", "0x100000002", 1).is_ok());
        assert!(answer("read-only", "0x100000002", 1).unwrap_err().contains("read-only"));
        let idle = "This ZooKeeper instance is not currently serving requests\n";
        assert!(Answer::read(idle).unwrap_err().contains("no quorum"));
        assert!(Answer::read("").is_err());
    }

    #[test]
    fn the_history_changes_whenever_it_may_have_been_replaced() {
        let (mut history, now) = (History::default(), Instant::now());
        let numbers = [
            ("follower", "0x100000002", 5),
            ("follower", "0x100000009", 6),
            ("leader", "0x100000009", 7),
            ("leader", "0x100000008", 8),
            ("leader", "0x200000000", 9),
            ("leader", "0x200000001", 1),
        ]
        .map(|(mode, zxid, received)| {
            history.position(answer(mode, zxid, received).unwrap(), now).history
        });
        assert_eq!(numbers, [1, 1, 2, 3, 4, 5]);
    }

    #[test]
    fn the_node_count_is_used_only_while_the_zxid_stands_still() {
        let (mut history, start) = (History::default(), Instant::now());
        let counts = [("0x1", 0), ("0x1", 1), ("0x1", 500), ("0x2", 1000)].map(|(zxid, ms)| {
            let now = start + Duration::from_millis(ms);
            history.position(answer("standalone", zxid, 1).unwrap(), now).znodes
        });
        assert_eq!(counts, [None, None, Some(7), None]);
    }
}
