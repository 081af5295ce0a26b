//! `oxkeeper errors`: what a code means, what mostly causes it, and what to do.
//!
//! Sources: `docs/spec/client-protocol.md` 6, `docs/spec/operations.md` 9.1.

use clap::Args;
use oxkeeper_cli::{Failure, Out};

const AFTER_HELP: &str = "\
CODE is the number of an error (-101), its name in any language's client (NoNode, ZNONODE,
NoNodeException), or the exit code of a server (`exit 3`, or 3). Without one: the list.

Examples:
  oxkeeper errors -110
  oxkeeper errors ConnectionLoss
  oxkeeper errors exit 3";

/// Explain an error code of a client, or the exit code of a server
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ErrorsArgs {
    /// Number or name
    #[arg(value_name = "CODE|NAME", allow_hyphen_values = true)]
    words: Vec<String>,
}

/// One code.
struct Entry {
    code: i32,
    name: &'static str,
    meaning: &'static str,
    causes: &'static str,
    remedy: &'static str,
}

const fn entry(
    code: i32,
    name: &'static str,
    meaning: &'static str,
    causes: &'static str,
    remedy: &'static str,
) -> Entry {
    Entry { code, name, meaning, causes, remedy }
}

/// What a client gets.
const ERRORS: &[Entry] = &[
    entry(0, "Ok", "It worked.", "", ""),
    entry(
        -1,
        "SystemError",
        "Something failed that has no code of its own.",
        "A fault in the client library or in the server.",
        "Look into the server's log at that time.",
    ),
    entry(
        -2,
        "RuntimeInconsistency",
        "In a multi: not tried, because another operation of it failed.",
        "The operation that has another code is the one that failed. Nothing of the multi was done.",
        "Look at that other code.",
    ),
    entry(
        -3,
        "DataInconsistency",
        "The client library found data that contradict each other.",
        "Servers do not send it.",
        "Update the client library.",
    ),
    entry(
        -4,
        "ConnectionLoss",
        "The connection broke before the answer came. The session lives on.",
        "A server ended or was restarted; a leader was elected; the network; a request or reply longer \
         than jute.maxbuffer; too many connections from one address (maxClientCnxns).",
        "The client connects again by itself. Whether a write was done is not known: read before you \
         repeat it. If it comes back again and again, look into the server's log for this client.",
    ),
    entry(
        -5,
        "MarshallingError",
        "A request or reply could not be read.",
        "A client library that is too new or faulty, or something else than a client on this port.",
        "Compare the versions of client and server.",
    ),
    entry(
        -6,
        "Unimplemented",
        "The server does not know this operation.",
        "A new client and an old server; TTL znodes without extendedTypesEnabled=true.",
        "Update the server, or set what the operation needs, on all members.",
    ),
    entry(
        -7,
        "OperationTimeout",
        "No answer came in time.",
        "An ensemble without a leader, a slow disk under the log, a network that drops packets.",
        "Ask the servers with `oxkeeper members`. Whether a write was done is not known.",
    ),
    entry(
        -8,
        "BadArguments",
        "The request makes no sense as it is.",
        "A path that does not begin with / or ends with it, `//` or `.` in it, a TTL of 0, a wrong list \
         of servers in a reconfiguration.",
        "Correct the request.",
    ),
    entry(
        -9,
        "InvalidState",
        "The client is closed, or its session has ended.",
        "A handle of the C client that is used after the end of its session.",
        "Open a new one.",
    ),
    entry(
        -12,
        "UnknownSession",
        "The server does not know this session.",
        "Servers use it among themselves.",
        "Connect again.",
    ),
    entry(
        -13,
        "NewConfigNoQuorum",
        "The reconfiguration was refused: too few of the new servers are ready.",
        "New members that do not run, or still copy the data.",
        "Start them as observers of the present list first, wait until `oxkeeper members` shows them, \
         and repeat.",
    ),
    entry(
        -14,
        "ReconfigInProgress",
        "Another reconfiguration is under way.",
        "Two operators, or a repeated request.",
        "Wait, look at the members, and repeat if it is still needed.",
    ),
    entry(
        -15,
        "SslConnectionError",
        "The C client could not set up TLS.",
        "A wrong port, a certificate that is not trusted or does not name the host.",
        "docs/security.md says how to look at certificates.",
    ),
    entry(
        -100,
        "APIError",
        "A number, not an error: codes from here down come from a server's answer.",
        "Never sent.",
        "",
    ),
    entry(
        -101,
        "NoNode",
        "The znode does not exist. For a create: its parent does not.",
        "A typing mistake; a chroot in the connect string; an ephemeral znode whose session ended.",
        "`oxkeeper shell ls` shows what is there. `oxkeeper log dump --path` shows who deleted it.",
    ),
    entry(
        -102,
        "NoAuth",
        "The ACL of the znode does not allow this.",
        "No or another identity in this session; for create and delete the ACL of the parent counts.",
        "`oxkeeper shell getAcl` shows who may. Log in with addauth, a certificate or SASL.",
    ),
    entry(
        -103,
        "BadVersion",
        "The znode was changed since it was read.",
        "Two clients that write the same znode. It is how they notice.",
        "Read it again, decide again, write with the new version.",
    ),
    entry(
        -108,
        "NoChildrenForEphemerals",
        "An ephemeral znode cannot have children.",
        "A create below a znode that belongs to a session.",
        "Make the parent persistent, or a container.",
    ),
    entry(
        -110,
        "NodeExists",
        "A znode with this path is there already.",
        "Somebody else was first; or an earlier try of the same client worked although its answer was \
         lost. An ephemeral znode stays until its old session ends.",
        "Read it: whose is it? After a restart wait for the session timeout.",
    ),
    entry(
        -111,
        "NotEmpty",
        "The znode has children and cannot be deleted.",
        "Somebody created one in the meantime.",
        "Delete them first, or use `deleteall` in the shell.",
    ),
    entry(
        -112,
        "SessionExpired",
        "The session has ended; its ephemeral znodes and watches are gone.",
        "The client was silent for longer than the session timeout: a long pause (garbage collection, a \
         frozen machine), a broken network, no server reachable.",
        "Open a new session and create the ephemeral znodes again. If it comes often: find the pauses, or \
         ask for a longer timeout (the server limits it by maxSessionTimeout).",
    ),
    entry(
        -113,
        "InvalidCallback",
        "The client was given no usable callback.",
        "A mistake in the program.",
        "Correct the program.",
    ),
    entry(
        -114,
        "InvalidACL",
        "The ACL cannot be used.",
        "An empty list; a scheme that the server does not know; `auth` in a session without an identity.",
        "Log in first, or name scheme and id.",
    ),
    entry(
        -115,
        "AuthFailed",
        "The server did not accept who the client says it is.",
        "A wrong password, an unknown scheme, a certificate or Kerberos ticket that is not valid.",
        "The server's log says why. docs/security.md has each way to log in.",
    ),
    entry(
        -116,
        "Closing",
        "The C client is being closed.",
        "A call after or during the close.",
        "None needed.",
    ),
    entry(-117, "Nothing", "No answer is waiting (C client).", "", ""),
    entry(
        -118,
        "SessionMoved",
        "The session went on at another server; this request was not done.",
        "The client connected anew while an old connection still had a request on its way.",
        "The client repeats it over its new connection.",
    ),
    entry(
        -119,
        "NotReadOnly",
        "This server takes reads only, and this was a write.",
        "The server has no leader, and the client accepts that (readonlymode).",
        "Find out why the ensemble has no quorum: `oxkeeper members`.",
    ),
    entry(
        -120,
        "EphemeralOnLocalSession",
        "A local session cannot have ephemeral znodes.",
        "localSessionsEnabled=true without localSessionsUpgradingEnabled=true.",
        "Set the second one too.",
    ),
    entry(
        -121,
        "NoWatcher",
        "There is no such watch to remove.",
        "It has fired, or was set for another path or kind.",
        "None needed.",
    ),
    entry(
        -122,
        "RequestTimeout",
        "The client waited for an answer longer than it was told to.",
        "zookeeper.request.timeout in the client, a slow or lost server.",
        "As for OperationTimeout.",
    ),
    entry(
        -123,
        "ReconfigDisabled",
        "The members cannot be changed by a command.",
        "reconfigEnabled is not true.",
        "Set reconfigEnabled=true in the zoo.cfg of all members and restart them one by one.",
    ),
    entry(
        -124,
        "SessionClosedRequireSaslAuth",
        "The server closed the session: it wants a login.",
        "enforce.auth.enabled or sessionRequireClientSASLAuth at the server, and no login at the client.",
        "Give the client a login: docs/security.md.",
    ),
    entry(
        -125,
        "QuotaExceeded",
        "The write would pass the hard limit of a quota.",
        "Too many znodes or bytes below a path with a quota.",
        "`oxkeeper shell listquota PATH` shows both numbers. Delete what is not needed, or raise it.",
    ),
    entry(
        -127,
        "ThrottledOp",
        "The server was too busy and did not do it.",
        "Requests waited longer than zookeeper.throttledOpWaitTime.",
        "Repeat it after a pause.",
    ),
];

/// How a server ends.
const EXITS: &[Entry] = &[
    entry(0, "EXECUTION_FINISHED", "A normal end.", "", ""),
    entry(
        1,
        "UNEXPECTED_ERROR",
        "The server cannot go on.",
        "The client or metrics port is in use; the log or a snapshot is damaged; the disk failed.",
        "Its last lines say what and where. `oxkeeper log verify` and `oxkeeper snapshot verify` check \
         the files.",
    ),
    entry(
        2,
        "INVALID_INVOCATION",
        "The configuration or the command line is wrong.",
        "A missing dataDir, an unknown value, no myid.",
        "The last line names the key.",
    ),
    entry(
        3,
        "UNABLE_TO_ACCESS_DATADIR",
        "The data directory cannot be used.",
        "Its owner is another user; it is read-only; a volume is not mounted; another server uses it.",
        "Look at the directory as the user of the server.",
    ),
    entry(
        4,
        "ERROR_STARTING_ADMIN_SERVER",
        "The port of the AdminServer cannot be opened.",
        "Something else listens there (8080 by default).",
        "Set admin.serverPort, or admin.enableServer=false.",
    ),
    entry(
        10,
        "TXNLOG_ERROR_TAKING_SNAPSHOT",
        "A snapshot could not be written.",
        "The disk is full, or failed.",
        "Make room: `oxkeeper purge LOGDIR DATADIR -n 3` removes the files that no start needs, and \
         `oxkeeper snapshot big DATADIR` shows what fills the snapshots.",
    ),
    entry(
        12,
        "UNMATCHED_TXN_COMMIT",
        "The leader committed something else than this server expected.",
        "Lost messages between two servers.",
        "Start it again: it synchronizes with the leader.",
    ),
    entry(
        13,
        "QUORUM_PACKET_ERROR",
        "The leader's data could not be taken over.",
        "Logs that are missing or damaged, so that they cannot be cut where the leader says.",
        "Make sure that the other members serve. Then move this member's version-2 directories away \
         and start it: it copies the data (docs/operations.md, \"Replacing a member's data\").",
    ),
    entry(
        14,
        "UNABLE_TO_BIND_QUORUM_PORT",
        "The election port cannot be opened.",
        "The port is in use, or the server's own name does not resolve to an address of this machine.",
        "Look at this server's line in zoo.cfg. In Kubernetes its name may need a moment.",
    ),
    entry(
        129,
        "SIGHUP",
        "Ended by signal 1.",
        "The terminal that it was started from was closed.",
        "Start it in the background: `zkServer.sh start`, systemd.",
    ),
    entry(130, "SIGINT", "Ended by Ctrl-C.", "", ""),
    entry(
        137,
        "SIGKILL",
        "Ended by signal 9.",
        "Out of memory; or it did not end in time when it was asked to.",
        "Look for OOMKilled, or `oom` in the kernel's log. All znodes are held in memory.",
    ),
    entry(143, "SIGTERM", "Ended by signal 15, as a stop does.", "", ""),
];

/// The name of a client's error.
pub fn name(code: i32) -> Option<&'static str> {
    ERRORS.iter().find(|entry| entry.code == code).map(|entry| entry.name)
}

/// Explains a code, or lists all.
pub fn run(args: &ErrorsArgs) -> Result<(), Failure> {
    let words: Vec<&str> = args.words.iter().map(String::as_str).collect();
    let (is_exit, what) = match words[..] {
        [] => {
            Out::new().text(list());
            return Ok(());
        }
        ["exit", ref rest @ ..] => (true, rest.join(" ")),
        _ => (false, words.join(" ")),
    };
    Out::new().text(find(is_exit, &what)?);
    Ok(())
}

fn find(is_exit: bool, what: &str) -> Result<String, Failure> {
    let by_number =
        |table: &'static [Entry], number: i32| table.iter().find(|entry| entry.code == number);
    let found = match what.parse::<i32>() {
        Ok(number) if number > 0 || is_exit => by_number(EXITS, number).map(|entry| (true, entry)),
        Ok(number) => by_number(ERRORS, number).map(|entry| (false, entry)),
        Err(_) => by_name(what),
    };
    match found {
        Some((is_exit, entry)) => Ok(entry.text(is_exit)),
        None => {
            let failure = Failure::usage(format!("there is no error {what:?}"));
            Err(failure.hint(match closest(what) {
                Some(name) => format!("Did you mean {name}? `oxkeeper errors` lists all."),
                None => "`oxkeeper errors` lists all.".to_owned(),
            }))
        }
    }
}

/// Whether it is an exit code, and the entry.
fn all() -> impl Iterator<Item = (bool, &'static Entry)> {
    let errors = ERRORS.iter().map(|entry| (false, entry));
    errors.chain(EXITS.iter().map(|entry| (true, entry)))
}

fn by_name(what: &str) -> Option<(bool, &'static Entry)> {
    let wanted = plain(what);
    all().find(|(_, entry)| {
        let name = plain(entry.name);
        wanted == name || wanted.strip_prefix('z') == Some(&name)
    })
}

/// A name without what languages add to it: `KeeperErrorCode = NoNode`, `NoNodeException`.
fn plain(name: &str) -> String {
    let name = name.rsplit(['=', '.', ':']).next().unwrap_or(name);
    let letters = name.chars().filter(char::is_ascii_alphanumeric);
    let name = letters.collect::<String>().to_ascii_lowercase();
    let short = name.strip_suffix("exception").or(name.strip_suffix("error"));
    match short {
        // `SystemError` is a whole name.
        Some(short) if !["system", "marshalling", "api", "unexpected"].contains(&short) => {
            short.to_owned()
        }
        _ => name,
    }
}

/// The name that is most like `what`, if any is.
fn closest(what: &str) -> Option<&'static str> {
    const LIKE: f64 = 0.7;
    let wanted = plain(what);
    let likeness = |entry: &Entry| strsim::jaro_winkler(&wanted, &plain(entry.name));
    let scored = all().map(|(_, entry)| (likeness(entry), entry.name));
    scored
        .filter(|(likeness, _)| LIKE < *likeness)
        .max_by(|(one, _), (other, _)| one.total_cmp(other))
        .map(|(_, name)| name)
}

impl Entry {
    fn text(&self, is_exit: bool) -> String {
        let kind = if is_exit { "exit code " } else { "" };
        let mut text = format!("{} ({kind}{})\n{}\n", self.name, self.code, self.meaning);
        for (title, what) in [("Causes", self.causes), ("What to do", self.remedy)] {
            if !what.is_empty() {
                text += &format!("\n{title}: {what}\n");
            }
        }
        text
    }
}

fn list() -> String {
    let line = |entry: &Entry| format!("{:>5}  {:<29} {}\n", entry.code, entry.name, entry.meaning);
    let lines = |table: &[Entry]| table.iter().map(line).collect::<String>();
    format!(
        "Errors that a client gets\n{}\nExit codes of a server\n{}",
        lines(ERRORS),
        lines(EXITS)
    )
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::ErrorCode;

    use super::*;

    #[test]
    fn every_error_that_a_server_sends_is_explained() {
        for code in (-200..=0).filter(|code| ErrorCode::from_code(*code).is_some()) {
            assert!(name(code).is_some(), "{code}");
        }
    }

    #[test]
    fn an_error_is_found_by_every_name_it_has() {
        for name in [
            "NoNode",
            "nonode",
            "NONODE",
            "ZNONODE",
            "NoNodeException",
            "NoNodeError",
            "-101",
            "KeeperErrorCode = NoNode",
            "org.apache.zookeeper.KeeperException$NoNodeException",
        ] {
            let text = find(false, name.rsplit('$').next().unwrap()).unwrap();
            assert!(text.starts_with("NoNode (-101)\n"), "{name}: {text}");
        }
        for entry in ERRORS {
            assert!(find(false, entry.name).unwrap().starts_with(entry.name), "{}", entry.name);
        }
    }

    #[test]
    fn a_positive_number_is_an_exit_code() {
        for (is_exit, what) in [(false, "3"), (true, "3"), (false, "UNABLE_TO_ACCESS_DATADIR")] {
            let text = find(is_exit, what).unwrap();
            assert!(text.starts_with("UNABLE_TO_ACCESS_DATADIR (exit code 3)\n"), "{text}");
        }
        assert!(find(true, "0").unwrap().contains("exit code 0"));
    }

    #[test]
    fn a_typing_mistake_gets_the_closest_name() {
        for (typed, meant) in [("NoNod", "NoNode"), ("ConectionLos", "ConnectionLoss")] {
            let error = find(false, typed).unwrap_err().to_string();
            assert!(error.contains(&format!("Did you mean {meant}?")), "{error}");
        }
        assert!(!find(false, "qqqq").unwrap_err().to_string().contains("Did you mean"));
    }
}
