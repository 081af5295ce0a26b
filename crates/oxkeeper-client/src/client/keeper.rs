//! ClickHouse Keeper's extensions of the protocol, which Oxkeeper serves too.
//!
//! They replace many requests by one: a list that includes the children's data, a recursive list, a
//! multiRead with watches, an atomic removal of a subtree, and writes that do not fail if there is
//! nothing to do. The methods are those of [`Client`]; this module has their types.
//!
//! Apache ZooKeeper has none of these operations, and Oxkeeper offers the writes only while its
//! leader can serve them. **The features belong to a connection**, so they can change whenever the
//! client reconnects. The client reads them once on each connection, before the first extension. A
//! request that the connection lacks is not sent, and fails with
//! [`ErrorCode::Unimplemented`](crate::ErrorCode::Unimplemented). Handle that error even if
//! [`Client::features`] has reported the feature:
//!
//! ```no_run
//! use oxkeeper_client::{Acl, Client, CreateMode, Error, ErrorCode};
//!
//! /// Creates a znode unless it exists, on any server.
//! async fn ensure(client: &Client, path: &str) -> Result<(), Error> {
//!     let acl = Acl::open_unsafe();
//!     match client.create_if_not_exists(path, None, &acl, false).await {
//!         Err(Error::Refused(ErrorCode::Unimplemented)) => {}
//!         result => return result,
//!     }
//!     match client.create(path, None, &acl, CreateMode::Persistent).await {
//!         Err(Error::Refused(ErrorCode::NodeExists)) => Ok(()),
//!         result => result.map(drop),
//!     }
//! }
//! ```
//!
//! A Keeper that is too old to have `/keeper/feature_flags` counts as a server without extensions.

mod children;
mod reads;
mod writes;

pub use oxkeeper_proto::keeper::{ChildFilter, Feature, Features};
use tokio::sync::oneshot;

pub use self::children::{Child, Children, ListOptions};
pub(super) use self::reads::watch_effects;
pub use self::reads::{Found, Read};
pub use self::writes::{ANY_STAT, Operation, Outcome};
use super::session::Call;
use super::{Client, Reply};

/// # Detecting ClickHouse Keeper's extensions
impl Client {
    /// Returns the [extensions](crate::keeper) that the current connection offers. The set is empty
    /// for Apache ZooKeeper. Only the first call on each connection sends a request.
    ///
    /// # Errors
    ///
    /// Only the [errors that any request can have](crate#errors).
    pub fn features(&self) -> Reply<Features> {
        let (answer, reply) = oneshot::channel();
        self.call(Call::Features(answer));
        Reply::new(&self.calls, reply, |answer| Ok(Features::from_data(&answer?)))
    }
}
