//! The device: it delays, counts and stores requests, and can lose power.
//!
//! Each time that the power is turned on begins a generation, and each request names its own. A
//! mount can outlive its unmount in another mount namespace. Its requests then belong to an old
//! generation, and cannot damage the file system that was mounted after it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::Instant;

use fuser::{Errno, ReplyData, ReplyEmpty, ReplyWrite};
use parking_lot::{Condvar, Mutex, MutexGuard};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Serialize;

use super::speed::{Pacer, Speed};
use super::store::{Loss, Store, is_zero};

/// The requests that have arrived with the power on, since the program has started.
#[derive(Clone, Copy, Default, Serialize)]
pub struct Counters {
    writes: u64,
    /// Those of the writes that contain only zeros, such as the preallocation of a log.
    zero_writes: u64,
    written_bytes: u64,
    flushes: u64,
}

/// The reply to a request that has not completed yet.
enum Reply {
    Read(ReplyData, Vec<u8>),
    Write(ReplyWrite, u32),
    Done(ReplyEmpty),
}

impl Reply {
    fn send(self) {
        match self {
            Reply::Read(reply, data) => reply.data(&data),
            Reply::Write(reply, len) => reply.written(len),
            Reply::Done(reply) => reply.ok(),
        }
    }
}

struct State {
    store: Store,
    pacer: Pacer,
    rng: ChaCha8Rng,
    counters: Counters,
    generation: u64,
    /// Whether the power of the current generation was cut. No reply is sent meanwhile.
    is_cut: bool,
    /// The replies by their time and by a serial number.
    pending: BTreeMap<(Instant, u64), Reply>,
    next_serial: u64,
}

impl State {
    fn has_power(&self, generation: u64) -> bool {
        generation == self.generation && !self.is_cut
    }

    fn completion(&mut self, len: usize) -> Instant {
        self.pacer.completion(Instant::now(), len, &mut self.rng)
    }
}

/// A block device in memory.
pub struct Device {
    /// In bytes.
    pub size: u64,
    state: Mutex<State>,
    /// Wakes the thread that sends the delayed replies.
    earlier_reply: Condvar,
}

impl Device {
    /// Creates a device of `size` bytes, and starts the thread that sends its delayed replies.
    pub fn start(size: u64, seed: u64) -> Arc<Device> {
        let state = Mutex::new(State {
            store: Store::new(size),
            pacer: Pacer::new(Instant::now()),
            rng: ChaCha8Rng::seed_from_u64(seed),
            counters: Counters::default(),
            generation: 0,
            is_cut: false,
            pending: BTreeMap::new(),
            next_serial: 0,
        });
        let device = Arc::new(Device { size, state, earlier_reply: Condvar::new() });
        let timer = Arc::clone(&device);
        thread::spawn(move || timer.send_delayed_replies());
        device
    }

    /// Sets the speed, and returns the previous one.
    pub fn set_speed(&self, speed: Speed) -> Speed {
        std::mem::replace(&mut self.state.lock().pacer.speed, speed)
    }

    pub fn counters(&self) -> Counters {
        self.state.lock().counters
    }

    pub fn generation(&self) -> u64 {
        self.state.lock().generation
    }

    /// Loses each unflushed sector with the probability `lost_share`, and stops replying.
    pub fn cut(&self, lost_share: f64) -> Loss {
        let State { store, rng, is_cut, .. } = &mut *self.state.lock();
        *is_cut = true;
        store.cut(|| rng.random::<f64>() < lost_share)
    }

    /// Begins a new generation. The writes of older ones are acknowledged and dropped, so that
    /// their file system can be unmounted without errors in the kernel's log.
    pub fn next_generation(&self) {
        let mut state = self.state.lock();
        state.generation += 1;
        state.is_cut = false;
        std::mem::take(&mut state.pending).into_values().for_each(Reply::send);
    }

    pub fn read(&self, generation: u64, offset: u64, len: u32, reply: ReplyData) {
        let mut state = self.state.lock();
        if generation != state.generation {
            return reply.error(Errno::EIO);
        }
        let offset = offset.min(self.size);
        let len = (self.size - offset).min(len.into()) as usize;
        let (data, due) = (state.store.read(offset, len), state.completion(len));
        self.reply_at(state, due, Reply::Read(reply, data));
    }

    pub fn write(&self, generation: u64, offset: u64, data: &[u8], reply: ReplyWrite) {
        if self.size < offset.saturating_add(data.len() as u64) {
            return reply.error(Errno::ENOSPC);
        }
        let mut state = self.state.lock();
        let mut due = Instant::now();
        if state.has_power(generation) {
            due = state.completion(data.len());
            state.store.write(offset, data, due);
            state.counters.writes += 1;
            state.counters.zero_writes += u64::from(is_zero(data));
            state.counters.written_bytes += data.len() as u64;
        }
        self.reply_at(state, due, Reply::Write(reply, data.len() as u32));
    }

    /// Replaces a range by zeros. It takes no time, and is not counted.
    pub fn discard(&self, generation: u64, offset: u64, len: u64, reply: ReplyEmpty) {
        let mut state = self.state.lock();
        let now = Instant::now();
        if state.has_power(generation) {
            let offset = offset.min(self.size);
            state.store.discard(offset, len.min(self.size - offset) as usize, now);
        }
        self.reply_at(state, now, Reply::Done(reply));
    }

    pub fn flush(&self, generation: u64, reply: ReplyEmpty) {
        let mut state = self.state.lock();
        let now = Instant::now();
        if state.has_power(generation) {
            state.store.flush(now);
            state.counters.flushes += 1;
        }
        self.reply_at(state, now, Reply::Done(reply));
    }

    fn reply_at(&self, mut state: MutexGuard<'_, State>, due: Instant, reply: Reply) {
        if !state.is_cut && due <= Instant::now() {
            drop(state);
            return reply.send();
        }
        let is_first = state.pending.first_key_value().is_none_or(|((first, _), _)| due < *first);
        let serial = state.next_serial;
        state.next_serial += 1;
        state.pending.insert((due, serial), reply);
        drop(state);
        if is_first {
            self.earlier_reply.notify_one();
        }
    }

    fn send_delayed_replies(&self) -> ! {
        let mut state = self.state.lock();
        loop {
            let first = if state.is_cut { None } else { state.pending.first_entry() };
            match first {
                None => self.earlier_reply.wait(&mut state),
                Some(first) if first.key().0 <= Instant::now() => {
                    let reply = first.remove();
                    MutexGuard::unlocked(&mut state, || reply.send());
                }
                Some(first) => {
                    let due = first.key().0;
                    self.earlier_reply.wait_until(&mut state, due);
                }
            }
        }
    }
}
