//! The setting `4lw.commands.whitelist`.

use std::collections::BTreeSet;

/// The four-letter commands that the server answers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Whitelist {
    all: bool,
    names: BTreeSet<String>,
}

impl Whitelist {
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
