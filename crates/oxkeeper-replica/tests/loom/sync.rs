//! Loom's replacement for `src/sync.rs`.

use std::sync::atomic::Ordering::{self, SeqCst};

pub use loom::sync::atomic::{AtomicI32, AtomicI64, AtomicU64};
use loom::sync::{MutexGuard, atomic};

/// A lock with the interface of `parking_lot`.
#[derive(Default)]
pub struct Mutex<T>(loom::sync::Mutex<T>);

impl<T> Mutex<T> {
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap()
    }
}

/// Loom treats a `SeqCst` load as `Acquire`, but it does model `SeqCst` fences. A fence before such
/// a load stands in for the missing order. The tests therefore notice a load that is too weak, but
/// not a store that should have been `SeqCst`.
fn before_load(order: Ordering) {
    if order == SeqCst {
        atomic::fence(SeqCst);
    }
}

#[derive(Default)]
pub struct AtomicBool(atomic::AtomicBool);

impl AtomicBool {
    pub fn new(value: bool) -> Self {
        Self(value.into())
    }

    pub fn load(&self, order: Ordering) -> bool {
        before_load(order);
        self.0.load(order)
    }

    pub fn store(&self, value: bool, order: Ordering) {
        self.0.store(value, order);
    }
}

#[derive(Default)]
pub struct AtomicUsize(atomic::AtomicUsize);

impl AtomicUsize {
    pub fn new(value: usize) -> Self {
        Self(value.into())
    }

    pub fn try_update(
        &self,
        store: Ordering,
        load: Ordering,
        update: impl FnMut(usize) -> Option<usize>,
    ) -> Result<usize, usize> {
        before_load(load);
        self.0.try_update(store, load, update)
    }
}

impl From<usize> for AtomicUsize {
    fn from(value: usize) -> Self {
        Self::new(value)
    }
}

impl std::ops::Deref for AtomicUsize {
    type Target = atomic::AtomicUsize;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}
