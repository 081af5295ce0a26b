//! The queue in which connections wait for memory. Requests and replies have separate ones, so that
//! no request holds the memory that its reply waits for.
//!
//! Memory is granted whenever its pool is below the limit, so even a request that is larger than
//! the pool makes progress. There are two pools, and each is served in the order of arrival:
//!
//! - A [light](Class::Light) connection uses the light pool, and so passes the heavy ones. It also
//!   uses the main pool while no heavy connection waits for that.
//! - A [heavy](Class::Heavy) connection uses the main pool.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use crate::connection::Connection;
use crate::sync::{AtomicBool, AtomicUsize, Mutex};

/// The kind of a connection that asks for memory, and the pool of that kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Light,
    Heavy,
}

const CLASSES: [Class; 2] = [Class::Light, Class::Heavy];

impl Class {
    /// The class of a connection that would hold `bytes`, if light ones hold less than `light`.
    pub fn of(bytes: usize, light: usize) -> Class {
        if bytes < light { Class::Light } else { Class::Heavy }
    }
}

struct Pool {
    limit: AtomicUsize,
    used: AtomicUsize,
    /// Whether this pool's queue has an entry. It lets connections skip the lock while none waits.
    ///
    /// A waiter sets this flag and then reads `used`; a release lowers `used` and then reads this
    /// flag. Both are sequentially consistent, so at least one of them sees the other.
    is_contended: AtomicBool,
}

impl Pool {
    fn take_below(&self, bytes: usize, limit: usize) -> bool {
        let below_limit = |used| (used < limit).then_some(used + bytes);
        self.used.try_update(SeqCst, SeqCst, below_limit).is_ok()
    }

    fn take(&self, bytes: usize) -> bool {
        self.take_below(bytes, self.limit.load(Relaxed))
    }
}

/// An entry of a queue.
struct Ticket {
    bytes: usize,
    /// The pool that has granted the bytes. Changes only while the queues are locked.
    granted: Mutex<Option<Class>>,
    connection: Arc<dyn Connection>,
}

type Queues = [VecDeque<Arc<Ticket>>; 2];

/// The two pools of one kind of memory, and the connections that wait for them.
pub(crate) struct Admission {
    pools: [Pool; 2],
    /// Take this lock after all others.
    queues: Mutex<Queues>,
}

impl fmt::Debug for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admission").field("bytes", &self.bytes()).finish_non_exhaustive()
    }
}

impl Admission {
    /// Creates the light and the main pool, with these limits in bytes.
    pub fn new(light: usize, main: usize) -> Arc<Admission> {
        let pool = |limit: usize| Pool {
            limit: limit.into(),
            used: 0.into(),
            is_contended: AtomicBool::new(false),
        };
        Arc::new(Admission { pools: [light, main].map(pool), queues: Mutex::default() })
    }

    fn pool(&self, class: Class) -> &Pool {
        &self.pools[class as usize]
    }

    pub fn limit(&self, class: Class) -> usize {
        self.pool(class).limit.load(Relaxed)
    }

    /// Changes the limits of the light and the main pool.
    pub fn set_limits(&self, light: usize, main: usize) {
        self.pool(Class::Light).limit.store(light, Relaxed);
        self.pool(Class::Heavy).limit.store(main, Relaxed);
        self.serve(&mut self.queues.lock());
    }

    /// The bytes of all grants.
    pub fn bytes(&self) -> usize {
        self.pools.iter().map(|pool| pool.used.load(Relaxed)).sum()
    }

    /// Whether a pool that is in use has reached its limit divided by `divisor`.
    pub fn has_reached(&self, divisor: usize) -> bool {
        let limit = |pool: &Pool| (pool.limit.load(Relaxed) / divisor).max(1);
        self.pools.iter().any(|pool| limit(pool) <= pool.used.load(Relaxed))
    }

    fn is_contended(&self) -> bool {
        self.pools.iter().any(|pool| pool.is_contended.load(SeqCst))
    }

    /// Takes `bytes` unless that would pass a waiting connection. Returns the pool that has them.
    fn take(&self, bytes: usize, class: Class) -> Option<Class> {
        let takes = |from: &Class| {
            !self.pool(*from).is_contended.load(SeqCst) && self.pool(*from).take(bytes)
        };
        CLASSES[class as usize..].iter().copied().find(takes)
    }

    fn release(&self, class: Class, bytes: usize) {
        if 0 < bytes {
            self.pool(class).used.fetch_sub(bytes, SeqCst);
            if self.is_contended() {
                self.serve(&mut self.queues.lock());
            }
        }
    }

    /// Grants the bytes of the oldest tickets, as far as the pools allow.
    fn serve(&self, queues: &mut Queues) {
        use Class::{Heavy, Light};
        for (queue, from) in [(Light, Light), (Heavy, Heavy), (Light, Heavy)] {
            if queue != from && !queues[from as usize].is_empty() {
                break;
            }
            let queue = &mut queues[queue as usize];
            while let Some(ticket) = queue.pop_front_if(|it| self.pool(from).take(it.bytes)) {
                *ticket.granted.lock() = Some(from);
                ticket.connection.wake();
            }
        }
        for (pool, queue) in self.pools.iter().zip(queues) {
            pool.is_contended.store(!queue.is_empty(), SeqCst);
        }
    }
}

/// A connection's place in a queue. Dropping it gives up the place, or what was granted to it.
pub(crate) struct Place {
    admission: Arc<Admission>,
    class: Class,
    ticket: Arc<Ticket>,
}

impl Place {
    /// Queues for `bytes`. The `connection` is woken once they are granted, which may be at once.
    pub fn join(
        admission: &Arc<Admission>,
        bytes: usize,
        class: Class,
        connection: &Arc<dyn Connection>,
    ) -> Place {
        let granted = Mutex::default();
        let ticket = Arc::new(Ticket { bytes, granted, connection: connection.clone() });
        let mut queues = admission.queues.lock();
        queues[class as usize].push_back(ticket.clone());
        admission.pool(class).is_contended.store(true, SeqCst);
        // Try again, because bytes may have been released just before this ticket was queued.
        admission.serve(&mut queues);
        Place { admission: admission.clone(), class, ticket }
    }

    pub fn is_in(&self, admission: &Arc<Admission>) -> bool {
        Arc::ptr_eq(&self.admission, admission)
    }

    /// Ends `place` and returns its bytes, if they have been granted.
    pub fn redeem(place: &mut Option<Place>) -> Option<Grant> {
        let Place { admission, ticket, .. } = place.as_ref()?;
        let from = ticket.granted.lock().take()?;
        let mut grant = Grant::default();
        grant.add(admission, from, ticket.bytes);
        *place = None;
        Some(grant)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut queues = self.admission.queues.lock();
        let granted = self.ticket.granted.lock().take();
        if let Some(from) = granted {
            self.admission.pool(from).used.fetch_sub(self.ticket.bytes, SeqCst);
        } else if 1 < Arc::strong_count(&self.ticket) {
            queues[self.class as usize].retain(|other| !Arc::ptr_eq(other, &self.ticket));
        }
        self.admission.serve(&mut queues);
    }
}

/// Bytes of an [`Admission`], which return to it when this value is dropped.
#[derive(Debug, Default)]
pub(crate) struct Grant {
    /// The bytes from each pool.
    bytes: [usize; 2],
    admission: Option<Arc<Admission>>,
}

impl Grant {
    pub fn bytes(&self) -> usize {
        self.bytes.iter().sum()
    }

    fn add(&mut self, admission: &Arc<Admission>, from: Class, bytes: usize) {
        let own = self.admission.get_or_insert_with(|| admission.clone());
        assert!(Arc::ptr_eq(own, admission), "a grant has one kind of memory");
        self.bytes[from as usize] += bytes;
    }

    /// Grows to at least `bytes`, if that needs no wait. Returns whether it has that many.
    #[must_use]
    pub fn try_grow(&mut self, admission: &Arc<Admission>, bytes: usize, class: Class) -> bool {
        let missing @ 1.. = bytes.saturating_sub(self.bytes()) else { return true };
        admission.take(missing, class).map(|from| self.add(admission, from, missing)).is_some()
    }

    /// Like [`Self::try_grow`], but otherwise queues `connection` in `place`. After its wake-up,
    /// the caller must ask again for the same request, or drop the place.
    #[must_use]
    pub fn grow_or_queue(
        &mut self,
        admission: &Arc<Admission>,
        (bytes, class): (usize, Class),
        place: &mut Option<Place>,
        connection: &Arc<dyn Connection>,
    ) -> bool {
        if let Some(granted) = Place::redeem(place) {
            self.absorb(granted);
            self.overdraw(admission, bytes, class);
        }
        let has_bytes = self.try_grow(admission, bytes, class);
        if has_bytes {
            *place = None;
        } else if place.is_none() {
            *place = Some(Place::join(admission, bytes - self.bytes(), class, connection));
        }
        has_bytes
    }

    /// Grows to at least `bytes` if the pool of `class` has granted less than `limit`, even
    /// if other connections wait. Returns whether it has that many.
    #[must_use]
    pub fn grow_below(
        &mut self,
        admission: &Arc<Admission>,
        (bytes, class): (usize, Class),
        limit: usize,
    ) -> bool {
        let missing @ 1.. = bytes.saturating_sub(self.bytes()) else { return true };
        let is_taken = admission.pool(class).take_below(missing, limit);
        is_taken.then(|| self.add(admission, class, missing)).is_some()
    }

    /// Grows to at least `bytes`, even beyond the limit. This is for memory that is in use already.
    pub fn overdraw(&mut self, admission: &Arc<Admission>, bytes: usize, class: Class) {
        let _always = self.grow_below(admission, (bytes, class), usize::MAX);
    }

    /// Returns all but `bytes`, beginning with those from the pool `first`.
    pub fn shrink_to(&mut self, bytes: usize, first: Class) {
        let excess = self.bytes().saturating_sub(bytes);
        if 0 < excess {
            let removed = self.remove(excess, first);
            let admission = self.admission.as_ref().expect("the bytes came from an admission");
            CLASSES.into_iter().for_each(|from| admission.release(from, removed[from as usize]));
        }
    }

    fn remove(&mut self, mut bytes: usize, first: Class) -> [usize; 2] {
        let mut removed = [0; 2];
        for pool in [first as usize, 1 - first as usize] {
            removed[pool] = bytes.min(self.bytes[pool]);
            self.bytes[pool] -= removed[pool];
            bytes -= removed[pool];
        }
        removed
    }

    /// Moves up to `bytes` to a new grant.
    pub fn split_off(&mut self, bytes: usize) -> Grant {
        let bytes = self.remove(bytes, Class::Light);
        Grant { bytes, admission: self.admission.as_ref().filter(|_| bytes != [0; 2]).cloned() }
    }

    /// Takes over the bytes of `other`, which must come from the same admission.
    pub fn absorb(&mut self, mut other: Grant) {
        let [light, main] = std::mem::take(&mut other.bytes);
        self.bytes = [self.bytes[0] + light, self.bytes[1] + main];
        self.admission = self.admission.take().or_else(|| other.admission.take());
    }

    /// Whether any connection waits that could use memory which this grant holds.
    pub fn delays_others(&self) -> bool {
        let Some(admission) = &self.admission else { return false };
        let [light, main] = self.bytes;
        0 < light && admission.pool(Class::Light).is_contended.load(SeqCst)
            || 0 < main && admission.is_contended()
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.shrink_to(0, Class::Light);
    }
}
