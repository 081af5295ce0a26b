//! Refuses writes while no quorum has an intact open log.
//!
//! A server can go on appending to a log that was deleted or replaced, but a restart would not find
//! those records. Only the leader refuses, so writes work again as soon as it knows of a quorum.
//! Source: `docs/spec/storage-formats.md` 10.14.

use std::collections::BTreeMap;

use oxkeeper_proto::extensions::UNSOLICITED;
use oxkeeper_proto::{OpCode, ServerId};
use oxkeeper_zab::{LinkId, Zab};

use super::{Now, Output, Replica};

/// Which servers have lost their open logs.
#[derive(Debug, Default)]
pub(super) struct LostLogs {
    own: bool,
    /// The last report on each link to a learner. It counts only while that link is open.
    learners: BTreeMap<LinkId, bool>,
    /// Whether the refusal has been logged since it began.
    is_logged: bool,
}

impl Replica {
    /// Records whether this server's open log is lost, and tells the leader at once.
    pub(super) fn on_open_log(&mut self, now: Now, is_lost: bool, out: &mut Vec<Output>) {
        self.lost_logs.own = is_lost;
        if self.zab().is_some_and(Zab::may_report_unsolicited) {
            self.report_sessions(now, UNSOLICITED, out);
        }
    }

    /// Records the report of the learner on `link`.
    pub(super) fn on_learners_log(&mut self, link: LinkId, is_lost: bool) {
        let (learners, zab) = (&mut self.lost_logs.learners, self.sequencer.zab());
        learners.retain(|link, _| zab.is_some_and(|zab| zab.learner(*link).is_some()));
        learners.insert(link, is_lost);
    }

    /// On a leader, whether no quorum has an intact open log. On a learner, whether it lacks one.
    pub(super) fn lacks_log(&self) -> bool {
        let LostLogs { own, learners, .. } = &self.lost_logs;
        let is_affected = *own || learners.values().any(|is_lost| *is_lost);
        let Some(zab) = self.zab().filter(|_| is_affected && self.is_leader()) else { return *own };
        let is_intact = |server: ServerId| {
            if server == self.shared.settings.server {
                return !own;
            }
            // Apache ZooKeeper never reports. Any other learner is like its leader until it does.
            zab.learners().filter(|learner| learner.server == server).any(|learner| {
                let assumed = *own && learner.capabilities.ensemble_ids;
                !learners.get(&learner.link).unwrap_or(&assumed)
            })
        };
        !zab.members().is_quorum(is_intact)
    }

    /// Whether this server refuses the request `op`, which it does only while it leads.
    #[inline]
    pub(super) fn refuses_for_lost_logs(&mut self, now: Now, op: i32) -> bool {
        if op == OpCode::CreateSession.code() || op == OpCode::CloseSession.code() {
            return false;
        }
        let refuses = self.lacks_log() && self.is_leader();
        if refuses {
            self.guarding.recovery.note_shortage(now.mono_ms);
        }
        if !std::mem::replace(&mut self.lost_logs.is_logged, refuses) && refuses {
            tracing::error!(
                "Refusing all writes, because they would go into transaction logs that were \
                 deleted or replaced. Run `oxkeeper status` for the servers that need `oxkeeper \
                 save` or a restart. See \"Data files are missing\" in the manual"
            );
        }
        refuses
    }
}
