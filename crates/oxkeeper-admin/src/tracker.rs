//! Adds to a look at an ensemble what a single round of answers cannot show.
//!
//! Oxkeeper remembers its recent troubles. For Apache ZooKeeper and older releases, the growth of
//! their counters between two looks takes that place. No server can report its own death.

mod trend;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper_api::queries::GUARD;
use oxkeeper_client::diagnostics;
use tokio::time::{sleep, timeout};

use self::trend::Trend;
use crate::answers::settings::Settings;
use crate::diagnosis::guard;
use crate::ensemble::{Ensemble, Inspector, LastKnown, METRICS, SETTINGS, Server, Tracked};
use crate::join_all;

/// How often the settings and the super user's credentials are checked.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// The time between the two readings of [`Tracker::once`].
const SAMPLE_TIME: Duration = Duration::from_secs(1);

/// Remembers earlier looks at the servers of one ensemble.
#[derive(Default)]
pub struct Tracker {
    members: BTreeMap<String, Member>,
}

#[derive(Default)]
struct Member {
    trend: Trend,
    last: Option<(Instant, Arc<Server>)>,
    probe: Option<(Instant, Probe)>,
}

/// The answers that rarely change.
#[derive(Clone, Default)]
struct Probe {
    settings: Settings,
    accepts_super_user: Option<bool>,
}

impl Tracker {
    /// Completes a single look. If the totals of a server show trouble at some time since its
    /// start, its metrics are read again after a second, to see whether the trouble goes on.
    pub async fn once(inspector: &Arc<Inspector>, ensemble: &mut Ensemble) {
        let mut tracker = Tracker::default();
        tracker.update(inspector, ensemble).await;
        let doubtful =
            Vec::from_iter(ensemble.servers.iter_mut().filter(|it| trend::is_needed(it)));
        if doubtful.is_empty() {
            return;
        }
        sleep(SAMPLE_TIME).await;
        let asked = Vec::from_iter(doubtful.iter().map(|server| Server::clone(server)));
        for (server, answer) in doubtful.into_iter().zip(inspector.ask_all(&asked, &METRICS).await)
        {
            if let Ok(metrics) = answer {
                tracker.member(server).trend.update(&metrics, Instant::now(), &mut server.tracked);
            }
        }
    }

    /// Completes one of a series of looks.
    pub async fn update(&mut self, inspector: &Arc<Inspector>, ensemble: &mut Ensemble) {
        let (now, mut asked) = (Instant::now(), Vec::new());
        for server in &ensemble.servers {
            let known = &mut self.member(server).probe;
            // A member that has been away may come back with other settings.
            known.take_if(|(time, _)| !server.serves() || now - *time >= PROBE_INTERVAL);
            if known.is_none() && server.serves() && ensemble.servers.len() > 1 {
                let (inspector, server) = (inspector.clone(), server.clone());
                asked.push(async move { (probe(&inspector, &server).await, server) });
            }
        }
        for (probe, server) in join_all(asked).await {
            self.member(&server).probe = Some((now, probe));
        }
        self.record(ensemble, now);
        ask_guards(inspector, &mut ensemble.servers).await;
    }

    /// Remembers the answers in `ensemble`, and fills in [`Server::tracked`].
    pub(crate) fn record(&mut self, ensemble: &mut Ensemble, now: Instant) {
        self.members.retain(|known, _| ensemble.servers.iter().any(|it| key(it) == *known));
        for server in &mut ensemble.servers {
            let Member { trend, last, probe } = self.member(server);
            let Probe { settings, accepts_super_user } =
                probe.clone().map(|(_, probe)| probe).unwrap_or_default();
            server.tracked = Tracked { settings, accepts_super_user, ..Tracked::default() };
            trend.update(&server.metrics, now, &mut server.tracked);
            if server.mode().is_some() || server.is_working() || server.evidence().is_some() {
                *last = Some((now, Arc::new(server.clone())));
            } else if let Some((time, known)) = last {
                let age_ms = (now - *time).as_millis() as u64;
                server.tracked.last_known = Some(LastKnown { age_ms, server: known.clone() });
            }
        }
    }

    fn member(&mut self, server: &Server) -> &mut Member {
        self.members.entry(key(server)).or_default()
    }
}

/// Identifies a server by its address, because a silent one may have no id, and a split repeats ids.
fn key(server: &Server) -> String {
    server.address.as_ref().map_or_else(|| server.name(), ToString::to_string)
}

async fn ask_guards(inspector: &Arc<Inspector>, servers: &mut [Server]) {
    let low = Vec::from_iter(servers.iter_mut().filter(|server| guard::has_users(server)));
    let asked = Vec::from_iter(low.iter().map(|server| Server::clone(server)));
    let answers = inspector.ask_own_all(&asked, &GUARD.answered_by().request()).await;
    for (server, answer) in low.into_iter().zip(answers) {
        server.tracked.guard = answer.ok();
    }
}

async fn probe(inspector: &Inspector, server: &Server) -> Probe {
    let mut probe = Probe::default();
    if server.evidence().is_none() {
        probe.settings = inspector.ask(server, &SETTINGS).await.unwrap_or_default();
    }
    if inspector.has_login_or_auth() {
        let answer = timeout(inspector.limit, inspector.query(server, "environment")).await;
        probe.accepts_super_user = match answer {
            Ok(Ok(Some(_))) => Some(true),
            Ok(Err(diagnostics::Error::Denied(_))) => Some(false),
            _ => None,
        };
    }
    probe
}
