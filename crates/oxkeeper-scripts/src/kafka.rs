//! `zookeeper-server-start.sh` of Apache Kafka and `zookeeper-server-start` of Confluent Platform.

use std::fs;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use oxkeeper_cli_common::outln;

use crate::fatal::fatal;
use crate::flags::{Flags, Launcher};
use crate::script::Script;
use crate::script_env::ScriptEnv;
use crate::{server_process, start};

/// Runs the script `name` with the arguments `[-daemon] zookeeper.properties`.
pub fn main(name: &str, words: &[String]) -> ExitCode {
    let (is_daemon, file) = match words {
        [flag, file] if flag == "-daemon" => (true, Path::new(file)),
        [file] if !file.starts_with('-') => (false, Path::new(file)),
        _ => {
            outln!("USAGE: {name} [-daemon] zookeeper.properties");
            return ExitCode::FAILURE;
        }
    };
    let env = ScriptEnv::of_process();
    let server = || {
        let flags = Flags::collect(&env, Launcher::Kafka);
        flags.report().map_err(|text| (text, start::CONFIG))?;
        server_process::command(file, &flags)
            .map_err(|error| (format!("cannot run the server: {error}"), 1))
    };
    if !is_daemon {
        return start::supervised(server);
    }
    let log_dir = env.get("LOG_DIR").map_or_else(|| Script::prefix().join("logs"), PathBuf::from);
    let detached = server().and_then(|command| {
        detach(command, &log_dir).map_err(|error| {
            (format!("cannot start the server with its log in {}: {error}", log_dir.display()), 1)
        })
    });
    detached.map_or_else(|(text, code)| fatal(&text, code), |()| ExitCode::SUCCESS)
}

/// Starts the server in the background, with its output in `zookeeper.out`.
fn detach(mut server: Command, log_dir: &Path) -> io::Result<()> {
    fs::create_dir_all(log_dir)?;
    let log = crate::control::create_output(&log_dir.join("zookeeper.out"))?;
    // In a process group of its own, the server gets no signal when the terminal is closed.
    server.process_group(0).stdin(Stdio::null()).stderr(log.try_clone()?).stdout(log);
    server.spawn().map(drop)
}
