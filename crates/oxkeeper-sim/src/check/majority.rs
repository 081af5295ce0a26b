//! Finds out since when a healthy majority has had everything that it needs to serve.
//!
//! The rules `Liveness` and `Answered` hold for the members of such a majority, whatever happens to
//! the other servers. A faulty server counts only while a healthy one follows it. If that server is
//! gone altogether, the healthy ones must replace it in time.

use oxkeeper_proto::ServerId;

use crate::check::ledger::Ledger;
use crate::cluster::Cluster;
use crate::net::Kind;

/// The health of one server. Times are in µs.
#[derive(Clone, Copy, Debug, Default)]
struct Member {
    is_healthy: bool,
    /// Its process at the last sample.
    incarnation: u64,
    /// When a fault last affected it.
    unhealthy_at: u64,
    /// Since when it has been down, standing still, or cut off from all healthy servers.
    gone_since: Option<u64>,
}

impl Member {
    /// Until when it may have delayed the servers that follow it.
    fn misled_until(self) -> u64 {
        self.gone_since.unwrap_or(self.unhealthy_at)
    }
}

/// The health of the servers, and of their majority. Times are in µs.
#[derive(Debug, Default)]
pub struct Majority {
    members: Vec<Member>,
    /// When a fault last kept the healthy servers from working together.
    disturbed_at: u64,
}

impl Majority {
    /// Creates the observations for this many servers, of which none runs yet.
    pub fn new(servers: usize) -> Majority {
        Majority { members: vec![Member::default(); servers], disturbed_at: 0 }
    }

    /// Notes a fault that concerns the whole ensemble.
    pub fn disturb(&mut self, now: u64) {
        self.disturbed_at = now;
    }

    /// Notes a fault of one server, which may be over before the next sample.
    pub fn disturb_member(&mut self, now: u64, server: usize) {
        let member = &mut self.members[server];
        (member.unhealthy_at, member.gone_since) = (now, None);
    }

    /// Whether `server` ran without a fault at the last sample, and reached the other healthy ones.
    pub fn is_healthy(&self, server: usize) -> bool {
        self.members[server].is_healthy
    }
}

impl Ledger {
    /// Notes a fault that concerns the whole ensemble.
    pub fn disturb(&mut self, now: u64) {
        self.disturbed_at = now;
        self.majority.disturb(now);
    }

    /// When a fault last gave the majority a reason to have no leader, in µs.
    pub fn majority_disturbed_at(&self) -> u64 {
        self.majority.disturbed_at.min(self.disturbed_at)
    }

    /// When a fault last gave `server` a reason not to serve, in µs.
    pub fn member_disturbed_at(&self, server: usize) -> u64 {
        let Majority { members, disturbed_at } = &self.majority;
        members[server].unhealthy_at.max(*disturbed_at).min(self.disturbed_at)
    }

    /// Samples the health of the servers.
    pub(super) fn follow_majority(&mut self, cluster: &Cluster) {
        let (now, healthy) = (cluster.now, self.healthy_servers(cluster));
        let Majority { members, disturbed_at } = &mut self.majority;
        for (server, member) in members.iter_mut().enumerate() {
            let incarnation = cluster.servers[server].incarnation;
            let has_restarted =
                std::mem::replace(&mut member.incarnation, incarnation) != incarnation;
            member.is_healthy = healthy.contains(&server);
            if has_restarted || !member.is_healthy {
                member.unhealthy_at = now;
            }
            let since = member.gone_since.filter(|_| !has_restarted).unwrap_or(now);
            let is_gone = !member.is_healthy && is_gone(cluster, server, &healthy);
            member.gone_since = is_gone.then_some(since);
        }
        for &server in &healthy {
            let Some(zab) = cluster.servers[server].zab() else { continue };
            let sources = zab.leader().map(|id| id as usize - 1).into_iter();
            let sources = sources.chain(linked_to(cluster, server));
            let Some(until) = sources.map(|it| members[it].misled_until()).max() else { continue };
            let delayed = match self.members.newest().is_voter(server as ServerId + 1) {
                true => &mut *disturbed_at,
                false => &mut members[server].unhealthy_at,
            };
            *delayed = until.max(*delayed);
        }
        self.majority.disturbed_at = self.quorum_healthy_since(cluster);
    }

    /// The largest group of fit servers with sound lines between them, as far as dropping the one
    /// with the most faulty lines finds it. Of two equal ones, the longer healthy one stays.
    fn healthy_servers(&self, cluster: &Cluster) -> Vec<usize> {
        let is_fit = |server: &usize| cluster.servers[*server].is_up() && cluster.is_fit(*server);
        let mut healthy: Vec<_> = (0..cluster.servers.len()).filter(is_fit).collect();
        loop {
            let blame = |&a: &usize| {
                let faulty = healthy.iter().filter(|b| !cluster.net.lines.is_sound(a, **b));
                (faulty.count(), self.majority.members[a].unhealthy_at, a)
            };
            match healthy.iter().map(blame).max() {
                Some((1.., _, worst)) => healthy.retain(|server| *server != worst),
                _ => return healthy,
            }
        }
    }

    /// Since when the same servers have been a healthy quorum without a disturbance.
    fn quorum_healthy_since(&self, cluster: &Cluster) -> u64 {
        let Majority { members, disturbed_at } = &self.majority;
        let mut times: Vec<_> =
            members.iter().map(|member| member.unhealthy_at.max(*disturbed_at)).collect();
        times.sort_unstable();
        let has_quorum = |since: &u64| {
            self.can_agree(cluster, |id| {
                let server = id as usize - 1;
                members[server].is_healthy
                    && members[server].unhealthy_at <= *since
                    && !cluster.is_blank(server)
            })
        };
        times.dedup();
        times.into_iter().find(has_quorum).unwrap_or(cluster.now)
    }
}

/// The leader or observer master to which `server` has a link.
pub(super) fn linked_to(cluster: &Cluster, server: usize) -> Option<usize> {
    let link = cluster.servers[server].process.as_ref()?.port.leader()?;
    Some(cluster.conns.get(&link)?.nodes[1])
}

/// Whether `server` exchanges nothing with the `healthy` servers.
fn is_gone(cluster: &Cluster, server: usize, healthy: &[usize]) -> bool {
    let (me, lines) = (&cluster.servers[server], &cluster.net.lines);
    let is_cut_off = |other: &usize| {
        [Kind::Quorum, Kind::Election]
            .into_iter()
            .all(|kind| lines.is_cut(server, *other, kind) && lines.is_cut(*other, server, kind))
    };
    !me.is_up()
        || cluster.now < me.paused_until.max(me.frozen_until)
        || healthy.iter().all(is_cut_off)
}
