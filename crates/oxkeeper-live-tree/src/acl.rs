//! Parses and formats ACLs, and interprets those that servers show to a client.

use std::borrow::Cow;
use std::collections::BTreeSet;

use oxkeeper_client::{Acl, Id, perms};
use oxkeeper_proto::client::OPEN_UNSAFE;

const LETTERS: [(char, i32); 5] = [
    ('c', perms::CREATE),
    ('d', perms::DELETE),
    ('r', perms::READ),
    ('w', perms::WRITE),
    ('a', perms::ADMIN),
];

/// Formats permissions as letters, such as `cdrwa`.
pub fn letters(perms: i32) -> String {
    LETTERS.iter().filter(|(_, bit)| perms & bit != 0).map(|(letter, _)| *letter).collect()
}

/// Parses `scheme:id:permissions`, whose id may have colons and commas. Each fault is added to
/// `complaints`; an unknown letter is skipped.
pub fn parse_entry(entry: &str, complaints: &mut Vec<String>) -> Option<Acl> {
    let parts = entry.split_once(':').and_then(|(scheme, rest)| {
        let (id, letters) = rest.rsplit_once(':')?;
        Some((scheme, id, letters))
    });
    let Some((scheme, id, letters)) = parts else {
        complaints.push(format!("{entry} does not have the form scheme:id:perm"));
        return None;
    };
    let mut bits = 0;
    for letter in letters.chars() {
        match LETTERS.iter().find(|(known, _)| *known == letter) {
            Some((_, bit)) => bits |= bit,
            None => complaints.push(format!("Unknown perm type: {letter}")),
        }
    }
    Some(Acl::new(bits, scheme, id))
}

/// Formats an entry in the form that [`parse_entry`] reads.
pub fn entry_text(entry: &Acl) -> String {
    format!("{}:{}:{}", entry.id.scheme, entry.id.id, letters(entry.perms))
}

/// Whether a server has hidden the password hash of this entry, as it does from every client that
/// may not change the ACL.
pub fn hides_digest(entry: &Acl) -> bool {
    entry.id.scheme == "digest" && entry.id.id.ends_with(":x")
}

/// Replaces an empty ACL, which allows everything but which no server accepts, by the open one.
pub fn or_open(acl: Vec<Acl>) -> Vec<Acl> {
    if acl.is_empty() { Acl::open_unsafe() } else { acl }
}

/// An ACL as ZooKeeper stores it. Keeper shows the open ACL as an empty list, and keeps duplicates.
pub fn normalized(mut acl: Vec<Acl>) -> Vec<Acl> {
    if acl.len() > 1 {
        let mut seen = BTreeSet::new();
        acl.retain(|entry| seen.insert(entry.clone()));
    }
    or_open(acl)
}

/// Sorts the entries for a comparison, since their order has no meaning.
pub fn sorted(mut acl: Vec<Acl>) -> Vec<Acl> {
    acl.sort_unstable();
    acl
}

/// The permissions that `acl` gives to every client.
pub fn of_anyone(acl: &[Acl]) -> i32 {
    let open = acl.iter().filter(|entry| entry.id.scheme == "world" && entry.id.id == "anyone");
    open.fold(0, |bits, entry| bits | entry.perms)
}

/// The permissions that `acl` gives to `id`, including those of every client.
pub fn granted_to(acl: &[Acl], id: &Id) -> i32 {
    let applying = acl.iter().filter(|entry| entry.id == *id || entry.id.scheme == "world");
    applying.fold(0, |bits, entry| bits | entry.perms)
}

/// Whether `acl` is the open ACL, which Keeper shows as an empty list.
pub fn is_open(acl: &[Acl]) -> bool {
    acl.is_empty() || acl == OPEN_UNSAFE
}

/// Whether the children that are created with the open ACL inherit `acl`.
pub fn has_marker(acl: &[Acl]) -> bool {
    acl.iter().any(Acl::is_inheritance_marker)
}

/// Returns the list that a create must send, so that the servers store exactly `acl`.
///
/// Below the inheritance marker, that is the open entry twice, which servers store as one.
/// Elsewhere it is sent once, because the request may be close to `jute.maxbuffer`.
pub fn exactly(acl: &[Acl], is_below_marker: bool) -> Cow<'_, [Acl]> {
    if is_below_marker && acl == OPEN_UNSAFE { [acl, acl].concat().into() } else { acl.into() }
}

/// Returns a warning about the open znodes that a command has reproduced below the marker.
pub fn open_below_marker(paths: &[String]) -> Option<String> {
    let more = match paths.len().checked_sub(1)? {
        0 => " has".to_owned(),
        others => format!(" and {others} more have"),
    };
    Some(format!(
        "{}{more} the open ACL of the source, although the parent has the inheritance marker. \
         `setAcl --inherit -R` protects such znodes.",
        paths[0]
    ))
}
