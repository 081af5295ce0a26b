//! Temporary ACL entries, which give the restore access to znodes whose ACL would lock it out.
//!
//! They can be recognized in the ACL alone, so that a later run removes those of a killed one. A
//! restore without credentials adds one entry for [`OWN_USER`]. The entries for other identities
//! look like an administrator's, so they stand between two markers that grant nothing.

use std::sync::LazyLock;

use oxkeeper_client::{Acl, perms};

/// The digest user of a restore that has no credentials but may need temporary ACL entries.
pub const OWN_USER: &str = "oxkeeper-restore";

/// The entries before and after the temporary ones. No server can disable the scheme `ip`.
static MARKERS: LazyLock<[Acl; 2]> =
    LazyLock::new(|| ["0.0.0.1", "0.0.0.2"].map(|address| Acl::new(0, "ip", address)));

/// Returns `saved` with a temporary entry, which servers expand to the session's identities.
pub fn added_to(saved: &[Acl], has_credentials: bool) -> Vec<Acl> {
    let entry = Acl::new(perms::ALL, "auth", "");
    let [begin, end] = MARKERS.clone();
    let added = if has_credentials { vec![begin, entry, end] } else { vec![entry] };
    [saved, &added].concat()
}

/// Returns `acl` without its temporary entries, if it has some.
pub fn removed_from(acl: &[Acl]) -> Option<Vec<Acl>> {
    let mut rest = acl.to_vec();
    let position = |marker| acl.iter().position(|entry| entry == marker);
    if let (Some(begin), Some(end)) = (position(&MARKERS[0]), position(&MARKERS[1]))
        && begin < end
    {
        rest.drain(begin..=end);
    }
    rest.retain(|entry| {
        let user = entry.id.id.split(':').next();
        !(entry.perms == perms::ALL && entry.id.scheme == "digest" && user == Some(OWN_USER))
    });
    // A restore only adds entries, so an ACL without any others is not its work.
    (rest.len() < acl.len() && !rest.is_empty()).then_some(rest)
}
