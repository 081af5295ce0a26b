//! The flags of `backup restore --into`.

use std::convert::Infallible;
use std::fmt;
use std::path::PathBuf;

use clap::Args;
use oxkeeper_cli_common::{AccessArgs, Failure, ServersArgs};
use oxkeeper_client::{Access, ConnectString};
use oxkeeper_common::escape;
use oxkeeper_state::path;

const HEADING: &str = "Restoring into a running ensemble";
/// The heading under which [`AccessArgs`] lists its flags.
const SECURITY_HEADING: &str = "Secured servers";

/// The flags that select a running ensemble and the subtree to restore into it.
#[derive(Args, Clone, Debug, Default)]
#[command(about = None, long_about = None)]
pub struct IntoArgs {
    /// Restore a subtree into these running servers: host:port,host:port, or the name of a context.
    /// With a /chroot, --path is relative to it, in the backup as on the servers
    #[arg(long, value_name = "SERVERS", requires = "path", help_heading = HEADING)]
    pub into: Option<String>,
    /// The subtree to restore with --into, such as /prod
    #[arg(long, value_name = "PATH", requires = "into", help_heading = HEADING)]
    pub path: Option<String>,
    /// Show the difference and change nothing
    #[arg(long, requires = "into", help_heading = HEADING)]
    pub dry_run: bool,
    /// Do not ask for confirmation. This flag is required without a terminal
    #[arg(long, short, requires = "into", help_heading = HEADING)]
    pub yes: bool,
    /// Delete the znodes below PATH that the backup lacks, except ephemeral znodes and their
    /// ancestors. This implies --overwrite-recreated
    #[arg(long, requires = "into", help_heading = HEADING)]
    pub delete_extra: bool,
    /// Also restore the data and ACL of znodes that were deleted and created again after the point,
    /// such as new queue items that have got the numbers of old ones
    #[arg(long, requires = "into", help_heading = HEADING)]
    pub overwrite_recreated: bool,
    /// Do not raise sequence counters. Sequential znodes may then get numbers that were used before
    #[arg(long, requires = "into", help_heading = HEADING)]
    pub skip_counters: bool,
    /// Also restore the data and ACL of znodes that have a live ephemeral znode below them
    #[arg(long, requires = "into", help_heading = HEADING)]
    pub change_ephemeral_parents: bool,
    /// Credentials for --into as scheme:auth, for example digest:user:password [env: OXKEEPER_AUTH]
    #[arg(long, value_parser = credentials)]
    #[arg(value_name = "CREDENTIALS", help_heading = SECURITY_HEADING)]
    auth: Option<Credentials>,
    /// File with the credentials of --auth, which keeps them out of the process list
    /// [env: OXKEEPER_AUTH_FILE]
    #[arg(long)]
    #[arg(value_name = "FILE", help_heading = SECURITY_HEADING)]
    auth_file: Option<PathBuf>,
    #[command(flatten)]
    access: AccessArgs,
}

/// The value of `--auth`, which `Debug` does not show.
#[derive(Clone)]
struct Credentials(String);

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<hidden>")
    }
}

fn credentials(text: &str) -> Result<Credentials, Infallible> {
    Ok(Credentials(text.to_owned()))
}

impl IntoArgs {
    /// Returns the settings with which `--bootstrap` asks its peers, which needs no login.
    pub fn access(&self) -> Result<Access, Failure> {
        self.access.access()
    }

    /// Checks the flags, so that a mistake is reported before the backup is downloaded.
    pub fn check(&self) -> Result<(), Failure> {
        self.subtree(&self.servers()?.0.chroot).map(drop)
    }

    /// Returns the full path of the subtree: `--path` below `chroot`, without a trailing slash.
    pub(super) fn subtree(&self, chroot: &str) -> Result<String, Failure> {
        let typed = self.path.as_deref().unwrap_or_default();
        let trimmed = typed.strip_suffix('/').filter(|rest| !rest.is_empty() && *rest != "/");
        let relative = trimmed.unwrap_or(typed);
        let full = match relative {
            "/" if !chroot.is_empty() => chroot.to_owned(),
            _ => format!("{chroot}{relative}"),
        };
        if let Some(invalid) = [relative, &full].into_iter().find(|it| !path::is_valid(it)) {
            let invalid = escape::field(invalid);
            return Err(Failure::usage(format!("'{invalid}' is not a valid znode path"))
                .hint("Give --path an absolute path such as /prod, or / for the whole tree."));
        }
        if path::is_system(&full) {
            return Err(Failure::usage("/zookeeper belongs to the servers and cannot be restored")
                .hint("Set quotas again with `oxkeeper shell setquota`."));
        }
        Ok(full)
    }

    /// Resolves `--into`, and reads the files that the access flags name.
    pub(super) fn servers(&self) -> Result<(ConnectString, Access), Failure> {
        let into = self.into.as_deref().unwrap_or_default();
        let auth = self.auth.as_ref().map(|auth| auth.0.as_str());
        let flags =
            ServersArgs::with_credentials(auth, self.auth_file.clone(), self.access.clone());
        let servers = flags.meaning(into);
        Ok((servers.connect()?, servers.access()?))
    }
}
