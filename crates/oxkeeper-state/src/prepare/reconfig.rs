//! Parses and validates a reconfig, the request that changes the members of the ensemble.
//!
//! The order of the checks decides which error a client sees, and is the same as in Apache
//! ZooKeeper.
//! Source: `docs/spec/quorum-protocol.md` 15.2.

use std::fmt;

use oxkeeper_proto::client::{Id, ReconfigRequest, perms};
use oxkeeper_proto::ensemble::{ConfigError, EnsembleConfig, HostPort, ServerSpec};
use oxkeeper_proto::{ErrorCode, ServerId, Zxid};

use crate::acl;
use crate::auth::AuthSettings;
use crate::state::{CONFIG_NODE, State};

/// Whether a client with the identities `ids` may change the members or transfer leadership. That
/// takes WRITE permission on `/zookeeper/config`.
pub fn may_change_members(state: &State, settings: &AuthSettings, ids: &[Id]) -> bool {
    let node = state.tree.lookup(CONFIG_NODE);
    let acl = node.and_then(|node| state.acls.get(state.tree.acl(node)));
    acl::permits_node(settings, acl, perms::WRITE, ids)
}

/// The state of the ensemble against which a reconfig is checked.
pub struct Members<'a> {
    /// The newest configuration, in force or proposed.
    pub last_seen: &'a EnsembleConfig,
    /// Whether `last_seen` is only proposed. A further reconfig is refused meanwhile.
    pub changing: bool,
    /// Minimum number of voters: 2, or 1 with `standaloneEnabled=false`.
    pub min_voters: usize,
    /// `multiAddress.enabled`: whether a server may have several addresses.
    pub multi_address: bool,
    /// Returns whether a server is the leader itself, or a live follower that is up to date.
    pub follows: &'a dyn Fn(ServerId) -> bool,
}

impl fmt::Debug for Members<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Members").field("last_seen", self.last_seen).finish_non_exhaustive()
    }
}

impl Members<'_> {
    /// The members after the change, made by transaction `zxid`.
    pub(super) fn change(
        &self,
        asked: &ReconfigRequest<'_>,
        zxid: Zxid,
    ) -> Result<EnsembleConfig, ErrorCode> {
        if self.changing {
            return Err(ErrorCode::ReconfigInProgress);
        }
        if asked.version != -1 && asked.version != self.last_seen.version {
            return Err(ErrorCode::BadVersion);
        }
        let next = match &asked.members {
            Some(list) => self.whole(list)?,
            None => self.incremental(asked)?,
        };
        if next.voters().count() < self.min_voters {
            return Err(ErrorCode::BadArguments);
        }
        if !next.is_quorum(self.follows) {
            return Err(ErrorCode::NewConfigNoQuorum);
        }
        Ok(EnsembleConfig { version: zxid.0, ..next })
    }

    /// Parses the complete member list of a non-incremental reconfig. Its entries are those of a
    /// dynamic configuration file, separated by commas or newlines.
    fn whole(&self, list: &str) -> Result<EnsembleConfig, ErrorCode> {
        let entries = || list.split([',', '\n']).map(str::trim).filter(|entry| !entry.is_empty());
        let key = |entry: &str| entry.split('=').next().map(|key| key.trim().to_owned());
        // An unknown key takes precedence over errors in the other entries.
        let known = |key: String| {
            key == "version"
                || ["server.", "group", "weight"].iter().any(|kind| key.starts_with(kind))
        };
        if !entries().filter_map(key).all(known) {
            return Err(ErrorCode::BadArguments);
        }
        let mut next = EnsembleConfig::default();
        for entry in entries() {
            let (key, value) = entry.split_once('=').unwrap_or((entry, ""));
            next.set(key.trim(), value.trim(), self.multi_address)
                .map_err(|error| refusal(&error))?;
        }
        if next.misgrouped().is_some() {
            return Err(ErrorCode::BadArguments);
        }
        let voters = next.voters().count();
        let observers = next.servers.len() - voters;
        if next.unweighted().is_some()
            || voters == 0 && (self.min_voters < 2 || observers > 0)
            || voters == 1 && self.min_voters == 2 && observers > 0
        {
            // Apache ZooKeeper's parser fails on these lists, which gives a different error code.
            return Err(ErrorCode::MarshallingError);
        }
        Ok(next)
    }

    /// Removes the leaving servers, and then adds the joining ones. A joining server replaces any
    /// member with the same id.
    fn incremental(&self, asked: &ReconfigRequest<'_>) -> Result<EnsembleConfig, ErrorCode> {
        if !self.last_seen.groups.is_empty() {
            return Err(ErrorCode::BadArguments);
        }
        let mut next = self.last_seen.clone();
        for leaving in words(asked.leaving.as_deref(), ',') {
            // Apache ZooKeeper reports an id that is not a number as a malformed request.
            let id: ServerId = leaving.parse().map_err(|_| ErrorCode::MarshallingError)?;
            next.servers.remove(&id);
        }
        for joining in words(asked.joining.as_deref(), ',') {
            let parts: Vec<_> = words(Some(joining), '=').collect();
            let [key, spec] = parts[..] else { return Err(ErrorCode::BadArguments) };
            let id = key.rsplit('.').next().unwrap_or_default();
            let id: ServerId = id.parse().map_err(|_| ErrorCode::MarshallingError)?;
            next.servers.remove(&id);
            let mut one = EnsembleConfig::default();
            one.set(&format!("server.{id}"), spec, self.multi_address)
                .map_err(|error| refusal(&error))?;
            let spec = one.servers.remove(&id).ok_or(ErrorCode::BadArguments)?;
            if spec.client.is_none() || next.servers.values().any(|other| clash(&spec, other)) {
                return Err(ErrorCode::BadArguments);
            }
            next.servers.insert(id, spec);
        }
        Ok(next)
    }
}

/// Returns the error code that Apache ZooKeeper gives for an invalid entry. A malformed number and
/// a port out of range are a `MarshallingError`, but a non-numeric port is `BadArguments`.
fn refusal(error: &ConfigError) -> ErrorCode {
    match error {
        ConfigError::Number { .. } => ErrorCode::MarshallingError,
        ConfigError::BadPort(address)
            if address.rsplit(':').next().is_some_and(|port| port.parse::<i32>().is_ok()) =>
        {
            ErrorCode::MarshallingError
        }
        _ => ErrorCode::BadArguments,
    }
}

/// Splits `list` at `separator`, trims the parts, and skips the empty ones.
fn words(list: Option<&str>, separator: char) -> impl Iterator<Item = &str> {
    list.unwrap_or_default().split(separator).map(str::trim).filter(|word| !word.is_empty())
}

/// Whether two servers share an address. Loopback and wildcard addresses do not count, because they
/// mean a different machine on each host.
fn clash(one: &ServerSpec, other: &ServerSpec) -> bool {
    let addresses = |spec: &ServerSpec| -> Vec<HostPort> {
        let peers = spec.quorum_addresses().chain(spec.election_addresses());
        let all = peers.chain(spec.client.clone()).map(|address| address.canonical());
        all.filter(|address| !address.is_relative()).collect()
    };
    let taken = addresses(other);
    addresses(one).iter().any(|address| taken.contains(address))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ErrorCode::{BadArguments, MarshallingError};

    /// The members after a change of three participants, without their version.
    fn ask(
        joining: Option<&str>,
        leaving: Option<&str>,
        members: Option<&str>,
    ) -> Result<String, ErrorCode> {
        let before = "server.1=a:1:2;3\nserver.2=b:1:2;3\nserver.3=c:1:2;3";
        let last_seen = EnsembleConfig::parse(before).unwrap();
        let all = Members {
            last_seen: &last_seen,
            changing: false,
            min_voters: 2,
            multi_address: false,
            follows: &|_| true,
        };
        let text = |text: Option<&str>| text.map(|text| text.to_owned().into());
        let (joining, leaving, members) = (text(joining), text(leaving), text(members));
        let asked = ReconfigRequest { joining, leaving, members, version: -1 };
        let text = all.change(&asked, Zxid(7))?.to_string();
        Ok(text.strip_suffix("\nversion=7").unwrap().to_owned())
    }

    /// The expected results are those of Apache ZooKeeper 3.9.5.
    #[test]
    fn a_joiner_is_read_as_java_splits_it() {
        let joined =
            |text| Ok(ask(Some(text), Some("2,3,"), None)?.lines().last().unwrap().to_owned());
        let same = Ok("server.9=h:1:2:participant;0.0.0.0:3".to_owned());
        for text in ["server.9=h:1:2;3", " x.y.9 == h:1:2:;3; ,,", "+9=h:1:2;3"] {
            assert_eq!(joined(text), same, "{text}");
        }
        assert_eq!(
            joined("9=:1:2;:3"),
            Ok("server.9=localhost:1:2:participant;localhost:3".into())
        );
        for (text, error) in [
            ("server.9=h:1:2", BadArguments),
            ("server.9=h:1:2;3=4", BadArguments),
            ("server.9=h: 1:2;3", BadArguments),
            ("server.9=h:1:2;x", BadArguments),
            ("server.9=h:1:2;70000", MarshallingError),
            ("server.9=h:-1:2;3", MarshallingError),
            ("server.x=h:1:2;3", MarshallingError),
        ] {
            assert_eq!(joined(text), Err(error), "{text}");
        }
    }

    #[test]
    fn in_a_whole_list_unknown_names_come_before_wrong_numbers() {
        let two = "server.1=a:1:2;3,server.2=b:1:2;3";
        let whole = |more: &str| ask(None, None, Some(&format!("{two},{more}"))).map(|_| ());
        assert_eq!(whole(""), Ok(()));
        assert_eq!(whole("group.1=1:2,weight.2=5"), Ok(()));
        assert_eq!(whole("server.x=c:1:2"), Err(MarshallingError));
        assert_eq!(whole("group.1=1:x"), Err(MarshallingError));
        assert_eq!(whole("server.x=c:1:2,tickTime=5"), Err(BadArguments));
        assert_eq!(whole("server.3"), Err(BadArguments));
        assert_eq!(whole("weight.2=1"), Err(BadArguments), "not in a group");
        assert_eq!(whole("group.1=1:2:9"), Err(MarshallingError), "no weight");
        assert_eq!(whole("group.1=1:2:9,weight.9=1"), Ok(()));
    }
}
