//! A server of the ensemble as a process.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};

use oxkeeper_cli_common::Failure;
use oxkeeper_common::bounded;
use rustix::process::{Pid, Signal, kill_process};

use super::layout::Member;

/// Lines of a log that are shown when its server has died.
const LAST_LINES: usize = 12;

/// A running server.
pub struct Server {
    /// Who it is.
    pub member: Member,
    /// A system property for its command line, which a restart repeats.
    pub property: Option<String>,
    child: Child,
    /// Where this run's output begins in the log.
    log_start: u64,
    ended: Option<ExitStatus>,
    /// Was it asked to go down, and not yet to come back?
    pub asked_to_stop: bool,
}

impl Server {
    /// Starts the server of `member` as a process of this very program.
    ///
    /// The child holds the other end of a pipe on its stdin, and ends when that is closed: so it
    /// does not outlive us, however we end.
    pub fn start(member: Member, property: Option<String>) -> Result<Server, Failure> {
        let cannot = |what: &str, error: std::io::Error| {
            Failure::new(format!("cannot start server {}: {what}: {error}", member.id))
        };
        let log_path = member.log();
        let log = File::options().create(true).append(true).open(&log_path);
        let log = log.map_err(|error| cannot(&log_path.display().to_string(), error))?;
        let log_start = log.metadata().map_or(0, |metadata| metadata.len());
        let errors =
            log.try_clone().map_err(|error| cannot(&log_path.display().to_string(), error))?;
        let program = std::env::current_exe()
            .map_err(|error| cannot("cannot find the path of this program", error))?;
        let child = Command::new(&program)
            .arg("server")
            .arg("--exit-with-parent")
            .args(&property)
            .arg(member.config())
            .stdin(Stdio::piped())
            .stdout(log)
            .stderr(errors)
            // Ctrl-C in the terminal is for us alone: we pass it on in our own way.
            .process_group(0)
            .spawn()
            .map_err(|error| cannot(&program.display().to_string(), error))?;
        Ok(Server { member, property, child, log_start, ended: None, asked_to_stop: false })
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Has it ended? Told once: `Some` only for the call that notices.
    pub fn just_ended(&mut self) -> Option<ExitStatus> {
        if self.ended.is_some() {
            return None;
        }
        self.ended = self.child.try_wait().ok().flatten();
        self.ended
    }

    /// Is it still there, as far as we have noticed?
    pub fn is_running(&self) -> bool {
        self.ended.is_none()
    }

    /// Asks it to end.
    pub fn terminate(&self) {
        self.signal(Signal::TERM);
    }

    /// Makes it end.
    pub fn kill(&self) {
        self.signal(Signal::KILL);
    }

    fn signal(&self, signal: Signal) {
        // The id is ours until the child has been waited for, which sets `ended`.
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
        if let (None, Some(pid)) = (self.ended, pid) {
            // It may have ended this moment.
            let _ = kill_process(pid, signal);
        }
    }

    /// The last lines this run has written to its log, indented.
    pub fn last_lines(&self) -> String {
        let mut text = Vec::new();
        let read = File::open(self.member.log()).and_then(|mut log| {
            let end = log.seek(SeekFrom::End(0))?;
            log.seek(SeekFrom::Start(self.log_start.max(end.saturating_sub(64 << 10))))?;
            log.take(bounded::TEXT).read_to_end(&mut text)
        });
        if let Err(error) = read {
            return format!("  (cannot read the log: {error})\n");
        }
        last_lines(&String::from_utf8_lossy(&text))
    }
}

fn last_lines(text: &str) -> String {
    let lines: Vec<_> = text.lines().collect();
    if lines.is_empty() {
        return "  (no output)\n".to_owned();
    }
    let from = lines.len().saturating_sub(LAST_LINES);
    lines[from..].iter().map(|line| format!("  | {line}\n")).collect()
}

/// Describes how a process ended, to follow "server 1".
/// Codes are those of `docs/spec/operations.md` 9.1.
pub fn why(status: ExitStatus) -> String {
    if let Some(signal) = status.signal() {
        let name = match signal {
            6 => " (SIGABRT)",
            9 => " (SIGKILL)",
            11 => " (SIGSEGV)",
            15 => " (SIGTERM)",
            _ => "",
        };
        return format!("was killed by signal {signal}{name}");
    }
    let meaning = match status.code() {
        Some(2) => " (invalid configuration)",
        Some(3) => " (the data directory cannot be used)",
        Some(4) => " (the AdminServer's port cannot be opened)",
        Some(10) => " (a snapshot could not be written)",
        Some(14) => " (the election port cannot be opened)",
        Some(101) => " (a panic, which is a bug in Oxkeeper)",
        Some(143) => " (stopped by SIGTERM)",
        _ => "",
    };
    format!("exited with code {}{meaning}", status.code().unwrap_or(-1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_process_is_put_in_words() {
        assert_eq!(why(ExitStatus::from_raw(9)), "was killed by signal 9 (SIGKILL)");
        assert_eq!(
            why(ExitStatus::from_raw(3 << 8)),
            "exited with code 3 (the data directory cannot be used)"
        );
        assert_eq!(why(ExitStatus::from_raw(1 << 8)), "exited with code 1");
    }

    #[test]
    fn only_the_last_lines_of_a_log_are_shown() {
        let text: String = (1..=20).map(|n| format!("line {n}\n")).collect();
        let shown = last_lines(&text);
        assert!(shown.starts_with("  | line 9\n") && shown.ends_with("  | line 20\n"), "{shown}");
        assert_eq!(last_lines(""), "  (no output)\n");
    }
}
