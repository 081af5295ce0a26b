//! The optional features of the product that a run uses. Each is drawn independently of the others
//! and of the faults.

use std::collections::BTreeSet;

use oxkeeper_replica::{EnsembleRules, NewSessions};
use oxkeeper_zab::ObserverRules;

use crate::dice::Dice;
use crate::plan::Wishes;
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
}

impl Feature {
    /// Every feature with its name on the command line and in the summary, and the percentage of
    /// runs that use it if their ensemble can.
    const ALL: &[(Feature, &str, u64)] = &[
        (Feature::LocalSessions, "local-sessions", 33),
        (Feature::ReadOnly, "read-only", 40),
        (Feature::InMemoryObservers, "in-memory-observers", 50),
        (Feature::ObserverMasters, "observer-masters", 50),
        (Feature::RestartedXids, "restarted-xids", 50),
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
            Feature::LocalSessions | Feature::ReadOnly => !shape.is_standalone(),
            Feature::InMemoryObservers | Feature::ObserverMasters => shape.may_have_observers(),
            Feature::RestartedXids => true,
        }
    }
}

/// The features of one run.
#[derive(Clone, Debug)]
pub struct Features {
    used: BTreeSet<Feature>,
    /// Whether new sessions are global, local, or local until their first ephemeral znode.
    pub new_sessions: NewSessions,
    /// Upper bound of the two observer delays, in ms.
    observer_delay_ms: u64,
}

impl Features {
    /// Draws the features of a seed and adds those that the caller asks for.
    pub fn of(seed: u64, wishes: &Wishes, shape: &Shape) -> Features {
        let mut dice = Dice::new(seed ^ STREAM);
        let local = dice.pick(&[NewSessions::Local, NewSessions::LocalAtFirst]);
        let observer_delay_ms = dice.pick(&[0, 0, 50]);
        let mut used = BTreeSet::new();
        for (feature, _, percent) in Feature::ALL {
            let drawn = dice.below(100) < *percent;
            if (drawn || wishes.features.contains(feature)) && feature.is_possible(shape) {
                used.insert(*feature);
            }
        }
        let new_sessions =
            if used.contains(&Feature::LocalSessions) { local } else { NewSessions::Global };
        Features { used, new_sessions, observer_delay_ms }
    }

    /// Whether the run uses `feature`.
    pub fn has(&self, feature: Feature) -> bool {
        self.used.contains(&feature)
    }

    /// The features that the run uses.
    pub fn all(&self) -> impl Iterator<Item = Feature> {
        self.used.iter().copied()
    }

    /// The replica's settings for these features.
    pub fn ensemble_rules(&self) -> EnsembleRules {
        EnsembleRules {
            new_sessions: self.new_sessions,
            read_only_mode: self.has(Feature::ReadOnly),
            ..EnsembleRules::default()
        }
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
