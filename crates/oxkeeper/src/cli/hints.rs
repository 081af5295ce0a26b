//! Hints for wrong guesses at a command. clap suggests names by their spelling alone, and so would
//! answer `stop` with `top`.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error};
use oxkeeper_cli_common::{help, servers};

/// Commands that other programs have, each with the way to do that job here.
const GUESSES: &[(&[&str], &str)] = &[
    (&["run", "serve", "start-foreground"], "to run a server, use `oxkeeper server zoo.cfg`"),
    (&["stop", "shutdown"], "use `systemctl stop oxkeeper`, or `oxkeeper control stop`"),
    (&["restart"], "use `systemctl restart oxkeeper`, or `oxkeeper control restart`"),
    (&["client", "connect", "zkcli"], "use `oxkeeper shell --connect HOST:PORT`"),
    (&["health", "info", "cluster", "leader", "srvr"], "use `oxkeeper status`"),
    (&["ruok", "ping"], "use `oxkeeper ready`"),
    (&["mntr"], "use `oxkeeper metrics`"),
    (&["cons", "clients", "connections"], "use `oxkeeper sessions`"),
    (&["rm", "del"], "use `oxkeeper shell delete PATH`"),
    (&["put"], "use `oxkeeper shell set PATH DATA`"),
];

/// Replaces clap's suggestions in `error` if there are better ones. `args` are the arguments after
/// the program's name.
pub fn add_to(mut error: Error, mut root: Command, args: &[OsString]) -> Error {
    let context = match error.kind() {
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        _ => return error,
    };
    let Some(word) = error.get(context).map(ToString::to_string) else { return error };
    root.build();
    let hints = match args.first().and_then(|name| root.find_subcommand(name)) {
        None => for_command(&root, &word, args.get(1..).unwrap_or_default()),
        Some(first) => {
            let command =
                args[1..].iter().fold(first, |at, it| at.find_subcommand(it).unwrap_or(at));
            Vec::from_iter(for_argument(command, &word))
        }
    };
    if !hints.is_empty() {
        error.remove(ContextKind::SuggestedSubcommand);
        let hints = hints.into_iter().map(Into::into).collect();
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(hints));
    }
    error
}

/// Returns the hints for a first word that is no command.
fn for_command(root: &Command, word: &str, rest: &[OsString]) -> Vec<String> {
    if let Some((_, hint)) = GUESSES.iter().find(|(names, _)| names.contains(&word)) {
        return vec![(*hint).to_owned()];
    }
    if word.ends_with(".cfg") || word.ends_with(".properties") {
        return vec![format!("to run a server, use `oxkeeper server {word}`")];
    }
    if servers::looks_like_address(word) {
        return vec![format!("use `oxkeeper shell --connect {word}`")];
    }
    // Only a path is repeated, because other arguments may be passwords.
    let arguments = match rest {
        [] => String::new(),
        [path] if path.to_string_lossy().starts_with('/') => format!(" {}", path.display()),
        _ => " ...".to_owned(),
    };
    let in_shell = oxkeeper_shell::is_command(word).then(|| format!("oxkeeper shell {word}"));
    let nested = help::tree(root).into_iter().filter(|command| command.get_name() == word);
    let names = in_shell.into_iter().chain(nested.map(|it| help::full_name(it).to_owned()));
    names.map(|name| format!("did you mean `{name}{arguments}`?")).collect()
}

/// Returns the hint for a word that `command` does not expect, which is often a flag's value.
fn for_argument(command: &Command, word: &str) -> Option<String> {
    let name = help::full_name(command);
    if name == "oxkeeper lock" && !word.starts_with("--") {
        return Some(format!("write `{name} [--timeout TIME] PATH -- COMMAND`"));
    }
    if matches!(word, "ls" | "list" | "show" | "status") {
        let listing =
            ["list", "show", "keys"].into_iter().find_map(|it| command.find_subcommand(it));
        return listing.map(|listing| format!("did you mean `{}`?", help::full_name(listing)));
    }
    let flags = [
        ("config", word.ends_with(".cfg")),
        ("store", word.contains("://") || word.starts_with('/')),
        ("path", word.starts_with('/')),
        ("connect", servers::looks_like_address(word)),
    ];
    let has = |flag: &str| command.get_arguments().any(|arg| arg.get_long() == Some(flag));
    let (flag, _) = flags.into_iter().find(|(flag, fits)| *fits && has(flag))?;
    Some(format!("did you mean `{name} --{flag} {word}`?"))
}
