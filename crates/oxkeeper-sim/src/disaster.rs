//! The loss of a majority of disks, followed by `oxkeeper recover` on a survivor.
//!
//! The empty servers may form an ensemble of their own and take writes. A server counts as
//! *foreign* from the loss until it has the survivors' ensemble id. The rules about the committed
//! history ignore foreign servers and their clients, but the writes that they commit must stay on
//! some disk (`crate::check::kept`).
//!
//! When the recovered ensemble has its first leader, the checkers forget the committed writes that
//! this leader lacks. It must have all that were on the disk on which `recover` ran.

use oxkeeper_proto::identity::{EnsembleId, Identity};
use oxkeeper_proto::quorum::ServerState;
use oxkeeper_proto::{Epoch, ServerId, Zxid};
use oxkeeper_storage::identity;
use oxkeeper_storage::identity::Stored;
use oxkeeper_zab::{Input as Z, RECOVERY_EPOCH_GAP};

use crate::check::recovery;
use crate::cluster::Cluster;
use crate::disk::Trust;
use crate::disk::apache::Attic;
use crate::faults::Fault;
use crate::net::Kind;
use crate::server::Death;
use crate::violation::Violation;
use crate::world::{Event, World};

/// Interval at which the request for recovery is repeated, as the server does, in µs.
const REPEAT: u64 = 500_000;
/// Time after which a loss that cannot take place now is tried again, in µs.
const RETRY: u64 = 200_000;
/// Longest time that a server stays down after the loss, in µs.
const LONGEST_PAUSE: u64 = 4_000_000;

/// A loss of a majority of disks.
#[derive(Debug)]
pub struct Disaster {
    /// The id of the ensemble that has lost its disks. It is [`EnsembleId::NONE`] until a former
    /// standalone server has taken one.
    pub id: EnsembleId,
    /// Whether each server has lost its disk.
    pub lost: Vec<bool>,
    /// The server on which the operator runs `recover`.
    pub survivor: usize,
    /// The last committed zxid on the survivor's disk.
    pub survived: Zxid,
    /// The highest epoch that `recover` finds in the backup, or 0.
    pub backup_epoch: Epoch,
    /// Whether the operator has run `recover`.
    requested: bool,
    /// The first epoch of the recovered ensemble, once it has a leader.
    pub recovered: Option<Epoch>,
    /// The last zxid that the ensemble of the empty servers has committed.
    pub foreign_committed: Zxid,
    /// The last committed zxid that the recovered ensemble lacks and another survivor had.
    pub overruled: Zxid,
}

impl Disaster {
    /// Whether a server with this confirmed id is foreign.
    pub fn is_foreign(&self, server: usize, id: Option<EnsembleId>) -> bool {
        if self.id == EnsembleId::NONE { self.lost[server] } else { id != Some(self.id) }
    }
}

impl Cluster {
    /// Whether a majority of disks is lost and the ensemble has not been recovered yet.
    pub fn awaits_recovery(&self) -> bool {
        self.disaster.as_ref().is_some_and(|disaster| disaster.recovered.is_none())
    }

    /// Whether a majority of disks is lost and the operator has not acted yet.
    pub fn awaits_operator(&self) -> bool {
        self.awaits_recovery() && self.disaster.as_ref().is_some_and(|it| !it.requested)
    }

    /// Whether a recovery has not finished and its survivor is down. The other servers may have
    /// given up their own history for it, and then rightly elect no leader.
    pub fn awaits_survivor(&self) -> bool {
        self.awaits_recovery()
            && self.disaster.as_ref().is_some_and(|it| !self.servers[it.survivor].is_up())
    }

    /// The confirmed ensemble id on a server's disk.
    pub fn stored_id(&self, server: usize) -> Option<EnsembleId> {
        self.stored_identity(server)?.confirmed()
    }

    /// The identity on a server's disk, whether it is confirmed or not.
    pub fn stored_identity(&self, server: usize) -> Option<Identity> {
        match identity::read(&self.servers[server].disk.mem.copy()) {
            Ok(Stored::Identity(identity)) => Some(identity),
            _ => None,
        }
    }
}

impl World<'_> {
    /// Decides from its disk whether a server that is about to start is foreign.
    pub fn classify_at_start(&mut self, server: usize) {
        if let Some(disaster) = &self.cluster.disaster {
            self.cluster.servers[server].foreign =
                disaster.is_foreign(server, self.cluster.stored_id(server));
        }
    }

    /// Decides after a step whether a server is foreign, and notes what a foreign leader commits.
    pub fn classify(&mut self, server: usize) {
        let me = &mut self.cluster.servers[server];
        let (Some(disaster), Some(process)) = (&mut self.cluster.disaster, &me.process) else {
            return;
        };
        let Some(zab) = process.replica().zab() else { return };
        let foreign = disaster.is_foreign(server, zab.ensemble_id());
        me.foreign = foreign;
        let leads = zab.serving() && zab.leader() == Some(server as ServerId + 1);
        if foreign && leads && zab.applied().counter() != 0 {
            disaster.foreign_committed = disaster.foreign_committed.max(zab.applied());
        }
    }

    /// A server that is not foreign is established as the leader of `epoch`. If it is the first one
    /// after `recover`, the committed history becomes that server's.
    pub fn leader_established(&mut self, server: usize, epoch: Epoch) -> Result<(), Violation> {
        let Some(disaster) = self.cluster.disaster.as_mut().filter(|it| it.recovered.is_none())
        else {
            return Ok(());
        };
        if self.ledger.deliveries.has_leader(epoch) {
            return Ok(());
        }
        disaster.recovered = Some(epoch);
        if !disaster.requested {
            return Ok(());
        }
        recovery::check_first_leader(&self.ledger, disaster, server, epoch)?;
        let deliveries = &self.ledger.deliveries;
        let last = deliveries.last_committed_in(server, Zxid(i64::MAX));
        let survivors = self
            .cluster
            .servers
            .iter()
            .enumerate()
            .filter(|(at, other)| !disaster.lost[*at] && !other.foreign);
        let newest = survivors.map(|(at, other)| deliveries.last_committed_in(at, other.durable));
        disaster.overruled = newest.filter(|zxid| last < *zxid).max().unwrap_or_default();
        self.summary.count_event("ensemble recovered");
        if last < self.ledger.committed {
            self.summary.count_event("recovery without the last committed writes");
        }
        self.note(|| format!("the recovered ensemble has the writes up to {last}"));
        for other in (0..self.cluster.servers.len()).filter(|other| *other != server) {
            // A server that has stood still since the loss would go on to apply forgotten writes.
            let me = &self.cluster.servers[other];
            if !me.foreign && me.process.as_ref().is_some_and(|process| process.seen.serving) {
                self.crash(other, Death::Kill);
            }
        }
        (0..self.cluster.clients.len()).for_each(|client| self.hang_up_all(client));
        self.check_backup()?;
        if let Some(uploads) = &mut self.uploads {
            uploads.forgotten = Some((last, Zxid::new(epoch, 0)));
        }
        self.ledger.roll_back(last, epoch)
    }
}

/// Replaces the disks of enough voters by empty ones that the others have no quorum.
pub fn lose_majority(world: &mut World<'_>) {
    let Some(disaster) = draw_disaster(world) else {
        return world.after(RETRY, Event::Again { fault: Fault::LoseMajority });
    };
    world.summary.count_event("majority of disks lost");
    world.note(|| format!("a majority of disks is lost: {disaster:?}"));
    let quorum_links = world.cluster.conns.iter().filter(|(_, conn)| conn.kind == Kind::Quorum);
    for link in quorum_links.map(|(id, _)| *id).collect::<Vec<_>>() {
        // Otherwise a surviving leader might bring the empty servers up to date unaided.
        world.reset(link);
        world.give_up(link, 1);
    }
    let initialize = !world.rng.one_in(3);
    let newest_epoch = world.cluster.servers.iter().map(|server| server.trust.accepted).max();
    for (server, lost) in disaster.lost.iter().copied().enumerate() {
        // A new leader would count the acknowledgements of the lost disks, and look recovered.
        // So would a replaced one, which has not noticed that its followers have left.
        let process = world.cluster.servers[server].process.as_ref();
        let leads_without_quorum = process.is_some_and(|process| {
            process.replica().zab().is_some_and(|zab| {
                zab.state() == ServerState::Leading
                    && (!process.seen.serving || Some(zab.epoch()) < newest_epoch)
            })
        });
        let stops = lost || world.rng.one_in(2) || leads_without_quorum;
        if stops && world.cluster.servers[server].is_up() {
            world.crash(server, Death::Kill);
        }
        let pause = match lost {
            true => world.rng.pick(&[0, 0, LONGEST_PAUSE / 8, LONGEST_PAUSE]),
            false => world.rng.pick(&[0, LONGEST_PAUSE / 8, LONGEST_PAUSE]),
        };
        let down_until =
            (world.cluster.now + world.rng.below(pause)).min(world.cluster.plan.faults_end);
        let foreign = lost || world.cluster.stored_id(server) != Some(disaster.id);
        let me = &mut world.cluster.servers[server];
        (me.down_until, me.foreign) = (down_until, foreign);
        if lost {
            me.disk.mem.replace_by_empty();
            if initialize {
                me.disk.mem.put_initialize();
            }
            (me.durable, me.trust, me.attic) = (Zxid::ZERO, Trust::default(), Attic::default());
            me.files.voted.clear();
        }
    }
    world.cluster.disaster = Some(disaster);
    // Clients that have seen nothing are accepted by an ensemble of the empty servers.
    world.forget_session(0);
    world.forget_session(1);
    let delay = world.rng.between(10_000, LONGEST_PAUSE * 3 / 2);
    world.after(delay.min(world.cluster.plan.faults_end - world.cluster.now), Event::Recover);
    world.cluster.plan.give_up += world.cluster.plan.service_within_us();
}

/// Lets the new members of a stopped standalone server found an ensemble without it.
pub fn start_new_members_first(world: &mut World<'_>) {
    world.cluster.servers.iter_mut().skip(1).for_each(|server| server.foreign = true);
    world.cluster.disaster = Some(Disaster {
        id: EnsembleId::NONE,
        lost: world.cluster.servers.iter().map(|server| server.foreign).collect(),
        survivor: 0,
        survived: world.ledger.committed,
        backup_epoch: 0,
        requested: false,
        recovered: None,
        foreign_committed: Zxid::ZERO,
        overruled: Zxid::ZERO,
    });
    world.forget_session(0);
    world.forget_session(1);
}

/// Schedules `oxkeeper recover` when the former standalone server has refused its new members.
pub fn recover_once_refused(world: &mut World<'_>) {
    if let Some(id) = world.cluster.stored_id(0)
        && let Some(disaster) =
            world.cluster.disaster.as_mut().filter(|it| it.id == EnsembleId::NONE)
    {
        disaster.id = id;
        world.summary.count_event("former standalone server refused its new members");
        let delay = world.rng.below(LONGEST_PAUSE / 2);
        world.after(delay, Event::Recover);
    }
}

/// Chooses the disks to lose. Returns `None` if the loss would exceed what `recover` promises
/// to survive: a disk is damaged already, or the survivor has no ensemble id yet.
fn draw_disaster(world: &mut World<'_>) -> Option<Disaster> {
    let all = 0..world.cluster.servers.len();
    let ensemble = world.cluster.plan.ensemble.clone();
    let id_of = |server: usize| server as ServerId + 1;
    let voters: Vec<_> = all.clone().filter(|at| ensemble.is_voter(id_of(*at))).collect();
    if world.cluster.servers.iter().any(|server| server.trust.corruption.is_some())
        || !voters.iter().all(|voter| world.ledger.is_remembered(&world.cluster, *voter))
    {
        return None;
    }
    let behind = voters.iter().min_by_key(|voter| world.cluster.servers[**voter].durable);
    let any = world.rng.pick(&voters);
    let survivor = behind.copied().filter(|_| world.rng.one_in(2)).unwrap_or(any);
    let id = world.cluster.stored_id(survivor)?;
    let mut lost = vec![false; world.cluster.servers.len()];
    for server in all.filter(|server| *server != survivor) {
        let unconfirmed = voters.contains(&server) && world.cluster.stored_id(server) != Some(id);
        lost[server] = unconfirmed || !world.rng.one_in(4);
    }
    let me = &world.cluster.servers[survivor];
    let can_lead = ensemble.weights.get(&id_of(survivor)) != Some(&0)
        && me.durable > Zxid::ZERO
        && me.trust.under_way.is_none();
    // The commits that would make such a tree exact are lost with the majority.
    let is_fuzzy = |(server, lost): (&crate::server::Server, &bool)| {
        !lost && server.durable < server.fuzzy_until
    };
    if world.cluster.servers.iter().zip(&lost).any(is_fuzzy) {
        return None;
    }
    if !can_lead || ensemble.is_quorum(|id| !lost[id as usize - 1]) {
        return None;
    }
    Some(Disaster {
        id,
        lost,
        survivor,
        survived: world.ledger.deliveries.last_committed_in(survivor, me.durable),
        // Another timeline may be further ahead than the epochs that a recovery skips.
        backup_epoch: world.rng.pick(&[0, 0, me.trust.accepted + 3 * RECOVERY_EPOCH_GAP]),
        requested: false,
        recovered: None,
        foreign_committed: Zxid::ZERO,
        overruled: Zxid::ZERO,
    })
}

/// Runs `oxkeeper recover` on the survivor, again and again until the ensemble has a leader.
pub fn recover(world: &mut World<'_>) {
    let Some(disaster) = world.cluster.disaster.as_mut().filter(|it| it.recovered.is_none()) else {
        return;
    };
    let (survivor, above) = (disaster.survivor, disaster.backup_epoch);
    if !std::mem::replace(&mut disaster.requested, true) {
        if disaster.foreign_committed > Zxid::ZERO {
            world.summary.count_event("recover after the empty servers took writes");
        }
        world.ledger.disturb(world.cluster.now);
        world.note(|| format!("an operator runs recover on s{}", survivor + 1));
    }
    let wall_ms = world.cluster.clocks(survivor).wall_ms;
    if identity::write_request(&world.cluster.servers[survivor].disk.mem, wall_ms, above).is_ok() {
        world.zab_input(survivor, Z::Recovery(Some(above)));
    }
    world.after(REPEAT, Event::Recover);
}
