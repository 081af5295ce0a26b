//! Hides the secrets in the configuration that operators can see.
//!
//! Apache ZooKeeper shows them (CVE-2026-24308 is about its log).
//! Source: `docs/spec/operations.md` 3.3.

use std::collections::BTreeMap;

use oxkeeper_security::secret::is_secret;

use super::settings::Settings;

/// The text that replaces a secret.
const HIDDEN: &str = "***";

/// Returns the text of a file with each secret hidden, including its continuation lines.
pub(super) fn text(bytes: &[u8]) -> String {
    let mut hides = false;
    let text = String::from_utf8_lossy(bytes);
    let lines = lines(&text).map(|line| {
        let body = line.trim_end_matches(['\r', '\n']);
        let goes_on = body.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
        let (shown, hidden) = match hides {
            true => (String::new(), true),
            false => match secret_key(body) {
                Some(key) => (format!("{key}="), true),
                None => (String::new(), false),
            },
        };
        hides = hidden && goes_on;
        match hidden {
            true => format!("{shown}{HIDDEN}{}", &line[body.len()..]),
            false => line.to_owned(),
        }
    });
    lines.collect()
}

/// Splits after each LF, CRLF or CR, as Java does.
fn lines(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let end = match text.find(['\r', '\n']) {
            Some(at) if text[at..].starts_with("\r\n") => at + 2,
            Some(at) => at + 1,
            None => text.len(),
        };
        let line;
        (line, text) = text.split_at(end);
        (!line.is_empty()).then_some(line)
    })
}

/// Returns a line up to the end of its key, if that key is secret. A setting that is commented out
/// counts too, because it often holds the previous password.
fn secret_key(line: &str) -> Option<&str> {
    let line = line.trim_start();
    let setting = line.trim_start_matches(['#', '!', ' ', '\t']);
    let end = setting.find(['=', ':', ' ', '\t', '\x0c']).unwrap_or(setting.len());
    let (key, value) = setting.split_at(end);
    let is_prose = setting.len() < line.len() && !value.trim_start().starts_with(['=', ':']);
    (!is_prose && is_secret(key)).then(|| &line[..line.len() - value.len()])
}

impl Settings {
    /// Returns the system properties that Apache ZooKeeper would have, with secrets hidden: the
    /// `-D` flags, and the keys of the file that it does not parse itself.
    pub(super) fn shown(&self) -> BTreeMap<String, String> {
        let entries = self.entries.iter().filter(|(key, _)| super::keys::becomes_property(key));
        let entries = entries.map(|(key, setting)| (format!("zookeeper.{key}"), setting));
        let defined = self.properties.iter().map(|(name, setting)| (name.clone(), setting));
        let shown = |(name, setting): (String, &super::Setting)| {
            let text = if is_secret(&name) { HIDDEN.to_owned() } else { setting.text.clone() };
            (name, text)
        };
        defined.chain(entries).map(shown).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_hidden_in_comments_and_after_any_end_of_line() {
        let file = "# Passwords are below\r# ssl.keyStore.password=old\rdb.pwd\x0cnew\r";
        let shown = "# Passwords are below\r# ssl.keyStore.password=***\rdb.pwd=***\r";
        assert_eq!(text(file.as_bytes()), shown);
    }

    #[test]
    fn secrets_are_hidden_and_the_rest_stays_as_it_is() {
        let file = "# mine\r\nssl.keyStore.password = a b\r\nssl.keyStore.passwordPath=/p\n\
                    DigestAuthenticationProvider.superDigest: x\\\n  y\ndataDir=/d";
        assert_eq!(
            text(file.as_bytes()),
            "# mine\r\nssl.keyStore.password=***\r\nssl.keyStore.passwordPath=/p\n\
             DigestAuthenticationProvider.superDigest=***\n***\ndataDir=/d"
        );
    }
}
