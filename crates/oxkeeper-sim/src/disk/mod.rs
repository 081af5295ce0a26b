//! Disks: which of their operations fail, which promises they break, and what a start must make of it.
//!
//! | module | what it holds |
//! |---|---|
//! | [`plan`] | what the seed decides |
//! | [`apache`] | directories as another server leaves them |
//! | [`heritage`] | ensembles that were Apache's until now |
//! | [`crash_points`] | a disk that loses power at any operation of any phase |
//! | [`trust`] | who kept his promises; how many may break them; when another disk may take a place |
//! | [`hang`] | disks that do nothing |
//! | [`space`] | disks that fill up |
//! | [`deleted`] | files and log directories that are deleted |
//! | [`rot`] | damage to files |
//! | [`damage`] | members that rejoin after such damage has stopped their load |

pub mod apache;
pub mod crash_points;
pub mod damage;
pub mod deleted;
pub mod hang;
pub mod heritage;
pub mod plan;
pub mod rot;
pub mod space;
pub mod trust;

pub use crash_points::{Aims, CrashingDisk, Phase};
pub use plan::DiskPlan;
pub use trust::Trust;
