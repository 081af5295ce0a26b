//! Rate limits, as commands and the configuration set them. Source: `docs/spec/controls.md` 3.

use std::fmt;
use std::net::IpAddr;
use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

/// The clients to which a limit applies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// The clients with this address.
    Address(IpAddr),
    /// The clients with this identity, as `oxkeeper sessions` shows it.
    Identity(String),
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Address(address) => address.fmt(f),
            Target::Identity(name) => name.escape_debug().fmt(f),
        }
    }
}

/// The allowed traffic per second. The default is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    /// The number of requests.
    pub requests: Option<NonZeroU64>,
    /// The bytes of requests, and of the replies to reads.
    pub bytes: Option<NonZeroU64>,
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.requests, self.bytes) {
            (None, None) => f.write_str("unlimited"),
            (Some(requests), None) => write!(f, "{requests} requests/s"),
            (None, Some(bytes)) => write!(f, "{bytes} bytes/s"),
            (Some(requests), Some(bytes)) => write!(f, "{requests} requests/s and {bytes} bytes/s"),
        }
    }
}

/// A limit in effect.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RateLimit {
    /// The limited clients.
    pub target: Target,
    /// Their rate.
    pub rate: Rate,
    /// Whether the configuration has the same limit, so that it outlives a restart.
    pub is_configured: bool,
    /// The number of requests that the limit has delayed.
    pub delayed: u64,
}
