//! Picks the script to imitate by the name under which the program was called.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::ExitCode;

use oxkeeper_cli::{Failure, errln, output};

use crate::{control, gen_config, initialize, kafka, metrics, purge, ready, start, toolkit, zkcli};

/// Runs the script that the program name `called` stands for, with the arguments `words`. Returns
/// `None` if the name is not that of a script.
pub fn run(called: &OsStr, words: &[OsString]) -> Option<ExitCode> {
    let name = Path::new(called).file_name()?.to_str()?;
    let in_confluent =
        Path::new(called).parent().is_some_and(|dir| dir.ends_with("confluent/docker"));
    let command: fn(&str, Vec<String>) -> ExitCode = match name {
        "run" | "launch" if in_confluent => |_, _| start::container::as_confluent(),
        "zookeeper-server-start" | "zookeeper-server-start.sh" => {
            |name, words| kafka::main(name, &words)
        }
        "start-zookeeper" => |_, words| start::main(&words),
        "zookeeper-ready" | "zkOk.sh" => |name, words| ready::probe(name, &words),
        "zookeeper-metrics" | "zkMetrics.sh" => |name, words| end(metrics::script(name, &words)),
        "zkGenConfig.sh" => |_, _| end(gen_config::run()),
        "zkServer.sh" => |_, words| control::main(words),
        "zkCleanup.sh" => |_, words| purge::main(words),
        "zkServer-initialize.sh" => |name, words| initialize::main(name, words),
        "zkTxnLogToolkit.sh" => |_, words| toolkit::txn_log(&words),
        "zkSnapShotToolkit.sh" => |_, words| toolkit::snapshot(&words),
        "zkSnapshotComparer.sh" => |_, words| toolkit::comparer(&words),
        "zkSnapshotRecursiveSummaryToolkit.sh" => |_, words| toolkit::recursive_summary(&words),
        "zkCli.sh" => |_, words| zkcli::run(words),
        _ => return None,
    };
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

fn end(result: Result<(), Failure>) -> ExitCode {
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
