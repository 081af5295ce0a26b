//! The parts that the commands share which list what an ensemble holds: `sessions`, `watches`,
//! `events`, `sizes`, `locks` and `top --hot-paths`.

use std::process::ExitCode;
use std::sync::Arc;

use oxkeeper_admin::answers::{SessionId, session_id};
use oxkeeper_admin::ensemble::{Ensemble, Inspector};
use oxkeeper_admin::peers::Peers;
use oxkeeper_cli_common::{Failure, OutputArgs, output, terminal};
use oxkeeper_client::{Client, ConnectString, Error, ErrorCode, Settings};
use oxkeeper_common::escape;
use oxkeeper_live_tree::path::without_trailing_slash;
use tokio::time::timeout;

use crate::status::{NOT_SERVING, require_serving};

/// Parses the path of a znode. It may end with a slash.
pub fn absolute_path(path: &str) -> Result<String, &'static str> {
    let path = without_trailing_slash(path);
    path.starts_with('/').then(|| path.to_owned()).ok_or("the path must start with /")
}

/// Parses a session id as the commands print it.
pub fn session(text: &str) -> Result<SessionId, &'static str> {
    session_id(text).ok_or("expected a hexadecimal session id, such as 0x1a2b1841e400000")
}

/// Finds and asks the members, and fails unless one of them is serving.
pub async fn serving(inspector: &Arc<Inspector>) -> Result<Ensemble, Failure> {
    let ensemble = inspector.look(&inspector.find().await).await;
    require_serving(&ensemble)?;
    Ok(ensemble)
}

/// Finds and asks the members, also if they have no quorum.
pub async fn members(inspector: &Arc<Inspector>) -> Ensemble {
    let seen = inspector.look(&inspector.find().await).await;
    if seen.config.is_some() {
        return seen;
    }
    let peers = Peers::ask(inspector, &seen.servers).await;
    match peers.servers.is_empty() {
        true => seen,
        false => inspector.look(&peers.complete(&seen)).await,
    }
}

/// Runs `read` with a session that has no chroot, and closes the session. `path` names the znode in
/// an error.
pub async fn with_session<T>(
    inspector: &Inspector,
    ensemble: &Ensemble,
    path: &str,
    read: impl AsyncFnOnce(&Client) -> Result<T, Error>,
) -> Result<T, Failure> {
    let serving = ensemble.servers.iter().filter(|server| server.serves());
    let mut servers: Vec<_> = serving.filter_map(|server| server.address.clone()).collect();
    if servers.is_empty() {
        servers.clone_from(&inspector.connect.servers);
    }
    let settings = Settings {
        connect: ConnectString { servers, chroot: String::new() },
        session_timeout: std::time::Duration::from_secs(10),
        read_only: false,
        access: inspector.access.clone(),
        resume: None,
    };
    let client = Client::open(settings, |_| ());
    let result = match client.ready().within(inspector.limit).await {
        Ok(()) => read(&client).await,
        Err(error) => Err(error),
    };
    let _ = timeout(inspector.limit, client.close()).await;
    result.map_err(|error| match error {
        Error::Refused(ErrorCode::NoNode) => Failure::new(format!("{path} does not exist")),
        Error::Refused(ErrorCode::NoAuth) => {
            Failure::new(format!("the ACL of {path} does not allow reading it"))
                .hint("Pass the credentials of a user who may read it with --auth or --jaas.")
        }
        Error::Refused(ErrorCode::BadArguments) => Failure::usage(format!(
            "{path} is not a valid path, or the server has refused the read"
        ))
        .hint(oxkeeper_common::GUARD_HINT),
        error => Failure::new(format!("cannot read {path}: {error}")),
    })
}

/// The failure of a command that no server has answered.
pub fn unanswered(what: &str, problems: &[String]) -> Failure {
    let failure = Failure::new(format!("no server reports {what}")).hint(problems.join("\n"));
    Failure { code: NOT_SERVING, ..failure }
}

/// Formats problems as lines that begin with `!`. They may quote znode names.
pub fn notes(problems: &[String]) -> String {
    problems.iter().map(|problem| format!("! {}\n", escape::field(problem))).collect()
}

/// Prints a result and its notes, which go to standard error with `-o json`. Returns the exit code.
pub fn print(result: &str, notes: &str, format: OutputArgs, is_success: bool) -> ExitCode {
    output::print(result);
    match format.is_json() {
        true => output::print_to_stderr(notes),
        false => drop(output::print(&terminal::fit(notes))),
    }
    if is_success { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Formats a line below a row of a table. The text may come from a client.
pub fn detail(text: &str) -> String {
    format!("  {}\n", text.replace(escape::is_unsafe, "?"))
}
