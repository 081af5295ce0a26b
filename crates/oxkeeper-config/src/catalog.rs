//! The catalog of settings. Each is declared once, with its type, default and description.
//!
//! The parser's defaults, the warnings about ignored and unknown keys, `oxkeeper config` and
//! `docs/settings.md` all come from here. The rows are in the submodules, by topic.
//! Source: `docs/spec/operations.md` 1.4, 1.5.

/// The default column of a row. It holds text, or in braces a field of
/// `LimitSettings::DEFAULT`, so that the default of a client limit is defined only there.
macro_rules! default_text {
    ($text:literal) => {
        $text
    };
    ({switch $field:ident}) => {
        if oxkeeper_api::settings::LimitSettings::DEFAULT.$field { "true" } else { "false" }
    };
    ({$($field:ident).+}) => {{
        // The fields have several integer types, of which `i64` is one.
        #[allow(clippy::unnecessary_cast)]
        const NUMBER: i64 = oxkeeper_api::settings::LimitSettings::DEFAULT$(.$field)+ as i64;
        const TEXT: &super::Decimal = &super::Decimal::new(NUMBER);
        TEXT.as_str()
    }};
}

/// Declares a [`Section`]: the name of its constant, its title and its introduction, and then the
/// fields of each [`Key`] in the order of their declaration.
macro_rules! section {
    (
        $constant:ident $title:literal $introduction:literal;
        $($name:literal $place:ident $kind:ident $default:tt $unit:literal $state:ident
            $help:literal;)*
    ) => {
        pub(super) const $constant: super::Section = super::Section {
            title: $title,
            introduction: $introduction,
            keys: &[$(super::Key {
                name: $name,
                place: super::Place::$place,
                kind: super::Kind::$kind,
                default: default_text!($default),
                unit: $unit,
                state: super::State::$state,
                help: $help,
            },)*],
        };
    };
}

mod authentication;
mod backup;
mod clients;
mod decimal;
mod ensemble;
mod ignored;
mod monitoring;
mod storage;
mod tls;

use decimal::Decimal;

/// Where a setting can be given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// Only in the configuration file. An invalid value stops the start.
    File,
    /// In the file, or as `-Dzookeeper.<key>`. The file wins.
    Property,
    /// In the file, or as `-D<key>`. Apache ZooKeeper reads only the flag.
    Process,
}

/// The type of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Kind {
    Path,
    Host,
    Port,
    Number,
    /// `true` or `false`.
    Switch,
    Word,
    List,
    /// A value that is never shown.
    Secret,
    /// The name of a Java class of Apache ZooKeeper.
    Class,
}

/// Whether the server acts on a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The setting works as described.
    Used,
    /// It tunes a part of Apache ZooKeeper that this server does not have.
    Idle,
    /// It is not supported: the server does not do what the setting asks for.
    Missing,
    /// It is a setting of clients, whose flags are often passed to a server too.
    OfClients,
    /// It appears in guides, but no release of Apache ZooKeeper reads it.
    OfGuides,
}

/// A setting, or a family of settings with a common prefix.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// The key in the file. A final `*` stands for any text, and a final `.N` for a number.
    pub name: &'static str,
    /// Where it can be given.
    pub place: Place,
    /// The type of its value.
    pub kind: Kind,
    /// Its default. It is empty if there is none, or if the description explains it.
    pub default: &'static str,
    /// The unit of a number.
    pub unit: &'static str,
    /// Whether the server acts on it.
    pub state: State,
    /// Its description: whole sentences that make sense without the other rows, with code in
    /// backquotes and without links.
    pub help: &'static str,
}

/// The settings of one topic.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Section {
    /// The heading in the manual.
    pub title: &'static str,
    /// The text below the heading, in Markdown. Only the manual shows it, so it may have links.
    pub introduction: &'static str,
    /// The settings.
    pub keys: &'static [Key],
}

/// All settings by topic, in the order of the manual.
pub const SECTIONS: &[Section] = &[
    storage::DATA,
    storage::LOG,
    backup::BACKUP,
    clients::PORTS,
    clients::LIMITS,
    clients::FEATURES,
    ensemble::MEMBERS,
    ensemble::QUORUM,
    ensemble::OBSERVERS,
    authentication::ACCESS,
    authentication::SASL,
    authentication::QUORUM_SASL,
    authentication::AUDIT,
    tls::CLIENTS,
    tls::SERVERS,
    monitoring::METRICS_TLS,
    tls::PREFIXES,
    monitoring::ADMIN,
    monitoring::METRICS,
    storage::RESCUE,
    ignored::UNSUPPORTED,
    ignored::NO_EFFECT,
    ignored::OTHERS,
];

/// All settings, in the order of the manual.
pub const KEYS: &[Key] = &{
    let mut keys = [SECTIONS[0].keys[0]; count(SECTIONS)];
    let (mut rest, mut sections) = (keys.as_mut_slice(), SECTIONS);
    while let [section, others @ ..] = sections {
        let filled;
        (filled, rest) = rest.split_at_mut(section.keys.len());
        filled.copy_from_slice(section.keys);
        sections = others;
    }
    keys
};

const fn count(sections: &[Section]) -> usize {
    match sections {
        [] => 0,
        [first, others @ ..] => first.keys.len() + count(others),
    }
}

/// Names that guides to Apache ZooKeeper use for a setting, each with the key that servers read.
const NAMES_IN_GUIDES: [(&str, &str); 10] = [
    ("advancedFlowControlEnabled", "netty.advancedFlowControl.enabled"),
    ("connectionMaxTokens", "connection_throttle_tokens"),
    ("maxConcurrentDiffSyncs", "leader.maxConcurrentDiffSyncs"),
    ("maxConcurrentSnapSyncs", "leader.maxConcurrentSnapSyncs"),
    ("maxTimeToWaitForEpoch", "leader.maxTimeToWaitForEpoch"),
    ("outstandingHandshake.limit", "netty.server.outstandingHandshake.limit"),
    ("requestThrottleDropStale", "request_throttle_drop_stale"),
    ("requestThrottleLimit", "request_throttle_max_requests"),
    ("requestThrottleStallTime", "request_throttle_stall_time"),
    ("throttledOpWaitTime", "throttled_op_wait_time"),
];

impl Key {
    /// Returns whether this row is a family that includes `key`.
    fn covers(&self, key: &str) -> bool {
        self.name.strip_suffix('*').is_some_and(|prefix| key.starts_with(prefix))
    }

    /// Returns the name of its `-D` flag, or `None` if it can be set only in the file.
    pub fn property(&self) -> Option<String> {
        match self.place {
            Place::File => None,
            Place::Property => Some(format!("zookeeper.{}", self.name)),
            Place::Process => Some(self.name.to_owned()),
        }
    }

    /// Returns whether it works only as a flag, because logging starts before the file is read.
    pub fn is_flag_only(&self) -> bool {
        matches!(self.name, "console.threshold" | "root.logger")
    }
}

/// Returns the row for `key`: its own if it has one, or else the narrowest family that includes it.
pub fn find(key: &str) -> Option<&'static Key> {
    let exact = KEYS.iter().find(|one| one.name == key);
    exact.or_else(|| KEYS.iter().filter(|one| one.covers(key)).max_by_key(|one| one.name.len()))
}

/// Returns the row for a key with a number, such as the row `server.N` for `server.1`.
pub fn find_numbered(key: &str) -> Option<&'static Key> {
    let (prefix, _) = key.rsplit_once('.').filter(|(_, id)| id.parse::<i64>().is_ok())?;
    KEYS.iter().find(|one| one.name.strip_suffix(".N") == Some(prefix))
}

/// Returns the key that servers read if `name` is only what guides call that setting.
pub fn key_for_name_in_guides(name: &str) -> Option<&'static str> {
    NAMES_IN_GUIDES.iter().find(|(in_guides, _)| *in_guides == name).map(|(_, key)| *key)
}

/// Returns whether `key` belongs to a working family such as `ssl.*`. The code that reads such a
/// family checks its values, and reads them only if the feature is turned on.
pub(crate) fn is_in_working_family(key: &str) -> bool {
    KEYS.iter().any(|one| one.state == State::Used && one.name.ends_with(".*") && one.covers(key))
}

/// Returns the setting that was most likely meant by the unknown `key`.
pub fn closest(key: &str) -> Option<&'static str> {
    if let Some(meant) = key_for_name_in_guides(key) {
        return Some(meant);
    }
    let is_pattern = |name: &str| name.ends_with('*') || name.ends_with(".N");
    let names = KEYS.iter().map(|one| one.name).filter(|name| !is_pattern(name));
    let distance =
        |name: &str| strsim::damerau_levenshtein(&name.to_lowercase(), &key.to_lowercase());
    let best = names.map(|name| (distance(name), name)).min()?;
    (best.0 <= 1 + key.len() / 8).then_some(best.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_setting_is_declared_once() {
        let mut names: Vec<_> = KEYS.iter().map(|key| key.name).collect();
        names.sort_unstable();
        let all = names.len();
        names.dedup();
        assert_eq!(names.len(), all);
    }

    #[test]
    fn a_setting_of_its_own_comes_before_its_family() {
        assert_eq!(find("metricsProvider.httpPort").unwrap().default, "7000");
        assert_eq!(find("metricsProvider.nonsense").unwrap().state, State::Missing);
        assert_eq!(find("metricsProvider.ssl.nonsense").unwrap().name, "metricsProvider.ssl.*");
        assert!(find("nonsense").is_none());
    }

    #[test]
    fn a_slip_of_the_pen_is_understood() {
        assert_eq!(closest("snapcount"), Some("snapCount"));
        assert_eq!(closest("autopurge.purgeInteval"), Some("autopurge.purgeInterval"));
        assert_eq!(closest("colour"), None);
    }

    #[test]
    fn a_name_from_a_guide_leads_to_a_real_key() {
        for (name, key) in NAMES_IN_GUIDES {
            assert!(find(name).is_none() && find(key).is_some(), "{name}");
            assert_eq!(closest(name), Some(key));
        }
    }

    #[test]
    fn a_description_can_be_printed_by_itself() {
        for Key { name, help, .. } in KEYS {
            let begins = help.starts_with(|c: char| c.is_ascii_uppercase() || c == '`');
            assert!(begins && help.ends_with('.'), "{name} needs whole sentences");
            assert!(!help.contains("docs/") && !help.contains("]("), "{name} must have no link");
        }
    }
}
