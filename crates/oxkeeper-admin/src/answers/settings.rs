//! Parses the settings that a server reports.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::admin_server::Answer;

/// The settings that one server reports, by their names in `zoo.cfg`.
pub type Settings = BTreeMap<String, String>;

/// Reads the answer to `conf`, without the member list.
pub(crate) fn of_text(conf: &str) -> Settings {
    let lines = conf.lines().take_while(|line| !line.starts_with("membership:"));
    let pairs = lines.filter_map(|line| line.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Reads the answer to `configuration`, which has `tick_time` in place of `tickTime`.
pub(crate) fn of_json(answer: &Answer) -> Settings {
    let setting = |(name, value): (&String, &Value)| {
        let value = match value {
            Value::String(text) => text.clone(),
            Value::Number(_) | Value::Bool(_) => value.to_string(),
            _ => return None,
        };
        let mut words = name.split('_');
        let mut name = words.next()?.to_owned();
        for mut letters in words.map(str::chars) {
            name.extend(letters.next().map(|first| first.to_ascii_uppercase()));
            name.extend(letters);
        }
        Some((name, value))
    };
    answer.iter().filter(|(name, _)| *name != "command").filter_map(setting).collect()
}
