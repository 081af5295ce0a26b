//! `oxkeeper reload`: applies changed settings to a running server of this host.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use oxkeeper_admin::reload::{Target, reload};
use oxkeeper_api::reload::{Outcome, Request};
use oxkeeper_cli_common::{Failure, OutputArgs, block_on, errln, outln, output};
use oxkeeper_host::units::{parse_timeout, plain_count};

const AFTER_HELP: &str = "\
The server reads its files again, and applies the log level (oxkeeper.logLevel), \
oxkeeper.guard, oxkeeper.rateLimits, enforceQuota, the super user's digest, \
4lw.commands.whitelist, maxClientCnxns, maxCnxns, the JAAS passwords and the backup credentials. It \
also reopens its audit file. It closes only the connections of a removed user or a former super \
user. Other changed settings are listed, and apply \
after a restart. If a file is broken, no setting changes.

Run the command on the server's host or inside its container, as root or as the server's user. It \
needs no password and no quorum. Repeat it for each member of an ensemble.

Exit codes:
  0  The server has reloaded, even if some changes need a restart.
  1  A file is broken, or the server was not found, refused or did not answer.
  2  The command line is wrong, or it selects several servers.

Examples:
  oxkeeper reload
  oxkeeper reload /etc/oxkeeper/zoo.cfg -o json";

/// Selects one of the servers of this host.
#[derive(Args, Debug)]
pub struct LocalServer {
    /// The zoo.cfg that the server was started with, if this host runs several servers
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Select the server by its process id
    #[arg(long, value_name = "PID", conflicts_with = "file")]
    pid: Option<u32>,
}

impl LocalServer {
    /// Returns the server that the arguments select.
    pub fn target(&self) -> Target<'_> {
        match (&self.file, self.pid) {
            (Some(file), _) => Target::File(file),
            (None, Some(pid)) => Target::Pid(pid),
            (None, None) => Target::Only,
        }
    }
}

/// Apply changed settings to a server without a restart
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ReloadArgs {
    #[command(flatten)]
    server: LocalServer,
    /// Only reopen the audit file, and leave the settings as they are
    #[arg(long)]
    audit_only: bool,
    /// How long to wait for the server's answer
    #[arg(long, default_value = "30s", value_name = "TIME", value_parser = parse_timeout)]
    timeout: Duration,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `oxkeeper reload`.
pub fn run(args: &ReloadArgs) -> Result<(), Failure> {
    let mut request = Request::default();
    request.audit_only = args.audit_only;
    let outcome = block_on(reload(args.server.target(), request, args.timeout))??;
    if args.output.is_json() {
        output::print(&output::json(&outcome));
    } else {
        print(&outcome);
    }
    Ok(())
}

fn print(outcome: &Outcome) {
    for warning in &outcome.warnings {
        errln!("warning: {warning}");
    }
    let remark = if outcome.applied.is_empty() { " Its settings are as before." } else { "" };
    outln!("Reloaded the server with pid {}.{remark}", outcome.pid);
    print_list("Applied", &outcome.applied);
    print_list("Reopened", &outcome.reopened);
    print_list("Needs a restart", &outcome.needs_restart);
    if outcome.closed_connections > 0 {
        let closed = plain_count(outcome.closed_connections, "connection");
        outln!("Closed {closed} of a removed user or a former super user.");
    }
}

/// Prints `names` under a heading, or nothing if there are none.
fn print_list<'a>(heading: &str, names: impl IntoIterator<Item = &'a String>) {
    let names: Vec<_> = names.into_iter().map(String::as_str).collect();
    if !names.is_empty() {
        outln!("{heading}:\n  {}", names.join("\n  "));
    }
}
