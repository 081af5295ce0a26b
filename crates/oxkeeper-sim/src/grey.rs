//! Grey faults: members, links and clients that are slow but not dead.
//!
//! A run with these faults has the timing of a real ensemble, and bystanders that only keep a
//! session or send small writes. `check::grey` checks what they suffer.

pub mod faults;
pub mod plan;
