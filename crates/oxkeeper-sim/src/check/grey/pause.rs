//! A pause of the leader that Apache ZooKeeper would sit out costs no client its connection.
//!
//! The rule covers each client whose timeout is at least four times the pause, until another fault
//! strikes. The opposite holds too: a first, long pause of the leader is not sat out.
//! Source: `docs/spec/failover.md` 2 and 3.

use oxkeeper_proto::{Epoch, ServerId};
use oxkeeper_zab::Zab;

use crate::check::excuses::Excuse;
use crate::check::grey::contact;
use crate::check::grey::contact::Contact;
use crate::check::ledger::Ledger;
use crate::clients::SimClient;
use crate::clients::session::Purpose;
use crate::cluster::Cluster;
use crate::features::Feature;
use crate::grey::plan::Activity;
use crate::net::{ConnId, Kind};
use crate::plan::ELECTION;
use crate::run::Summary;
use crate::violation::{Rule, Violation};

/// A client is covered if its timeout is at least this many times the pause.
const TIMEOUT_PER_PAUSE: u64 = 4;

/// The observations for this rule.
#[derive(Debug, Default)]
pub(super) struct Pauses {
    /// The last pause, as long as no other fault has followed it.
    last: Option<Pause>,
}

impl Pauses {
    /// Notes a further fault, after which the last pause is not the only cause of what follows.
    pub fn end(&mut self) {
        self.last = None;
    }

    /// Whether this session must survive the last pause.
    pub fn protects(&self, session: i64) -> bool {
        self.last.as_ref().is_some_and(|pause| pause.sessions.contains(&session))
    }

    /// Notes that the leader is about to pause for `us`. The disk of the member `hung` hangs too.
    pub(super) fn begin_pause(
        &mut self,
        cluster: &Cluster,
        ledger: &Ledger,
        summary: &mut Summary,
        leader: usize,
        us: u64,
        hung: Option<usize>,
    ) {
        let view = contact::view_contact(cluster, ledger);
        let is_sound = is_only_fault(cluster) && !view.members.contains(&Contact::None);
        let mut pause = Pause {
            since: cluster.now,
            us,
            connected: Vec::new(),
            sessions: Vec::new(),
            replaced_by: None,
        };
        // Apache ZooKeeper's leader also gives up if a proposal waits for syncLimit.
        let is_sat_out = is_sound
            && us <= cluster.plan.short_pause_us()
            && commit_delay_us(cluster, ledger, leader) + us < cluster.plan.sync_limit_us() * 4 / 5;
        let slow: Vec<_> = (0..cluster.servers.len())
            .filter(|at| cluster.has_slow_fsyncs(*at) || hung == Some(*at))
            .collect();
        let (is_slow, has_slow_disk) = (|at: usize| slow.contains(&at), !slow.is_empty());
        for (index, client) in cluster.clients.iter().enumerate() {
            let Some((conn, member)) = bystander_at_rest(cluster, client) else { continue };
            if is_sat_out && member != leader {
                pause.sessions.push(client.session.id);
            }
            let timeout_us = logged_timeout_us(cluster, client, leader).min(client.timeout_us());
            if timeout_us < TIMEOUT_PER_PAUSE * us || cluster.plan.short_pause_us() < us {
                continue;
            }
            let writes =
                client.bystander.as_ref().is_some_and(|it| it.activity == Activity::SmallWrites);
            // A slow disk delays a write, and the next leader, if healthy members can elect one.
            let waits_for_disk = has_slow_disk && (writes || hung.is_some())
                || depends_on_slow_member(cluster, ledger, member, leader, is_slow);
            let excuse = excuse_of_settings(cluster)
                .or(waits_for_disk.then_some(Excuse::SlowDisk))
                .or((has_slow_disk && !cluster.plan.disk.force_sync)
                    .then_some(Excuse::ForceSyncOff));
            let applies = is_sat_out && can_judge(cluster);
            summary.armed.count("ShortPause", applies && excuse.is_none());
            pause.connected.extend(applies.then_some((index, conn, excuse)));
        }
        if is_sound && !has_slow_disk && cluster.faults.strikes == 1 {
            pause.replaced_by =
                view.leader.map(|(_, epoch)| epoch).zip(failover_due(cluster, ledger, leader));
        }
        self.last = Some(pause);
    }

    /// Checks the clients and the election of the last pause.
    pub(super) fn check_pause(&self, cluster: &Cluster, ledger: &Ledger) -> Result<(), Violation> {
        let Some(pause) = &self.last else { return Ok(()) };
        let (ago_ms, pause_ms) = ((cluster.now - pause.since) / 1000, pause.us / 1000);
        if let Some((epoch, due)) = pause.replaced_by
            && (due..pause.since + pause.us).contains(&cluster.now)
            && ledger.leaders.keys().next_back() == Some(&epoch)
        {
            return Err(Rule::Liveness.broken(format!(
                "the leader has been silent for {ago_ms} ms, and the healthy others have not \
                 replaced it: {}",
                cluster.describe()
            )));
        }
        let is_lost = |(client, conn, excuse): &&(usize, ConnId, Option<Excuse>)| {
            cluster.clients[*client].working() != Some(*conn)
                && !ledger.excuses.accept(excuse.or(ledger.guard_excuse(*conn)))
        };
        let Some((client, ..)) = pause.connected.iter().find(is_lost) else { return Ok(()) };
        Err(Rule::ShortPause.broken(format!(
            "client {client} with a timeout of {} ms has lost its connection {ago_ms} ms after the \
             leader began to pause for {pause_ms} ms: {}",
            cluster.clients[*client].timeout_us() / 1000,
            cluster.describe()
        )))
    }
}

/// A pause of a leader. Times are in µs.
#[derive(Debug)]
struct Pause {
    since: u64,
    us: u64,
    /// The clients that must keep their connections.
    connected: Vec<(usize, ConnId, Option<Excuse>)>,
    /// The sessions that must not expire, even if their members are slow to join the next leader.
    sessions: Vec<i64>,
    /// The epoch that must have ended by a certain time.
    replaced_by: Option<(Epoch, u64)>,
}

/// The client's timeout in the log. A leader without move records logs no raised timeout, so the
/// next leader would apply the earlier one, and the lease must end before that.
fn logged_timeout_us(cluster: &Cluster, client: &SimClient, leader: usize) -> u64 {
    let process = cluster.servers[leader].process.as_ref();
    let logged_ms = process.and_then(|it| it.shared.state.read().session(client.session.id));
    logged_ms.map_or(u64::MAX, |ms| 1000 * u64::from(ms.unsigned_abs()))
}

/// For how long the oldest uncommitted proposal of `leader` has been waiting.
fn commit_delay_us(cluster: &Cluster, ledger: &Ledger, leader: usize) -> u64 {
    let zab = cluster.servers[leader].process.as_ref().and_then(|it| it.replica().zab());
    let oldest = |zab: &Zab| ledger.leader_roles.oldest_proposal_ms(leader, zab.applied());
    zab.and_then(oldest).map_or(0, |ms| 1000 * cluster.clocks(leader).mono_ms.saturating_sub(ms))
}

/// Whether nothing but slow fsyncs is wrong, no operator changes the ensemble, and no epoch runs
/// out of zxids, which costs an election on Apache ZooKeeper too.
fn is_only_fault(cluster: &Cluster) -> bool {
    let shape = &cluster.plan.shape;
    cluster.are_servers_in_contact()
        && cluster.net.slow == 0
        && cluster.faults.stalled_reader.1 <= cluster.now
        && cluster.faults.stall_join.is_none()
        && cluster.faults.isolate_after_snap.is_none()
        && cluster.disaster.is_none()
        && shape.joiners.is_none()
        && shape.growth.is_none()
        && !shape.has_few_zxids()
        && (0..cluster.servers.len()).all(|server| cluster.has_sound_machine(server))
}

fn can_judge(cluster: &Cluster) -> bool {
    let (features, shape) = (&cluster.plan.features, &cluster.plan.shape);
    let elects_in_time = shape.fast_election || ELECTION <= cluster.plan.sync_limit_us();
    !features.has(Feature::Controls) && (elects_in_time || !features.has(Feature::LeaderTimeout))
}

fn excuse_of_settings(cluster: &Cluster) -> Option<Excuse> {
    let (features, shape) = (&cluster.plan.features, &cluster.plan.shape);
    match () {
        () if !features.has(Feature::LeaderTimeout) => None,
        () if !features.has(Feature::ElectionHold) => Some(Excuse::HoldOff),
        () if !shape.leader_serves => Some(Excuse::LeaderServesOff),
        () if shape.force_snapshot_sync => Some(Excuse::SnapshotEndsHold),
        () => features.has(Feature::KeeperMixed).then_some(Excuse::KeeperWritesLost),
    }
}

/// The connection and the member of a bystander that is connected, and sends no bulk traffic.
fn bystander_at_rest(cluster: &Cluster, client: &SimClient) -> Option<(ConnId, usize)> {
    client.bystander.as_ref().filter(|it| it.activity != Activity::Bulk)?;
    let link = client.link(Purpose::Work).filter(|link| link.established && !link.read_only)?;
    let is_open = cluster.conns.get(&link.conn)?.is_flowing(cluster.now)
        && !cluster.is_blocked(client.node, link.server, Kind::Client);
    is_open.then_some((link.conn, link.server))
}

/// Whether `member` has a slow disk, or its observer master may have one, and the members with
/// fast disks are a quorum without the leader.
fn depends_on_slow_member(
    cluster: &Cluster,
    ledger: &Ledger,
    member: usize,
    leader: usize,
    is_slow: impl Fn(usize) -> bool,
) -> bool {
    let has_master = cluster.plan.features.has(Feature::ObserverMasters)
        && !ledger.members.newest().is_voter(member as ServerId + 1);
    (is_slow(member) || has_master && (0..cluster.servers.len()).any(&is_slow))
        && !is_slow(leader)
        && ledger.is_quorum(cluster, |server| server != leader && !is_slow(server))
}

/// When the other members must have replaced a `leader` that goes silent now, if they can.
fn failover_due(cluster: &Cluster, ledger: &Ledger, leader: usize) -> Option<u64> {
    let timeout_ms =
        |at| cluster.plan.features.failover(at, cluster.plan.tick_ms).leader_timeout_ms;
    let timeout_us = 1000 * u64::from((0..cluster.servers.len()).map(timeout_ms).min()?);
    let can_elect =
        ledger.is_quorum(cluster, |server| server != leader && !cluster.is_blank(server));
    (0 < timeout_us && can_elect).then_some(cluster.now + timeout_us * 3 / 2 + ELECTION)
}
