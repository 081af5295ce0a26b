//! Authentication of clients and of other servers.
//!
//! The crate `oxkeeper-security` implements certificates, key stores and SASL without I/O. This
//! folder applies them to connections and keeps the keys current. ACLs are checked elsewhere, in
//! `oxkeeper-state`.
//!
//! | module | job |
//! |---|---|
//! | [`security`] | loads the keys of each port, and reloads them when their files change |
//! | [`identities`] | turns a client's certificate or SASL login into identities for ACLs |
//! | [`peer_access`] | authenticates the other servers, in both directions |
//! | [`blocking_pool`] | limits the threads that wait for a keytab or a KDC |

pub mod blocking_pool;
pub mod identities;
pub mod peer_access;
pub mod security;
