//! Rewrites zoo.cfg so that it points to a dynamic configuration file.
//!
//! A file with comments or empty lines keeps its layout. A bare list of settings gets the same
//! bytes as from Apache ZooKeeper.

use oxkeeper_proto::ensemble::HostPort;

use super::java_map;
use crate::config::properties::{self, ParseError, escape, escape_key};
use crate::config::{IMAGE_CONFIG_HEADER, POD_CONFIG_HEADER};

/// The prefixes of the keys that the dynamic file replaces.
const MEMBER_KEYS: [&str; 5] = ["server.", "group", "weight", "dynamicConfigFile", "peerType"];

/// The changes to make to zoo.cfg.
pub(super) struct Rewrite<'a> {
    /// The path of the dynamic file.
    pub dynamic: &'a str,
    /// Whether the dynamic file has this server's plaintext client address.
    pub has_client: bool,
    /// A TLS address to store as `secureClientPort` and `secureClientPortAddress`.
    pub secure_client: Option<&'a HostPort>,
}

impl Rewrite<'_> {
    /// Returns the new contents of a zoo.cfg that contains `old`.
    pub fn apply(&self, old: &[u8]) -> Result<Vec<u8>, ParseError> {
        let mut text = properties::remove_entries(old, |key| self.removes(key))?;
        if !keeps_layout(&text) {
            let old = properties::parse_file(old)?;
            let entries = java_map::entries(old.iter().map(|entry| (&*entry.key, &*entry.value)));
            let kept = entries.filter(|(key, _)| !self.removes(key));
            text = kept.flat_map(|(key, value)| line(key, value)).collect();
        }
        if let Some(HostPort { host, port }) = self.secure_client {
            text.extend(line("secureClientPort", &port.to_string()));
            text.extend(line("secureClientPortAddress", host));
        }
        text.extend(line("dynamicConfigFile", self.dynamic));
        Ok(text)
    }

    fn removes(&self, key: &str) -> bool {
        MEMBER_KEYS.iter().any(|prefix| key.starts_with(prefix))
            || self.has_client && key.starts_with("clientPort")
            || self.secure_client.is_some() && key.starts_with("secureClientPort")
    }
}

/// Whether the file has comments or empty lines to keep. A container's generated file must lose its
/// header, which would allow the entry point to overwrite it with the initial members.
fn keeps_layout(text: &[u8]) -> bool {
    let text = String::from_utf8_lossy(text);
    let is_generated = text.starts_with(POD_CONFIG_HEADER) || text.starts_with(IMAGE_CONFIG_HEADER);
    let is_layout = |line: &str| line.is_empty() || line.starts_with(['#', '!']);
    !is_generated && text.lines().map(str::trim).any(is_layout)
}

/// Formats one setting. Apache ZooKeeper omits the escapes, which changes a value with a backslash
/// or a non-ASCII character at the next start.
fn line(key: &str, value: &str) -> Vec<u8> {
    format!("{}={}\n", escape_key(key), escape(value)).into_bytes()
}
