//! Transaction logs (`log.*`), one file at a time.
//!
//! [`scan()`] passes every intact record to a callback and reports why the records end. [`verify()`],
//! [`dump()`] and [`repair()`] are built on it.

mod dump;
mod missing_end;
mod repair;
mod repair_steps;
mod scan;
mod verify;

pub use dump::{DumpOptions, dump};
pub use repair::{RepairOptions, Repaired, repair};
pub use scan::{EndReason, Ending, scan};
pub use verify::{Report, verify, verify_all};
