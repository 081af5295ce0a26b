//! The error messages of the plain shell: what happened, and what to do about it.

use oxkeeper_cli_common::{Failure, servers};
use oxkeeper_client::{Error, ErrorCode};
use oxkeeper_common::escape;
use oxkeeper_live_tree::path::parent;

use crate::command::{self, Misuse, Spec};
use crate::fail::Fail;

/// The number of failed paths that a message lists. It only counts the others.
const LISTED_PATHS: usize = 10;

/// Returns the message and the exit code for `fail`. An empty message is not printed.
pub fn explain(fail: &Fail) -> Failure {
    match fail {
        Fail::NoCommand(name) => {
            let list = "Run `help` to list the commands.";
            let hint = match command::nearest(name) {
                Some(nearest) => format!("Did you mean '{nearest}'? {list}"),
                None if servers::looks_like_address(name) => format!(
                    "To use that server, run `oxkeeper shell --connect {name}`,\n\
                     or `connect {name}` inside the shell."
                ),
                None => list.to_owned(),
            };
            Failure { code: 127, ..Failure::new(format!("Command not found: {name}")).hint(hint) }
        }
        Fail::Misuse(spec, misuse) => misused(spec, misuse),
        Fail::Refused(error, path) => refused(error, path),
        Fail::NoParent(path) => {
            let parent = parent(path);
            Failure::new(format!("{path} cannot be created: {parent} does not exist"))
                .hint("Use `create -p` to create missing parents.")
        }
        Fail::BadPath { path, reason } => bad_path(path, reason),
        Fail::Partly { what, hint, paths } => {
            let mut text = (*what).to_owned();
            for (path, error) in paths.iter().take(LISTED_PATHS) {
                text.push_str(&format!("\n  {}: {error}", escape::field(path)));
            }
            if paths.len() > LISTED_PATHS {
                text.push_str(&format!("\n  and {} more", paths.len() - LISTED_PATHS));
            }
            match paths.iter().any(|(_, error)| *error == Error::Refused(ErrorCode::BadArguments)) {
                true => Failure::new(text).hint(format!("{} {hint}", oxkeeper_common::GUARD_HINT)),
                false => Failure::new(text).hint(*hint),
            }
        }
        Fail::Advice(what, hint) | Fail::Reworded { what, hint, .. } => {
            Failure::new(what).hint(hint)
        }
        Fail::Text(text) | Fail::Soft(text) => Failure::new(text),
        Fail::NotConnected => {
            Failure::new("the session is closed").hint("Run `connect` to open a new one.")
        }
        Fail::Code(code) => Failure { code: *code, ..Failure::new("") },
        Fail::Unread => Failure { code: 141, ..Failure::new("") },
    }
}

/// Like [`explain`], with the advice that applies only to the command `name`.
pub fn explain_for(name: &str, fail: &Fail) -> Failure {
    match name.eq_ignore_ascii_case("reconfig") && fail.is(ErrorCode::BadArguments) {
        true => explain(fail).hint(
            "Write each server as 'server.ID=HOST:QUORUM_PORT:ELECTION_PORT;CLIENT_PORT'.\n\
             No two servers may share an address, and enough participants must remain.\n\
             `oxkeeper members add` and `remove` check a change before they send it.",
        ),
        false => explain(fail),
    }
}

fn misused(spec: &Spec, misuse: &Misuse) -> Failure {
    let (what, advice) = match misuse {
        Misuse::Unknown(word) => (
            format!("{} has no option {word}", spec.name),
            "If this is data that begins with a dash, write -- before it.\n",
        ),
        Misuse::NoValue(name) => (format!("the option -{name} needs a value"), ""),
        Misuse::Second { second, first } => {
            (format!("-{second} cannot be combined with -{first}"), "")
        }
        Misuse::NoLimit => ("setquota needs at least one of -n, -b, -N and -B".to_owned(), ""),
        Misuse::TooFew(given) => {
            (format!("missing argument: {}", spec.argument(*given).unwrap_or_default()), "")
        }
        Misuse::TooMany(word) => (
            format!("unexpected argument '{word}'"),
            "Put an argument that contains spaces in quotes: 'two words'.\n",
        ),
    };
    Failure::new(what).hint(format!("{advice}Usage: {}", spec.usage()))
}

fn bad_path(path: &str, reason: &str) -> Failure {
    if path.is_empty() {
        return Failure::new("the path is empty").hint("Give a path such as /app.");
    }
    if !path.starts_with('/') {
        return Failure::new(format!("{reason}: {path}"))
            .hint("Give an absolute path. In a script, relative paths work only after `cd`.");
    }
    let what = match path.ends_with('/') && reason.starts_with("Path") {
        true => format!("{reason}: {path}"),
        false => format!("invalid path '{path}'"),
    };
    Failure::new(what).hint(
        "An absolute path cannot end with a slash, or contain //, a null character, or . or .. as \
         a name.",
    )
}

/// Explains the failure of a request. `path` is empty if the request has none. The most common
/// messages begin as those of `zkCli.sh` do, because people search for those words.
fn refused(error: &Error, path: &str) -> Failure {
    let about = if path.is_empty() { String::new() } else { format!(": {path}") };
    let (what, hint) = match error {
        Error::Refused(code) => match known(*code) {
            Some((what, hint)) => (format!("{what}{about}"), hint),
            None => (format!("{error}{about}"), SEE_LOG),
        },
        Error::AuthFailed(why) => (format!("authentication failed: {why}"), CREDENTIALS),
        Error::ConnectionLoss(_) | Error::Timeout => (
            if path.is_empty() { error.to_string() } else { format!("{error} ({path})") },
            "If the command makes a change, the change may have been made. Check that before you \
             repeat the command.",
        ),
        _ => (format!("{error}{about}"), SEE_LOG),
    };
    let failure = Failure::new(what);
    if hint.is_empty() { failure } else { failure.hint(hint) }
}

const SEE_LOG: &str = "The server's log may give the reason.";
const CREDENTIALS: &str = "Check the credentials that you gave with --auth, --jaas or `addauth`.";

/// Returns the message and the hint for an error code of a server.
fn known(code: ErrorCode) -> Option<(&'static str, &'static str)> {
    Some(match code {
        ErrorCode::NoNode => ("Node does not exist", ""),
        ErrorCode::NodeExists => ("Node already exists", "Use `set` to change its data."),
        ErrorCode::NotEmpty => {
            ("Node not empty", "Use `deleteall` to delete it with all its descendants.")
        }
        ErrorCode::NoAuth => (
            "Insufficient permission",
            "`getAcl` shows an ACL, and `addauth` adds credentials. To create or delete a znode, \
             you need the permission on its parent.",
        ),
        ErrorCode::BadVersion => (
            "the version does not match",
            "`stat` shows the current versions of a znode, and `config` that of the configuration.",
        ),
        ErrorCode::NoChildrenForEphemerals => {
            ("Ephemerals cannot have children", "Create the parent without -e.")
        }
        ErrorCode::InvalidAcl => (
            "the server rejected the ACL",
            "Check each scheme and id. The scheme auth works only after you have authenticated.",
        ),
        ErrorCode::BadArguments => (
            "the server rejected the arguments",
            "Check the path for forbidden characters, and the size of the data. The znodes / and \
             /zookeeper cannot be deleted. `oxkeeper status` shows whether the server is out of \
             memory or disk space, or has lost its log.",
        ),
        ErrorCode::Unimplemented => (
            "the server does not support this operation",
            "The server may be too old. TTL znodes need extendedTypesEnabled=true on the servers.",
        ),
        ErrorCode::QuotaExceeded => (
            "the write would exceed a hard quota",
            "`listquota` shows the limits and the usage of a subtree.",
        ),
        ErrorCode::NotReadOnly => (
            "the server is read-only, because it has no quorum",
            "Connect to a server that has a quorum. `oxkeeper status` shows the ensemble.",
        ),
        ErrorCode::NoWatcher => {
            ("this session has no such watch", "A watch that was set with -w ends when it fires.")
        }
        ErrorCode::SessionExpired => {
            ("the session has expired", "Run the command again, which opens a new session.")
        }
        ErrorCode::SessionMoved => {
            ("the session has moved to another server", "Run the command again.")
        }
        ErrorCode::AuthFailed => ("authentication failed", CREDENTIALS),
        ErrorCode::SessionClosedRequireAuth => (
            "the server requires authentication and has closed the session",
            "Give credentials with --jaas, --auth or --cert.",
        ),
        ErrorCode::EphemeralOnLocalSession => (
            "a local session cannot create ephemeral znodes",
            "Set localSessionsUpgradingEnabled=true on the servers.",
        ),
        ErrorCode::ThrottledOp => {
            ("the server is overloaded and dropped the request", "Try again later.")
        }
        ErrorCode::ReconfigDisabled => (
            "reconfiguration is disabled",
            "Set reconfigEnabled=true on every server, and restart them one at a time.",
        ),
        ErrorCode::ReconfigInProgress => {
            ("another reconfiguration is in progress", "Try again when it has finished.")
        }
        ErrorCode::NewConfigNoQuorum => (
            "the new configuration would have no quorum",
            "Start the new servers, wait until they have synchronized with the leader, and try \
             again.",
        ),
        _ => return None,
    })
}
