//! The ACL entries that lock a subtree down, and what they mean to a leader and to our tools.
//!
//! Both entries have no permissions, and an address that no client has. No server can disable
//! their scheme. Source: `docs/spec/inherited-acls.md`.

use crate::client::{Acl, OPEN_UNSAFE};

const MARKER_ADDRESS: &str = "0.0.0.3";
const TOP_ADDRESS: &str = "0.0.0.4";

/// The inheritance marker. At and below a znode that has it, its ACL replaces the open one.
pub fn marker() -> Acl {
    Acl::new(0, "ip", MARKER_ADDRESS)
}

/// The entry that makes a marked znode a top, whatever is above it. It is never copied.
pub fn top_entry() -> Acl {
    Acl::new(0, "ip", TOP_ADDRESS)
}

/// Whether `entry` is the [`marker`].
pub fn is_marker(entry: &Acl) -> bool {
    entry.perms == 0 && entry.id.scheme == "ip" && entry.id.id == MARKER_ADDRESS
}

/// Whether `entry` is the [`top_entry`].
pub fn is_top_entry(entry: &Acl) -> bool {
    entry.perms == 0 && entry.id.scheme == "ip" && entry.id.id == TOP_ADDRESS
}

/// Whether `acl` has the [`marker`].
pub fn has_marker(acl: &[Acl]) -> bool {
    acl.iter().any(is_marker)
}

/// Whether `acl` has the [`marker`] and the [`top_entry`].
pub fn is_declared_top(acl: &[Acl]) -> bool {
    acl.iter().any(is_top_entry) && has_marker(acl)
}

/// Whether `acl` is the open ACL, which ClickHouse Keeper shows as an empty list.
pub fn is_open(acl: &[Acl]) -> bool {
    acl.is_empty() || acl == OPEN_UNSAFE
}

/// Returns the nearest marked ACL of `line`, which has the ACLs of a znode and of its ancestors,
/// from the znode up. The search ends at an open ACL.
pub fn governing<A: AsRef<[Acl]>>(line: impl IntoIterator<Item = A>) -> Option<A> {
    line.into_iter().take_while(|acl| !is_open(acl.as_ref())).find(|acl| has_marker(acl.as_ref()))
}

/// Whether the first ACL of `line` is that of a top. See [`governing`] for `line`.
pub fn is_top<A: AsRef<[Acl]>>(line: impl IntoIterator<Item = A>) -> bool {
    let mut line = line.into_iter();
    let Some(own) = line.next().filter(|own| has_marker(own.as_ref())) else { return false };
    is_declared_top(own.as_ref()) || governing(line).is_none()
}

/// The ACL that a znode inherits from the marked ACL `governing`.
pub fn copy_of(governing: &[Acl]) -> Vec<Acl> {
    let mut copy = governing.to_vec();
    copy.retain(|entry| !is_top_entry(entry));
    copy
}

/// Returns the list for a request after which the znode has exactly `acl`, whatever the markers
/// say. Every server stores a list that is sent twice only once.
pub fn exactly(acl: &[Acl]) -> Vec<Acl> {
    [acl, acl].concat()
}

/// Whether the entries of a request are a list of [`exactly`].
pub fn is_exact<T: PartialEq>(sent: &[T]) -> bool {
    let (first, second) = sent.split_at(sent.len() / 2);
    first == second
}
