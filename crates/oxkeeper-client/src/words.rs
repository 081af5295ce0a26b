//! Four-letter commands (also called four-letter words), such as `srvr`, `mntr` and `ruok`.
//!
//! Each command uses a connection of its own and needs no session. A server answers only the
//! commands that its setting `4lw.commands.whitelist` allows.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::access::explain;
use crate::{Access, HostPort, Target};

/// The largest accepted answer, in bytes. It is enough for `wchp` with a million watches.
const MAX_ANSWER: usize = 64 << 20;

/// Sends a command, such as `srvr`, and returns the whole answer. Invalid UTF-8 is replaced.
///
/// Only the TLS settings of `access` are used. There is no timeout, so wrap the call in
/// [`tokio::time::timeout`]. If the server declines the command, the result is still `Ok`; check it
/// with [`Refusal::of`].
///
/// # Errors
///
/// Fails if the connection or the TLS handshake fails, or if the answer exceeds 64 MiB.
pub async fn ask(access: &Access, target: &Target, word: &str) -> io::Result<String> {
    let mut stream = access.connect(target).await?;
    stream.write_all(word.as_bytes()).await?;
    stream.flush().await?;
    let mut answer = Vec::new();
    loop {
        match stream.read_buf(&mut answer).await {
            Ok(0) => break,
            Ok(_) if answer.len() <= MAX_ANSWER => {}
            Ok(_) => {
                let limit = MAX_ANSWER >> 20;
                return Err(io::Error::other(format!("the answer to {word} exceeds {limit} MiB")));
            }
            // A server that closes hard after its answer has still answered.
            Err(_) if !answer.is_empty() => break,
            Err(error) => return Err(explain(error)),
        }
    }
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

/// Like [`ask`], but resolves the server's host name first. If an address refuses the connection,
/// the next one is tried.
///
/// # Errors
///
/// Fails as [`ask`] and [`Target::resolve`] do.
pub async fn ask_any(access: &Access, server: &HostPort, word: &str) -> io::Result<String> {
    let mut answer = Err(io::ErrorKind::NotFound.into());
    for target in Target::resolve(server).await? {
        answer = ask(access, &target, word).await;
        if !matches!(&answer, Err(error) if error.kind() == io::ErrorKind::ConnectionRefused) {
            break;
        }
    }
    answer
}

/// Extracts the server's mode from an answer to `srvr`: `leader`, `follower`, `observer`,
/// `standalone` or `read-only`. Returns `None` if the answer has none, for example because the
/// server is not serving.
pub fn mode(srvr: &str) -> Option<&str> {
    srvr.lines().find_map(|line| line.strip_prefix("Mode: ")).map(str::trim)
}

/// An answer with which a server declines a four-letter command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The command is not in the server's `4lw.commands.whitelist`.
    NotWhitelisted,
    /// The server has no quorum, or is still starting.
    NotServing,
}

impl Refusal {
    /// Recognizes the fixed sentences of the protocol. Returns `None` for any other answer.
    pub fn of(answer: &str) -> Option<Refusal> {
        // Later lines may quote the names of znodes.
        let first = answer.lines().next()?;
        if first.contains("is not executed because it is not in the whitelist") {
            Some(Refusal::NotWhitelisted)
        } else {
            first.starts_with("This ZooKeeper instance is not").then_some(Refusal::NotServing)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_recognized_in_the_first_line_only() {
        let closed = "dump is not executed because it is not in the whitelist.\n";
        assert_eq!(Refusal::of(closed), Some(Refusal::NotWhitelisted));
        assert_eq!(Refusal::of(&format!("SessionTracker dump:\n\t/{closed}")), None);
        let idle = "This ZooKeeper instance is not currently serving requests\n";
        assert_eq!((Refusal::of(idle), Refusal::of("")), (Some(Refusal::NotServing), None));
    }

    #[test]
    fn the_mode_tells_a_serving_server_from_one_without_a_quorum() {
        assert_eq!(mode("Zookeeper version: 3.9.5\nMode: leader\nNode count: 5\n"), Some("leader"));
        assert_eq!(mode("This ZooKeeper instance is not currently serving requests\n"), None);
    }
}
