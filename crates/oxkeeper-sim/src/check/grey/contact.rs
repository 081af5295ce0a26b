//! Finds out how well each member reaches the leader at this moment.

use oxkeeper_proto::Epoch;
use oxkeeper_proto::quorum::ServerState;

use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::net::Kind;

/// How well a member works with the leader, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Contact {
    /// It does not run or serve, or its packets are lost or delayed.
    None,
    /// Its bytes flow, but a disk is slow or a link is narrow. The number is the bytes per second
    /// toward the leader, or `u64::MAX` without a limit.
    Slow(u64),
    /// No fault affects it.
    Healthy,
}

/// One sample of the ensemble.
#[derive(Debug)]
pub(super) struct View {
    /// The leader of the newest epoch, if it runs and serves.
    pub leader: Option<(usize, Epoch)>,
    /// The contact of each server with that leader.
    pub members: Vec<Contact>,
}

impl Ledger {
    /// Whether the servers for which `has` is true can commit without the others.
    pub(in crate::check) fn is_quorum(
        &self,
        cluster: &Cluster,
        has: impl Fn(usize) -> bool,
    ) -> bool {
        // An observer sends no ACKs, even if a pending reconfig needs it as a voter.
        let acknowledges = |server: usize| {
            let process = cluster.servers[server].process.as_ref();
            has(server) && process.is_some_and(|it| it.seen.state != ServerState::Observing)
        };
        if cluster.runs_standalone(0) {
            has(0)
        } else {
            self.can_agree(cluster, |id| acknowledges(id as usize - 1))
        }
    }
}

pub(super) fn view_contact(cluster: &Cluster, ledger: &Ledger) -> View {
    let leader = match cluster.runs_standalone(0) {
        true => Some((0, Epoch::default())),
        false => ledger.leaders.last_key_value().map(|(epoch, (at, _))| (*at, *epoch)),
    };
    let leader = leader.filter(|(at, epoch)| contact(cluster, *at, *at, *epoch) != Contact::None);
    let contact = |at| leader.map_or(Contact::None, |(to, epoch)| contact(cluster, at, to, epoch));
    View { leader, members: (0..cluster.servers.len()).map(contact).collect() }
}

fn contact(cluster: &Cluster, server: usize, leader: usize, epoch: Epoch) -> Contact {
    let me = &cluster.servers[server];
    let runs = me.paused_until.max(me.frozen_until) <= cluster.now && !me.foreign;
    let Some(process) = me.process.as_ref().filter(|it| runs && it.seen.serving) else {
        return Contact::None;
    };
    if process.replica().zab().is_some_and(|zab| zab.epoch() != epoch) {
        return Contact::None;
    }
    let own = if cluster.is_fit(server) { Contact::Healthy } else { Contact::Slow(u64::MAX) };
    if server == leader {
        return own;
    }
    let link = process.port.leader().and_then(|link| cluster.conns.get(&link));
    let Some(link) = link.filter(|link| link.is_flowing(cluster.now)) else {
        return Contact::None;
    };
    // The other end is the leader or an observer master.
    let (next, lines) = (link.nodes[1], &cluster.net.lines);
    if lines.is_delayed(server, next)
        || cluster.is_blocked(server, next, Kind::Quorum)
        || cluster.is_blocked(server, leader, Kind::Election)
    {
        return Contact::None;
    }
    let down = lines.rate(next, server).map(|_| u64::MAX);
    let rates = lines.rate(server, next).into_iter().chain(down);
    rates.map(Contact::Slow).fold(own.min(contact(cluster, next, leader, epoch)), Contact::min)
}

/// Whether the leader is healthy, and is neither giving up its role nor restoring a backup.
pub(super) fn has_working_leader(cluster: &Cluster, view: &View) -> bool {
    let leader = view.leader.filter(|(at, _)| view.members[*at] == Contact::Healthy);
    leader.and_then(|(at, _)| cluster.servers[at].process.as_ref()).is_some_and(|process| {
        let replica = process.replica();
        !replica.is_transferring() && replica.zab().is_none_or(|zab| !zab.is_restoring())
    })
}
