//! `oxkeeper digest`: the name that an ACL or `superDigest` has for a user and a password.

use clap::Args;
use oxkeeper_cli::Out;

const AFTER_HELP: &str = "\
The right side is the id of an ACL entry of scheme digest, and what
-Dzookeeper.DigestAuthenticationProvider.superDigest takes.

Example:
  $ oxkeeper digest super:secret
  super:secret->super:lK75jTNcA+U9vtVEw5vB51mj/w4=";

/// Show the digest of a user and a password, for ACLs and superDigest
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct DigestArgs {
    /// Users, each with a password
    #[arg(value_name = "USER:PASSWORD", required = true)]
    users: Vec<String>,
}

/// A line for each user, as the main method of the reference's DigestAuthenticationProvider prints it.
pub fn run(args: &DigestArgs) {
    let mut out = Out::new();
    for user in &args.users {
        out.line(format_args!("{user}->{}", oxkeeper_server::digest(user)));
    }
}
