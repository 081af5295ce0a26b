//! Back-pressure by bytes: bounds the writes and syncs that this server has in flight.
//!
//! A connection reserves the bytes of a request before it hands the request to the replica, and
//! releases them with the reply. If there is no capacity, the connection stops taking input until
//! it is woken. There are two pools, so that neither kind of client can starve the other:
//!
//! - A connection with little in flight reserves from the light pool, without waiting.
//! - Every other request reserves from the main pool. Connections wait for it in FIFO order with
//!   one request each, so they take turns. A request is admitted whenever the pool is below its
//!   limit, so even a request that is larger than the limit makes progress.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use crate::connection::Connection;
use crate::flow::limits::FlowLimits;
use crate::sync::{AtomicBool, AtomicUsize, Mutex};

/// One reservation's bytes in each pool. Pass it to [`Admission::release`] exactly once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reservation {
    light: usize,
    main: usize,
}

impl Reservation {
    pub fn bytes(self) -> usize {
        self.light + self.main
    }

    pub fn add(&mut self, other: Reservation) {
        self.light += other.light;
        self.main += other.main;
    }
}

/// A connection's position in the queue for the main pool.
pub(crate) struct Ticket {
    bytes: usize,
    /// Whether the bytes are reserved for the connection. Changes only while the queue is locked.
    granted: AtomicBool,
    connection: Arc<dyn Connection>,
}

impl Ticket {
    fn reservation(&self) -> Reservation {
        Reservation { light: 0, main: self.bytes }
    }
}

/// The two pools of one server, and the connections that wait for the main pool.
#[derive(Default)]
pub(crate) struct Admission {
    light: AtomicUsize,
    main: AtomicUsize,
    /// Whether `queue` has an entry. It lets requests skip the lock while nobody waits.
    ///
    /// A waiter sets this flag and then reads `main`; a release lowers `main` and then reads this
    /// flag. Both are sequentially consistent, so at least one of them sees the other.
    contended: AtomicBool,
    queue: Mutex<VecDeque<Arc<Ticket>>>,
}

impl fmt::Debug for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admission").field("bytes", &self.bytes()).finish_non_exhaustive()
    }
}

impl Admission {
    /// The total bytes that are reserved for writes and syncs in flight.
    pub fn bytes(&self) -> usize {
        self.light.load(Relaxed) + self.main.load(Relaxed)
    }

    /// Reserves `bytes` for the next request of a connection that has `queued` bytes unanswered.
    ///
    /// If this returns `None`, `ticket` holds the connection's position in the queue, and
    /// `connection` is woken when its turn has come. The caller must then ask again for the same
    /// request, or [cancel](Self::cancel) the ticket.
    pub fn reserve(
        &self,
        limits: &FlowLimits,
        bytes: usize,
        queued: usize,
        ticket: &mut Option<Arc<Ticket>>,
        connection: &Arc<dyn Connection>,
    ) -> Option<Reservation> {
        if let Some(granted) = ticket.take_if(|ticket| ticket.granted.load(SeqCst)) {
            return Some(granted.reservation());
        }
        if queued + bytes <= limits.light_connection_bytes {
            let fits = |used| Some(used + bytes).filter(|sum| *sum <= limits.light_server_bytes);
            if self.light.try_update(Relaxed, Relaxed, fits).is_ok() {
                self.cancel(limits, ticket);
                return Some(Reservation { light: bytes, main: 0 });
            }
        }
        if ticket.is_some() {
            return None;
        }
        if !self.contended.load(SeqCst) && self.take_main(limits, bytes) {
            return Some(Reservation { light: 0, main: bytes });
        }
        let granted = AtomicBool::new(false);
        let new = Arc::new(Ticket { bytes, granted, connection: connection.clone() });
        let mut queue = self.queue.lock();
        queue.push_back(new.clone());
        self.contended.store(true, SeqCst);
        // Try again, because bytes may have been released just before this ticket was queued.
        self.grant(limits, &mut queue);
        *ticket = Some(new);
        None
    }

    /// Takes `ticket` out of the queue, or releases its bytes if they were already granted.
    pub fn cancel(&self, limits: &FlowLimits, ticket: &mut Option<Arc<Ticket>>) {
        let Some(ticket) = ticket.take() else { return };
        let mut queue = self.queue.lock();
        if ticket.granted.load(SeqCst) {
            self.main.fetch_sub(ticket.bytes, SeqCst);
        } else {
            queue.retain(|other| !Arc::ptr_eq(other, &ticket));
        }
        self.grant(limits, &mut queue);
    }

    /// Releases reserved bytes, and wakes the connections that can be admitted now.
    pub fn release(&self, limits: &FlowLimits, reservation: Reservation) {
        if reservation.light > 0 {
            self.light.fetch_sub(reservation.light, Relaxed);
        }
        if reservation.main > 0 {
            self.main.fetch_sub(reservation.main, SeqCst);
            if self.contended.load(SeqCst) {
                self.grant(limits, &mut self.queue.lock());
            }
        }
    }

    fn take_main(&self, limits: &FlowLimits, bytes: usize) -> bool {
        let below_limit = |used| (used < limits.server_bytes).then_some(used + bytes);
        self.main.try_update(SeqCst, SeqCst, below_limit).is_ok()
    }

    fn grant(&self, limits: &FlowLimits, queue: &mut VecDeque<Arc<Ticket>>) {
        while let Some(ticket) = queue.pop_front_if(|ticket| self.take_main(limits, ticket.bytes)) {
            ticket.granted.store(true, SeqCst);
            ticket.connection.wake();
        }
        self.contended.store(!queue.is_empty(), SeqCst);
    }
}

/// The reservation for requests whose connection has ended; released when it is dropped.
///
/// Such requests stay in the queues of the leader and the disk. If their bytes were released with
/// the connection, a client could exceed every limit by reconnecting.
pub(crate) struct Abandoned {
    pub admission: Arc<Admission>,
    pub limits: FlowLimits,
    pub reservation: Reservation,
}

impl Drop for Abandoned {
    fn drop(&mut self) {
        self.admission.release(&self.limits, self.reservation);
    }
}
