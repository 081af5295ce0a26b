//! Keeps an empty server that has evidence of data from founding an ensemble without that data.
//!
//! Source: `docs/spec/quorum-protocol.md` 4.2.

use std::collections::BTreeSet;

use oxkeeper_proto::quorum::{Notification, ServerState};
use oxkeeper_proto::{ServerId, Zxid};

use crate::Membership;

/// What an empty server has heard of the other members since its start.
#[derive(Clone, Debug, Default, Hash)]
pub struct Founding {
    has_heard_of_data: bool,
    /// The connected members that have last shown themselves to be empty.
    empty: BTreeSet<ServerId>,
}

impl Founding {
    /// Notes a member's notification. A vote for another server shows that server's data.
    pub fn note(&mut self, from: ServerId, n: &Notification) {
        if 0 < n.peer_epoch || Zxid::ZERO < n.zxid {
            self.has_heard_of_data = true;
            self.empty.remove(&from);
        } else if n.state != ServerState::Following as i32 {
            // A follower names its leader's history, whereas nobody votes for less than its own.
            self.empty.insert(from);
        }
    }

    /// Forgets the answer of a member whose connection has closed. It may return with data.
    pub fn forget(&mut self, peer: ServerId) {
        self.empty.remove(&peer);
    }

    /// The voters that may have the data, and must answer before the server `me` may found an
    /// ensemble.
    pub fn awaited(&self, me: ServerId, members: &Membership) -> Vec<ServerId> {
        let has_evidence = self.has_heard_of_data || members.has_served();
        let may_have_data = |id: &ServerId| has_evidence && *id != me && !self.empty.contains(id);
        members.voters().filter(may_have_data).collect()
    }
}
