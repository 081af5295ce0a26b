//! The settings that a running ensemble can change only one step at a time.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A setting in which two members can communicate only if they are at most one step apart.
pub trait Mode: Copy + Ord + 'static {
    /// All values in ascending order, with their names.
    const STEPS: [(Self, &'static str); 4];

    /// The position of this value in [`Mode::STEPS`].
    fn step(self) -> usize {
        Self::STEPS.partition_point(|(mode, _)| *mode < self)
    }

    /// The name of this value in a resource and in a flag.
    fn name(self) -> &'static str {
        Self::STEPS[self.step()].1
    }

    /// Returns the value with this name.
    fn from_name(name: &str) -> Option<Self> {
        Self::STEPS.into_iter().find(|(_, known)| *known == name).map(|(mode, _)| mode)
    }
}

/// How the members use TLS.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// No port uses TLS.
    #[default]
    Plain,
    /// The members accept both TLS and plaintext.
    Accept,
    /// The members also connect to each other with TLS.
    Both,
    /// All ports require TLS, and clients need a certificate.
    Only,
}

impl Mode for TlsMode {
    const STEPS: [(Self, &'static str); 4] = [
        (Self::Plain, "plain"),
        (Self::Accept, "accept"),
        (Self::Both, "both"),
        (Self::Only, "only"),
    ];
}

/// How the members log in to each other.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum QuorumSasl {
    /// The members do not log in.
    #[default]
    Disabled,
    /// A member accepts logins from other members.
    Accept,
    /// A member also logs in to the other members.
    Login,
    /// A member also refuses members that do not log in.
    Required,
}

impl Mode for QuorumSasl {
    const STEPS: [(Self, &'static str); 4] = [
        (Self::Disabled, "disabled"),
        (Self::Accept, "accept"),
        (Self::Login, "login"),
        (Self::Required, "required"),
    ];
}
