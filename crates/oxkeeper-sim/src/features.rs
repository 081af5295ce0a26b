//! The optional features of the product that a run uses. Any of them can occur together, and
//! with any fault.

use std::collections::BTreeSet;

use oxkeeper_api::settings::{KeeperSettings, LimitSettings};
use oxkeeper_replica::{EnsembleRules, FlowLimits, NewSessions};
use oxkeeper_zab::{Failover, ObserverRules};

use crate::plan::Wishes;
use crate::rng::Rng;
use crate::shape::Shape;

/// Selects an RNG stream of its own, so that other draws do not change the features of a seed.
const STREAM: u64 = 0x6665_6174_7572_6573;

/// A feature that only some runs use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// `localSessionsEnabled`, with or without upgrading.
    LocalSessions,
    /// `readonlymode.enabled`.
    ReadOnly,
    /// `syncEnabled=false`.
    InMemoryObservers,
    /// `observerMasterPort`.
    ObserverMasters,
    /// Clients restart their xids.
    RestartedXids,
    /// An operator takes backups.
    Backups,
    /// An operator restores backups.
    Restores,
    /// Transactions have a small size limit, and requests and sessions reach it.
    SizeLimits,
    /// `closeSessionTxn.enabled=false`.
    UnlistedCloses,
    /// The client port has small limits for the bytes of requests and replies.
    BackPressure,
    /// Notifications are shared and sent in tiny parts, and a few writes make a client heavy.
    Flow,
    /// A majority of disks is lost, and an operator runs `oxkeeper recover`.
    Recover,
    /// The installation grows, and then loses a minority of its volumes.
    Scaling,
    /// `jute.maxbuffer` is raised, and a client sends multis of more than 1 MiB.
    HugeMultis,
    /// The members upload a continuous backup.
    Uploads,
    /// `oxkeeper.electionHoldTime`.
    ElectionHold,
    /// `oxkeeper.leaderTimeout`.
    LeaderTimeout,
    /// Clients use ClickHouse Keeper's extensions.
    Keeper,
    /// As `Keeper`, and some members have `oxkeeper.keeperExtensions=false`.
    KeeperMixed,
    /// Clients use 64-bit xids.
    WideXids,
    /// An operator closes sessions, limits rates and spreads clients.
    Controls,
    /// Applications run the lock, leader latch and queue recipes.
    Recipes,
    /// Members run short of memory and disk space, so that the guard refuses requests.
    Guard,
    /// The disks are small, other programs fill them, and the memory holds only one tree.
    SmallDisks,
    /// As `Uploads`, with clones, clock jumps, and emptied, slow, full and write-once stores.
    BackupFaults,
    /// Pauses, packet loss and bulk traffic on narrow links, with clients that only keep a session.
    GreyFaults,
    /// As `GreyFaults`, with `initLimit=30000`.
    LongInitLimit,
    /// As `GreyFaults`, with a rolling restart that changes `maxSessionTimeout`.
    ChangedTimeouts,
    /// ACLs have the inheritance marker. The members without extensions of `KeeperMixed` ignore it,
    /// as Apache ZooKeeper does.
    InheritedAcls,
    /// Files that a start needs are damaged, also while other members lag or are cut off.
    Damage,
}

impl Feature {
    /// Every feature with its name on the command line and in the summary, and the percentage of
    /// runs that use it if their ensemble can.
    const ALL: &[(Feature, &str, u64)] = &[
        (Feature::LocalSessions, "local-sessions", 25),
        (Feature::ReadOnly, "read-only", 40),
        (Feature::InMemoryObservers, "in-memory-observers", 50),
        (Feature::ObserverMasters, "observer-masters", 50),
        (Feature::RestartedXids, "restarted-xids", 50),
        (Feature::Backups, "backups", 50),
        (Feature::Restores, "restores", 30),
        (Feature::SizeLimits, "size-limits", 30),
        (Feature::UnlistedCloses, "unlisted-closes", 8),
        (Feature::BackPressure, "back-pressure", 30),
        (Feature::Flow, "flow", 25),
        (Feature::Recover, "recover", 30),
        (Feature::Scaling, "scaling", 100),
        (Feature::HugeMultis, "huge-multis", 15),
        (Feature::Uploads, "uploads", 35),
        (Feature::ElectionHold, "election-hold", 80),
        (Feature::LeaderTimeout, "leader-timeout", 70),
        (Feature::Keeper, "keeper", 45),
        (Feature::KeeperMixed, "keeper-mixed", 25),
        (Feature::WideXids, "wide-xids", 30),
        (Feature::Controls, "controls", 12),
        (Feature::Recipes, "recipes", 20),
        (Feature::Guard, "guard", 20),
        (Feature::SmallDisks, "small-disks", 15),
        (Feature::BackupFaults, "backup-faults", 15),
        (Feature::GreyFaults, "grey-faults", 12),
        (Feature::LongInitLimit, "long-init-limit", 7),
        (Feature::ChangedTimeouts, "changed-timeouts", 7),
        (Feature::InheritedAcls, "inherited-acls", 30),
        (Feature::Damage, "damage", 12),
    ];

    /// The feature with this name, or an error that lists the names.
    pub fn named(name: &str) -> Result<Feature, String> {
        let found = Feature::ALL.iter().find(|(_, known, _)| *known == name);
        found.map(|(feature, ..)| *feature).ok_or_else(|| {
            let names: Vec<_> = Feature::ALL.iter().map(|(_, name, _)| *name).collect();
            format!("{name} is not a feature; the features are {}", names.join(", "))
        })
    }

    /// The name on the command line and in the summary.
    pub fn name(self) -> &'static str {
        let found = Feature::ALL.iter().find(|(feature, ..)| *feature == self);
        found.expect("the table lists every feature").1
    }

    fn is_possible(self, shape: &Shape) -> bool {
        match self {
            Feature::Scaling => shape.growth.is_some(),
            // The model cannot switch these on in the middle of a run.
            Feature::LocalSessions | Feature::ReadOnly | Feature::Recover
                if shape.begins_standalone() =>
            {
                false
            }
            Feature::LocalSessions
            | Feature::ReadOnly
            | Feature::ElectionHold
            | Feature::KeeperMixed
            | Feature::LongInitLimit
            | Feature::Damage
            | Feature::LeaderTimeout => !shape.is_standalone(),
            Feature::InMemoryObservers | Feature::ObserverMasters => shape.may_have_observers(),
            Feature::Recover => !shape.is_standalone() && shape.joiners.is_none(),
            // The simulated links between servers are too narrow for them.
            Feature::HugeMultis => shape.is_standalone(),
            _ => true,
        }
    }
}

/// The features of one run.
#[derive(Clone, Debug)]
pub struct Features {
    used: BTreeSet<Feature>,
    /// Whether new sessions are global, local, or local until their first ephemeral znode.
    pub new_sessions: NewSessions,
    /// Maximum bytes of a transaction.
    pub max_txn_bytes: usize,
    /// The limits of the client port that are settings.
    pub limits: LimitSettings,
    /// The limits of the client port's back-pressure.
    pub flow_limits: FlowLimits,
    /// Upper bound of the two observer delays, in ms.
    observer_delay_ms: u64,
    /// `oxkeeper.electionHoldTime` in ms, if the run uses it.
    hold_ms: u64,
    /// `oxkeeper.leaderTimeout` in ticks, if the run uses it.
    leader_timeout_ticks: u64,
    /// Whether `oxkeeper.leaderTimeout` has its default value instead.
    has_default_leader_timeout: bool,
    /// The server that has both settings at 0 and so behaves as an earlier release, if any.
    without_failover: Option<usize>,
    /// One bit for each server that has the extensions off in a run with `KeeperMixed`.
    without_extensions: u64,
}

impl Features {
    /// Draws the features of a seed and adds those that the caller asks for.
    pub fn of(seed: u64, wishes: &Wishes, shape: &Shape) -> Features {
        let mut rng = Rng::new(seed ^ STREAM);
        let local = rng.pick(&[NewSessions::Local, NewSessions::LocalAtFirst]);
        let observer_delay_ms = rng.pick(&[0, 0, 50]);
        let small_limit = if shape.large_values { 150_000 } else { rng.between(600, 1_500) };
        let mut used = BTreeSet::new();
        let mut failover_rng = Rng::new(seed.rotate_left(17) ^ STREAM);
        let mut keeper_rng = Rng::new(seed.rotate_left(45) ^ STREAM);
        let mut grey_rng = Rng::new(seed.rotate_left(53) ^ STREAM);
        for (feature, _, percent) in Feature::ALL {
            // Few runs are standalone, and a standalone server restores in its own way.
            let favored = *feature == Feature::Restores && shape.is_standalone();
            // A stream of its own leaves the other draws of a seed as they are.
            let number = match feature {
                Feature::Scaling => 0,
                Feature::Guard => Rng::new(seed.rotate_left(21) ^ !STREAM).below(100),
                Feature::Recipes => Rng::new(seed.rotate_left(9) ^ STREAM).below(100),
                Feature::BackupFaults => Rng::new(seed.rotate_left(26) ^ !STREAM).below(100),
                Feature::Controls => Rng::new(seed.rotate_left(37) ^ !STREAM).below(100),
                Feature::SmallDisks => Rng::new(seed.rotate_left(39) ^ !STREAM).below(100),
                Feature::InheritedAcls => Rng::new(seed.rotate_left(13) ^ !STREAM).below(100),
                Feature::Damage => Rng::new(seed.rotate_left(5) ^ !STREAM).below(100),
                Feature::Flow => Rng::new(seed ^ crate::flow::STREAM).below(100),
                Feature::Uploads => Rng::new(!seed ^ STREAM).below(100),
                Feature::ElectionHold | Feature::LeaderTimeout => failover_rng.below(100),
                Feature::Keeper | Feature::KeeperMixed | Feature::WideXids => keeper_rng.below(100),
                Feature::GreyFaults | Feature::LongInitLimit | Feature::ChangedTimeouts => {
                    if wishes.no_grey_faults { 100 } else { grey_rng.below(100) }
                }
                _ => rng.below(100),
            };
            let drawn = !wishes.no_other_features && number < if favored { 80 } else { *percent };
            if (drawn || wishes.features.contains(feature)) && feature.is_possible(shape) {
                used.insert(*feature);
            }
        }
        // Read-only mode accepts only local sessions.
        if used.contains(&Feature::ReadOnly) && rng.one_in(2) {
            used.insert(Feature::LocalSessions);
        }
        if used.contains(&Feature::KeeperMixed) {
            used.insert(Feature::Keeper);
        }
        if used.contains(&Feature::BackupFaults) {
            used.insert(Feature::Uploads);
        }
        if used.contains(&Feature::LongInitLimit) || used.contains(&Feature::ChangedTimeouts) {
            used.insert(Feature::GreyFaults);
        }
        // Locks need ephemeral znodes.
        let local =
            if used.contains(&Feature::Recipes) { NewSessions::LocalAtFirst } else { local };
        let new_sessions =
            if used.contains(&Feature::LocalSessions) { local } else { NewSessions::Global };
        let mut limits = LimitSettings::DEFAULT;
        let mut max_txn_bytes = 1 << 20;
        if used.contains(&Feature::SizeLimits) {
            max_txn_bytes = small_limit as usize;
            used.remove(&Feature::HugeMultis);
        } else if used.contains(&Feature::HugeMultis) {
            (limits.max_buffer, max_txn_bytes) = (4 << 20, 4 << 20);
        }
        let mut bytes = |least, most| rng.between(least, most) as usize;
        let mut flow_limits = match used.contains(&Feature::BackPressure) {
            true => FlowLimits {
                server_bytes: bytes(300, 5_000),
                connection_bytes: bytes(200, 3_000),
                light_connection_bytes: bytes(0, 400),
                light_server_bytes: bytes(0, 1_000),
                output_bytes: bytes(0, 500),
                free_bytes: 100,
                ..FlowLimits::DEFAULT
            },
            false => FlowLimits::DEFAULT,
        };
        if used.contains(&Feature::BackPressure) {
            limits.unsent_output_bytes = bytes(1, 150_000);
        }
        if used.contains(&Feature::Flow) {
            crate::flow::lower_limits(seed, &mut flow_limits);
        }
        // Half of the runs answer even small reads in steps. A stream of its own leaves the other
        // draws of a seed as they are.
        let mut turns = Rng::new(seed.rotate_left(32) ^ STREAM);
        if turns.one_in(2) {
            flow_limits.step_work = turns.pick(&[1, 2, 4, 30, 200]);
        }
        Features {
            used,
            new_sessions,
            max_txn_bytes,
            limits,
            flow_limits,
            observer_delay_ms,
            hold_ms: failover_rng.pick(&[100, 400, 2_000, 2_000]),
            leader_timeout_ticks: failover_rng.between(1, 3),
            has_default_leader_timeout: false,
            without_failover: (failover_rng.one_in(8).then(|| failover_rng.below(3) as usize))
                .filter(|_| !wishes.no_other_features),
            // Exactly one of the first two servers has them off, so that both kinds can lead.
            without_extensions: keeper_rng.any() << 2 | keeper_rng.between(1, 2),
        }
    }

    /// Gives the failover settings that the run uses their default values.
    pub fn use_default_failover(&mut self) {
        (self.hold_ms, self.has_default_leader_timeout) = (2_000, true);
    }

    /// Whether the run uses `feature`.
    pub fn has(&self, feature: Feature) -> bool {
        self.used.contains(&feature)
    }

    /// The features that the run uses.
    pub fn all(&self) -> impl Iterator<Item = Feature> {
        self.used.iter().copied()
    }

    /// Whether the run may imitate the fuzzy snapshots of Apache ZooKeeper. A closeSession without
    /// its paths cannot always be replayed exactly over one (ZOOKEEPER-3145).
    pub fn allow_fuzzy_snapshots(&self) -> bool {
        !self.has(Feature::UnlistedCloses) && !self.has(Feature::SizeLimits)
    }

    /// The replica's settings for these features.
    pub fn ensemble_rules(&self) -> EnsembleRules {
        EnsembleRules {
            new_sessions: self.new_sessions,
            read_only_mode: self.has(Feature::ReadOnly),
            ..EnsembleRules::default()
        }
    }

    /// The failover settings of one server.
    pub fn failover(&self, server: usize, tick_ms: u64) -> Failover {
        let value =
            |feature, value| match self.has(feature) && self.without_failover != Some(server) {
                true => value,
                false => 0,
            };
        let timeout_ms = if self.has_default_leader_timeout {
            1_000
        } else {
            self.leader_timeout_ticks * tick_ms
        };
        let leader_timeout_ms = value(Feature::LeaderTimeout, timeout_ms);
        Failover {
            hold_ms: value(Feature::ElectionHold, self.hold_ms),
            leader_timeout_ms: leader_timeout_ms as u32,
        }
    }

    /// Whether `server` has ClickHouse Keeper's extensions on.
    pub fn has_extensions(&self, server: usize) -> bool {
        !self.has(Feature::KeeperMixed) || self.without_extensions >> server & 1 == 0
    }

    /// The settings of ClickHouse Keeper's extensions for one server.
    pub fn keeper_settings(&self, server: usize) -> KeeperSettings {
        KeeperSettings { enabled: self.has_extensions(server), ..KeeperSettings::default() }
    }

    /// The observer settings of one server.
    pub fn observer_rules(&self, server: usize) -> ObserverRules {
        ObserverRules {
            masters: self.has(Feature::ObserverMasters),
            in_memory: self.has(Feature::InMemoryObservers),
            seed: server as u64 + 1,
            election_delay_ms: self.observer_delay_ms,
            reconnect_delay_ms: self.observer_delay_ms,
        }
    }
}
