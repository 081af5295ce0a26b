//! A pause of the leader that Apache ZooKeeper would sit out costs no client its connection.
//!
//! The rule covers each client whose timeout is at least four times the pause, until another fault
//! strikes. A long pause is not sat out: the others elect a leader, and do so before their clients
//! give up their sessions. Source: `docs/spec/failover.md` 2 and 3.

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
/// A client with at least this session timeout outlasts the wait for a frozen leader, in µs.
const SAFE_TIMEOUT: u64 = 4_000_000;
/// Followers with slow fsyncs wait this long for a frozen leader, in µs.
const SLOW_FSYNCS_WAIT: u64 = 3_000_000;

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

    /// When the last pause began, if this session must survive it.
    pub fn protects_since(&self, session: i64) -> Option<u64> {
        self.last.as_ref().filter(|pause| pause.sessions.contains(&session)).map(|it| it.since)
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
        let slow: Vec<_> = (0..cluster.servers.len())
            .filter(|at| cluster.has_slow_fsyncs(*at) || hung == Some(*at))
            .collect();
        let mut pause = Pause { since: cluster.now, us, leader, slow, hung, ..Pause::default() };
        pause.stays_slow = hung.is_some() || cluster.servers.iter().any(|it| it.slow_fsync_us > 0);
        let is_idle_in_time =
            |at: usize| cluster.servers[at].slow_operation_until <= cluster.now + SLOW_FSYNCS_WAIT;
        pause.needs_busy_disk =
            !ledger.is_quorum(cluster, |server| server != leader && is_idle_in_time(server));
        pause.returns_slowly =
            (1..leader_timeout_us(cluster) / 10).contains(&cluster.servers[leader].slow_fsync_us);
        // Apache ZooKeeper's leader also gives up if a proposal waits for syncLimit.
        let is_sat_out = is_sound
            && us <= cluster.plan.short_pause_us()
            && commit_delay_us(cluster, ledger, leader) + us < cluster.plan.sync_limit_us() * 4 / 5;
        let can_elect = is_sound
            && ledger.is_quorum(cluster, |server| server != leader && !cluster.is_blank(server));
        for (index, client) in cluster.clients.iter().enumerate() {
            let Some((conn, member)) = bystander_at_rest(cluster, client) else { continue };
            let covered = Covered { client: index, session: client.session.id, conn, member };
            if is_sat_out && member != leader {
                pause.sessions.push(covered.session);
            }
            if can_elect && member != leader && client.does(Activity::Roaming) {
                pause.roaming.push(covered);
            }
            let timeout_us = logged_timeout_us(cluster, client, leader).min(client.timeout_us());
            if TIMEOUT_PER_PAUSE * us <= timeout_us && us <= cluster.plan.short_pause_us() {
                let applies = is_sat_out && elects_in_time(cluster);
                let is_armed = applies && pause.excuse(cluster, ledger, covered).is_none();
                summary.armed.count("ShortPause", is_armed);
                pause.connected.extend(applies.then_some(covered));
            }
        }
        if can_elect && pause.slow.is_empty() && cluster.faults.strikes == 1 {
            pause.replaced_by = view.leader.map(|(_, epoch)| epoch).zip(failover_due(cluster));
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
        let describe = |it: &Covered, loss: &str| {
            format!(
                "client {} with a timeout of {} ms has {loss} {ago_ms} ms after the leader began \
                 to pause for {pause_ms} ms: {}",
                it.client,
                cluster.clients[it.client].timeout_us() / 1000,
                cluster.describe()
            )
        };
        let has_given_up = |it: &&Covered| {
            cluster.clients[it.client].given_up() == it.session
                && !ledger.excuses.accept(pause.excuse_for_giving_up(cluster, ledger, **it))
        };
        if let Some(it) = pause.roaming.iter().find(has_given_up) {
            return Err(Rule::ReachableQuorum.broken(describe(it, "given up its session")));
        }
        let is_lost = |it: &&Covered| {
            cluster.clients[it.client].working() != Some(it.conn)
                && !ledger.is_closed_by_operator(it.session, it.conn)
                && !ledger.excuses.accept(pause.excuse(cluster, ledger, **it))
        };
        let lost = pause.connected.iter().find(is_lost);
        lost.map_or(Ok(()), |it| Err(Rule::ShortPause.broken(describe(it, "lost its connection"))))
    }
}

/// A client as it was when a pause began.
#[derive(Clone, Copy, Debug)]
struct Covered {
    client: usize,
    session: i64,
    conn: ConnId,
    member: usize,
}

/// A pause of a leader. Times are in µs.
#[derive(Debug, Default)]
struct Pause {
    since: u64,
    us: u64,
    leader: usize,
    /// The members whose disks are slow or hang.
    slow: Vec<usize>,
    hung: Option<usize>,
    /// Whether more than the operation in progress is slow.
    stays_slow: bool,
    /// Whether an election needs a member whose slow operation outlasts the wait for the leader.
    needs_busy_disk: bool,
    /// Whether the leader's fsyncs are slow, but not slow enough for it to ask for a longer wait.
    returns_slowly: bool,
    /// The clients that must keep their connections.
    connected: Vec<Covered>,
    /// The clients that must have a connection again before they give up their sessions.
    roaming: Vec<Covered>,
    /// The sessions that must not expire, even if their members are slow to join the next leader.
    sessions: Vec<i64>,
    /// The epoch that must have ended by a certain time.
    replaced_by: Option<(Epoch, u64)>,
}

impl Pause {
    /// The limit of the product that may have cost this client its connection, if there is one.
    fn excuse(&self, cluster: &Cluster, ledger: &Ledger, it: Covered) -> Option<Excuse> {
        let (features, shape) = (&cluster.plan.features, &cluster.plan.shape);
        let has_elected = features.has(Feature::LeaderTimeout);
        let writes = cluster.clients[it.client].does(Activity::SmallWrites);
        // A slow disk delays a write, and the next leader, if healthy members can elect one.
        let waits_for_disk = !self.slow.is_empty() && (writes || self.hung.is_some())
            || self.depends_on_slow_member(cluster, ledger, it.member)
            || it.member == self.leader && self.returns_slowly;
        let snapshot_at = ledger.snapshot_at.get(&it.member);
        let has_led = ledger.leaders.values().next_back().is_some_and(|(at, _)| *at == it.member);
        let excuses = [
            (Excuse::HoldOff, has_elected && !features.has(Feature::ElectionHold)),
            (Excuse::LeaderServesOff, !shape.leader_serves && has_led),
            (Excuse::SnapshotEndsHold, snapshot_at.is_some_and(|at| self.since <= *at)),
            (Excuse::KeeperWritesLost, has_elected && features.has(Feature::KeeperMixed)),
            (Excuse::FullQueue, ledger.has_had_full_queue(self.since)),
            (Excuse::SlowDisk, waits_for_disk),
            (Excuse::ForceSyncOff, !self.slow.is_empty() && !cluster.plan.disk.force_sync),
        ];
        let excuse = excuses.into_iter().find_map(|(excuse, applies)| applies.then_some(excuse));
        excuse.or(ledger.guard_excuse(it.conn))
    }

    /// The limit of the product for which this client may have found no server for its timeout.
    fn excuse_for_giving_up(
        &self,
        cluster: &Cluster,
        ledger: &Ledger,
        it: Covered,
    ) -> Option<Excuse> {
        let is_short = cluster.clients[it.client].timeout_us() < SAFE_TIMEOUT;
        match () {
            () if leader_timeout_us(cluster) == 0 => Some(Excuse::WaitsForSyncLimit),
            () if ledger.have_pauses_overlapped => Some(Excuse::OverlappingPauses),
            () if ledger.has_had_full_queue(self.since) => Some(Excuse::FullQueue),
            () if self.stays_slow => Some(Excuse::SlowDisk),
            () if self.needs_busy_disk => Some(Excuse::BusyDisk),
            () => is_short.then_some(Excuse::VeryShortSession),
        }
    }

    /// Whether `member` has a slow disk, or its observer master may have one, and the members with
    /// fast disks are a quorum without the leader.
    fn depends_on_slow_member(&self, cluster: &Cluster, ledger: &Ledger, member: usize) -> bool {
        let is_slow = |server| self.slow.contains(&server);
        let has_master = cluster.plan.features.has(Feature::ObserverMasters)
            && !ledger.members.newest().is_voter(member as ServerId + 1);
        (is_slow(member) || has_master && !self.slow.is_empty())
            && !is_slow(self.leader)
            && ledger.is_quorum(cluster, |server| server != self.leader && !is_slow(server))
    }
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

/// Whether an election of the simulator fits into `syncLimit`, or a pause causes none. It does not
/// with a tick that is far shorter than any in use.
fn elects_in_time(cluster: &Cluster) -> bool {
    let plan = &cluster.plan;
    plan.shape.fast_election
        || ELECTION <= plan.sync_limit_us()
        || !plan.features.has(Feature::LeaderTimeout)
}

/// The connection and the member of a bystander that is connected, and sends no bulk traffic.
fn bystander_at_rest(cluster: &Cluster, client: &SimClient) -> Option<(ConnId, usize)> {
    client.bystander.as_ref().filter(|it| it.activity != Activity::Bulk)?;
    let link = client.link(Purpose::Work).filter(|link| link.established && !link.read_only)?;
    let is_open = cluster.conns.get(&link.conn)?.is_flowing(cluster.now)
        && !cluster.is_blocked(client.node, link.server, Kind::Client);
    is_open.then_some((link.conn, link.server))
}

/// The shortest `oxkeeper.leaderTimeout` of all servers.
fn leader_timeout_us(cluster: &Cluster) -> u64 {
    let timeout_ms =
        |at| cluster.plan.features.failover(at, cluster.plan.tick_ms).leader_timeout_ms;
    1000 * u64::from((0..cluster.servers.len()).map(timeout_ms).min().unwrap_or(0))
}

/// When the other members must have replaced a leader that goes silent now.
fn failover_due(cluster: &Cluster) -> Option<u64> {
    let timeout_us = leader_timeout_us(cluster);
    (0 < timeout_us).then_some(cluster.now + timeout_us * 3 / 2 + ELECTION)
}
