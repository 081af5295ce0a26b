//! What must not leave the machine.

use oxkeeper_config::properties::Property;
use oxkeeper_security::secret::is_secret;
use regex_lite::Regex;

/// Stands where a secret was.
const REMOVED: &str = "<removed>";
/// Shorter values are found in every text.
const SHORTEST: usize = 4;

/// Secrets that are known, and how others are recognized.
#[derive(Debug)]
pub struct Secrets {
    known: Vec<String>,
    /// A name with the `=` or `:` after it.
    name: Regex,
    /// The value at the start of a text.
    value: Regex,
    key: Regex,
}

/// The value of an entry, unless it is secret.
pub fn shown(entry: &Property) -> &str {
    if is_secret(&entry.key) { REMOVED } else { &entry.value }
}

impl Secrets {
    /// Those of a configuration.
    pub fn of(entries: &[Property]) -> Secrets {
        let secret = entries.iter().filter(|entry| is_secret(&entry.key));
        let values = secret.map(|entry| entry.value.trim());
        // Of `super:hash` the hash alone is one, too.
        let parts =
            values.flat_map(|value| [Some(value), value.split_once(':').map(|(_, hash)| hash)]);
        let mut known: Vec<_> =
            parts.flatten().filter(|value| SHORTEST <= value.len()).map(str::to_owned).collect();
        // One may be a part of another.
        known.sort_by_key(|value| std::cmp::Reverse(value.len()));
        let name = r#"([\w.-]+)["']?\s*[=:]\s*"#;
        let value = r#"^(?:"[^"]*"|'[^']*'|[^\s,;]+)"#;
        let key = r"(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(-----END [A-Z ]*PRIVATE KEY-----|\z)";
        let regex = |text| Regex::new(text).expect("it is constant, and tested");
        Secrets { known, name: regex(name), value: regex(value), key: regex(key) }
    }

    /// The text without them.
    pub fn clean(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for secret in &self.known {
            text = text.replace(secret, REMOVED);
        }
        self.without_secret_values(&self.key.replace_all(&text, REMOVED))
    }

    /// Removes the value of each `name=value` and `name: value` whose name is secret.
    fn without_secret_values(&self, mut text: &str) -> String {
        let mut clean = String::with_capacity(text.len());
        while let Some(found) = self.name.captures(text) {
            let (before, after) = text.split_at(found.get(0).map_or(text.len(), |all| all.end()));
            clean.push_str(before);
            text = after;
            if is_secret(&found[1])
                && let Some(value) = self.value.find(after)
            {
                clean.push_str(REMOVED);
                text = &after[value.end()..];
            }
        }
        clean + text
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_config::properties;

    use super::*;

    #[test]
    fn values_of_secret_keys_are_removed_wherever_they_stand() {
        let text = "dataDir=/data\nssl.keyStore.password=two words\nssl.keyStore.passwordPath=/run/pw\n\
                    DigestAuthenticationProvider.superDigest=super:aGFzaA==\n";
        let entries = properties::parse_file(text.as_bytes()).unwrap();
        let shown: Vec<_> = entries.iter().map(shown).collect();
        assert_eq!(shown, ["/data", REMOVED, "/run/pw", REMOVED]);
        let secrets = Secrets::of(&entries);
        assert_eq!(
            secrets.clean("it is two words, aGFzaA== here"),
            "it is <removed>, <removed> here"
        );
    }

    #[test]
    fn what_looks_like_a_secret_is_removed_from_logs() {
        let clean = |text| Secrets::of(&[]).clean(text);
        assert_eq!(
            clean("-Dzookeeper.ssl.keyStore.password=abc -Xmx1g"),
            "-Dzookeeper.ssl.keyStore.password=<removed> -Xmx1g"
        );
        assert_eq!(
            clean(r#"flags=-Dvault.token=abc user_bob="a b" path=/p"#),
            "flags=-Dvault.token=<removed> user_bob=<removed> path=/p"
        );
        assert_eq!(clean(r#"{"password": "a b", "x": 1}"#), r#"{"password": <removed>, "x": 1}"#);
        assert_eq!(
            clean("a\n-----BEGIN PRIVATE KEY-----\nMII\n-----END PRIVATE KEY-----\nb"),
            "a\n<removed>\nb"
        );
        assert_eq!(clean("passes 5 of 7"), "passes 5 of 7");
    }
}
