//! Why a command failed, and Apache ZooKeeper's messages for the errors of servers
//! (`docs/spec/operations.md` 5.5).

use oxkeeper_client::{Error, ErrorCode};
use oxkeeper_live_tree::link::Failed;

use crate::command::{Misuse, Spec};

/// Why a command failed.
#[derive(Debug)]
pub enum Fail {
    /// There is no such command.
    NoCommand(String),
    /// The command was written wrongly.
    Misuse(&'static Spec, Misuse),
    /// For both shells in the same words.
    Text(String),
    /// The same; but for the reference this is a success.
    Soft(String),
    /// A failure with its message and a hint on what to do.
    Advice(String, String),
    /// A failure that `zkCli.sh` reports as `original`, and the plain shell in its own words.
    Reworded { original: Box<Fail>, what: String, hint: String },
    /// A path is invalid. `reason` is the message of Apache ZooKeeper's client.
    BadPath { path: String, reason: String },
    /// The server, or the connection, said no; about this path.
    Refused(Error, String),
    /// A znode cannot be made there, because its parent does not exist.
    NoParent(String),
    /// The session was closed by a command.
    NotConnected,
    /// The command failed for the znodes in `paths`.
    Partly { what: &'static str, hint: &'static str, paths: Vec<(String, Error)> },
    /// There is nothing to say but the exit code.
    Code(u8),
    /// Nobody reads the output any more.
    Unread,
}

/// What a command comes to.
pub type Done = Result<(), Fail>;

impl From<String> for Fail {
    fn from(text: String) -> Fail {
        Fail::Text(text)
    }
}

impl From<&str> for Fail {
    fn from(text: &str) -> Fail {
        Fail::Text(text.to_owned())
    }
}

impl From<Failed> for Fail {
    fn from((path, error): Failed) -> Fail {
        Fail::Refused(error, path)
    }
}

impl Fail {
    /// Creates a failure with a hint on what to do.
    pub fn advice(what: impl Into<String>, hint: impl Into<String>) -> Fail {
        Fail::Advice(what.into(), hint.into())
    }

    /// Gives the failure another message in the plain shell. `zkCli.sh` keeps the original one.
    pub fn reworded(self, what: impl Into<String>, hint: impl Into<String>) -> Fail {
        Fail::Reworded { original: Box::new(self), what: what.into(), hint: hint.into() }
    }

    /// Is it this answer of a server?
    pub fn is(&self, code: ErrorCode) -> bool {
        matches!(self, Fail::Refused(Error::Refused(refused), _) if *refused == code)
    }
}

/// Unless it is this answer of a server, which then is `None`.
pub fn unless<T>(code: ErrorCode, result: Result<T, Fail>) -> Result<Option<T>, Fail> {
    match result {
        Err(fail) if fail.is(code) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the message that `zkCli.sh` prints for an error.
pub fn message(error: &Error, path: &str) -> String {
    let named = |name: &str| match path {
        "" => format!("KeeperErrorCode = {name}"),
        path => format!("KeeperErrorCode = {name} for {path}"),
    };
    if let Error::BadReply(_) = error {
        return format!("{error}, for {path}");
    }
    match error.code() {
        -1 => named("SystemError"),
        -2 => named("RuntimeInconsistency"),
        -4 => named("ConnectionLoss"),
        -6 => named("Unimplemented"),
        -7 => named("OperationTimeout"),
        -8 => format!("Arguments are not valid : {path}"),
        -13 => "No quorum of new config is connected and up-to-date with the leader of last \
                commmitted config - try invoking reconfiguration after new servers are connected \
                and synced"
            .to_owned(),
        -14 => "Another reconfiguration is in progress -- concurrent reconfigs not supported (yet)"
            .to_owned(),
        -101 => format!("Node does not exist: {path}"),
        -102 => format!("Insufficient permission : {path}"),
        -103 => format!("version No is not valid : {path}"),
        -108 => format!("Ephemerals cannot have children: {path}"),
        -110 => format!("Node already exists: {path}"),
        -111 => format!("Node not empty: {path}"),
        -112 => named("Session expired"),
        -114 => format!("Acl is not valid : {path}"),
        -115 => named("AuthFailed"),
        -118 => named("Session moved"),
        -119 => format!("Not a read-only call: {path}"),
        -120 => named("Ephemeral node on local session"),
        -121 => named("No such watcher"),
        -122 => named("Request timeout"),
        -123 => named("Reconfig is disabled"),
        -124 => named("Session closed because client failed to authenticate"),
        -125 => format!("Quota has exceeded : {path}"),
        -127 => named("Op throttled due to high load"),
        other => named(&format!("Unknown error {other}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_the_words_of_the_reference() {
        let check = |error: &Error, path, text: &str| assert_eq!(message(error, path), text);
        check(&Error::Refused(ErrorCode::NoNode), "/a", "Node does not exist: /a");
        let lost = Error::ConnectionLoss("x".to_owned());
        check(&lost, "/", "KeeperErrorCode = ConnectionLoss for /");
        check(&Error::Unknown(-123), "", "KeeperErrorCode = Reconfig is disabled");
    }
}
