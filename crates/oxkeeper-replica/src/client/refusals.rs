//! The [guard](crate::guard)'s effects on a connection. Source: `docs/spec/guard.md` 4.

use std::sync::atomic::Ordering;

use oxkeeper_proto::OpCode;
use oxkeeper_proto::client::Id;
use oxkeeper_state::memory::identity_bytes;
use oxkeeper_state::memory::rules::{self, Addition, Refusal};
use oxkeeper_state::watch::WatcherId;

use super::reads::ReadRequest;
use super::{Client, ConnectionPhase, Inner};
use crate::flow::debt::Debt;
use crate::shared::Shared;

/// The time that a connection owes for each refused request, in µs.
const REFUSAL_US: u64 = 200;
/// It owes another µs for this many bytes of a refused write.
const BYTES_PER_US: u64 = 64;
/// A connection is not delayed for the first refusals that together cost this many µs.
const FREE_US: u64 = 200_000;
/// The longest delay of one request in µs, which is far below any usual session timeout.
const MAX_DELAY_US: u64 = 200_000;

/// Slows down a connection that keeps being refused, because a refusal is otherwise so quick that a
/// loop of retries would take a whole core.
#[derive(Debug, Default)]
pub(super) struct Penalty {
    /// The refusals that are not part of `debt` yet.
    pub refusals: u64,
    /// The debt of the earlier refusals, in monotonic µs.
    debt: Debt,
}

/// Asks the guard whether a connection with the identities `ids` may have the `new` ones too.
pub(super) fn admit_identities(
    shared: &Shared,
    connection: WatcherId,
    ids: &[Id],
    new: &[Id],
) -> Result<(), String> {
    let [had, added] = [ids, new].map(|ids| ids.iter().map(identity_bytes).sum::<usize>());
    if rules::are_identities_free(had + added)
        || shared
            .watches
            .lock()
            .admit(connection, Addition::Identities, added as i64, |_| false)
            .is_ok()
    {
        return Ok(());
    }
    Err("the memory is short, and the connection has had its share (oxkeeper.guard)".to_owned())
}

/// Logs and counts a read whose reply did not fit into the memory.
pub(super) fn report_refused_read(ReadRequest { client, shared, .. }: ReadRequest<'_>) {
    shared.metrics.guard_refused_watches_total.fetch_add(1, Ordering::Relaxed);
    tracing::warn!(
        "The guard refused a read of {client:?}, because its reply does not fit into the memory. \
         `ls`, `deleteall` and `prune` of `oxkeeper shell` list many children in pages"
    );
}

impl Client {
    /// Whether the guard may ever have refused a request of this connection.
    pub(crate) fn was_refused(&self) -> bool {
        self.inner.lock().meter.was_refused
    }
}

impl Client {
    /// Whether the guard has closed the connection.
    pub fn is_closed_by_guard(&self) -> bool {
        self.inner.lock().closed_by_guard
    }

    /// Records that the guard is the reason for the close that follows.
    pub(crate) fn note_closed_by_guard(&self) {
        self.inner.lock().closed_by_guard = true;
    }
}

impl Inner {
    /// Closes the connection, because there is no memory for its watch and it is no culprit.
    #[cold]
    fn close_for_guard(&mut self) {
        self.closed_by_guard = true;
        self.phase = ConnectionPhase::Closing;
    }

    /// Returns until when a request of `bytes` must wait because of earlier refusals, in µs.
    #[cold]
    pub(super) fn penalty_end_us(&mut self, now_us: u64, bytes: usize) -> Option<u64> {
        let penalty = self.meter.penalty.as_mut()?;
        // A client that retries sends requests like those that were refused.
        let owed_us =
            std::mem::take(&mut penalty.refusals) * (REFUSAL_US + bytes as u64 / BYTES_PER_US);
        let debt =
            penalty.debt.plus(owed_us, now_us).until_at_most(now_us + FREE_US + MAX_DELAY_US);
        penalty.debt = debt;
        let end_us = debt.within(FREE_US);
        self.meter.penalty.take_if(|_| debt.within(0) <= now_us);
        (now_us < end_us).then_some(end_us)
    }

    /// Notes that the guard has answered a read with an error, instead of setting its watch.
    #[cold]
    pub(super) fn note_refused_watch(&mut self, request: ReadRequest<'_>, refusal: Refusal) {
        if refusal == Refusal::NoRoom {
            return self.close_for_guard();
        }
        self.meter.note_refusal(request.shared);
        let restores = [OpCode::SetWatches, OpCode::SetWatches2].map(OpCode::code);
        self.meter.lacks_watches |= restores.contains(&request.header.op);
    }

    /// Closes the connection if its setWatches was just refused, and returns whether it did. Clients
    /// ignore that reply, so they would wait for notifications that never come.
    #[inline]
    pub(super) fn close_if_watches_are_refused(&mut self, request: ReadRequest<'_>) -> bool {
        let is_refused = std::mem::take(&mut self.meter.lacks_watches);
        if is_refused {
            tracing::warn!(
                name: oxkeeper_state::EXPECTED_WARNING,
                "Closing {:?}: the memory is too short for the watches that it restores \
                 (oxkeeper.guard)",
                request.client
            );
            self.close_for_guard();
            // The reply's zxid would make the client skip the missed events of its other watches.
            self.cut_off();
        }
        is_refused
    }
}
