//! Formats the lists and shell words in findings and errors.

pub use oxkeeper_common::{quote, quote_literal};
use oxkeeper_proto::ServerId;

use crate::ensemble::Server;

/// `server 2`, `servers 2 and 3`, `servers 2, 3 and 4`.
pub fn server_list(ids: &[ServerId]) -> String {
    let ids: Vec<String> = ids.iter().map(ServerId::to_string).collect();
    match &ids[..] {
        [] => "no server".to_owned(),
        [one] => format!("server {one}"),
        _ => format!("servers {}", join_names(&ids)),
    }
}

/// Joins names with commas, and the last two with `and`.
pub(crate) fn join_names(names: &[String]) -> String {
    match names {
        [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
        _ => names.concat(),
    }
}

/// Lists servers by their ids as [`server_list`] does, or by their names if an id is unknown.
pub fn name_list(servers: &[&Server]) -> String {
    match servers.iter().map(|server| server.id).collect::<Option<Vec<_>>>() {
        Some(ids) => server_list(&ids),
        None => join_names(&servers.iter().map(|server| server.name()).collect::<Vec<_>>()),
    }
}
