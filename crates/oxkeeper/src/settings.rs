//! `oxkeeper config`: what settings there are, and what one does.

use std::fmt::Write;

use clap::{Args, Subcommand};
use oxkeeper_cli::Failure;
use oxkeeper_config::catalog::{self, KEYS, Key, Kind, Place, State};

const AFTER_HELP: &str = "\
Examples:
  oxkeeper config explain snapCount
  oxkeeper config explain jute.maxbuffer
  oxkeeper config keys | grep -i snap
  oxkeeper check --config-only zoo.cfg     is this file right?";

/// Explain the settings of zoo.cfg
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ConfigArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// What a setting does, where it may stand, and what counts without it
    Explain {
        /// As in zoo.cfg, or as a process property
        key: String,
    },
    /// All settings, one on a line
    Keys {
        /// As the table of docs/settings.md
        #[arg(long)]
        markdown: bool,
    },
}

/// Prints what was asked for.
pub fn run(args: &ConfigArgs) -> Result<(), Failure> {
    match &args.command {
        Command::Explain { key } => print!("{}", explain(key)?),
        Command::Keys { markdown: true } => print!("{}", markdown()),
        Command::Keys { markdown: false } => {
            for key in KEYS {
                println!("{:45} {}", key.name, default_of(key));
            }
        }
    }
    Ok(())
}

fn explain(name: &str) -> Result<String, Failure> {
    let bare = name.strip_prefix("-D").unwrap_or(name);
    let bare = bare.strip_prefix("zookeeper.").unwrap_or(bare);
    let Some(key) = catalog::find(bare) else {
        let failure = Failure::usage(format!("there is no setting {name}"));
        return Err(match catalog::closest(bare) {
            Some(close) => failure.hint(format!("did you mean {close}?")),
            None => failure.hint("`oxkeeper config keys` lists all"),
        });
    };
    let mut text = format!("{}\n  {}.\n", key.name, key.help.replace('`', ""));
    let mut line = |what: &str, value: &str| {
        if !value.is_empty() {
            let _ = writeln!(text, "  {what:10} {value}");
        }
    };
    line("value", &kind_of(key));
    line("default", &default_of(key));
    line("written", &place_of(key));
    line("here", state_of(key.state));
    Ok(text)
}

fn kind_of(key: &Key) -> String {
    let kind = match key.kind {
        Kind::Path => "a path",
        Kind::Host => "a host name or an address",
        Kind::Port => "a port",
        Kind::Number => "a number",
        Kind::Switch => "true or false",
        Kind::Word => "a word",
        Kind::List => "words with commas between them",
        Kind::Secret => "a secret",
        Kind::Class => "a Java class that has its like here",
    };
    if key.unit.is_empty() { kind.to_owned() } else { format!("{kind} ({})", key.unit) }
}

fn default_of(key: &Key) -> String {
    let unit = if key.unit.is_empty() { String::new() } else { format!(" {}", key.unit) };
    if key.default.is_empty() { String::new() } else { format!("{}{unit}", key.default) }
}

fn place_of(key: &Key) -> String {
    match (key.place, key.property()) {
        (Place::File, _) | (_, None) => "in zoo.cfg".to_owned(),
        (_, Some(property)) => format!("in zoo.cfg, or -D{property}=… in SERVER_JVMFLAGS"),
    }
}

fn state_of(state: State) -> &'static str {
    match state {
        State::Used => "",
        State::Idle => "accepted, without effect",
        State::Missing => "not supported",
        State::OfClients => "for clients, not for servers",
        State::OfGuides => "read by no server, whatever guides say",
    }
}

fn markdown() -> String {
    let mut text = "# Settings\n\n\
        Made by `oxkeeper config keys --markdown`. `oxkeeper config explain KEY` tells the same of one.\n\n\
        Where: **F** in `zoo.cfg` alone; **P** there, or as `-Dzookeeper.<key>`; **D** there, or as `-D<key>`. The file \
        wins. `*` stands for any rest.\n\n\
        | Key | Default | Where | What it does |\n|---|---|---|---|\n"
        .to_owned();
    for key in KEYS {
        let place = match key.place {
            Place::File => "F",
            Place::Property => "P",
            Place::Process => "D",
        };
        let state = match state_of(key.state) {
            "" => String::new(),
            state => format!(" *({state})*"),
        };
        let help = key.help.replace('|', "\\|");
        let _ =
            writeln!(text, "| `{}` | {} | {place} | {help}{state} |", key.name, default_of(key));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_explained_under_each_of_its_names() {
        let text = explain("snapCount").unwrap();
        for name in ["zookeeper.snapCount", "-Dzookeeper.snapCount"] {
            assert_eq!(explain(name).unwrap(), text);
        }
        assert_eq!(
            text,
            "snapCount\n  A snapshot after a random number between half of this and all of it.\n  \
             value      a number (transactions)\n  default    100000 transactions\n  \
             written    in zoo.cfg, or -Dzookeeper.snapCount=… in SERVER_JVMFLAGS\n"
        );
        let failure = explain("snapcuont").unwrap_err().to_string();
        assert!(failure.contains("did you mean snapCount?"), "{failure}");
    }

    #[test]
    fn the_documentation_is_what_this_program_says() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/settings.md");
        let written = std::fs::read_to_string(file).unwrap_or_default();
        assert!(written == markdown(), "oxkeeper config keys --markdown > docs/settings.md");
    }
}
