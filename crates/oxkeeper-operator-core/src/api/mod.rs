//! The operator's resources. The comments of their fields are what `kubectl explain` shows.
//!
//! As in the chart's values, an empty string means that a field is not set.

/// Defines parts of a spec, with each default next to its field. A field that a resource omits
/// has its default, whichever other fields are given.
macro_rules! sections {
    (@default) => { Default::default() };
    (@default $value:expr) => { $value };
    ($(
        $(#[$attribute:meta])*
        pub struct $name:ident {
            $($(#[$($field_attribute:tt)*])* pub $field:ident: $kind:ty $(= $value:expr)?,)*
        }
    )*) => {$(
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[serde(default, rename_all = "camelCase")]
        $(#[$attribute])*
        pub struct $name {
            $($(#[$($field_attribute)*])* pub $field: $kind,)*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: sections!(@default $($value)?),)* }
            }
        }
    )*};
}

mod backup;
mod cluster;
mod console;
mod crd;
mod layout;
mod modes;
mod objects;
mod pod;
mod resources;
mod server;
mod status;
mod task;
mod znode;

pub use backup::*;
pub use cluster::*;
pub use console::*;
pub use crd::crds;
pub use layout::*;
pub use modes::*;
pub use objects::*;
pub use pod::*;
pub use server::*;
pub use status::*;
pub use task::*;
pub use znode::*;

/// The API group of the resources, and the prefix of the operator's labels and annotations.
pub const GROUP: &str = "oxkeeper.internal";
/// The API version of the resources.
pub const VERSION: &str = "v1alpha1";

/// Labels, annotations or settings.
pub type StringMap = std::collections::BTreeMap<String, String>;
