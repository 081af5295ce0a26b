//! Formats the lists and shell words in findings and errors.

pub use oxkeeper_common::{quote, quote_literal};
use oxkeeper_proto::ServerId;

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
