//! The ways in which `setAcl` changes an ACL.

use oxkeeper_client::{Acl, Id, perms};
use oxkeeper_proto::lockdown::is_open;

use super::{or_open, parse_entry};

/// A change of an ACL.
#[derive(Clone, Debug)]
pub enum Edit {
    /// Replaces all entries.
    Replace(Vec<Acl>),
    /// Grants the permissions of the entry, unless the ACL is the open one.
    Add(Acl),
    /// Takes permissions from an id.
    Remove(Removal),
}

/// The permissions that an id loses. A `digest` id without a hash stands for all its hashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removal(Acl);

impl Removal {
    /// Parses `scheme:id:permissions`, or `scheme:id` for all permissions.
    ///
    /// # Errors
    ///
    /// Fails if the text has no colon, or if its permissions are empty.
    pub fn parse(text: &str) -> Result<Removal, String> {
        let mut complaints = Vec::new();
        match (parse_entry(text, &mut complaints), text.split_once(':')) {
            (Some(entry), _) if complaints.is_empty() && entry.perms == 0 => {
                Err(format!("{text} names no permission"))
            }
            (Some(entry), _) if complaints.is_empty() => Ok(Removal(entry)),
            (_, Some((scheme, id))) => Ok(Removal(Acl::new(perms::ALL, scheme, id))),
            (_, None) => Err(format!("{text} does not have the form scheme:id")),
        }
    }

    fn concerns(&self, id: &Id) -> bool {
        let user = id.id.split_once(':').filter(|_| id.scheme == "digest").map(|(user, _)| user);
        self.0.id.scheme == id.scheme && (self.0.id.id == id.id || user == Some(&self.0.id.id))
    }
}

impl Edit {
    /// Returns what becomes of `acl`. A removal can leave it empty, which no server accepts.
    pub fn applied_to(&self, acl: &[Acl]) -> Vec<Acl> {
        let mut acl = or_open(acl.to_vec());
        match self {
            Edit::Replace(new) => acl.clone_from(new),
            Edit::Add(_) if is_open(&acl) => {}
            Edit::Add(new) => match acl.iter_mut().find(|entry| entry.id == new.id) {
                Some(entry) => entry.perms |= new.perms,
                None => acl.push(new.clone()),
            },
            // The markers have no permissions, and only an undo removes them.
            Edit::Remove(removal) => acl.retain_mut(|entry| {
                if entry.perms == 0 || !removal.concerns(&entry.id) {
                    return true;
                }
                entry.perms &= !removal.0.perms;
                entry.perms != 0
            }),
        }
        acl
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::entry_text;

    fn edited(acl: &str, edit: &Edit) -> String {
        let acl = Vec::from_iter(acl.split(' ').filter_map(|it| parse_entry(it, &mut Vec::new())));
        Vec::from_iter(edit.applied_to(&acl).iter().map(entry_text)).join(" ")
    }

    #[test]
    fn an_addition_extends_an_entry_and_leaves_the_open_acl_alone() {
        let add = Edit::Add(Acl::new(perms::WRITE, "sasl", "bob"));
        assert_eq!(edited("sasl:ann:r", &add), "sasl:ann:r sasl:bob:w");
        assert_eq!(edited("sasl:bob:r ip:0.0.0.3:", &add), "sasl:bob:rw ip:0.0.0.3:");
        assert_eq!(edited("world:anyone:cdrwa", &add), "world:anyone:cdrwa");
    }

    #[test]
    fn a_removal_takes_the_named_permissions_or_all() {
        let acl = "digest:bob:h=:rw digest:bob:g=:r sasl:bob:r ip:::1:r ip:0.0.0.3:";
        for (text, left) in [
            ("digest:bob", "sasl:bob:r ip:::1:r ip:0.0.0.3:"),
            ("digest:bob:r", "digest:bob:h=:w sasl:bob:r ip:::1:r ip:0.0.0.3:"),
            ("digest:bob:h=", "digest:bob:g=:r sasl:bob:r ip:::1:r ip:0.0.0.3:"),
            ("ip:::1", "digest:bob:h=:rw digest:bob:g=:r sasl:bob:r ip:0.0.0.3:"),
            ("ip:0.0.0.3", acl),
        ] {
            assert_eq!(edited(acl, &Edit::Remove(Removal::parse(text).unwrap())), left, "{text}");
        }
        assert!(Removal::parse("bob").is_err() && Removal::parse("sasl:bob:").is_err());
    }
}
