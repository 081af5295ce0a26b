//! Integration tests of certificates, key stores, TLS and Kerberos.
//!
//! They are modules of one test binary, so that the crate is linked once.

#![allow(clippy::unwrap_used, reason = "a failure in a test helper fails the test")]

mod certificates;
#[cfg(feature = "gssapi")]
mod gssapi;
mod java;
mod settings;
mod stores;
mod tls;
