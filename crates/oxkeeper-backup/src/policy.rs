//! The retention and the encryption of a timeline, and the rule by which they change.
//!
//! Any uploader can make the policy stricter. It becomes weaker only if all voters ask for that, or
//! by `oxkeeper backup policy`. Source: `docs/spec/backup-format.md` 5.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_proto::ServerId;
use serde::{Deserialize, Serialize};

use crate::object::Object;
use crate::read::children;
use crate::{Error, Manifest, Store, catalog};

/// The start of [`Manifest::writer`] after an upload of `oxkeeper backup run`.
pub const BACKUP_RUN: &str = "backup run";

/// The rules that every writer of a timeline follows, or the settings of one uploader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Policy {
    /// How far back a restore must be possible, in ms. Zero keeps everything.
    pub retention_ms: Option<u64>,
    /// The public keys of the last uploader. No writer uses them, because anyone who can write to
    /// the store could then have the data encrypted for a key of their own.
    pub age_recipients: Vec<String>,
    /// Whether objects must be encrypted. Releases up to 0.3.0 neither write nor keep this field
    /// and the following ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<bool>,
    /// Whether these are the settings of `oxkeeper backup run`, which cannot weaken a server's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub of_backup_run: bool,
    /// The settings of the voters that ask for a weaker policy.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<ServerId, Protection>,
}

/// The parts of a policy that can be weaker or stricter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Protection {
    /// As [`Policy::retention_ms`].
    pub retention_ms: Option<u64>,
    /// Whether objects are encrypted.
    pub encrypted: bool,
}

/// The servers that must agree to a weaker policy. The default stands for a standalone server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Voters {
    /// The id of the uploader's own server, which may be an observer.
    pub me: ServerId,
    /// The ids of all voters.
    pub all: BTreeSet<ServerId>,
}

/// Orders retentions: an unknown one is the shortest, and zero is the longest.
fn length(retention_ms: &Option<u64>) -> Option<u64> {
    retention_ms.map(|ms| if ms == 0 { u64::MAX } else { ms })
}

/// Returns the retention that keeps more.
pub fn longer_retention(one_ms: Option<u64>, other_ms: Option<u64>) -> Option<u64> {
    std::cmp::max_by_key(one_ms, other_ms, length)
}

impl Protection {
    /// Whether `other` keeps more, or encrypts while this does not.
    pub fn is_weaker_than(self, other: Protection) -> bool {
        self.at_least(other) != self
    }

    fn at_least(self, other: Protection) -> Protection {
        let retention_ms = longer_retention(other.retention_ms, self.retention_ms);
        Protection { retention_ms, encrypted: self.encrypted || other.encrypted }
    }

    fn at_most(self, other: Protection) -> Protection {
        let retention_ms = std::cmp::min_by_key(self.retention_ms, other.retention_ms, length);
        Protection { retention_ms, encrypted: self.encrypted && other.encrypted }
    }
}

impl Policy {
    /// Returns its retention, and whether it demands encryption.
    pub fn protection(&self) -> Protection {
        let encrypted = self.encrypted == Some(true) || !self.age_recipients.is_empty();
        Protection { retention_ms: self.retention_ms, encrypted }
    }

    /// Returns the policy that holds for an uploader with the settings `own`. Without `voters`, the
    /// uploader can neither weaken the policy nor ask for that.
    pub(crate) fn combined_with(&self, own: &Policy, voters: Option<&Voters>) -> Policy {
        let (recorded, wanted) = (self.protection(), own.protection());
        let mut policy = self.clone();
        let mut agreed = wanted.at_least(recorded);
        if let Some(voters @ Voters { all, .. }) = voters.filter(|_| self.heeds(own)) {
            policy.note_request(own, voters);
            policy.requests.retain(|id, _| all.contains(id));
            let of_voter = |id| policy.requests.get(id).map_or(recorded, |it| it.at_most(recorded));
            agreed = all.iter().map(of_voter).fold(wanted, Protection::at_least);
        }
        if wanted == agreed && (self.heeds(own) || self.retention_ms.is_none()) {
            policy.of_backup_run = own.of_backup_run;
        }
        if wanted.encrypted {
            policy.age_recipients.clone_from(&own.age_recipients);
        }
        policy.set(agreed);
        policy
    }

    /// Adds, updates or withdraws the request of an uploader. Returns whether that is a change.
    pub(crate) fn note_request(&mut self, own: &Policy, Voters { me, all }: &Voters) -> bool {
        let wanted = own.protection();
        self.heeds(own)
            && all.contains(me)
            && match wanted.is_weaker_than(self.protection()) {
                true => self.requests.insert(*me, wanted) != Some(wanted),
                false => self.requests.remove(me).is_some(),
            }
    }

    /// Whether an uploader with the settings `own` may speak for its member.
    fn heeds(&self, own: &Policy) -> bool {
        self.of_backup_run || !own.of_backup_run
    }

    fn set(&mut self, protection: Protection) {
        (self.retention_ms, self.encrypted) = (protection.retention_ms, Some(protection.encrypted));
        self.age_recipients.retain(|_| protection.encrypted);
        self.requests.retain(|_, request| request.is_weaker_than(protection));
    }
}

/// Returns the policy of a timeline. If an older release has not recorded whether it is encrypted,
/// its objects decide.
pub async fn recorded(store: &dyn Store, manifest: &Manifest) -> Result<Policy, Error> {
    let mut policy = manifest.policy.clone().unwrap_or_default();
    if policy.encrypted.is_none() {
        policy.of_backup_run = manifest.writer.starts_with(BACKUP_RUN);
        policy.encrypted =
            Some(policy.protection().encrypted || ends_encrypted(store, manifest).await?);
    }
    Ok(policy)
}

/// Replaces the policy of a timeline by an operator's decision, and returns the result.
pub async fn replace(store: &dyn Store, timeline: u32, new: Protection) -> Result<Policy, Error> {
    let change = |manifest: &mut Manifest| {
        manifest.policy.get_or_insert_default().set(new);
        true
    };
    Ok(catalog::update(store, timeline, change).await?.policy.unwrap_or_default())
}

/// Returns whether the last log of a timeline is encrypted or, without a log, any of its snapshots.
/// The manifest names no recipients if an older release wrote it, or a server with only an identity.
pub(crate) async fn ends_encrypted(store: &dyn Store, manifest: &Manifest) -> Result<bool, Error> {
    let is_encrypted = |object: &Object| object.name.ends_with(".age");
    let mut last = manifest.ranges.last().and_then(|range| range.logs.last().cloned());
    while let Some(segment) = last {
        if segment.level == 0 {
            return Ok(is_encrypted(&segment.object));
        }
        last = match children(store, manifest, &segment).await {
            Err(error) if error.is_damage() => None,
            listed => listed?.pop(),
        };
    }
    for snapshot in manifest.snapshots().rev() {
        match snapshot.index.read_index::<Object>(store, manifest).await {
            Ok(parts) if parts.iter().any(is_encrypted) => return Ok(true),
            Err(error) if !error.is_damage() => return Err(error),
            _ => {}
        }
    }
    Ok(false)
}
