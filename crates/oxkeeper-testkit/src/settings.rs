//! Writes the `zoo.cfg` of a test server.

use oxkeeper_config::{catalog, properties};

use crate::Error;

/// The defaults. The crate's documentation gives their reasons.
const DEFAULTS: [(&str, &str); 9] = [
    ("tickTime", "200"),
    ("maxSessionTimeout", "60000"),
    ("initLimit", "100"),
    ("syncLimit", "50"),
    ("oxkeeper.leaderTimeout", "10000"),
    ("maxClientCnxns", "0"),
    ("4lw.commands.whitelist", "*"),
    ("forceSync", "no"),
    ("preAllocSize", "1024"),
];

/// The settings that a test cannot choose, besides `server.N`.
const RESERVED: [&str; 5] =
    ["clientPort", "clientPortAddress", "dataDir", "dataLogDir", "dynamicConfigFile"];

/// Each setting that opens a further port, with the setting for the address of that port.
const ADDRESSES: [(&str, &str); 4] = [
    ("secureClientPort", "secureClientPortAddress"),
    ("admin.serverPort", "admin.serverAddress"),
    ("admin.enableServer", "admin.serverAddress"),
    ("metricsProvider.className", "metricsProvider.httpHost"),
];

/// The lines of a `zoo.cfg`, with each key at most once.
#[derive(Clone)]
pub(crate) struct ZooCfg(Vec<(String, String)>);

impl ZooCfg {
    /// Combines the defaults with the `settings` of a test.
    pub(crate) fn new(settings: &[(&str, &str)]) -> Result<ZooCfg, Error> {
        let mut file = ZooCfg(Vec::new());
        for (key, value) in DEFAULTS {
            file.set(key, value);
        }
        for (port, address) in ADDRESSES {
            if settings.iter().any(|(key, _)| *key == port) {
                file.set(address, "127.0.0.1");
            }
        }
        for (key, value) in settings {
            check(key)?;
            file.set(key, value);
        }
        Ok(file)
    }

    pub(crate) fn set(&mut self, key: &str, value: impl ToString) {
        self.0.retain(|(other, _)| other != key);
        self.0.push((key.to_owned(), value.to_string()));
    }

    pub(crate) fn text(&self) -> String {
        let line = |(key, value): &(String, String)| {
            format!("{}={}\n", properties::escape_key(key), properties::escape(value))
        };
        self.0.iter().map(line).collect()
    }
}

/// A server only warns about an unknown key, and a test would not show that warning.
fn check(key: &str) -> Result<(), Error> {
    let is_member = key.strip_prefix("server.").is_some_and(|id| id.parse::<i64>().is_ok());
    if is_member || RESERVED.contains(&key) {
        return Err(Error::ReservedSetting(key.to_owned()));
    }
    match catalog::find(key) {
        Some(_) => Ok(()),
        None => Err(Error::UnknownSetting { key: key.to_owned(), closest: catalog::closest(key) }),
    }
}
