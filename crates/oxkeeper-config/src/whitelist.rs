//! The setting `4lw.commands.whitelist`.

use std::collections::BTreeSet;

use super::Warning;
use super::settings::Settings;

/// The four-letter commands that the server answers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Whitelist {
    all: bool,
    names: BTreeSet<String>,
}

impl Whitelist {
    /// All commands that a server can answer, in alphabetical order.
    pub const COMMANDS: &[&str] = &[
        "conf", "cons", "crst", "dirs", "dump", "envi", "ftfl", "gtmk", "hash", "isro", "mntr",
        "oxst", "ruok", "srst", "srvr", "stat", "stmk", "wchc", "wchp", "wchs",
    ];

    /// Parses the setting, which is a comma-separated list of commands or `*`.
    pub fn parse(setting: Option<&str>) -> Whitelist {
        let names: BTreeSet<String> =
            setting.unwrap_or("").split(',').map(|name| name.trim().to_owned()).collect();
        Whitelist { all: names.contains("*"), names }
    }

    /// Adds `isro` if read-only mode is enabled, as Apache ZooKeeper does. Read-only clients poll
    /// it to find a server that accepts writes.
    pub fn with_read_only_mode(mut self, enabled: bool) -> Whitelist {
        if enabled {
            self.names.insert("isro".to_owned());
        }
        self
    }

    /// Returns whether `command` may be answered. `srvr` and `oxst` are always allowed.
    pub fn allows(&self, command: impl AsRef<str>) -> bool {
        let command = command.as_ref();
        self.all || matches!(command, "srvr" | "oxst") || self.names.contains(command)
    }
}

/// Warns about each entry of the setting that is not a command.
pub(super) fn check(settings: &Settings) {
    let Some(setting) = settings.property("4lw.commands.whitelist") else { return };
    for name in setting.text.split(',').map(str::trim) {
        // Apache ZooKeeper's name for the interrupt of a telnet client is "telnet close".
        if matches!(name, "" | "*" | "telnet close") || Whitelist::COMMANDS.contains(&name) {
            continue;
        }
        let is_close = |known: &&str| strsim::damerau_levenshtein(known, &name.to_lowercase()) <= 1;
        let close: Vec<_> = Whitelist::COMMANDS.iter().copied().filter(is_close).collect();
        let hint = match close.is_empty() {
            true => format!("Use * or these, with commas: {}", Whitelist::COMMANDS.join(", ")),
            false => format!("Did you mean {}?", close.join(" or ")),
        };
        settings.warn(Warning::warn(format!(
            "{}: 4lw.commands.whitelist has the unknown command {name:?}. {hint}",
            setting.place
        )));
    }
}
