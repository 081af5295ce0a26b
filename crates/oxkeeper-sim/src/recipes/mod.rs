//! Applications that run the lock, leader latch and queue recipes as Curator and kazoo do.
//!
//! A [`Recipe`] knows only the replies and notifications of its client. The client library, with
//! its pings, timeouts and retries, is [`crate::clients::library`]. The rules that the applications
//! rely on are in [`crate::check::recipes`].

pub mod plan;

use oxkeeper_proto::{DecodeError, ErrorCode, Reader};

use crate::clients::ops::{Create, Mode, Op};
use crate::recipes::plan::{Library, Role};
use crate::rng::Rng;

/// Number of digits that a server appends to the name of a sequential znode.
const SEQUENCE_DIGITS: usize = 10;

/// The next action of a recipe. Times are in µs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Pauses between two rounds until the given time.
    Idle(u64),
    /// Creates the missing parent.
    CreateParent,
    /// Creates its sequential znode.
    Create,
    /// Lists the parent to learn whether an unanswered create has taken effect.
    Find,
    /// Lists the parent to find its predecessor, or the first item of the queue.
    List,
    /// Sets a watch on its predecessor.
    Watch,
    /// Waits for a notification.
    Wait,
    /// Holds the lock or leads until the given time.
    Hold(u64),
    /// Deletes its own znode.
    Release,
    /// Deletes the first item of the queue.
    Take,
    /// Reads whether the item of an unanswered delete still exists.
    Verify,
}

/// A conclusion that an application draws from a reply.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It holds the lock, or leads.
    Acquired,
    /// An unanswered create has taken effect.
    Found,
    /// This item is in the queue.
    Put(String),
    /// It has taken this item.
    Taken(String),
    /// It has not taken this item.
    NotTaken(String),
    /// Its own znode is missing although its session is alive.
    Vanished,
}

/// The state of one application's recipe.
#[derive(Debug)]
pub struct Recipe {
    /// The part that the application plays.
    pub role: Role,
    /// The znode whose children are the contenders or the items.
    pub parent: String,
    /// The next action.
    pub step: Step,
    /// When it last held the lock, put an item or found the queue empty, in µs.
    pub succeeded_at: u64,
    /// The path of its own znode, once it knows the sequence number.
    pub own: String,
    /// The path of its predecessor, or of the item that it is taking.
    pub other: String,
    client: usize,
    round: u64,
}

impl Recipe {
    /// A recipe that begins its first round at once.
    pub fn new(role: Role, client: usize, generation: u64) -> Recipe {
        Recipe {
            role,
            parent: role.parent(generation),
            step: Step::Idle(0),
            succeeded_at: 0,
            own: String::new(),
            other: String::new(),
            client,
            round: 0,
        }
    }

    /// The path of this round's znode without its sequence number. It is unique, as with Curator's
    /// protected mode.
    pub fn prefix(&self) -> String {
        format!("{}/c{}-{}-", self.parent, self.client, self.round)
    }

    /// Ends a pause or a hold whose time is over. Otherwise returns when that will be.
    pub fn poll(&mut self, now: u64) -> Option<u64> {
        match self.step {
            Step::Idle(until) | Step::Hold(until) if now < until => return Some(until),
            Step::Idle(_) => self.step = self.first_step(),
            Step::Hold(_) => (self.step, self.succeeded_at) = (Step::Release, now),
            _ => {}
        }
        None
    }

    fn first_step(&self) -> Step {
        if self.role == Role::Consumer { Step::List } else { Step::Create }
    }

    /// Forgets this round's znode, and pauses until the given time.
    pub fn end_round(&mut self, until: u64) {
        self.round += 1;
        self.step = Step::Idle(until);
    }

    /// The request of the current step, if it has one.
    pub fn request(&self, library: Library) -> Option<Op> {
        let is_queue = self.role.is_queue();
        Some(match self.step {
            Step::Idle(_) | Step::Wait | Step::Hold(_) => return None,
            Step::CreateParent => {
                let is_container = library == Library::Curator && !is_queue;
                let mode = if is_container { Mode::Container } else { Mode::Plain };
                Op::Create(Create { mode, ..Create::plain(&self.parent, "") })
            }
            Step::Create => {
                let mode = if is_queue { Mode::Plain } else { Mode::Ephemeral };
                Op::Create(Create { mode, sequential: true, ..Create::plain(self.prefix(), "") })
            }
            Step::Find | Step::List => Op::GetChildren {
                path: self.parent.clone(),
                watch: self.role == Role::Consumer,
                stat: library == Library::Curator,
            },
            Step::Watch => Op::GetData { path: self.other.clone(), watch: true },
            Step::Verify => Op::GetData { path: self.other.clone(), watch: false },
            Step::Release => Op::Delete { path: self.own.clone(), version: -1 },
            Step::Take => Op::Delete { path: self.other.clone(), version: -1 },
        })
    }

    /// The request of the current step has ended with a connection loss.
    pub fn unanswered(&mut self) {
        match self.step {
            Step::Create => self.step = Step::Find,
            Step::Take => self.step = Step::Verify,
            _ => {}
        }
    }

    /// The connection is lost. A latch checks its leadership again after the reconnect, whereas the
    /// holder of a lock continues as soon as it has its session back. Kazoo drops its watches.
    pub fn suspended(&mut self, library: Library) {
        match self.step {
            Step::Hold(_) | Step::Wait if self.role == Role::Latch => self.step = Step::List,
            Step::Wait if library == Library::Kazoo => self.step = Step::List,
            _ => {}
        }
    }

    /// A watch has fired.
    pub fn notified(&mut self) {
        if self.step == Step::Wait {
            self.step = Step::List;
        }
    }

    /// Handles the reply to the current step. `err` is 0, NoNode, NodeExists, or the guard's
    /// BadArguments for a create.
    pub fn replied(
        &mut self,
        now: u64,
        rng: &mut Rng,
        err: i32,
        body: &[u8],
    ) -> Result<Option<Outcome>, DecodeError> {
        let is_missing = err == ErrorCode::NoNode.code();
        let pause_ends = now + rng.between(10_000, 3_000_000);
        match self.step {
            _ if err == ErrorCode::BadArguments.code() => self.end_round(now + 200_000),
            Step::CreateParent => self.step = self.first_step(),
            Step::Create | Step::Find if is_missing => self.step = Step::CreateParent,
            Step::List if is_missing && self.role.is_queue() => self.step = Step::CreateParent,
            Step::List if is_missing => return Ok(Some(Outcome::Vanished)),
            Step::Create => {
                let path = Reader::new(body).string()?.into_owned();
                return Ok(self.created(path, now, pause_ends));
            }
            Step::Find => {
                let prefix = self.prefix();
                self.step = Step::Create;
                let own = self.children(body)?.into_iter().find(|path| path.starts_with(&prefix));
                return Ok(
                    own.map(|it| self.created(it, now, pause_ends).unwrap_or(Outcome::Found))
                );
            }
            Step::List => return Ok(self.listed(self.children(body)?, now, rng)),
            Step::Watch => self.step = if is_missing { Step::List } else { Step::Wait },
            Step::Release => self.end_round(pause_ends),
            Step::Take => {
                self.step = Step::List;
                let outcome = if is_missing { Outcome::NotTaken } else { Outcome::Taken };
                return Ok(Some(outcome(self.other.clone())));
            }
            Step::Verify => {
                self.step = Step::List;
                return Ok((!is_missing).then(|| Outcome::NotTaken(self.other.clone())));
            }
            Step::Idle(_) | Step::Wait | Step::Hold(_) => unreachable!("the step has no request"),
        }
        Ok(None)
    }

    fn created(&mut self, path: String, now: u64, pause_ends: u64) -> Option<Outcome> {
        if self.role == Role::Producer {
            self.succeeded_at = now;
            self.end_round(pause_ends);
            return Some(Outcome::Put(path));
        }
        (self.own, self.step) = (path, Step::List);
        None
    }

    fn listed(&mut self, mut children: Vec<String>, now: u64, rng: &mut Rng) -> Option<Outcome> {
        if self.role == Role::Consumer {
            match children.into_iter().next() {
                Some(first) => (self.other, self.step) = (first, Step::Take),
                None => (self.succeeded_at, self.step) = (now, Step::Wait),
            }
            return None;
        }
        match children.iter().position(|path| *path == self.own) {
            None => Some(Outcome::Vanished),
            Some(0) => {
                let is_long = self.role == Role::Latch || rng.one_in(5);
                let longest = if is_long { 20_000_000 } else { 1_000_000 };
                self.step = Step::Hold(now + rng.between(1_000, longest));
                Some(Outcome::Acquired)
            }
            Some(position) => {
                (self.other, self.step) = (children.swap_remove(position - 1), Step::Watch);
                None
            }
        }
    }

    /// The paths in a getChildren reply, in the order of their sequence numbers.
    fn children(&self, body: &[u8]) -> Result<Vec<String>, DecodeError> {
        let mut reader = Reader::new(body);
        let mut paths = Vec::new();
        for _ in 0..reader.int()? {
            paths.push(format!("{}/{}", self.parent, reader.string()?));
        }
        paths.sort_by(|a, b| split_sequence(a).1.cmp(split_sequence(b).1));
        Ok(paths)
    }
}

/// Splits the path of a sequential znode into its prefix and its sequence number.
pub fn split_sequence(path: &str) -> (&str, &str) {
    path.split_at(path.len() - SEQUENCE_DIGITS)
}
