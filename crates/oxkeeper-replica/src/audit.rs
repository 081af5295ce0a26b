//! What the audit log is told: who changed what, and what came of it.
//!
//! The replica hands over what it has, in the order of the transactions; lines are made of it elsewhere.
//! Source: `docs/spec/operations.md` 7.3.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::SessionId;
use oxkeeper_proto::client::{EventKind, Id};
use oxkeeper_state::Outcome;
use oxkeeper_state::apply::{Change, Changes};

use crate::metrics::Metrics;

/// Keeps the audit log. The replica task waits for it: nothing here may block.
pub trait Audit: fmt::Debug + Send + Sync {
    /// Takes an event. False: there is no room, and the event is lost.
    fn record(&self, event: AuditEvent) -> bool;
}

/// Something that the audit log tells of.
#[derive(Debug)]
pub enum AuditEvent {
    /// A client of this server has asked for a change, and a transaction has decided.
    Write {
        /// The client's.
        session: SessionId,
        /// Where it is.
        peer: IpAddr,
        /// Who it was when it asked.
        ids: Arc<Vec<Id>>,
        /// Operation number.
        op: i32,
        /// Request record.
        body: Bytes,
        /// What came of it.
        outcome: Outcome,
    },
    /// A session has ended, and this node of it with it.
    EphemeralDeleted {
        /// The session.
        session: SessionId,
        /// The node.
        path: String,
    },
}

/// Tells the audit log; what it has no room for is counted.
pub(crate) fn record(audit: &dyn Audit, metrics: &Metrics, event: AuditEvent) {
    if !audit.record(event) {
        metrics.audit_events_lost.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    }
}

/// Tells of the nodes that go with a session, and passes all changes on.
pub(crate) struct Deletions<'a> {
    pub audit: &'a dyn Audit,
    pub metrics: &'a Metrics,
    pub session: SessionId,
    pub changes: &'a mut dyn Changes,
}

impl Changes for Deletions<'_> {
    fn changed(&mut self, change: &Change<'_>) {
        if change.kind == EventKind::NodeDeleted {
            let (session, path) = (self.session, change.path.to_owned());
            record(self.audit, self.metrics, AuditEvent::EphemeralDeleted { session, path });
        }
        if self.changes.interested() {
            self.changes.changed(change);
        }
    }
}
