//! A queue with many senders and one receiver, a thread or a task, which takes all items at once.
//!
//! If the receiver is asleep and has a [`StandIn`], a sender may run a small amount of its work
//! inline instead of waking it ([`Mailbox::deliver`]). That saves a lone request a context switch.
//! Under load the receiver is awake, and senders only queue.
//!
//! The [`Slot`] decides which thread does the work. A [`Room`] provides the lock and the wake-up.

pub mod slot;

use std::ops::DerefMut;
use std::pin::Pin;
use std::sync::OnceLock;
use std::time::Instant;

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::Notify;

use slot::{Slot, Then};

/// Runs the receiver's work inline, on a sender's thread, while the receiver sleeps.
pub trait StandIn<T, D = Instant>: Send + Sync {
    /// Whether `items` are little enough work to run inline, and would delay only the sender.
    fn may(&self, items: &[T]) -> bool;
    /// Handles `items` and leaves the vector empty. Returns the receiver's next deadline.
    fn run(&self, items: &mut Vec<T>) -> Option<D>;
}

/// The lock around a slot, and the means to wake the receiver.
pub trait Room<T> {
    /// A point in time.
    type Deadline: Copy + Ord;
    /// Holds the lock.
    type Guard<'a>: DerefMut<Target = Slot<T, Self::Deadline>>
    where
        Self: 'a;

    /// Locks the slot.
    fn lock(&self) -> Self::Guard<'_>;
    /// Ends the receiver's sleep.
    fn wake(&self);
}

/// Lets a receiver that is a thread block until it is woken.
pub trait Sleep<T>: Room<T> {
    /// Unlocks the slot, sleeps until woken or until `deadline`, and locks it again. True: the
    /// deadline has passed.
    fn sleep(&self, guard: &mut Self::Guard<'_>, deadline: Option<Self::Deadline>) -> bool;
}

/// Maximum number of consecutive batches that a sender runs inline before it wakes the receiver.
const MAX_ROUNDS: usize = 4;

/// Collects items until the receiver takes all of them.
pub struct Mailbox<T, R: Room<T> = ForTask<T>> {
    room: R,
    stand_in: OnceLock<Box<dyn StandIn<T, R::Deadline>>>,
}

impl<T, R: Room<T> + Default> Default for Mailbox<T, R> {
    fn default() -> Self {
        Mailbox::new(R::default())
    }
}

impl<T, R: Room<T>> std::fmt::Debug for Mailbox<T, R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mailbox").finish_non_exhaustive()
    }
}

impl<T, R: Room<T>> Mailbox<T, R> {
    /// Creates an empty mailbox that uses `room` for locking and waking.
    pub fn new(room: R) -> Self {
        Mailbox { room, stand_in: OnceLock::new() }
    }

    /// Returns the mailbox's means of locking and waking.
    pub fn room(&self) -> &R {
        &self.room
    }

    /// Lets senders that call [`deliver`](Self::deliver) run the receiver's work inline. Call it at
    /// most once.
    pub fn represent(&self, stand_in: Box<dyn StandIn<T, R::Deadline>>) {
        assert!(self.stand_in.set(stand_in).is_ok(), "a mailbox has one receiver");
    }

    /// Adds one item.
    pub fn push(&self, item: T) {
        self.with(|items| items.push(item), None);
    }

    /// Adds all items of an iterator, in order.
    pub fn extend(&self, items: impl IntoIterator<Item = T>) {
        self.with(|all| all.extend(items), None);
    }

    /// Adds one item, and does the receiver's work if that sleeps and has a [`StandIn`].
    pub fn deliver(&self, item: T) {
        self.with(|items| items.push(item), self.stand_in.get().map(|it| &**it));
    }

    fn with(&self, add: impl FnOnce(&mut Vec<T>), stand_in: Option<&dyn StandIn<T, R::Deadline>>) {
        let mut slot = self.room.lock();
        add(slot.items());
        match (slot.added(|items| stand_in.is_some_and(|it| it.may(items))), stand_in) {
            (Then::StandIn, Some(stand_in)) => self.stand_in(slot, stand_in),
            (Then::StandIn | Then::Leave, _) => {}
            (Then::Wake, _) => {
                drop(slot);
                self.room.wake();
            }
        }
    }

    /// Runs the receiver's work inline, including items that arrive meanwhile, which are usually
    /// further answers to earlier messages. The rounds are limited because the sender has work of
    /// its own.
    fn stand_in<'a>(&'a self, mut slot: R::Guard<'a>, stand_in: &dyn StandIn<T, R::Deadline>) {
        let mut items = Vec::new();
        for round in 1.. {
            slot.collect(&mut items);
            drop(slot);
            let deadline = stand_in.run(&mut items);
            slot = self.room.lock();
            let more = !slot.items().is_empty() && stand_in.may(slot.items());
            if more && round < MAX_ROUNDS {
                continue;
            }
            if slot.items().is_empty() {
                // Put the vector back, so that its allocation is reused.
                *slot.items() = items;
            }
            let wake = slot.stood_in(deadline);
            drop(slot);
            if wake {
                self.room.wake();
            }
            return;
        }
    }

    /// Waits for items, or until `deadline`, and swaps them into `into` (which must be empty). May
    /// return nothing before the deadline if that has changed.
    pub fn take(&self, into: &mut Vec<T>, deadline: Option<R::Deadline>)
    where
        R: Sleep<T>,
    {
        let mut slot = self.room.lock();
        slot.wait(deadline);
        while !slot.is_awake() {
            let deadline = slot.deadline();
            if self.room.sleep(&mut slot, deadline) {
                slot.passed();
            }
        }
        slot.collect(into);
    }
}

impl<T> Mailbox<T> {
    /// Waits for items, or until `deadline`. [`Self::collect`] is next; it may find nothing.
    ///
    /// Pass the same `alarm` in each call. The deadline is usually unchanged, and the cost of
    /// resetting the timer is then saved.
    pub async fn wait(&self, deadline: Option<Instant>, mut alarm: Pin<&mut tokio::time::Sleep>) {
        self.room.lock().wait(deadline);
        loop {
            let deadline = match &*self.room.lock() {
                slot if slot.is_awake() => return,
                slot => slot.deadline(),
            };
            let woken = self.room.bell.notified();
            match deadline {
                None => woken.await,
                Some(deadline) => {
                    if alarm.deadline() != deadline.into() {
                        alarm.as_mut().reset(deadline.into());
                    }
                    tokio::select! {
                        biased;
                        () = woken => {}
                        () = alarm.as_mut() => self.room.lock().passed(),
                    }
                }
            }
        }
    }

    /// Swaps the items into `into`, which must be empty.
    pub fn collect(&self, into: &mut Vec<T>) {
        self.room.lock().collect(into);
    }
}

/// The primitive that wakes a sleeping receiver.
pub trait Bell: Default {
    /// Wakes the receiver.
    fn ring(&self);
}

impl Bell for Notify {
    fn ring(&self) {
        self.notify_one();
    }
}

impl Bell for Condvar {
    fn ring(&self) {
        self.notify_one();
    }
}

/// A locked slot whose deadlines use the real clock.
#[derive(Debug)]
pub struct Timed<T, B> {
    slot: Mutex<Slot<T, Instant>>,
    bell: B,
}

/// The lock and wake-up for a receiver that is an async task.
pub type ForTask<T> = Timed<T, Notify>;

/// The lock and wake-up for a receiver that is a thread.
pub type ForThread<T> = Timed<T, Condvar>;

impl<T, B: Bell> Default for Timed<T, B> {
    fn default() -> Self {
        Timed { slot: Mutex::default(), bell: B::default() }
    }
}

impl<T, B: Bell> Room<T> for Timed<T, B> {
    type Deadline = Instant;
    type Guard<'a>
        = MutexGuard<'a, Slot<T, Instant>>
    where
        Self: 'a;

    fn lock(&self) -> MutexGuard<'_, Slot<T, Instant>> {
        self.slot.lock()
    }

    fn wake(&self) {
        self.bell.ring();
    }
}

impl<T> Sleep<T> for ForThread<T> {
    fn sleep(
        &self,
        slot: &mut MutexGuard<'_, Slot<T, Instant>>,
        deadline: Option<Instant>,
    ) -> bool {
        match deadline {
            None => {
                self.bell.wait(slot);
                false
            }
            Some(deadline) => self.bell.wait_until(slot, deadline).timed_out(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
    use std::time::Duration;

    type OfThread<T> = Mailbox<T, ForThread<T>>;

    #[test]
    fn a_sleeping_receiver_gets_everything_sent_meanwhile_in_order() {
        let mailbox = Arc::new(OfThread::default());
        let sender = mailbox.clone();
        let thread = std::thread::spawn(move || {
            for i in 0..1000 {
                sender.push(i);
            }
        });
        let (mut all, mut batch) = (Vec::new(), Vec::new());
        while all.len() < 1000 {
            mailbox.take(&mut batch, Some(Instant::now() + Duration::from_secs(10)));
            assert!(!batch.is_empty(), "timed out");
            all.append(&mut batch);
        }
        thread.join().unwrap();
        assert_eq!(all, (0..1000).collect::<Vec<_>>());
    }

    #[test]
    fn a_deadline_ends_the_wait() {
        let mailbox = OfThread::<u8>::default();
        let mut batch = Vec::new();
        mailbox.take(&mut batch, Some(Instant::now() + Duration::from_millis(5)));
        assert!(batch.is_empty());
    }

    #[tokio::test]
    async fn a_task_gets_everything_too_and_its_deadline_ends_the_wait() {
        let mut alarm = std::pin::pin!(tokio::time::sleep(Duration::ZERO));
        let mailbox = Arc::new(Mailbox::default());
        let sender = mailbox.clone();
        let thread = std::thread::spawn(move || (0..1000).for_each(|i| sender.push(i)));
        let (mut all, mut batch) = (Vec::new(), Vec::new());
        while all.len() < 1000 {
            mailbox.wait(Some(Instant::now() + Duration::from_secs(10)), alarm.as_mut()).await;
            mailbox.collect(&mut batch);
            assert!(!batch.is_empty(), "timed out");
            all.append(&mut batch);
        }
        thread.join().unwrap();
        assert_eq!(all, (0..1000).collect::<Vec<_>>());
        mailbox.wait(Some(Instant::now() + Duration::from_millis(5)), alarm).await;
        mailbox.collect(&mut batch);
        assert!(batch.is_empty());
    }

    /// Adds up what it gets; never two at a time.
    #[derive(Clone, Default)]
    struct Adder {
        busy: Arc<AtomicBool>,
        sum: Arc<AtomicU64>,
    }

    impl Adder {
        fn add(&self, items: &mut Vec<u64>) {
            assert!(!self.busy.swap(true, Ordering::SeqCst), "two work at the same time");
            self.sum.fetch_add(items.drain(..).sum::<u64>(), Ordering::SeqCst);
            self.busy.store(false, Ordering::SeqCst);
        }
    }

    impl StandIn<u64> for Adder {
        fn may(&self, items: &[u64]) -> bool {
            items.len() <= 2
        }

        fn run(&self, items: &mut Vec<u64>) -> Option<Instant> {
            self.add(items);
            None
        }
    }

    #[test]
    fn senders_and_receiver_never_work_at_the_same_time_and_nothing_stays_behind() {
        let adder = Adder::default();
        let mailbox = Arc::new(OfThread::default());
        mailbox.represent(Box::new(adder.clone()));
        let senders: Vec<_> = (0..4)
            .map(|sender| {
                let mailbox = mailbox.clone();
                std::thread::spawn(move || {
                    for i in 0..5000_u64 {
                        mailbox.deliver(1);
                        if i % 64 == sender {
                            std::thread::sleep(Duration::from_micros(50));
                        }
                    }
                })
            })
            .collect();
        let end = Instant::now() + Duration::from_secs(20);
        let (mut batch, mut received) = (Vec::new(), 0);
        while adder.sum.load(Ordering::SeqCst) < 20_000 {
            assert!(Instant::now() < end, "something stayed behind");
            mailbox.take(&mut batch, Some(Instant::now() + Duration::from_millis(1)));
            received += batch.len();
            adder.add(&mut batch);
        }
        senders.into_iter().for_each(|sender| sender.join().unwrap());
        assert_eq!(adder.sum.load(Ordering::SeqCst), 20_000);
        assert!(received < 20_000, "no sender ever stood in");
    }

    #[test]
    fn a_deadline_that_comes_closer_while_a_sender_stands_in_wakes_the_receiver() {
        struct Sooner;
        impl StandIn<u64> for Sooner {
            fn may(&self, _: &[u64]) -> bool {
                true
            }
            fn run(&self, items: &mut Vec<u64>) -> Option<Instant> {
                items.clear();
                Some(Instant::now() + Duration::from_millis(1))
            }
        }
        let mailbox = Arc::new(OfThread::default());
        mailbox.represent(Box::new(Sooner));
        let receiver = mailbox.clone();
        let thread = std::thread::spawn(move || {
            let start = Instant::now();
            receiver.take(&mut Vec::new(), Some(start + Duration::from_secs(60)));
            start.elapsed()
        });
        // Items are only queued until the receiver sleeps. The next one is then run inline.
        while !thread.is_finished() {
            mailbox.deliver(1);
            std::thread::sleep(Duration::from_millis(1));
        }
        assert!(thread.join().unwrap() < Duration::from_secs(30));
    }
}
