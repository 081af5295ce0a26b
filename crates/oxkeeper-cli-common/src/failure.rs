//! The failure of a command: what was wrong, what to do about it, and the exit code.

use std::fmt;
use std::io::ErrorKind;

use oxkeeper_common::escape;

/// The [`Failure::reason`] for a backup whose folder or bucket does not exist.
pub const NO_LOCATION: &str = "no-location";

/// A failure of a command, ready to be shown to the user.
#[derive(Debug)]
pub struct Failure {
    /// What was wrong, and where.
    pub what: String,
    /// What to do about it.
    pub hint: Option<String>,
    /// Exit code of the process.
    pub code: u8,
    /// The cause as a fixed word for programs, if one is defined.
    pub reason: Option<&'static str>,
}

impl Failure {
    /// A failure with exit code 1.
    pub fn new(what: impl Into<String>) -> Failure {
        Failure { what: what.into(), hint: None, code: 1, reason: None }
    }

    /// Wrong arguments: exit code 2, as for every other usage error.
    pub fn usage(what: impl Into<String>) -> Failure {
        Failure { code: 2, ..Failure::new(what) }
    }

    /// The folder or the bucket of a backup does not exist.
    pub fn no_backup_location(what: impl Into<String>) -> Failure {
        Failure { reason: Some(NO_LOCATION), ..Failure::new(what) }
    }

    /// Adds what to do about it.
    pub fn hint(mut self, hint: impl Into<String>) -> Failure {
        self.hint = Some(hint.into());
        self
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A message may quote a znode name or the answer of a server.
        write!(f, "error: {}", escape::lines(&self.what))?;
        match &self.hint {
            Some(hint) => write!(f, "\n  {}", escape::lines(hint).replace('\n', "\n  ")),
            None => Ok(()),
        }
    }
}

impl From<oxkeeper_common::Error> for Failure {
    fn from(error: oxkeeper_common::Error) -> Failure {
        let failure = match error.kind {
            oxkeeper_common::ErrorKind::InvalidInput => Failure::usage(error.what),
            oxkeeper_common::ErrorKind::Failed => Failure::new(error.what),
        };
        Failure { hint: error.hint, ..failure }
    }
}

/// A file that cannot be read or written has exit code 2, because 1 means that it is damaged.
impl From<oxkeeper_data_files::Error> for Failure {
    fn from(error: oxkeeper_data_files::Error) -> Failure {
        use oxkeeper_data_files::Error;
        let failure = Failure::usage(error.to_string());
        match error {
            Error::NoFiles(..) => {
                failure.hint("Name a file, or the dataDir or dataLogDir of a server's zoo.cfg.")
            }
            Error::NoZxid(_) => {
                failure.hint("Leave out --until, or give the file its original name.")
            }
            Error::IsDirectory(_) => {
                failure.hint("Name the damaged log file. `oxkeeper log verify DIR` finds it.")
            }
            Error::Write(_, error) if error.kind() == ErrorKind::AlreadyExists => {
                failure.hint("Existing files are never overwritten. Choose another name with --to.")
            }
            _ => failure,
        }
    }
}

impl From<oxkeeper_backup::Error> for Failure {
    fn from(error: oxkeeper_backup::Error) -> Failure {
        use oxkeeper_backup::Error;
        let hint = match &error {
            Error::Object { .. } => {
                "`oxkeeper backup verify --all` checks every object. Points that do not need this \
                 object can still be read."
            }
            Error::Mismatch { .. } => {
                "Choose a point before that zxid. `oxkeeper backup restore --ignore-mismatches` \
                 accepts the tree as it is."
            }
            Error::Conflict { .. } => "Run the command again.",
            _ => return Failure::new(error.to_string()),
        };
        Failure::new(error.to_string()).hint(hint)
    }
}
