//! A backup store that is slow, gone or full, loses replies, or carries out a request after it has
//! reported a timeout.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use oxkeeper_backup::store::{Listing, MemoryStore, Pending};
use oxkeeper_backup::{Store, StoreError};

use crate::dice::Dice;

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
    pub fn draw(dice: &mut Dice) -> Condition {
        use Condition::*;
        dice.pick(&[Healthy, Healthy, Healthy, Healthy, Slow, Slow, Gone, Full, LosesReplies, Late])
    }
}

/// Carries a request out, and returns the function that delivers its result.
type Effect = Box<dyn FnOnce(&MemoryStore) -> Box<dyn FnOnce()>>;

/// A request between its sender and the store.
pub struct Request {
    /// Describes a request that changes the store.
    write: Option<String>,
    is_put: bool,
    effect: Option<Effect>,
    /// Delivers the result, once there is one.
    deliver: Option<Box<dyn FnOnce()>>,
    fail: Option<Box<dyn FnOnce()>>,
    loses_reply: bool,
    has_arrived: bool,
}

impl Request {
    /// Decides the request's fate. Returns the delays of its arrival and of its answer, in µs.
    pub fn plan(&mut self, condition: Condition, dice: &mut Dice) -> (u64, u64) {
        let longest = if condition == Condition::Slow { 250_000 } else { 3_000 };
        let arrives = dice.between(100, longest);
        let answered = arrives + dice.between(100, longest);
        match condition {
            Condition::Gone => self.effect = None,
            Condition::Full if self.is_put => self.effect = None,
            Condition::LosesReplies => self.loses_reply = dice.one_in(4),
            Condition::Late if dice.one_in(4) => {
                return (dice.between(answered, 4_000_000), answered);
            }
            _ => {}
        }
        (arrives, answered)
    }

    /// The request reaches the store. Returns its description if it has written.
    pub fn arrive(&mut self, store: &MemoryStore) -> Option<String> {
        self.has_arrived = true;
        self.deliver = Some(self.effect.take()?(store));
        self.write.take()
    }

    /// The sender gets the result, or a timeout.
    pub fn answer(&mut self) {
        let fail = self.fail.take().expect("a request is answered once");
        self.deliver.take().filter(|_| !self.loses_reply).unwrap_or(fail)();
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
        (write, is_put): (Option<String>, bool),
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
        let timeout = Err(StoreError::Failed("the request has timed out".to_owned()));
        self.requests.borrow_mut().push(Request {
            write,
            is_put,
            effect: Some(effect),
            deliver: None,
            fail: Some(Box::new(move || *for_failure.borrow_mut() = Some(timeout))),
            loses_reply: false,
            has_arrived: false,
        });
        Box::pin(poll_fn(move |_| slot.take().map_or(Poll::Pending, Poll::Ready)))
    }
}

impl Store for SlowStore {
    fn put(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        let name = name.to_owned();
        self.send((Some(format!("put {name}")), true), move |store| store.put(&name, bytes))
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Pending<()> {
        let name = name.to_owned();
        self.send((Some(format!("create {name}")), true), move |store| store.create(&name, bytes))
    }

    fn get(&self, name: &str) -> Pending<Vec<u8>> {
        let name = name.to_owned();
        self.send((None, false), move |store| store.get(&name))
    }

    fn list(&self, folder: &str) -> Pending<Listing> {
        let folder = folder.to_owned();
        self.send((None, false), move |store| store.list(&folder))
    }

    fn delete(&self, names: Vec<String>) -> Pending<()> {
        let write = format!("delete {} objects", names.len());
        self.send((Some(write), false), move |store| store.delete(names))
    }
}
