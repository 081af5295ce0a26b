//! Events for the audit log: which client changed which znode, and with what result.
//!
//! The replica reports raw events in transaction order, and the server formats them as lines.
//! Source: `docs/spec/operations.md` 7.3.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use oxkeeper_proto::SessionId;
use oxkeeper_proto::client::{EventKind, Id};
use oxkeeper_state::Outcome;
use oxkeeper_state::apply::{Change, Changes};

use crate::observe::metrics::Metrics;

/// The receiver of audit events. The replica task calls it, so it must not block.
pub trait Audit: fmt::Debug + Send + Sync {
    /// Queues an event. Returns false if the queue is full and the event is lost.
    fn record(&self, event: AuditEvent) -> bool;
}

/// An event for the audit log.
#[derive(Debug)]
pub enum AuditEvent {
    /// The transaction of a local client's write was applied, whether the write succeeded or not.
    Write {
        /// The client's session.
        session: SessionId,
        /// The client's address.
        peer: IpAddr,
        /// The client's identities when it sent the request.
        ids: Arc<Vec<Id>>,
        /// The request's opcode.
        op: i32,
        /// The request's encoded body.
        body: Bytes,
        /// The result of the transaction.
        outcome: Outcome,
    },
    /// An operator has changed something with a [`oxkeeper_api::control::Control`].
    Control {
        /// `None` for a reload of the configuration.
        caller: Option<crate::control::Caller>,
        /// The name of the operation.
        operation: &'static str,
        /// The sessions, clients or paths. Each gets a record.
        targets: Vec<String>,
    },
    /// An ephemeral znode was deleted because its session has ended.
    EphemeralDeleted {
        /// The session that owned the znode.
        session: SessionId,
        /// The znode's path.
        path: String,
    },
}

/// Passes an event to the audit log, and counts it as lost if the log's queue is full.
pub(crate) fn record(audit: &dyn Audit, metrics: &Metrics, event: AuditEvent) {
    if !audit.record(event) {
        metrics.audit_events_lost.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    }
}

/// Audits the deletion of a closed session's ephemerals, and forwards all changes to `changes`.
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
