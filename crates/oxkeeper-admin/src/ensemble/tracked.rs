//! The facts about a server that only repeated looks show.

use std::sync::Arc;

use oxkeeper_api::report::{Guard, Recent};

use super::Server;
use crate::answers::settings::Settings;

/// The facts that a [`Tracker`](crate::tracker::Tracker) adds to one server.
#[derive(Clone, Debug, Default)]
pub struct Tracked {
    /// The number of its recent fsyncs.
    pub fsyncs: u64,
    /// Their mean latency, if there were any.
    pub mean_fsync_ms: Option<f64>,
    /// The elections that it has completed while it was tracked, including planned ones.
    pub elections: Recent,
    /// The sessions that it has expired while it was tracked.
    pub expired_sessions: Recent,
    /// The connections that it has refused while it was tracked.
    pub refused_connections: Recent,
    /// Its answer to `conf`, if its report has no settings.
    pub settings: Settings,
    /// Whether it accepts the caller's credentials as the super user's, if that could be tested.
    pub accepts_super_user: Option<bool>,
    /// Its guard with the users that have grown most, if the memory is low and the caller may ask.
    pub guard: Option<Guard>,
    /// Its last figures, if it gives none now.
    pub last_known: Option<LastKnown>,
}

/// The last state in which a server has given figures.
#[derive(Clone, Debug)]
pub struct LastKnown {
    /// The time since then.
    pub age_ms: u64,
    /// The state.
    pub server: Arc<Server>,
}
