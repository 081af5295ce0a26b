//! The reasons why a znode cannot be restored, and what the user can do about them.

use std::{fmt, io};

use oxkeeper_client::{ErrorCode, perms};

/// A znode that stops the restore, or that is not as in the backup afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The index of the znode.
    pub at: usize,
    /// The reason why it is not restored.
    pub cause: Cause,
}

/// The cause of a [`Problem`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The session lacks these permissions on the znode.
    NoPermission(i32),
    /// Another client has changed the znode since the difference was shown.
    Changed,
    /// The znode is not as in the backup when it is read back.
    Differs,
    /// The znode may still have a temporary ACL entry.
    TemporaryAcl,
    /// The servers refuse the write for another reason.
    Refused(ErrorCode),
    /// The data cannot be read from the temporary file.
    TemporaryFile(io::ErrorKind),
}

impl Problem {
    pub(super) fn new(at: usize, cause: Cause) -> Problem {
        Problem { at, cause }
    }
}

impl Cause {
    /// Interprets the error of a conditional write.
    pub fn of(code: ErrorCode) -> Cause {
        match code {
            ErrorCode::BadVersion
            | ErrorCode::NodeExists
            | ErrorCode::NoNode
            | ErrorCode::NotEmpty
            | ErrorCode::NoChildrenForEphemerals => Cause::Changed,
            code => Cause::Refused(code),
        }
    }

    /// The name of the cause in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Cause::NoPermission(_) | Cause::Refused(ErrorCode::NoAuth) => "no_auth",
            Cause::Changed => "concurrent_change",
            Cause::Differs => "differs",
            Cause::TemporaryAcl => "temporary_acl",
            Cause::Refused(_) => "refused",
            Cause::TemporaryFile(_) => "temporary_file",
        }
    }

    /// What to do next. `zxid` is the point that is restored.
    pub fn hint(self, zxid: &str) -> String {
        let repeat = format!("run the command again with --zxid {zxid}");
        match self {
            Cause::NoPermission(_) | Cause::Refused(ErrorCode::NoAuth) => {
                "Pass credentials that have the permission with --auth, --jaas or --cert, or those \
                 of the super user, or choose a --path without these znodes."
                    .to_owned()
            }
            Cause::Changed | Cause::Differs => {
                format!("To see the new difference and restore it, {repeat}.")
            }
            Cause::TemporaryAcl => format!(
                "To remove the entry, {repeat}. Use the --path and the credentials of the restore \
                 that has added it, or those of the super user."
            ),
            Cause::TemporaryFile(_) => format!("Set TMPDIR to another directory, and {repeat}."),
            Cause::Refused(ErrorCode::InvalidAcl) => {
                format!("Enable the ACL's authentication scheme on the servers, and {repeat}.")
            }
            Cause::Refused(ErrorCode::QuotaExceeded) => {
                format!("Raise the hard quota with `oxkeeper shell setquota`, and {repeat}.")
            }
            Cause::Refused(ErrorCode::BadArguments) => format!(
                "{} A znode may also be larger than the servers' jute.maxbuffer. Remove the cause, and \
                 {repeat}.",
                oxkeeper_common::GUARD_HINT
            ),
            Cause::Refused(_) => format!("Look for the cause in the servers' logs, and {repeat}."),
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NAMES: [(i32, &str); 5] = [
            (perms::READ, "READ"),
            (perms::WRITE, "WRITE"),
            (perms::CREATE, "CREATE"),
            (perms::DELETE, "DELETE"),
            (perms::ADMIN, "ADMIN"),
        ];
        match *self {
            Cause::NoPermission(bits) => {
                let names = NAMES.iter().filter(|(bit, _)| bits & bit != 0).map(|(_, name)| *name);
                let names = names.collect::<Vec<_>>().join(" and ");
                write!(f, "NoAuth: the restore needs {names} permission on this znode")
            }
            Cause::Changed => f.write_str("another client has changed it since it was compared"),
            Cause::Differs => f.write_str("it differs from the backup when it is read back"),
            Cause::TemporaryAcl => f.write_str("it may still have the temporary ACL entry"),
            Cause::Refused(code) => write!(f, "{code:?}: {code}"),
            Cause::TemporaryFile(kind) => write!(f, "cannot read the temporary file: {kind}"),
        }
    }
}
