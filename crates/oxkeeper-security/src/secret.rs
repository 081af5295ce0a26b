//! Passwords and keys: which settings hold them, and a type that keeps them out of messages.

use std::fmt;

/// Parts of the names of secret settings, in lower case and without punctuation.
const SECRET_PARTS: [&str; 9] = [
    "pass",
    "pwd",
    "secret",
    "credential",
    "superdigest",
    "privatekey",
    "apikey",
    "accesskey",
    // Kafka's `sasl.jaas.config` holds a whole JAAS section.
    "jaasconfig",
];

/// Whether the value of the setting, Java property, environment variable or JAAS option `key` must
/// not be shown. This is the only such rule: every log line, listing and report must use it.
///
/// It looks at the name alone and prefers hiding too much, because a server is often given the
/// properties of other programs. The name of a file that holds a secret is not a secret.
pub fn is_secret(key: &str) -> bool {
    // The JAAS option `user_NAME` holds the password of the user NAME.
    if key.trim_start().starts_with("user_") {
        return true;
    }
    let letters = key.chars().filter(char::is_ascii_alphanumeric);
    let name: String = letters.map(|letter| letter.to_ascii_lowercase()).collect();
    // This is a switch, whose name would count as that of a password.
    if name.ends_with("oxkeeperbackupinstancecredentials") {
        return false;
    }
    let names_a_file = name.ends_with("path") || name.ends_with("file");
    !names_a_file
        && (name.ends_with("token") || SECRET_PARTS.iter().any(|part| name.contains(part)))
}

/// A password or key. Its debug form does not show it, and it has no display form.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Keeps it.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// The text itself: for who must use it, never for a message.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_keys_are_recognized_in_every_spelling() {
        for key in [
            "ssl.keyStore.password",
            "-Dzookeeper.ssl.quorum.trustStore.password",
            "javax.net.ssl.keyStorePassword",
            "DigestAuthenticationProvider.superDigest",
            "SASLAuthenticationProvider.superPassword",
            "ZOO_SERVER_PASSWORDS",
            "ZOOKEEPER_DIGEST_AUTHENTICATION_PROVIDER_SUPER_DIGEST",
            "user_file",
            "sasl.jaas.config",
            "db.pwd",
            "tls.private-key",
            "vault.token",
        ] {
            assert!(is_secret(key), "{key}");
        }
        for key in [
            "ssl.keyStore.passwordPath",
            "ZOO_CLIENT_PASSWORD_FILE",
            "ssl.keyStore.location",
            "digest.enabled",
            "connection_throttle_tokens",
            "username",
            "",
        ] {
            assert!(!is_secret(key), "{key}");
        }
    }

    #[test]
    fn a_secret_is_not_shown() {
        assert_eq!(format!("{:?}", Some(Secret::new("hunter2"))), "Some((secret))");
    }
}
