//! Warns about keys that are unknown, unsupported or without effect.
//!
//! Source: `docs/spec/operations.md` 1.4, 1.5.

use super::catalog::{self, KEYS, Key, Kind, State};
use super::settings::{Setting, Settings};
use super::{LoadError, Place, SecurityConfig, Warning};

/// The prefixes of the switches that protect connections between servers. They work only in the
/// file, although some guides give them as flags.
const OF_THE_FILE: &[&str] = &["sslQuorum", "portUnification", "quorum.auth."];

/// Properties that start scripts set for Apache ZooKeeper's logging.
const OF_SCRIPTS: &[&str] = &["log.", "root.logger", "console.threshold", "tracelog."];

fn begins(list: &[&str], key: &str) -> bool {
    list.iter().any(|prefix| key.starts_with(prefix))
}

fn is_membership(key: &str) -> bool {
    begins(&["server.", "group", "weight"], key) && catalog::find(key).is_none()
}

/// Whether Apache ZooKeeper copies this key of `zoo.cfg` into a system property.
pub(super) fn becomes_property(key: &str) -> bool {
    let parsed = catalog::find(key).is_some_and(|found| found.place == catalog::Place::File);
    !parsed && !is_membership(key)
}

/// Checks every key once, and warns about those that are ignored.
pub(super) fn check(settings: &Settings) -> Result<(), LoadError> {
    // Apache ZooKeeper parses these keys itself, so an invalid value is fatal even if it is unused.
    let named = KEYS.iter().filter(|key| !key.name.ends_with('*'));
    for Key { name, kind, .. } in named.filter(|key| key.place == catalog::Place::File) {
        match kind {
            Kind::Switch if !name.starts_with("metricsProvider.") => {
                settings.boolean_or(name, false)?;
            }
            // It may have a unit.
            _ if *name == "autopurge.purgeInterval" => {}
            Kind::Number | Kind::Port if !name.starts_with("metricsProvider.") => {
                settings.number_or(name, 0i32)?;
            }
            _ => {}
        }
    }
    check_flags_of_quorum_sasl(settings)?;
    for (key, setting) in given(settings) {
        if catalog::is_in_working_family(key) {
            continue;
        }
        if let Some(warning) = comment(key, setting) {
            settings.warn(warning);
        }
        check_switch(settings, key, setting);
        check_yes_or_no(settings, key, setting);
    }
    Ok(())
}

/// Reports keys of a family such as `ssl.*` that nothing has read, because they are misspelled or
/// their feature is off. This must run after all settings have been read.
pub(super) fn check_families(settings: &Settings, security: &SecurityConfig) {
    let has_tls =
        security.clients.is_some() || security.peers.is_some() || security.admin.is_some();
    let looked_up = settings.looked_up.borrow();
    for (key, Setting { place, .. }) in given(settings) {
        if looked_up.contains(key) || !catalog::is_in_working_family(key) {
            continue;
        }
        let distance = |other: &String| {
            strsim::damerau_levenshtein(&other.to_lowercase(), &key.to_lowercase())
        };
        settings.warn(match looked_up.iter().map(|other| (distance(other), other)).min() {
            Some((..=2, close)) => Warning::warn(format!(
                "{place}: unknown key {key} is ignored; did you mean {close}?"
            )),
            // The key may be meant to keep somebody out.
            _ if has_tls && key.starts_with("ssl.") => Warning::warn(format!(
                "{place}: {key} is ignored, although TLS is on. It is unknown, or is not used with \
                 this configuration"
            )),
            _ => Warning::info(format!("{place}: {key} is not used with this configuration")),
        });
    }
}

/// The settings that are meant for this server, by the key that they have in the file.
fn given(settings: &Settings) -> impl Iterator<Item = (&str, &Setting)> {
    let properties = settings.properties.iter().filter_map(|(name, setting)| {
        let bare = name.strip_prefix("zookeeper.");
        let ours = name.starts_with("oxkeeper.")
            || catalog::find(name).is_some_and(|key| key.place == catalog::Place::Process);
        let key = bare.or_else(|| ours.then_some(name.as_str()))?;
        // Covered by the file's entry, which wins.
        (!settings.entries.contains_key(key)).then_some((key, setting))
    });
    settings.entries.iter().map(|(key, setting)| (key.as_str(), setting)).chain(properties)
}

/// Warns about a switch with a value such as `yes`, which Java reads without a complaint.
fn check_switch(settings: &Settings, key: &str, setting: &Setting) {
    if key == "admin.enableServer" {
        if !setting.is_true() && setting.text != "false" {
            settings.warn(Warning::warn(format!(
                "{}: {key} is neither true nor false, and only the exact text false turns the \
                 AdminServer off, as in Apache ZooKeeper. Set it to true or false",
                setting.place
            )));
        }
    } else if catalog::find(key)
        .is_some_and(|key| key.kind == Kind::Switch && key.state == State::Used)
    {
        settings.is_on(setting, key);
    }
}

/// Warns about a value such as `skipACL=true`, which leaves the default in effect.
fn check_yes_or_no(settings: &Settings, key: &str, Setting { text, place }: &Setting) {
    let (default, synonym, opposite) = match catalog::find(key) {
        Some(Key { state: State::Used, default: "yes", .. }) => ("yes", "true", "no"),
        Some(Key { state: State::Used, default: "no", .. }) => ("no", "false", "yes"),
        _ => return,
    };
    let means_default = ["", default, synonym].iter().any(|it| text.eq_ignore_ascii_case(it));
    if text != opposite && !means_default {
        settings.warn(Warning::warn(format!(
            "{place}: {key} is neither yes nor no: {text:?} counts as {default}, as in Apache \
             ZooKeeper. Only {key}={opposite} changes it"
        )));
    }
}

/// Rejects a requirement for SASL between servers while `quorum.auth.enableSasl` is off. Apache
/// ZooKeeper makes the same check, before it finds out whether SASL is available.
fn check_flags_of_quorum_sasl(settings: &Settings) -> Result<(), LoadError> {
    let enabled = settings.boolean("quorum.auth.enableSasl")?;
    for flag in ["quorum.auth.learnerRequireSasl", "quorum.auth.serverRequireSasl"] {
        if settings.boolean(flag)?
            && !enabled
            && let Some(setting) = settings.get(flag)
        {
            return Err(setting.wrong(
                format!("quorum.auth.enableSasl is disabled, so cannot enable {flag}"),
                format!("Set quorum.auth.enableSasl=true, or remove {flag}"),
            ));
        }
    }
    Ok(())
}

/// Returns the warning about a key, if it needs one.
pub(super) fn comment(key: &str, setting: &Setting) -> Option<Warning> {
    let place = &setting.place;
    if matches!(place, Place::Property(_)) && setting.is_true() && begins(OF_THE_FILE, key) {
        return Some(Warning::error(format!(
            "{place} has no effect, as in Apache ZooKeeper. Put {key}=true in the configuration \
             file"
        )));
    }
    if is_membership(key) || begins(OF_SCRIPTS, key) {
        return None;
    }
    let Some(Key { state, kind, help, .. }) = catalog::find(key) else {
        return Some(Warning::warn(format!(
            "{place}: unknown key {key} is ignored; {}",
            meant(key)
        )));
    };
    let help = help.replace('`', "");
    match state {
        State::Used => None,
        State::Idle => {
            Some(Warning::info(format!("{place}: {key} has no effect on this server. {help}")))
        }
        // An unsupported feature that is switched off needs no warning.
        State::Missing if *kind == Kind::Switch && !setting.is_true() => None,
        State::Missing => {
            Some(Warning::warn(format!("{place}: not supported: {key} is ignored. {help}")))
        }
        State::OfClients => {
            Some(Warning::info(format!("{place}: {key} is for clients, and the server ignores it")))
        }
        State::OfGuides if *kind == Kind::Number => Some(Warning::warn(format!(
            "{place}: {key} is ignored, as in Apache ZooKeeper. {help}"
        ))),
        State::OfGuides => Some(Warning::error(format!(
            "{place}: {key} is ignored, as in Apache ZooKeeper, so unauthenticated clients are \
             limited only by ACLs. {help}"
        ))),
    }
}

/// Returns a hint for an unknown key, such as the key that was probably meant.
fn meant(key: &str) -> String {
    let (name, id) = key.split_at(key.trim_end_matches(|c: char| c.is_ascii_digit()).len());
    if !id.is_empty() && strsim::damerau_levenshtein(&name.to_lowercase(), "server.") <= 1 {
        return format!("did you mean server.{id}?");
    }
    if key.eq_ignore_ascii_case("myid") {
        return "write the server's id into the file myid in dataDir".to_owned();
    }
    match (key.strip_prefix("zookeeper."), catalog::closest(key)) {
        (Some(bare), _) => format!("in the file, write it without the prefix: {bare}"),
        (None, Some(close)) => format!("did you mean {close}?"),
        (None, None) => "run `oxkeeper config keys` to list the valid keys".to_owned(),
    }
}
