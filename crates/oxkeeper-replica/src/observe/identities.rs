//! Names the identities of a client for operators, without their secrets.

use oxkeeper_proto::client::Id;

/// Maximum number of identities that are named. A connection may have hundreds.
pub(crate) const MAX_NAMES: usize = 8;
/// Maximum length of a name in bytes. A longer one is cut, and ends with `...`.
const MAX_NAME_BYTES: usize = 256;

/// Returns names such as `digest:alice` for the identities that a client has proved.
///
/// The password hash of a digest is left out, and so is the `ip` identity that every client has.
pub fn identity_names(ids: &[Id]) -> Vec<String> {
    let mut names = Vec::new();
    for id in ids.iter().filter(|id| id.scheme != "ip") {
        let name = name_of(id);
        if !names.contains(&name) {
            names.push(name);
        }
        if names.len() == MAX_NAMES {
            break;
        }
    }
    names
}

pub(crate) fn name_of(id: &Id) -> String {
    let user: &str = match &*id.scheme {
        "digest" => id.id.split(':').next().unwrap_or_default(),
        "super" if id.id.is_empty() => return "super".to_owned(),
        _ => &id.id,
    };
    let room = MAX_NAME_BYTES.saturating_sub(id.scheme.len() + 1);
    if user.len() <= room {
        return format!("{}:{user}", id.scheme);
    }
    let end = (0..=room.saturating_sub(3)).rfind(|end| user.is_char_boundary(*end)).unwrap_or(0);
    format!("{}:{}...", id.scheme, &user[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_contain_no_password_hash_and_no_address() {
        let ids = [
            Id::new("ip", "127.0.0.1"),
            Id::new("digest", "alice:aYXlLOpEooaV1cRAvUL1fp9Qt7E="),
            Id::new("digest", "alice:b2YXlLOpEooaV1cRAvUL1fp9Qt7="),
            Id::new("sasl", "bob"),
            Id::new("x509", "CN=x,O=a:b"),
        ];
        assert_eq!(identity_names(&ids), ["digest:alice", "sasl:bob", "x509:CN=x,O=a:b"]);
    }

    #[test]
    fn names_are_bounded_in_number_and_length() {
        let long = |index| Id::new("sasl", format!("{index}{}", "ä".repeat(200)).as_str());
        let names = identity_names(&(0..100).map(long).collect::<Vec<_>>());
        assert_eq!(names.len(), MAX_NAMES);
        assert!(names.iter().all(|name| name.len() <= MAX_NAME_BYTES && name.ends_with("ä...")));
    }
}
