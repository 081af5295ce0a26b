//! The types that the server, the tools and the operator exchange. With them here, a tool need not
//! import the server. The crate does no I/O.
//!
//! | module | what it holds |
//! |---|---|
//! | [`report`] | a server's answer to `oxst` |
//! | [`queries`] | the queries that only Oxkeeper has, and their answers |
//! | [`control`] | the requests with which an operator controls a server |
//! | [`rate`] | rate limits |
//! | [`reload`] | the messages of `oxkeeper reload` and `oxkeeper save` |
//! | [`retention`] | the rule by which a full history drops events |
//! | [`settings`] | the settings that the configuration passes to the replica |
//!
//! The JSON form of these types is a wire format, which the previous release reads and writes too.
//! Their Rust API is internal to Oxkeeper, and may change in any release.

pub mod control;
pub mod queries;
pub mod rate;
pub mod reload;
pub mod report;
pub mod retention;
pub mod settings;
