//! The flags of `backup restore --into`.

use std::convert::Infallible;
use std::fmt;
use std::path::PathBuf;

use clap::Args;
use oxkeeper_cli::context::{self, Context};
use oxkeeper_cli::{AccessArgs, Failure, servers};
use oxkeeper_client::{Access, ConnectString};
use oxkeeper_state::path;

const HEADING: &str = "Restoring into a running ensemble";
/// The heading under which [`AccessArgs`] lists its flags.
const SECURITY_HEADING: &str = "Secured servers";

/// The flags that select a running ensemble and the subtree to restore into it.
#[derive(Args, Clone, Debug, Default)]
#[command(about = None, long_about = None)]
pub struct IntoArgs {
    /// Restore a subtree into these running servers: host:port,host:port, or the name of a context.
    /// With a /chroot, the backup's PATH is restored to /chroot/PATH
    #[arg(long, value_name = "SERVERS", requires = "path", help_heading = HEADING)]
    pub into: Option<String>,
    /// The subtree to restore, by its full path in the backup
    #[arg(long, value_name = "PATH", requires = "into", help_heading = HEADING)]
    pub path: Option<String>,
    /// Show the difference and change nothing
    #[arg(long, requires = "into", help_heading = HEADING)]
    pub dry_run: bool,
    /// Do not ask for confirmation. This flag is required without a terminal
    #[arg(long, short, requires = "into", help_heading = HEADING)]
    pub yes: bool,
    /// Delete the znodes below PATH that the backup lacks, except ephemeral znodes and their
    /// ancestors
    #[arg(long, requires = "into", help_heading = HEADING)]
    pub delete_extra: bool,
    /// Do not raise sequence counters. Sequential znodes may then get numbers that were used before
    #[arg(long, requires = "into", help_heading = HEADING)]
    pub skip_counters: bool,
    /// Restore even if the servers have another ensemble id than the backup, without asking
    #[arg(long, requires = "into", help_heading = HEADING)]
    pub other_ensemble: bool,
    /// Credentials for --into as scheme:auth, for example digest:user:password
    #[arg(long, env = "OXKEEPER_AUTH", hide_env_values = true, value_parser = credentials)]
    #[arg(value_name = "CREDENTIALS", help_heading = SECURITY_HEADING)]
    auth: Option<Credentials>,
    /// File with the credentials of --auth, which keeps them out of the process list
    #[arg(long, env = "OXKEEPER_AUTH_FILE", hide_env_values = true)]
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
    /// Checks the flags, so that a mistake is reported before the backup is downloaded.
    pub fn check(&self) -> Result<(), Failure> {
        self.subtree()?;
        self.servers().map(drop)
    }

    /// Returns `--path` without a trailing slash.
    pub(super) fn subtree(&self) -> Result<&str, Failure> {
        let typed = self.path.as_deref().unwrap_or_default();
        let trimmed = typed.strip_suffix('/').filter(|rest| !rest.is_empty() && *rest != "/");
        let subtree = trimmed.unwrap_or(typed);
        if !path::is_valid(subtree) {
            return Err(Failure::usage(format!("'{typed}' is not a valid znode path"))
                .hint("Give --path an absolute path such as /prod, or / for the whole tree."));
        }
        Ok(subtree)
    }

    /// Resolves `--into`, and reads the files that the access flags name.
    pub(super) fn servers(&self) -> Result<(ConnectString, Access), Failure> {
        let into = self.into.as_deref().unwrap_or_default();
        let mut chosen = Context {
            connect: into.to_owned(),
            auth: self.auth.as_ref().map(|auth| auth.0.clone()),
            auth_file: self.auth_file.clone(),
            access: self.access.clone(),
        };
        if let Ok(saved) = context::find(into) {
            chosen = Context { connect: saved.connect.clone(), ..chosen }.or(saved);
        }
        Ok((servers::parse(&chosen.connect)?, chosen.access()?))
    }
}
