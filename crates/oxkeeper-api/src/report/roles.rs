//! The role and the phase of a server, which its answers give as words.

use serde::{Deserialize, Deserializer, Serialize};

/// The `Mode` of a server that serves clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// It leads an ensemble.
    Leader,
    /// It follows a leader.
    Follower,
    /// It follows a leader, and is configured to have no vote.
    Observer,
    /// It is not part of an ensemble.
    Standalone,
    /// It has no quorum, and serves only read-only clients.
    ReadOnly,
}

impl Mode {
    /// Returns `None` for any other word, such as Apache ZooKeeper's `leaderelection`.
    pub fn read(word: &str) -> Option<Mode> {
        let all = [Mode::Leader, Mode::Follower, Mode::Observer, Mode::Standalone, Mode::ReadOnly];
        all.into_iter().find(|mode| mode.name() == word)
    }

    /// Returns the word that servers use.
    pub fn name(self) -> &'static str {
        match self {
            Mode::Leader => "leader",
            Mode::Follower => "follower",
            Mode::Observer => "observer",
            Mode::Standalone => "standalone",
            Mode::ReadOnly => "read-only",
        }
    }
}

/// The phase of Zab that a member is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// It is looking for a leader.
    Election,
    /// It is agreeing on an epoch with the elected leader.
    Discovery,
    /// It is exchanging history.
    Synchronization,
    /// It replicates new transactions.
    Broadcast,
}

impl Phase {
    /// Returns `None` for any other word, such as the empty one of a standalone server.
    pub fn read(word: &str) -> Option<Phase> {
        match word {
            "election" => Some(Phase::Election),
            "discovery" => Some(Phase::Discovery),
            "synchronization" => Some(Phase::Synchronization),
            "broadcast" => Some(Phase::Broadcast),
            _ => None,
        }
    }
}

/// Reads a mode. That of a later release counts as none.
pub(super) fn mode<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Mode>, D::Error> {
    Ok(Option::<String>::deserialize(input)?.as_deref().and_then(Mode::read))
}

/// Reads a phase. That of a later release counts as none.
pub(super) fn phase<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Phase>, D::Error> {
    Ok(Option::<String>::deserialize(input)?.as_deref().and_then(Phase::read))
}
