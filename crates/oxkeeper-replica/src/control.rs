//! Carries an operator's request from the driver to the replica.
//!
//! The driver checks that the caller is the super user. Source: `docs/spec/controls.md`.

use std::fmt;
use std::net::IpAddr;

use oxkeeper_api::control::{Answer, Control};
use oxkeeper_proto::client::Id;

/// The sender of a request over the network.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The sender's address.
    pub address: IpAddr,
    /// The identities that the sender has proved.
    pub ids: Vec<Id>,
}

/// A [`Control`] on its way to the replica.
pub struct Request {
    /// The action to carry out.
    pub control: Control,
    /// `None` for a reload of the configuration.
    pub caller: Option<Caller>,
    /// Receives the answer, or the reason for a refusal. It must not block.
    pub reply: Box<dyn FnOnce(Result<Answer, String>) + Send + Sync>,
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.control.fmt(f)
    }
}
