//! Compares two readings of a server's configuration, for `oxkeeper reload`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use oxkeeper_proto::ServerId;
use oxkeeper_security::secret::Secret;

use crate::catalog::{self, State};
use crate::properties::Property;
use crate::{Form, Invocation, LoadError, Outgoing, ServerConfig, Warning};

/// A configuration, together with the lines that it was read from.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Loaded {
    /// The configuration.
    pub config: ServerConfig,
    /// The TLS settings of the connections that the server and its tools open.
    pub outgoing: Outgoing,
    /// The warnings about it.
    pub warnings: Vec<Warning>,
    /// The values of the file by their keys. Any of them may be a password.
    entries: BTreeMap<String, Secret>,
}

impl Loaded {
    /// Reads everything that `invocation` names, as [`ServerConfig::load`] does.
    pub fn read(invocation: &Invocation) -> Result<Loaded, LoadError> {
        match &invocation.form {
            Form::File(path) => ServerConfig::load_file(path, &invocation.properties, None),
            Form::Standalone(words) => ServerConfig::load_words(words, &invocation.properties),
        }
    }

    /// Reads a file that is meant for the member `id`, as [`ServerConfig::load_as_member`] does.
    pub fn read_as_member(
        path: &Path,
        properties: &[(String, String)],
        id: ServerId,
    ) -> Result<Loaded, LoadError> {
        ServerConfig::load_file(path, properties, Some(id))
    }

    pub(super) fn new(
        config: ServerConfig,
        outgoing: Outgoing,
        warnings: Vec<Warning>,
        lines: Vec<Property>,
    ) -> Loaded {
        let entries = lines.into_iter().map(|line| (line.key, Secret::new(line.value))).collect();
        Loaded { config, outgoing, warnings, entries }
    }

    /// Returns the keys that were added, removed or edited since `earlier`, and `myid` if the
    /// server's id differs. It leaves out the keys that have no effect, and those that the server
    /// rewrites itself when the members change.
    pub fn changes_since(&self, earlier: &Loaded) -> BTreeSet<String> {
        let mut keys: BTreeSet<_> =
            self.entries.keys().chain(earlier.entries.keys()).cloned().collect();
        keys.retain(|key| self.entries.get(key) != earlier.entries.get(key) && has_effect(key));
        if let (Some(old), Some(new)) = (&earlier.config.quorum, &self.config.quorum) {
            if old.members.is_dynamic() && !new.members_in_file {
                keys.retain(|key| !self.is_rewritten(key, earlier));
            } else if !new.members_in_file && old.members.committed() != new.members.committed() {
                keys.insert("dynamicConfigFile".to_owned());
            }
            if old.me != new.me {
                keys.insert("myid".to_owned());
            }
        }
        keys
    }

    /// Returns whether `key` changes when the server writes a dynamic configuration file.
    fn is_rewritten(&self, key: &str, earlier: &Loaded) -> bool {
        // The plaintext address moves into the `server.N` line, and the TLS address out of it.
        let has_moved_in = !self.entries.contains_key(key) && self.config.client.is_some();
        let has_same_tls_address = self.config.secure_client == earlier.config.secure_client;
        key.starts_with("clientPort") && has_moved_in
            || key.starts_with("secureClientPort") && has_same_tls_address
            || matches!(key, "dynamicConfigFile" | "peerType")
            || ["server.", "group", "weight"].iter().any(|prefix| key.starts_with(prefix))
    }
}

fn has_effect(key: &str) -> bool {
    let row = catalog::find(key).or_else(|| catalog::find_numbered(key));
    row.is_some_and(|row| row.state == State::Used && !row.is_flag_only())
}
