//! Tests that run the `oxkeeper` program.

#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]

mod client_port;
mod commands;
mod console;
mod documents;
mod events;
mod export;
mod http;
mod layout;
mod load_queries;
mod output;
mod pod;
mod process;
mod server_process;
mod test_dir;
mod test_server;
