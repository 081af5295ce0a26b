//! Picks the script to imitate by the name under which the program was called.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::ExitCode;

use oxkeeper_cli_common::{Failure, errln, output};

use crate::{control, gen_config, initialize, kafka, metrics, purge, ready, start, toolkit, zkcli};

/// Runs a script, given the name of its link and its arguments.
type Main = fn(&str, Vec<String>) -> ExitCode;

/// Each script that the program replaces: its names, its description in Markdown, and its code.
/// The help and the command reference list the scripts from this table.
pub const SCRIPTS: &[(&[&str], &str, Main)] = &[
    (&["zkServer.sh"], "Controls a server, like [`control`](#oxkeeper-control).", |_, words| {
        control::main(words)
    }),
    (&["zkCli.sh"], "Runs the client, like [`cli`](#oxkeeper-cli).", |_, words| zkcli::run(words)),
    (
        &["zkCleanup.sh"],
        "Removes old snapshots and logs, like [`purge`](#oxkeeper-purge).",
        |_, words| purge::main(words),
    ),
    (&["zkServer-initialize.sh"], "Creates the data directories and `myid`.", initialize::main),
    (&["zkTxnLogToolkit.sh"], "Prints or repairs a transaction log.", |_, words| {
        toolkit::txn_log(&words)
    }),
    (&["zkSnapShotToolkit.sh"], "Prints a snapshot.", |_, words| toolkit::snapshot(&words)),
    (&["zkSnapshotComparer.sh"], "Compares two snapshots.", |_, words| toolkit::comparer(&words)),
    (
        &["zkSnapshotRecursiveSummaryToolkit.sh"],
        "Prints the sizes of a snapshot's subtrees.",
        |_, words| toolkit::recursive_summary(&words),
    ),
    (
        &["zookeeper-server-start", "zookeeper-server-start.sh"],
        "Starts a server, as in Kafka.",
        |name, words| kafka::main(name, &words),
    ),
    (
        &["start-zookeeper"],
        "Starts the server of a pod, like [`start`](#oxkeeper-start).",
        |_, words| start::main(&words),
    ),
    (
        &["zkGenConfig.sh"],
        "Writes a pod's files, like [`gen-config`](#oxkeeper-gen-config).",
        |_, _| end(gen_config::run()),
    ),
    (
        &["zookeeper-ready", "zkOk.sh"],
        "Probes a server, like [`ready`](#oxkeeper-ready).",
        |name, words| ready::probe(name, &words),
    ),
    (
        &["zookeeper-metrics", "zkMetrics.sh"],
        "Prints [`metrics`](#oxkeeper-metrics).",
        |name, words| end(metrics::script(name, &words)),
    ),
    (
        &["confluent/docker/run", "confluent/docker/launch"],
        "Starts a server in Confluent's image.",
        |_, _| start::container::as_confluent(),
    ),
];

/// Runs the script that the program name `called` stands for, with the arguments `words`. Returns
/// `None` if the name is not that of a script.
pub fn run(called: &OsStr, words: &[OsString]) -> Option<ExitCode> {
    let name = Path::new(called).file_name()?.to_str()?;
    let is_called = |link: &&str| Path::new(called).ends_with(link);
    let (_, _, command) = SCRIPTS.iter().find(|(links, ..)| links.iter().any(is_called))?;
    let texts: Option<Vec<String>> =
        words.iter().map(|word| word.to_str().map(str::to_owned)).collect();
    let code = match texts {
        Some(words) => command(name, words),
        None => end(Err(Failure::new(format!("{name}: an argument is not valid UTF-8")))),
    };
    // Output that was lost, for example on a full disk, is not a success.
    Some(match output::write_error().filter(|_| code == ExitCode::SUCCESS) {
        Some(error) => end(Err(Failure::new(format!("cannot write the output: {error}")))),
        None => code,
    })
}

/// Prints a failure, and returns the exit code.
pub(crate) fn end(result: Result<(), Failure>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            errln!("{failure}");
            failure.code.into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_other_name_is_the_plain_command_line() {
        for name in ["oxkeeper", "/usr/bin/oxkeeper-java", "zkserver.sh", "java", "/bin/run", ""] {
            assert!(run(OsStr::new(name), &[]).is_none(), "{name}");
        }
    }

    #[test]
    fn a_link_is_known_by_the_last_part_of_its_path() {
        let words = ["--what".into()];
        assert!(run(OsStr::new("/opt/zookeeper/bin/zookeeper-ready"), &words).is_some());
    }
}
