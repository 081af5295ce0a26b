//! ClickHouse Keeper's writes are offered, forwarded and prepared only under a leader that has the
//! extensions on (`docs/spec/keeper-extensions.md` 1, 4).
//!
//! The checker learns a member's leader from the simulated links, not from the id in UPTODATE.

use std::collections::BTreeMap;

use oxkeeper_proto::keeper::Features;
use oxkeeper_proto::quorum::{Packet, PacketKind};
use oxkeeper_proto::{Decode, ErrorCode, OpCode, Reader, Stat};
use oxkeeper_replica::Service;

use crate::clients::keeper::Offer;
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::net::ConnId;
use crate::run::Summary;
use crate::violation::{Rule, Violation};

/// The observations for this rule.
#[derive(Debug, Default)]
pub struct Offers {
    /// For each link to a learner, whether its leader has the extensions on.
    leaders_with_writes: BTreeMap<ConnId, bool>,
}

impl Offers {
    /// Records whether the leader at the far end of `link` has the extensions on. `server` is that
    /// leader or an observer master, and sends UPTODATE on the link.
    pub fn follow_up_to_date(
        &mut self,
        cluster: &Cluster,
        server: usize,
        link: ConnId,
        is_master: bool,
    ) {
        let serves = match is_master {
            true => self.leader_serves_writes(cluster, server),
            false => Some(cluster.plan.features.has_extensions(server)),
        };
        self.leaders_with_writes.extend(serves.map(|serves| (link, serves)));
    }

    /// Whether the leader of a learner has the extensions on, or `None` if it has no leader.
    fn leader_serves_writes(&self, cluster: &Cluster, learner: usize) -> Option<bool> {
        let link = cluster.servers[learner].process.as_ref()?.port.leader()?;
        self.leaders_with_writes.get(&link).copied()
    }

    /// Checks that a learner forwards none of Keeper's writes to a leader without the extensions.
    pub fn check_forwarded(
        &self,
        cluster: &Cluster,
        summary: &mut Summary,
        server: usize,
        packet: &Packet,
    ) -> Result<(), Violation> {
        if packet.known_kind() != Some(PacketKind::Request) {
            return Ok(());
        }
        // The operation follows the session and the cxid.
        let op = packet.data.as_deref().and_then(|data| data.get(12..)?.first_chunk().copied());
        let op = op.and_then(|op| OpCode::from_code(i32::from_be_bytes(op)));
        let Some(op) = op.filter(|op| op.is_keeper_extension()) else { return Ok(()) };
        summary.count_event("Keeper write forwarded");
        match self.leader_serves_writes(cluster, server) {
            Some(false) => Err(Rule::KeeperOffer.broken(format!(
                "s{} forwards {} to a leader that has the extensions off",
                server + 1,
                op.name()
            ))),
            _ => Ok(()),
        }
    }

    /// Checks after a step of `server` what it offers to new connections, and that it has closed
    /// the connections whose promise it cannot keep.
    pub fn check_offer(&self, cluster: &Cluster, server: usize) -> Result<(), Violation> {
        let Some(process) = &cluster.servers[server].process else { return Ok(()) };
        let serves_writes = match process.replica().service() {
            _ if !cluster.plan.features.has_extensions(server) => return Ok(()),
            Service::ReadOnly => Some(false),
            _ if !process.seen.serving => None,
            _ if process.seen.leads() => Some(true),
            _ => self.leader_serves_writes(cluster, server),
        };
        let Some(serves_writes) = serves_writes else { return Ok(()) };
        let offered = process.shared.keeper_features();
        if offered != if serves_writes { Features::ALL } else { Features::READS } {
            return Err(Rule::KeeperOffer.broken(format!(
                "s{} offers the flags {:x?}, but it {} serve the writes",
                server + 1,
                offered.data(),
                if serves_writes { "can" } else { "cannot" }
            )));
        }
        let is_promised = |conn| cluster.clients.iter().any(|it| it.offer(conn) == Offer::Writes);
        let mut open = process.clients.iter().filter(|(_, it)| !it.client.is_closing());
        match !serves_writes && open.any(|(conn, _)| is_promised(*conn)) {
            false => Ok(()),
            true => Err(Rule::KeeperOffer.broken(format!(
                "s{} cannot serve the writes, but keeps a connection that was promised them",
                server + 1
            ))),
        }
    }
}

/// Checks the reply to a read of the feature flags on a connection to `server` that had the
/// offer `earlier`. Returns the connection's offer from now on.
pub fn check_flags(
    cluster: &Cluster,
    server: usize,
    earlier: Offer,
    read_only: bool,
    err: i32,
    body: &[u8],
) -> Result<Offer, Violation> {
    let features = &cluster.plan.features;
    let mut reader = Reader::new(body);
    let offer = match err {
        0 => reader.buffer().ok().flatten().and_then(Offer::of).filter(|_| {
            Stat::decode(&mut reader) == Ok(Stat { data_length: 2, ..Stat::default() })
        }),
        _ => (err == ErrorCode::NoNode.code()).then_some(Offer::Nothing),
    };
    let allowed = if !features.has_extensions(server) {
        Offer::Nothing..=Offer::Nothing
    } else if read_only {
        Offer::Reads..=Offer::Reads
    } else if features.has(Feature::KeeperMixed) {
        earlier.max(Offer::Reads)..=Offer::Writes
    } else {
        Offer::Writes..=Offer::Writes
    };
    offer.filter(|offer| allowed.contains(offer) && reader.remaining() == 0).ok_or_else(|| {
        Rule::KeeperOffer.broken(format!("the flags are {body:x?}, where {allowed:?} is right"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Wishes;
    use crate::run::run_unrecorded;

    #[test]
    fn alternating_leaders_keep_their_promises() {
        let features = [Feature::KeeperMixed, Feature::ElectionHold, Feature::ObserverMasters];
        let wishes = Wishes { features: features.into(), ..Wishes::default() };
        for seed in 0..10 {
            if let Err(failure) = run_unrecorded(seed, &wishes) {
                panic!("seed {seed}: {}", failure.violation);
            }
        }
    }
}
