//! `oxkeeper digest`: hashes a user and password for ACLs and for `superDigest`.

use clap::Args;
use oxkeeper_cli::{OutputArgs, outln, output};
use serde_json::json;

const AFTER_HELP: &str = "\
Prints USER:PASSWORD->USER:HASH for each user, as Apache ZooKeeper's DigestAuthenticationProvider \
does. Use the part after the arrow as the id in a digest ACL, or as the value of \
DigestAuthenticationProvider.superDigest. The JSON output calls that part id, and leaves out the \
password.

Example:
  $ oxkeeper digest super:secret
  super:secret->super:lK75jTNcA+U9vtVEw5vB51mj/w4=";

/// Hash a password for digest ACLs and the super user
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct DigestArgs {
    /// One or more user names, each with its password
    #[arg(value_name = "USER:PASSWORD", required = true)]
    users: Vec<String>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `oxkeeper digest`.
pub fn run(args: &DigestArgs) {
    let ids = args.users.iter().map(|user| oxkeeper_server::digest(user));
    if args.output.is_json() {
        let users = ids.map(|id| json!({ "user": id.split(':').next(), "id": id }));
        output::print(&output::json(&users.collect::<Vec<_>>()));
    } else {
        args.users.iter().zip(ids).for_each(|(user, id)| outln!("{user}->{id}"));
    }
}
