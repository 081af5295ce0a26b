//! How long the servers take to acknowledge a proposal, measured on one proposal at a time.

use std::collections::BTreeMap;

use oxkeeper_proto::quorum::{Packet, PacketKind, ServerState};
use oxkeeper_proto::{ServerId, Zxid};
use oxkeeper_zab::{Input, LinkId, Zab};

use super::Now;
use crate::metrics::Metrics;
use crate::summary::Summary;

/// Whoever has not acknowledged by then is slow enough to be waited for in the next sample again.
const PATIENCE_MS: u64 = 10_000;

/// A proposal whose acknowledgements are timed.
#[derive(Debug)]
pub(super) struct Timed {
    zxid: Zxid,
    since_ms: u64,
    /// Who has to acknowledge it; this server is `None`.
    waiting: Vec<Option<LinkId>>,
}

impl Timed {
    /// The next proposal to look at, unless one is under way. `learners`: whose acknowledgements are of interest.
    pub fn begin(
        timed: &mut Option<Timed>,
        zxid: Zxid,
        now: Now,
        learners: impl Iterator<Item = LinkId>,
    ) {
        let busy = timed.as_ref().is_some_and(|timed| {
            !timed.waiting.is_empty() && now.mono_ms < timed.since_ms + PATIENCE_MS
        });
        if !busy {
            let waiting = std::iter::once(None).chain(learners.map(Some)).collect();
            *timed = Some(Timed { zxid, since_ms: now.mono_ms, waiting });
        }
    }

    /// Looks for acknowledgements in what comes in.
    pub fn look(&mut self, input: &Input, zab: &Zab, now: Now, metrics: &Metrics) {
        let (who, zxid) = match input {
            Input::Flushed(zxid) => (None, *zxid),
            Input::FromLearner(link, Packet { kind, zxid, .. })
                if *kind == PacketKind::Ack as i32 =>
            {
                (Some(*link), *zxid)
            }
            _ => return,
        };
        if zxid < self.zxid {
            return;
        }
        let Some(at) = self.waiting.iter().position(|waiting| *waiting == who) else { return };
        self.waiting.swap_remove(at);
        let took_ms = now.mono_ms.saturating_sub(self.since_ms);
        let server = match who {
            None => {
                metrics.proposal_ack_creation_latency.record(took_ms);
                zab.leader().filter(|_| zab.state() == ServerState::Leading)
            }
            Some(link) => {
                let learner = zab.learners().find(|learner| learner.link == link);
                learner.map(|learner| learner.server)
            }
        };
        if let Some(server) = server {
            record(&mut metrics.ack_latency.write(), server, took_ms);
        }
    }
}

fn record(all: &mut BTreeMap<ServerId, Summary>, server: ServerId, took_ms: u64) {
    all.entry(server).or_default().record(took_ms);
}
