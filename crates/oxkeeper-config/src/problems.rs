//! The errors and warnings about a configuration.

use oxkeeper_proto::ServerId;

use super::Place;

/// The severity of a [`Warning`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Level {
    Info,
    Warn,
    Error,
}

/// Something in the configuration that an operator should know. It does not prevent loading.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The severity.
    pub level: Level,
    /// The message, in one line.
    pub text: String,
    /// Identifies the warnings that tools treat specially.
    pub kind: WarningKind,
}

/// The subject of a [`Warning`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WarningKind {
    /// The configuration describes no ensemble, so the server runs standalone.
    Standalone,
    /// The key at this place was set before, and this value counts.
    DuplicateKey(Place),
    /// Any other subject.
    Other,
    /// On any host, the server will fail to start or to take its part in the ensemble.
    Unusable,
    /// `oxkeeper.logLevel` names no level. A start ignores the setting, and a reload fails.
    UnknownLogLevel,
    /// `oxkeeper.rateLimits` cannot be parsed.
    InvalidRateLimits,
}

impl Warning {
    pub(super) fn info(text: impl Into<String>) -> Warning {
        Warning { level: Level::Info, text: text.into(), kind: WarningKind::Other }
    }

    pub(super) fn warn(text: impl Into<String>) -> Warning {
        Warning { level: Level::Warn, text: text.into(), kind: WarningKind::Other }
    }

    pub(super) fn unusable(text: impl Into<String>) -> Warning {
        Warning { kind: WarningKind::Unusable, ..Warning::error(text) }
    }

    pub(super) fn error(text: impl Into<String>) -> Warning {
        Warning { level: Level::Error, text: text.into(), kind: WarningKind::Other }
    }
}

/// The reason why a server cannot start with its configuration.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The command line matches neither of the two usages.
    #[error(
        "{0}.\nUsage: oxkeeper server [-Dname=value ...] <zoo.cfg>\n       \
         oxkeeper server [-Dname=value ...] <port> <dataDir> [tickTime] [maxClientCnxns]"
    )]
    Usage(&'static str),
    /// The configuration file cannot be read.
    #[error(
        "cannot read the configuration file {path}: {source}. Check the path and its permissions"
    )]
    Unreadable {
        /// The file.
        path: String,
        /// The system's reason.
        source: std::io::Error,
    },
    /// A setting is wrong or missing.
    #[error("{place}: {message}. {hint}")]
    Setting {
        /// The file, line or flag that the error is about.
        place: Place,
        /// What is wrong.
        message: String,
        /// What to do.
        hint: String,
    },
    /// A member of an ensemble has no `myid` file.
    #[error(
        "{path}: myid file is missing. Create it with this server's id, the N of its server.N \
         line: `echo 1 > myid` only for server.1, `echo 2 > myid` for server.2, and so on"
    )]
    MissingMyId {
        /// The path at which the file is expected.
        path: String,
    },
    /// Keys, certificates or logins cannot be used as the settings say.
    #[error("{0}")]
    Security(String),
    /// The id in `myid` is not one of the members.
    #[error(
        "My id {me} not in the peer list: {file} lists the servers {members}. Write this server's \
         id into {myid}, or add a server.{me} line on every server. If this server was removed, \
         or was restarted before `oxkeeper members add`, restore its own member list from zoo.cfg.bak"
    )]
    NotAMember {
        /// The id.
        me: ServerId,
        /// The configuration file.
        file: String,
        /// Ids of all members.
        members: String,
        /// Path of the `myid` file.
        myid: String,
    },
    /// A data directory cannot be used.
    #[error("Unable to access datadir, exiting abnormally: {path}: {reason}. {hint}")]
    DataDir {
        /// The directory.
        path: String,
        /// What is wrong with it.
        reason: String,
        /// What to do.
        hint: &'static str,
    },
}

impl LoadError {
    /// The process's exit code (`docs/spec/operations.md` 9.1).
    pub fn exit_code(&self) -> i32 {
        match self {
            LoadError::NotAMember { .. } => 1,
            LoadError::DataDir { .. } => 3,
            _ => 2,
        }
    }

    pub(super) fn at(
        file: &str,
        line: u32,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) -> LoadError {
        LoadError::Setting {
            place: Place::Line(file.to_owned(), line),
            message: message.into(),
            hint: hint.into(),
        }
    }

    pub(super) fn of_file(
        file: &str,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) -> LoadError {
        LoadError::Setting {
            place: Place::File(file.to_owned()),
            message: message.into(),
            hint: hint.into(),
        }
    }
}
