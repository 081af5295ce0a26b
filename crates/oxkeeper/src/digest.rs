//! `oxkeeper digest`: hashes a user and password for ACLs and for `superDigest`.

use std::io::{self, IsTerminal};

use clap::Args;
use oxkeeper_cli_common::{Failure, OutputArgs, errln, outln, output};
use oxkeeper_common::bounded;
use serde_json::json;

const AFTER_HELP: &str = "\
With a USER alone, the command asks for the password, or reads one line of standard input if that \
is not a terminal. With -, it reads lines of USER:PASSWORD. It prints USER:HASH, which is the id \
for a digest ACL and the value of DigestAuthenticationProvider.superDigest.

A password on the command line is visible in the process list and in the shell's history. That form \
prints USER:PASSWORD->USER:HASH, as Apache ZooKeeper's DigestAuthenticationProvider does. The JSON \
output never contains the password.

Examples:
  oxkeeper digest super
  oxkeeper digest super < password.txt
  oxkeeper digest - < users.txt";

/// Hash a password for digest ACLs and the super user
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct DigestArgs {
    /// One or more user names, or - to read users and passwords from standard input
    #[arg(value_name = "USER[:PASSWORD]", required = true)]
    users: Vec<String>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `oxkeeper digest`.
pub fn run(args: &DigestArgs) -> Result<(), Failure> {
    let mut users = Vec::new();
    for argument in &args.users {
        for credentials in credentials(argument)? {
            let id = oxkeeper_server::digest(&credentials);
            if args.output.is_json() {
                users.push(json!({ "user": id.split(':').next(), "id": id }));
            } else if credentials == *argument {
                outln!("{argument}->{id}");
            } else {
                outln!("{id}");
            }
        }
    }
    if args.output.is_json() {
        output::print(&output::json(&users));
    }
    Ok(())
}

/// Returns each `USER:PASSWORD` that an argument stands for.
fn credentials(argument: &str) -> Result<Vec<String>, Failure> {
    if argument == "-" {
        return read_users();
    }
    if argument.contains(':') {
        return Ok(vec![argument.to_owned()]);
    }
    match read_secret(&format!("Password for {argument}: "))?.as_deref() {
        Some("") => Err(Failure::new(format!("the password for {argument} is empty"))),
        Some(password) => Ok(vec![format!("{argument}:{password}")]),
        // ZooKeeper also accepts credentials without a colon, and scripts may hash those.
        None => {
            errln!("warning: the input has no password, so the name alone matches this digest");
            Ok(vec![argument.to_owned()])
        }
    }
}

fn read_users() -> Result<Vec<String>, Failure> {
    let mut lines = match io::stdin().is_terminal() {
        true => Vec::from_iter(read_secret("USER:PASSWORD: ")?),
        false => {
            let text = bounded::read_from(io::stdin(), bounded::TEXT).and_then(bounded::utf8);
            text.map_err(unreadable)?.lines().map(str::to_owned).collect()
        }
    };
    lines.retain(|line| !line.is_empty());
    if lines.is_empty() || !lines.iter().all(|line| line.contains(':')) {
        return Err(Failure::new("expected lines of USER:PASSWORD on standard input")
            .hint("To enter only a password, run `oxkeeper digest USER`."));
    }
    Ok(lines)
}

/// Reads a line, or `None` at the end of the input. A terminal hides the line, and asks twice.
pub fn read_secret(prompt: &str) -> Result<Option<String>, Failure> {
    if !io::stdin().is_terminal() {
        return bounded::read_line(io::stdin().lock()).map_err(unreadable);
    }
    let secret = rpassword::prompt_password(prompt).map_err(unreadable)?;
    match secret == rpassword::prompt_password("Repeat it: ").map_err(unreadable)? {
        true => Ok(Some(secret)),
        false => Err(Failure::new("the two entries differ").hint("Run the command again.")),
    }
}

fn unreadable(error: io::Error) -> Failure {
    Failure::new(format!("cannot read the password: {error}"))
}
