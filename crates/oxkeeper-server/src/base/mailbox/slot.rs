//! The items of a mailbox, and the state machine that decides which thread handles them: the
//! receiver, or a sender that runs the work inline (`Represented`).
//!
//! ```text
//!            no items, it waits                  little work
//!   Awake ------------------------> Asleep ----------------------> Represented
//!     ^                               | ^     nothing is left          |
//!     |       much work, deadline     | +------------------------------+
//!     +-------------------------------+                                |
//!     |   items are left, the deadline came closer, or has passed      |
//!     +----------------------------------------------------------------+
//! ```
//!
//! The thread that enters `Awake` must wake the receiver, and only the receiver leaves that state.
//! So only one thread works at a time, and every queued item will be handled.

/// The content of a mailbox and the state of its receiver. `D`: a point in time.
#[derive(Debug)]
pub struct Slot<T, D> {
    items: Vec<T>,
    receiver: Receiver<D>,
}

/// The state of the receiver. Senders make no system call unless it sleeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Receiver<D> {
    /// It runs, or has been woken.
    Awake,
    /// It sleeps until it is woken or the deadline passes.
    Asleep { deadline: Option<D> },
    /// It sleeps, and a sender does its work. `late`: the deadline has passed meanwhile.
    Represented { deadline: Option<D>, late: bool },
}

/// The action that a sender must take after it has added items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Then {
    /// Do nothing: another thread is working, and will see the items.
    Leave,
    /// Wake the receiver.
    Wake,
    /// Do the receiver's work: [`Slot::collect`], work, [`Slot::stood_in`].
    StandIn,
}

impl<T, D> Default for Slot<T, D> {
    fn default() -> Self {
        Slot { items: Vec::new(), receiver: Receiver::Awake }
    }
}

impl<T, D: Copy + Ord> Slot<T, D> {
    /// The items that have not been collected yet.
    pub fn items(&mut self) -> &mut Vec<T> {
        &mut self.items
    }

    /// Decides what a sender does after it has added items. `may` says whether it may run them
    /// inline.
    pub fn added(&mut self, may: impl FnOnce(&[T]) -> bool) -> Then {
        let Receiver::Asleep { deadline } = self.receiver else { return Then::Leave };
        if may(&self.items) {
            self.receiver = Receiver::Represented { deadline, late: false };
            Then::StandIn
        } else {
            self.receiver = Receiver::Awake;
            Then::Wake
        }
    }

    /// Swaps the items into `into`, which must be empty. Called by the receiver, or by a sender
    /// that runs its work inline.
    pub fn collect(&mut self, into: &mut Vec<T>) {
        assert!(!matches!(self.receiver, Receiver::Asleep { .. }), "a sleeper does no work");
        debug_assert!(into.is_empty());
        std::mem::swap(&mut self.items, into);
    }

    /// Ends a sender's inline work. `new_deadline` is the receiver's next deadline.
    ///
    /// Returns true if the sender must wake the receiver, because items are left, or because the
    /// deadline has passed or is now earlier.
    #[must_use]
    pub fn stood_in(&mut self, new_deadline: Option<D>) -> bool {
        let Receiver::Represented { deadline, late } = self.receiver else {
            panic!("only a sender that stands in gives the work back");
        };
        let sooner = match (new_deadline, deadline) {
            (None, _) => false,
            (Some(_), None) => true,
            (Some(new), Some(old)) => new < old,
        };
        let wake = !self.items.is_empty() || sooner || late;
        self.receiver = if wake { Receiver::Awake } else { Receiver::Asleep { deadline } };
        wake
    }

    /// The receiver has nothing else to do: it sleeps, unless there are items.
    pub fn wait(&mut self, deadline: Option<D>) {
        assert!(matches!(self.receiver, Receiver::Awake), "there is one receiver");
        if self.items.is_empty() {
            self.receiver = Receiver::Asleep { deadline };
        }
    }

    /// Whether the receiver may run.
    pub fn is_awake(&self) -> bool {
        matches!(self.receiver, Receiver::Awake)
    }

    /// The time at which the receiver must wake by itself. It is `None` if that time has passed
    /// during a sender's inline work, because the sender will then wake it.
    pub fn deadline(&self) -> Option<D> {
        match self.receiver {
            Receiver::Asleep { deadline } | Receiver::Represented { deadline, late: false } => {
                deadline
            }
            Receiver::Represented { late: true, .. } | Receiver::Awake => None,
        }
    }

    /// The receiver's deadline has passed.
    pub fn passed(&mut self) {
        match &mut self.receiver {
            Receiver::Asleep { .. } => self.receiver = Receiver::Awake,
            // The receiver's next work is known only when the sender has finished.
            Receiver::Represented { late, .. } => *late = true,
            Receiver::Awake => {}
        }
    }
}
