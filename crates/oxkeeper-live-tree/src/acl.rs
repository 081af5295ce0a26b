//! Parses and formats ACLs, and interprets those that servers show to a client.

mod edit;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use oxkeeper_client::{Acl, Id, perms};
use oxkeeper_state::acl;
use oxkeeper_state::auth::AuthSettings;

pub use self::edit::{Edit, Removal};

/// An ACL that lets only the super user access a znode.
pub static CLOSED_ACL: LazyLock<[Acl; 1]> = LazyLock::new(|| [Acl::new(0, "world", "anyone")]);

const LETTERS: [(char, i32); 5] = [
    ('c', perms::CREATE),
    ('d', perms::DELETE),
    ('r', perms::READ),
    ('w', perms::WRITE),
    ('a', perms::ADMIN),
];

/// The lengths in bytes of the hashes that the scheme `digest` can use, from MD5 to SHA-512.
const HASH_LENGTHS: [usize; 6] = [16, 20, 28, 32, 48, 64];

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

/// Parses the entries of an ACL that a person has typed, separated by commas or line breaks.
///
/// # Errors
///
/// Fails with the first fault, because a part of an ACL grants other rights than were meant.
pub fn parse_typed(text: &str) -> Result<Vec<Acl>, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.flat_map(split_entries).map(parse_typed_entry).collect()
}

/// Parses one entry that a person has typed. Its id may have commas.
///
/// # Errors
///
/// Fails if any part is not understood, or if no password could match a `digest` entry.
pub fn parse_typed_entry(text: &str) -> Result<Acl, String> {
    let mut complaints = Vec::new();
    let Some(entry) = parse_entry(text, &mut complaints) else { return Err(complaints.remove(0)) };
    if hides_digest(&entry) {
        return Err("The server has replaced a password hash by x, because you lack the \
                    permission admin"
            .to_owned());
    }
    if !complaints.is_empty() {
        return Err(format!("{}. The permissions are the letters c, d, r, w and a", complaints[0]));
    }
    if entry.id.scheme == "digest" && !is_user_and_hash(&entry.id.id) {
        // The id is not repeated, because it probably holds a password.
        return Err("A digest entry needs the user and the hash of the password, as `oxkeeper \
                    digest` prints them"
            .to_owned());
    }
    Ok(entry)
}

fn is_user_and_hash(id: &str) -> bool {
    let hash = id.split_once(':').and_then(|(_, hash)| BASE64_STANDARD.decode(hash).ok());
    hash.is_some_and(|hash| HASH_LENGTHS.contains(&hash.len()))
}

/// Splits a line at the commas that do not belong to the subject of an `x509` entry.
fn split_entries(line: &str) -> Vec<&str> {
    let (mut entries, mut start, mut piece) = (Vec::new(), 0, 0);
    for (comma, _) in line.match_indices(',') {
        let is_x509 = line[start..].starts_with("x509:");
        if !(is_x509 && continues_subject(&line[piece..comma], &line[comma + 1..])) {
            entries.push(&line[start..comma]);
            start = comma + 1;
        }
        piece = comma + 1;
    }
    entries.push(&line[start..]);
    entries
}

/// Whether the comma between `before` and `after` is part of a subject. It is if it is escaped, or
/// if no permissions precede it and an attribute such as `OU=` follows.
fn continues_subject(before: &str, after: &str) -> bool {
    let is_letter = |c| LETTERS.iter().any(|(letter, _)| *letter == c);
    let has_permissions = before.trim_end_matches(is_letter).ends_with(':');
    let rest = after.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '.');
    before.ends_with('\\')
        || (!has_permissions && rest.len() < after.len() && rest.starts_with('='))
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

/// Whether `acl` gives one of `wanted` to a client at the address `host`. `names` are its identities
/// as servers list them, such as `digest:alice`, so a `digest` entry counts whatever its hash is.
pub fn admits(acl: &[Acl], wanted: i32, names: &[String], host: &str) -> bool {
    let id = |name: &String| match name.split_once(':').unwrap_or((name, "")) {
        ("digest", user) => Id::new("digest", format!("{user}:x")),
        (scheme, id) => Id::new(scheme, id),
    };
    let ids = Vec::from_iter(names.iter().map(id).chain([Id::new("ip", host)]));
    let acl =
        Vec::from_iter(acl::redacted(acl).map(|(bits, scheme, id)| Acl::new(bits, scheme, &id)));
    let settings = AuthSettings { sasl_enabled: true, x509_enabled: true, ..Default::default() };
    acl::permits(&settings, &acl, wanted, &ids)
}

/// Whether both ACLs have the same entries, as far as hidden password hashes let one tell.
pub fn is_alike(one: &[Acl], other: &[Acl]) -> bool {
    if one == other {
        return true;
    }
    let redacted = |list| acl::redacted(list).collect::<BTreeSet<_>>();
    match one.iter().chain(other).any(hides_digest) {
        true => redacted(one) == redacted(other),
        false => BTreeSet::from_iter(one) == BTreeSet::from_iter(other),
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn an_acl_that_is_not_understood_in_full_is_refused() {
        for text in [
            "world:anyone:read",
            "sasl:app,world:anyone:r",
            "x509:CN=app,world:anyone:r",
            "x509:CN=app:r,OU=ops:r",
            "x509:CN=app, OU=ops:r",
            "world:anyone:r,",
            "digest:app:secret:cdrwa",
            "digest:app:x:cdrwa",
            "digest:app:cdrwa",
        ] {
            let complaint = parse_typed(text).unwrap_err();
            assert!(!complaint.contains("secret"), "{complaint}");
        }
    }

    #[test]
    fn printed_entries_are_read_back_and_any_text_gets_an_answer() {
        let ids = [
            ("world", "anyone"),
            ("auth", ""),
            ("ip", "::1/128"),
            ("sasl", "app/host@REALM"),
            ("digest", "bob:Kd3fbFlnPUNuVSLLSbAu0K7IbCE="),
            ("x509", "CN=app,OU=ops,O=Example"),
            ("x509", r"CN=Doe\, Jane,1.2.840.113549.1.9.1=#1603,O=ü"),
        ];
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..2000 {
            let mut acl = Vec::new();
            for _ in 0..rng.random_range(1..5) {
                let (scheme, id) = ids[rng.random_range(0..ids.len())];
                acl.push(Acl::new(rng.random_range(0..32), scheme, id));
            }
            let texts: Vec<_> = acl.iter().map(entry_text).collect();
            let text = texts.join([",", "\n", "\r\n"][rng.random_range(0..3)]);
            assert_eq!(parse_typed(&text).as_ref(), Ok(&acl), "{text}");
            let start: String = text.chars().take(rng.random_range(0..text.len())).collect();
            assert!(parse_typed(&start).map_or(true, |part| part.len() <= acl.len()));
        }
    }
}
