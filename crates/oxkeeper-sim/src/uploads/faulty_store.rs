//! A backup store that is slow, gone, full or write-once, loses replies, or carries out a request
//! after it has reported a timeout.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use oxkeeper_backup::store::{Listing, MemoryStore, Pending};
use oxkeeper_backup::{Store, StoreError};

use crate::rng::Rng;

/// How the store behaves for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// It answers within a few ms.
    Healthy,
    /// A request takes up to half a second, so members take over from each other.
    Slow,
    /// Every request fails without effect.
    Gone,
    /// Every put fails without effect.
    Full,
    /// Some requests take effect, but fail.
    LosesReplies,
    /// Some requests fail first, and take effect seconds later.
    Late,
}

impl Condition {
    pub fn draw(rng: &mut Rng) -> Condition {
        use Condition::*;
        rng.pick(&[Healthy, Healthy, Healthy, Healthy, Slow, Slow, Gone, Full, LosesReplies, Late])
    }
}

/// The lasting properties of the store, which apply in every [`Condition`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Limits {
    /// A request takes between half of this time and all of it longer, in µs.
    pub latency_us: u64,
    /// Maximum bytes of all objects.
    pub capacity: Option<usize>,
    /// Whether it refuses to replace or delete an object.
    pub is_write_once: bool,
}

impl Limits {
    /// Returns the message with which the store refuses a request, if it does.
    fn refusal(&self, store: &MemoryStore, change: &Change) -> Option<&'static str> {
        let exists = |name: &String| store.objects.borrow().contains_key(name);
        let (is_destructive, bytes) = match change {
            Change::Put(name, bytes) => (exists(name), *bytes),
            Change::Create(_, bytes) => (false, *bytes),
            Change::Delete(names) => (names.iter().any(exists), 0),
        };
        if self.is_write_once && is_destructive {
            return Some("403 Forbidden: the object is subject to a retention policy");
        }
        let is_full = self.capacity.is_some_and(|most| bytes > 0 && used(store) + bytes > most);
        is_full.then_some("No space left on device (os error 28)")
    }
}

/// Returns the bytes of all objects.
pub fn used(store: &MemoryStore) -> usize {
    store.objects.borrow().values().map(Vec::len).sum()
}

/// A request that changes the store, with the names and the sizes of its objects.
#[derive(Debug)]
pub enum Change {
    Put(String, usize),
    Create(String, usize),
    Delete(Vec<String>),
}

/// Carries a request out, and returns the function that delivers its result.
type Effect = Box<dyn FnOnce(&MemoryStore) -> Box<dyn FnOnce()>>;

/// A request between its sender and the store.
pub struct Request {
    change: Option<Change>,
    effect: Option<Effect>,
    /// Delivers the result, once there is one.
    deliver: Option<Box<dyn FnOnce()>>,
    fail: Option<Box<dyn FnOnce(StoreError)>>,
    refusal: Option<&'static str>,
    loses_reply: bool,
    has_arrived: bool,
}

impl Request {
    /// Decides the request's fate. Returns the delays of its arrival and of its answer, in µs.
    pub fn plan(&mut self, condition: Condition, limits: Limits, rng: &mut Rng) -> (u64, u64) {
        let longest = if condition == Condition::Slow { 250_000 } else { 3_000 };
        let latency = limits.latency_us;
        let mut one_way = || rng.between(100 + latency / 4, longest + latency / 2);
        let arrives = one_way();
        let answered = arrives + one_way();
        let is_put = matches!(self.change, Some(Change::Put(..) | Change::Create(..)));
        match condition {
            Condition::Gone => self.effect = None,
            Condition::Full if is_put => self.effect = None,
            Condition::LosesReplies => self.loses_reply = rng.one_in(4),
            Condition::Late if rng.one_in(4) => {
                return (rng.between(answered, 4_000_000 + latency), answered);
            }
            _ => {}
        }
        (arrives, answered)
    }

    /// The request reaches the store. Returns the change that it has made, if any.
    pub fn arrive(&mut self, store: &MemoryStore, limits: Limits) -> Option<Change> {
        self.has_arrived = true;
        let effect = self.effect.take()?;
        self.refusal = self.change.as_ref().and_then(|change| limits.refusal(store, change));
        if self.refusal.is_some() {
            return None;
        }
        let change = self.change.take().filter(|change| {
            !matches!(change, Change::Create(name, _) if store.objects.borrow().contains_key(name))
        });
        self.deliver = Some(effect(store));
        change
    }

    /// The sender gets the result, a refusal or a timeout.
    pub fn answer(&mut self) {
        let fail = self.fail.take().expect("a request is answered once");
        match self.deliver.take().filter(|_| !self.loses_reply) {
            Some(deliver) => deliver(),
            None => fail(match self.refusal {
                Some(refusal) => StoreError::Failed(refusal.to_owned()),
                None => StoreError::Unavailable("the request has timed out".to_owned()),
            }),
        }
    }

    pub fn is_done(&self) -> bool {
        self.has_arrived && self.fail.is_none()
    }
}

/// The actors' side of the store. It only collects their requests.
#[derive(Clone, Default)]
pub struct SlowStore {
    requests: Rc<RefCell<Vec<Request>>>,
}

impl SlowStore {
    pub fn take_requests(&self) -> Vec<Request> {
        self.requests.take()
    }

    fn send<T: 'static>(
        &self,
        change: Option<Change>,
        run: impl FnOnce(&MemoryStore) -> Pending<T> + 'static,
    ) -> Pending<T> {
        let slot = Rc::new(RefCell::new(None));
        let (for_result, for_failure) = (slot.clone(), slot.clone());
        let effect: Effect = Box::new(move |store| {
            let Poll::Ready(result) =
                run(store).as_mut().poll(&mut Context::from_waker(Waker::noop()))
            else {
                panic!("a store in memory answers at once");
            };
            Box::new(move || *for_result.borrow_mut() = Some(result))
        });
        self.requests.borrow_mut().push(Request {
            change,
            refusal: None,
            effect: Some(effect),
            deliver: None,
            fail: Some(Box::new(move |error| *for_failure.borrow_mut() = Some(Err(error)))),
            loses_reply: false,
            has_arrived: false,
        });
        Box::pin(poll_fn(move |_| slot.take().map_or(Poll::Pending, Poll::Ready)))
    }
}

impl Store for SlowStore {
    fn put(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        let name = name.to_owned();
        self.send(Some(Change::Put(name.clone(), bytes.len())), move |store| {
            store.put(&name, bytes)
        })
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        let name = name.to_owned();
        self.send(Some(Change::Create(name.clone(), bytes.len())), move |store| {
            store.create(&name, bytes)
        })
    }

    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        let name = name.to_owned();
        self.send(None, move |store| store.get(&name))
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        let folder = folder.to_owned();
        self.send(None, move |store| store.list(&folder))
    }

    fn delete(&self, names: Vec<String>) -> Pending<()> {
        self.send(Some(Change::Delete(names.clone())), move |store| store.delete(names))
    }
}
