//! The operator's resources. The comments of their fields are what `kubectl explain` shows.

mod modes;
mod status;
mod task;

pub use modes::*;
pub use status::*;
pub use task::*;

/// The API group of the resources, and the prefix of the operator's labels and annotations.
pub const GROUP: &str = "oxkeeper.internal";
/// The API version of the resources.
pub const VERSION: &str = "v1alpha1";
