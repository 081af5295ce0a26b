//! The pid file of `zkServer.sh`, and the process that it names.
//!
//! The file survives a power failure, after which its number can belong to any process.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use oxkeeper_common::bounded;
use oxkeeper_host::process;
use rustix::process::{Pid, Signal, kill_process};

use super::{DETACHED, read, value};

/// Maximum time that `stop` waits for the server to end.
const STOP_LIMIT: Duration = Duration::from_secs(60);
/// The main classes of Apache ZooKeeper, whose JVM the file names during a migration.
const MAIN_CLASSES: [&str; 2] = [
    "org.apache.zookeeper.server.quorum.QuorumPeerMain",
    "org.apache.zookeeper.server.ZooKeeperServerMain",
];

/// Returns the number in `file`, if it can name a process.
pub fn read_pid(file: &Path) -> Option<Pid> {
    // 0 and negative numbers mean groups of processes.
    Pid::from_raw(bounded::read_to_string(file).ok()?.trim().parse().ok().filter(|pid| *pid > 0)?)
}

/// Creates or replaces `file`.
pub fn write_pid(file: &Path, pid: u32) -> std::io::Result<()> {
    if let Some(dir) = file.parent() {
        fs::create_dir_all(dir)?;
    }
    fs::write(file, pid.to_string()).or_else(|error| {
        // The file of an earlier user can only be replaced.
        let access = oxkeeper_common::files::Access::Keep(0o666);
        oxkeeper_common::files::replace(file, pid.to_string().as_bytes(), access).map_err(|_| error)
    })
}

/// Whether `pid` is a running server, and not that of another data directory than `data_dir`.
pub fn is_server(pid: Pid, data_dir: &Path) -> bool {
    let pid = pid.as_raw_pid().cast_unsigned();
    let words = process::arguments(pid);
    let words: Vec<_> = words.iter().map(String::as_str).collect();
    let Some(file) = words.last() else { return false };
    let is_apache = words.iter().any(|word| MAIN_CLASSES.contains(word));
    // An emulator such as QEMU puts its own words first.
    let start = (0..words.len()).find(|at| starts_oxkeeper(&words[*at..]));
    if !is_apache && start.is_none() {
        return false;
    }
    let cwd = process::working_directory(pid);
    let entries = read(&cwd.join(file));
    match value(&entries, "dataDir").and_then(|dir| fs::canonicalize(cwd.join(dir)).ok()) {
        Some(theirs) => fs::canonicalize(data_dir).is_ok_and(|ours| ours == theirs),
        // Words in the middle of a command line prove nothing without the data directory.
        None => is_apache || start == Some(0),
    }
}

/// Whether these words begin with the command line of an Oxkeeper server.
fn starts_oxkeeper(words: &[&str]) -> bool {
    match words {
        [program, "server", ..] | [program, "control", DETACHED, ..] => {
            program.contains("oxkeeper")
        }
        _ => false,
    }
}

/// Sends SIGTERM to the server `pid`, and waits until it has ended.
pub fn terminate(pid: Pid, data_dir: &Path) -> Result<(), String> {
    let number = pid.as_raw_nonzero();
    if let Err(error) = kill_process(pid, Signal::TERM)
        && is_server(pid, data_dir)
    {
        return Err(format!("cannot send SIGTERM to process {number}: {error}"));
    }
    let started = Instant::now();
    while process::has_threads(number.get().cast_unsigned()) {
        if STOP_LIMIT < started.elapsed() {
            let seconds = STOP_LIMIT.as_secs();
            return Err(format!("process {number} still runs {seconds} seconds after SIGTERM"));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::unix::process::CommandExt;
    use std::process::{Child, Command, Stdio};

    use super::*;

    #[test]
    fn a_pid_file_that_names_no_process_is_none() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in ["", "x", "0", "-1"] {
            fs::write(file.path(), text).unwrap();
            assert_eq!(read_pid(file.path()), None, "{text}");
        }
        fs::write(file.path(), "42\n").unwrap();
        assert_eq!(read_pid(file.path()), Pid::from_raw(42));
    }

    /// Starts a process whose command line ends with these words, and does not begin with them.
    fn process_with(words: &[&str]) -> Child {
        spawn_until_output(Command::new("sh").args(["-c", "echo; read line"]).args(words))
    }

    fn spawn_until_output(command: &mut Command) -> Child {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        child
    }

    #[test]
    fn only_the_server_of_this_data_directory_is_a_server() {
        let (ours, theirs) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let file = ours.path().join("zoo.cfg");
        fs::write(&file, format!("dataDir={}\n", ours.path().display())).unwrap();
        let file = file.to_str().unwrap();
        for (words, is_zookeeper) in [
            (&[MAIN_CLASSES[0], file][..], true),
            (&["another-program", file], false),
            // An emulator puts its own name and the program's path before the command line.
            (&["/usr/bin/oxkeeper", "oxkeeper", "server", file], true),
            (&["/usr/bin/oxkeeper", "oxkeeper", "control", DETACHED, file], true),
            (&["/usr/bin/oxkeeper", "oxkeeper", "check-config", file], false),
            (&["logs", "oxkeeper-0", "server", "--follow"], false),
        ] {
            let mut child = process_with(words);
            let pid = Pid::from_child(&child);
            assert_eq!(is_server(pid, ours.path()), is_zookeeper, "{words:?}");
            assert!(!is_server(pid, theirs.path()), "{words:?}");
            assert_eq!(terminate(pid, ours.path()), Ok(()));
            assert!(!child.wait().unwrap().success());
        }
    }

    #[test]
    fn a_server_whose_configuration_file_is_gone_is_a_server() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("server"), "echo; read line").unwrap();
        let mut command = Command::new("sh");
        command.arg0("oxkeeper").args(["server", "missing.cfg"]).current_dir(&dir);
        let mut child = spawn_until_output(&mut command);
        assert!(is_server(Pid::from_child(&child), dir.path()));
        // This closes the input, which ends the shell.
        child.wait().unwrap();
    }
}
