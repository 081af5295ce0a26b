//! Formats the numbers, lists and shell words in findings and errors.

use oxkeeper_proto::ServerId;

use crate::ensemble::Server;

/// Bytes as `512`, `61K`, `1.2G`, by powers of 1024.
pub fn bytes(count: u64) -> String {
    let (mut number, mut unit) = (count as f64, "");
    for next in ["K", "M", "G", "T"] {
        if number < 1024.0 {
            break;
        }
        (number, unit) = (number / 1024.0, next);
    }
    match number < 10.0 && !unit.is_empty() {
        true => format!("{number:.1}{unit}"),
        false => format!("{number:.0}{unit}"),
    }
}

/// `1 session`, `2 sessions`; the plural of `watch` is no other word's.
pub fn counted(count: usize, noun: &str) -> String {
    let end = match (count, noun) {
        (1, _) => "",
        (_, "watch") => "es",
        _ => "s",
    };
    format!("{count} {noun}{end}")
}

/// `server 2`, `servers 2 and 3`, `servers 2, 3 and 4`.
pub fn server_list(ids: &[ServerId]) -> String {
    let ids: Vec<String> = ids.iter().map(ServerId::to_string).collect();
    match &ids[..] {
        [] => "no server".to_owned(),
        [one] => format!("server {one}"),
        [most @ .., last] => format!("servers {} and {last}", most.join(", ")),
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
pub(crate) fn name_list(servers: &[&Server]) -> String {
    match servers.iter().map(|server| server.id).collect::<Option<Vec<_>>>() {
        Some(ids) => server_list(&ids),
        None => join_names(&servers.iter().map(|server| server.name()).collect::<Vec<_>>()),
    }
}

/// `word` as a shell reads it back.
pub fn quote(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-=+:,@%".contains(c);
    match !word.is_empty() && word.chars().all(plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', "'\\''")),
    }
}
