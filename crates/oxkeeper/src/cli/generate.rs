//! `oxkeeper generate`: a hidden command that writes documentation from the command line's help.

use std::path::PathBuf;
use std::process::{self, Stdio};

use clap::{Args, Command, Subcommand};
use oxkeeper_cli_common::{Failure, output};

use super::{OWN_PARSERS, man, reference};

/// Generate the man pages or the command reference
#[derive(Args, Debug)]
pub struct GenerateArgs {
    #[command(subcommand)]
    document: Document,
}

#[derive(Subcommand, Debug)]
enum Document {
    /// Write oxkeeper.1 and a man page for each command
    Man {
        /// Directory for the pages, which is created if it is missing
        dir: PathBuf,
    },
    /// Print the command reference of the manual as Markdown
    Reference,
}

/// Runs `oxkeeper generate`.
pub fn run(args: &GenerateArgs) -> Result<(), Failure> {
    let mut root = super::command().disable_help_subcommand(true);
    root.build();
    match &args.document {
        Document::Man { dir } => man::write_all(&root, dir),
        Document::Reference => {
            output::print(&reference::render(&root)?);
            Ok(())
        }
    }
}

/// Returns the `--help` of a command that parses its flags without clap, or `None` for any other
/// command. The help comes from running the command, so it is exactly what users see.
pub fn own_help(command: &Command) -> Result<Option<String>, Failure> {
    let full_name = oxkeeper_cli_common::help::full_name(command);
    let name = full_name.strip_prefix("oxkeeper ").filter(|name| OWN_PARSERS.contains(name));
    let Some(name) = name else { return Ok(None) };
    let output = std::env::current_exe().and_then(|program| {
        process::Command::new(program).args([name, "--help"]).stdin(Stdio::null()).output()
    });
    match output {
        Ok(output) if output.status.success() => {
            Ok(Some(String::from_utf8_lossy(&output.stdout).into_owned()))
        }
        Ok(output) => Err(Failure::new(format!("`{full_name} --help` failed: {}", output.status))),
        Err(error) => Err(Failure::new(format!("cannot run `{full_name} --help`: {error}"))),
    }
}
