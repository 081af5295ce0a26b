//! Sends a four-letter command for `oxkeeper ready` and `oxkeeper metrics`, and explains why a
//! server gave no usable answer.

use std::io::{self, ErrorKind};
use std::time::Duration;
use std::{panic, thread};

use oxkeeper_admin::four_letter::{self, Refusal};
use oxkeeper_cli_common::{Activity, Failure};
use oxkeeper_client::{Access, HostPort};

/// A TLS record with an empty ClientHello, to which a TLS server replies with an alert. A plaintext
/// server reads it as the length of an oversized request, and closes the connection.
const EMPTY_CLIENT_HELLO: &str = "\x16\x03\x01\x00\x04\x01\x00\x00\x00";
/// The first two bytes of a TLS alert record.
const TLS_ALERT: &str = "\x15\x03";
/// Maximum time for finding out whether a port expects TLS.
const TLS_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Calls `ask` for all servers in parallel, and returns the results in the same order.
pub fn each<T: Send>(
    servers: &[HostPort],
    ask: impl Fn(&HostPort) -> Result<T, Failure> + Sync,
) -> Vec<Result<T, Failure>> {
    let _activity = Activity::start("Waiting for a reply");
    let ask = &ask;
    thread::scope(|scope| {
        let spawn = |server| thread::Builder::new().spawn_scoped(scope, move || ask(server));
        let threads: Vec<_> = servers.iter().map(spawn).collect();
        let results = threads.into_iter().zip(servers).map(|(thread, server)| match thread {
            Ok(thread) => thread.join().unwrap_or_else(|panic| panic::resume_unwind(panic)),
            Err(_) => ask(server),
        });
        results.collect()
    })
}

/// Returns one failure that lists all failures among `results`, if there are any.
pub fn verdict<T>(results: Vec<Result<T, Failure>>) -> Result<(), Failure> {
    let (mut reasons, mut hints) = (Vec::new(), Vec::new());
    for Failure { what, hint, .. } in results.into_iter().filter_map(Result::err) {
        reasons.push(what);
        hints.extend(hint.filter(|hint| !hints.contains(hint)));
    }
    let hint = (!hints.is_empty()).then(|| hints.join("\n"));
    match reasons.is_empty() {
        true => Ok(()),
        false => Err(Failure { hint, ..Failure::new(reasons.join("\nerror: ")) }),
    }
}

/// Whether `answer` is a refusal that `server` gives only because it leads with `leaderServes=no`.
pub fn is_refusal_of_leader(
    access: &Access,
    server: &HostPort,
    answer: &str,
    timeout: Duration,
) -> bool {
    Refusal::of(answer) == Some(Refusal::NotServing)
        && four_letter::leader_without_clients(access, server, timeout).is_some()
}

/// Sends `command` and returns the answer.
///
/// # Errors
///
/// Fails if the server does not answer, refuses the command, is not serving, or gives an answer
/// that `is_valid` rejects.
pub fn ask(
    access: &Access,
    server: &HostPort,
    command: &str,
    timeout: Duration,
    is_valid: impl Fn(&str) -> bool,
) -> Result<String, Failure> {
    let failure = |why: &str, hint: &str| Failure::new(format!("{server} {why}")).hint(hint);
    let answer = match four_letter::ask(access, server, command, timeout) {
        Ok(answer) if is_valid(&answer) => return Ok(answer),
        answer => answer,
    };
    Err(match (answer.as_deref().ok().and_then(Refusal::of), &answer) {
        (Some(Refusal::NotServing), _) => failure(
            "is running but not serving: it has no quorum, or is still starting",
            "Run `oxkeeper status` to see the whole ensemble.",
        ),
        (Some(Refusal::NotWhitelisted), _) => failure(
            &format!("does not allow the four-letter command {command}"),
            &format!(
                "Add {command} to 4lw.commands.whitelist in its zoo.cfg, and restart it or run \
                 `oxkeeper reload` on its host."
            ),
        ),
        (_, Err(error)) if error.kind() == ErrorKind::ConnectionRefused => failure(
            "refused the connection",
            "Check that the server is running, and that it listens on this address and port.",
        ),
        _ if !access.is_tls() && expects_tls(server, &answer, timeout) => failure(
            "expects TLS on this port, so its state is unknown",
            "Add --tls. For a server on another host, also give --ca and --cert.",
        ),
        (_, Err(error)) if error.kind() == ErrorKind::TimedOut => failure(
            &format!("did not answer within {timeout:?}"),
            "Check the address and the firewall, or raise --timeout.",
        ),
        (_, Err(error)) => {
            let hint = match access.is_tls() {
                true => "Check --ca and --cert, and that this is the server's secureClientPort.",
                false => "Check that this is the host and the client port of the server.",
            };
            failure(&format!("cannot be queried: {error}"), hint)
        }
        (_, Ok(answer)) if answer.is_empty() => failure(
            "closed the connection without an answer",
            "Check that this is the server's client port, and that this host has not reached its \
             connection limit (maxClientCnxns).",
        ),
        (_, Ok(answer)) => failure(
            &format!(
                "gave an unexpected answer: {:?}",
                answer.chars().take(80).collect::<String>()
            ),
            "Check that this is the server's client port.",
        ),
    })
}

/// Does the port expect TLS? `answer` is its reply to a plaintext command. That command is shorter
/// than the header of a TLS record, so a TLS server may just wait or close the connection.
fn expects_tls(server: &HostPort, answer: &io::Result<String>, timeout: Duration) -> bool {
    match answer {
        Ok(answer) if !answer.is_empty() => answer.starts_with(TLS_ALERT),
        _ => {
            let timeout = timeout.min(TLS_CHECK_TIMEOUT);
            four_letter::ask(&Access::default(), server, EMPTY_CLIENT_HELLO, timeout)
                .is_ok_and(|answer| answer.starts_with(TLS_ALERT))
        }
    }
}
