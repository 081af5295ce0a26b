//! Texts that both shells have in common: stats, ACLs, dumps, states. Source: `docs/spec/operations.md` 5.2 to 5.4.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use jiff::Timestamp;
use oxkeeper_client::{Acl, EventKind, Stat, State};
pub use oxkeeper_live_tree::acl::{
    entry_text as acl_entry, letters, parse_entry as parse_acl_entry,
};
use serde_json::Value;

use crate::fail::{Done, Fail};

/// A date as `Mon Nov 23 16:37:05 UTC 2026`, always in UTC. `ms` counts from 1970.
pub fn date(ms: i64) -> String {
    Timestamp::from_millisecond(ms).unwrap_or_default().strftime("%a %b %d %T UTC %Y").to_string()
}

/// The stat block of `docs/spec/operations.md` 5.3.
pub fn stat(stat: &Stat) -> String {
    format!(
        "cZxid = {:#x}\nctime = {}\nmZxid = {:#x}\nmtime = {}\npZxid = {:#x}\ncversion = {}\n\
         dataVersion = {}\naclVersion = {}\nephemeralOwner = {:#x}\ndataLength = {}\n\
         numChildren = {}\n",
        stat.czxid,
        date(stat.ctime),
        stat.mzxid,
        date(stat.mtime),
        stat.pzxid,
        stat.cversion,
        stat.version,
        stat.aversion,
        stat.ephemeral_owner,
        stat.data_length,
        stat.num_children
    )
}

/// Reads `scheme:id:perms,…`; with what could not be read, which is left out as in the reference.
pub fn parse_acl(text: &str) -> (Vec<Acl>, Vec<String>) {
    let mut complaints = Vec::new();
    let entries = text.split(',').filter_map(|entry| parse_acl_entry(entry, &mut complaints));
    (entries.collect(), complaints)
}

/// A hex dump, without the last line feed; of nothing, nothing.
pub fn hex_dump(data: &[u8]) -> String {
    if data.is_empty() {
        return String::new();
    }
    let rule = "+--------+-------------------------------------------------+----------------+";
    let mut text = format!(
        "         +-------------------------------------------------+\n         \
         |  0  1  2  3  4  5  6  7  8  9  a  b  c  d  e  f |\n{rule}\n"
    );
    for (row, bytes) in data.chunks(16).enumerate() {
        let hex: String = bytes.iter().map(|byte| format!(" {byte:02x}")).collect();
        let printable = |byte: &u8| match byte {
            0x20..=0x7e => char::from(*byte),
            _ => '.',
        };
        let chars: String = bytes.iter().map(printable).collect();
        text.push_str(&format!("|{:08x}|{hex:<48} |{chars:<16}|\n", row * 16));
    }
    text + rule
}

/// A state in the words of the reference's notifications.
pub fn state(state: State) -> &'static str {
    match state {
        State::Connecting => "Disconnected",
        State::Connected => "SyncConnected",
        State::ConnectedReadOnly => "ConnectedReadOnly",
        State::AuthFailed => "AuthFailed",
        State::Expired => "Expired",
        State::Closed => "Closed",
    }
}

/// What became of a znode, in the words of the reference.
pub fn event_kind(kind: EventKind) -> &'static str {
    match kind {
        EventKind::NodeCreated => "NodeCreated",
        EventKind::NodeDeleted => "NodeDeleted",
        EventKind::NodeDataChanged => "NodeDataChanged",
        EventKind::NodeChildrenChanged => "NodeChildrenChanged",
    }
}

/// Names an event in the JSON output. Scripts match these values.
pub fn verb(kind: EventKind) -> &'static str {
    match kind {
        EventKind::NodeCreated => "created",
        EventKind::NodeDeleted => "deleted",
        EventKind::NodeDataChanged => "changed",
        EventKind::NodeChildrenChanged => "other children below",
    }
}

/// Returns how the text output shows a [`verb`].
pub fn verb_text(verb: &str) -> &str {
    if verb == self::verb(EventKind::NodeChildrenChanged) { "children changed" } else { verb }
}

/// Data as JSON has it: text if it is text, else base64.
pub fn data_value(data: Option<&[u8]>) -> (&'static str, Value) {
    match data.map(|data| std::str::from_utf8(data).map_err(|_| data)) {
        None => ("data", Value::Null),
        Some(Ok(text)) => ("data", text.into()),
        Some(Err(data)) => ("base64", BASE64_STANDARD.encode(data).into()),
    }
}

/// Checks that `path` is a valid absolute path.
pub fn check_path(path: &str) -> Done {
    validate(path).map_err(|reason| Fail::BadPath { path: path.to_owned(), reason })
}

/// Returns the message of Apache ZooKeeper's client for an invalid path.
fn validate(path: &str) -> Result<(), String> {
    if path.is_empty() {
        return Err("Path length must be > 0".to_owned());
    }
    if !path.starts_with('/') {
        return Err("Path must start with / character".to_owned());
    }
    if path.len() == 1 {
        return Ok(());
    }
    if path.ends_with('/') {
        return Err("Path must not end with / character".to_owned());
    }
    let bad = |reason: &str, at: usize| {
        Err(format!("Invalid path string \"{path}\" caused by {reason} @{at}"))
    };
    if let Some(at) = path.chars().position(|c| c == '\0') {
        return bad("null character not allowed", at);
    }
    // Positions count characters; they point at the end of the component that is wrong.
    let mut at = 0;
    for name in path.split('/').skip(1) {
        at += 1;
        if name.is_empty() {
            return bad("empty node name specified", at);
        }
        at += name.chars().count();
        if name == "." || name == ".." {
            return bad("relative paths not allowed", at - 1);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stat_is_shown_as_in_the_reference() {
        let shown = stat(&Stat {
            czxid: 0x1_0000_0002,
            ctime: 1_795_451_825_000,
            data_length: 5,
            ..Stat::default()
        });
        let expected = "\
cZxid = 0x100000002
ctime = Mon Nov 23 16:37:05 UTC 2026
mZxid = 0x0
mtime = Thu Jan 01 00:00:00 UTC 1970
pZxid = 0x0
cversion = 0
dataVersion = 0
aclVersion = 0
ephemeralOwner = 0x0
dataLength = 5
numChildren = 0
";
        assert_eq!(shown, expected);
    }

    #[test]
    fn dates_are_in_utc() {
        assert_eq!(date(951_782_400_000), "Tue Feb 29 00:00:00 UTC 2000");
        assert_eq!(date(-1), "Wed Dec 31 23:59:59 UTC 1969");
    }

    #[test]
    fn an_acl_is_read() {
        let (entries, complaints) = parse_acl("world:anyone:r,digest:bob:x=y:z=:cdrwa,ip:::1:rw");
        let shown: Vec<_> =
            entries.iter().map(|entry| (entry.id.id.as_str(), letters(entry.perms))).collect();
        let expected = [("anyone", "r"), ("bob:x=y:z=", "cdrwa"), ("::1", "rw")];
        assert_eq!(shown, expected.map(|(id, letters)| (id, letters.to_owned())));
        assert!(complaints.is_empty());
        let (entries, complaints) = parse_acl("nonsense,world:anyone:rz");
        assert_eq!(entries.len(), 1);
        let expected = ["nonsense does not have the form scheme:id:perm", "Unknown perm type: z"];
        assert_eq!(complaints, expected);
    }

    #[test]
    fn a_hex_dump_has_sixteen_bytes_a_row() {
        let expected = "
         +-------------------------------------------------+
         |  0  1  2  3  4  5  6  7  8  9  a  b  c  d  e  f |
+--------+-------------------------------------------------+----------------+
|00000000| 77 6f 72 6c 64                                  |world           |
+--------+-------------------------------------------------+----------------+";
        assert_eq!(hex_dump(b"world"), expected[1..]);
        assert_eq!(hex_dump(&[0; 17]).lines().count(), 6);
        assert_eq!(hex_dump(b""), "");
    }

    #[test]
    fn bad_paths_are_refused_in_the_words_of_the_reference() {
        let check = |path, expected: &str| assert_eq!(validate(path).unwrap_err(), expected);
        check("a", "Path must start with / character");
        check("/a/", "Path must not end with / character");
        check(
            "/bad//path",
            "Invalid path string \"/bad//path\" caused by empty node name specified @5",
        );
        check("/a/../b", "Invalid path string \"/a/../b\" caused by relative paths not allowed @4");
        assert_eq!(validate("/"), Ok(()));
        assert_eq!(validate("/a/b.c/..d"), Ok(()));
    }
}
