//! Reads znodes with each login's own ZooKeeper session, so that the servers enforce their ACLs.

mod account;
mod children;
mod errors;
mod session;
pub mod value;

pub use self::account::{Account, Credentials};
pub use self::children::ChildLists;
pub use self::errors::{explain, explain_write, is_unknown_outcome};
pub use self::session::{REPLY_LIMIT, Session};
