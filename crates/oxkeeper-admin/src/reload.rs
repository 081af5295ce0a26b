//! Finds a server of this host, and asks it to reload its configuration or to save its data.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use oxkeeper_api::reload::{Answer, Outcome, Request, pid_in_socket_name};
use oxkeeper_common::bounded;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

use crate::{Error, local_process};

/// The kernel's list of the Unix sockets in this network namespace.
const SOCKET_TABLE: &str = "/proc/net/unix";
/// Maximum length of an answer.
const MAX_ANSWER_BYTES: u64 = 4 << 20;

/// Selects one of the servers of this host.
#[derive(Clone, Copy, Debug)]
pub enum Target<'a> {
    /// The only server.
    Only,
    /// The server that was started with this configuration file.
    File(&'a Path),
    /// The server with this process id.
    Pid(u32),
}

/// Sends `request` to the server `target`, and waits for the outcome for at most `timeout`.
pub async fn reload(
    target: Target<'_>,
    request: Request,
    timeout: Duration,
) -> Result<Outcome, Error> {
    let (pid, stream) = connect(target, request).await?;
    let (kept, late) = match request.save {
        true => ("Keep the server running. Its data is not saved.", "It may still be saving."),
        false => (
            "The server keeps running with its previous settings.",
            "It may be loading its data, and still reload afterwards.",
        ),
    };
    match tokio::time::timeout(timeout, ask(stream, request)).await {
        Ok(Some(answer)) => answer.map_err(|reason| Error::failed(reason).hint(kept)),
        Ok(None) => Err(Error::failed(format!("the server with pid {pid} gave no valid answer"))
            .hint("It may have stopped. Check its log.")),
        Err(_) => {
            Err(Error::failed(format!("the server with pid {pid} did not answer in {timeout:?}"))
                .hint(format!("{late} Check its log.")))
        }
    }
}

/// Connects to the one server that `target` selects, and returns its process id too.
async fn connect(target: Target<'_>, request: Request) -> Result<(u32, UnixStream), Error> {
    let table = bounded::read_up_to(SOCKET_TABLE, bounded::TABLE).map_err(|error| {
        Error::failed(format!("cannot look for servers in {SOCKET_TABLE}: {error}"))
    })?;
    let table = String::from_utf8_lossy(&table);
    let mut servers = Vec::new();
    for (pid, name) in sockets(&table).into_iter().filter(|(pid, _)| target.selects(*pid)) {
        // The real process id differs for a server in another container, and for a forged name.
        if let Ok(stream) = UnixStream::connect(format!("\0{name}")).await
            && stream.peer_cred().is_ok_and(|peer| peer.pid() == Some(pid.cast_signed()))
        {
            servers.push((pid, stream));
        }
    }
    if servers.len() > 1 {
        let pids: Vec<_> = servers.iter().map(|(pid, _)| pid.to_string()).collect();
        let what = format!("several servers are running, with the pids {}", pids.join(", "));
        return Err(Error::invalid(what).hint("Select one by its zoo.cfg, or with --pid."));
    }
    servers.pop().ok_or_else(|| target.not_found(request))
}

/// Returns the names of the reload sockets in the kernel's table, each with its process id.
fn sockets(table: &str) -> BTreeSet<(u32, &str)> {
    let names = table.lines().filter_map(|row| row.split_whitespace().nth(7)?.strip_prefix('@'));
    names.filter_map(|name| Some((pid_in_socket_name(name)?, name))).collect()
}

async fn ask(mut stream: UnixStream, request: Request) -> Option<Answer> {
    let request = serde_json::to_string(&request).expect("a request consists of switches") + "\n";
    // A server that refuses this user sends its reason and closes without reading.
    let _ = stream.write_all(request.as_bytes()).await;
    let mut answer = String::new();
    BufReader::new(stream.take(MAX_ANSWER_BYTES)).read_line(&mut answer).await.ok()?;
    serde_json::from_str(&answer).ok()
}

impl Target<'_> {
    fn selects(self, pid: u32) -> bool {
        match self {
            Target::Only => true,
            Target::File(file) => local_process::has_file_argument(pid, file),
            Target::Pid(wanted) => pid == wanted,
        }
    }

    fn not_found(self, request: Request) -> Error {
        let (verb, others) = match request.save {
            true => ("save", "do not have this command"),
            false => ("reload", "need a restart instead"),
        };
        let what = match self {
            Target::Only => format!("found no server to {verb}"),
            Target::Pid(pid) => format!("found no server with pid {pid} to {verb}"),
            Target::File(file) => match file.metadata() {
                Ok(_) => format!("found no server that was started with {}", file.display()),
                Err(error) => {
                    return Error::failed(format!("cannot read {}: {error}", file.display()))
                        .hint("Name the zoo.cfg of a running server, or use --pid.");
                }
            },
        };
        Error::failed(what).hint(format!(
            "Run the command on the server's host, or inside its container.\n\
             Apache ZooKeeper, test servers and earlier releases {others}."
        ))
    }
}
