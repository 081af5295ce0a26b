//! Limits the pinned reads of all connections, and reserves their replies.

use std::sync::Arc;

use super::admission::Grant;
use super::budget::OutputBudget;

/// Maximum number of reads on a server that are pinned by plan. Each view makes every write a
/// little more expensive, and building this many replies takes longer than a flush anyway.
const MAX_PINS: usize = 16;

/// Counts the pinned reads of a server, and the queued reads that will become such.
#[derive(Debug, Default)]
pub(crate) struct Pins(Arc<()>);

/// The permission to pin one read, and the memory for its reply. Dropping it frees both.
#[derive(Debug)]
pub(crate) struct Pin {
    _counted: Arc<()>,
    pub reservation: Grant,
}

impl Pins {
    /// Returns a pin, unless all are in use.
    pub fn take(&self) -> Option<Pin> {
        let pin = self.take_beyond_limit();
        (Arc::strong_count(&self.0) - 1 <= MAX_PINS).then_some(pin)
    }

    /// Returns a pin for a read that has become costly since it was planned. Only the budget limits
    /// their number.
    pub fn take_beyond_limit(&self) -> Pin {
        Pin { _counted: self.0.clone(), reservation: Grant::default() }
    }

    /// Returns a pin for a read whose reply is expected to have `bytes`. The replies of all such
    /// pins fit into half of the `budget`.
    pub fn plan(&self, budget: &OutputBudget, bytes: usize) -> Option<Pin> {
        if budget.limit() / 2 / MAX_PINS < bytes {
            return None;
        }
        let mut pin = self.take()?;
        budget.plan(&mut pin.reservation, bytes, bytes).then_some(pin)
    }
}
