//! The server as a process of its own: which program, which words, which name.
//!
//! The kernel's name of the process contains `java`, so that `pkill java` finds the server and
//! nothing else. Source: `docs/spec/kubernetes.md` 3.2, `docs/spec/operations.md` 1.4.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use oxkeeper_admin::text::quote_literal;

use crate::flags::Flags;

/// Name of the program, beside this one, that gives its name to the process of the server.
const NAME: &str = "oxkeeper-java";

/// Tells the server that a start script has dealt with the variables that hold JVM flags.
pub const FROM_SCRIPT: &str = "OXKEEPER_FROM_SCRIPT";

/// The command that runs a server with the configuration file `config` and these flags.
pub fn command(config: &Path, flags: &Flags) -> io::Result<Command> {
    let (program, name) = program()?;
    let mut command = Command::new(program);
    command.arg0(name).arg("server").args(&flags.arguments).arg(config);
    set_environment(&mut command, flags);
    Ok(command)
}

/// Gives `command` the variables of a server with these flags.
pub fn set_environment(command: &mut Command, flags: &Flags) {
    if let Some(shell) = &flags.shell {
        // Bash also passes on variables whose names it cannot handle, but does not list them.
        let is_listed = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let others = std::env::vars_os().filter(|(name, _)| !name.to_str().is_some_and(is_listed));
        command.env_clear().envs(others).envs(&shell.environment);
    }
    command.envs(flags.environment.iter().cloned()).env(FROM_SCRIPT, "1");
}

fn program() -> io::Result<(PathBuf, &'static str)> {
    let this = std::env::current_exe()?;
    let named = this.with_file_name(NAME);
    match named.is_file() {
        true => Ok((named, NAME)),
        // The name tells a program of many names to be the plain command line.
        false => Ok((this, "oxkeeper")),
    }
}

/// `command` as one line, for people.
pub fn line(command: &Command) -> String {
    let mut line = command.get_program().to_string_lossy().into_owned();
    for word in command.get_args() {
        line.push(' ');
        line.push_str(&quote_literal(&word.to_string_lossy()));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_command_can_be_typed_again() {
        assert_eq!(quote_literal("-Da=b"), "-Da=b");
        assert_eq!(quote_literal("it's $x"), "'it'\\''s $x'");
        assert_eq!(quote_literal(""), "''");
    }
}
