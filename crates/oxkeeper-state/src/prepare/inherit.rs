//! Decides which ACL a create or a setACL stores at and below a znode that has the marker.
//!
//! Source: `docs/spec/inherited-acls.md`.

use oxkeeper_proto::Acl;
use oxkeeper_proto::client::{AclEntry, OPEN_UNSAFE};
use oxkeeper_proto::lockdown::{self, copy_of, governing, is_exact};

use super::attempt::Attempt;

/// The ACL of a request, before `auth` is expanded and duplicates are removed.
type Sent<'a> = Option<&'a [AclEntry<'a>]>;

impl Attempt<'_> {
    /// The ACL of a new child of `parent`. `acl` is the request's, expanded.
    pub(super) fn acl_to_create(&self, parent: &str, sent: Sent<'_>, acl: Vec<Acl>) -> Vec<Acl> {
        if acl != OPEN_UNSAFE || sent.is_some_and(is_exact) {
            return acl;
        }
        governing(self.acl_line(parent)).map_or(acl, copy_of)
    }

    /// The ACL that a setACL gives to the znode at `path`. `acl` is the request's, expanded.
    pub(super) fn acl_to_set(&self, path: &str, sent: Sent<'_>, mut acl: Vec<Acl>) -> Vec<Acl> {
        let Some(own) = self.acl_line(path).next() else { return acl };
        if sent.is_some_and(is_exact) {
            return acl;
        }
        if acl == OPEN_UNSAFE {
            return match lockdown::has_marker(own) {
                true => own.to_vec(),
                false => governing(self.acl_line(path)).map_or(acl, copy_of),
            };
        }
        if self.is_top(path) {
            for kept in [lockdown::marker(), lockdown::top_entry()] {
                if own.contains(&kept) && !acl.contains(&kept) {
                    acl.push(kept);
                }
            }
        }
        acl
    }

    /// Whether the znode at `path` is the top of a lock-down.
    pub(super) fn is_top(&self, path: &str) -> bool {
        lockdown::is_top(self.acl_line(path))
    }

    fn acl_line<'s>(&'s self, path: &'s str) -> impl Iterator<Item = &'s [Acl]> {
        self.overlay.acl_line(self.state, path).take_while(|_| self.settings.inherits_acls)
    }
}
