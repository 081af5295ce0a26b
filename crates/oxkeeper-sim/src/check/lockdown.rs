//! The rules of a lock-down on the model, by `docs/spec/inherited-acls.md`.

use oxkeeper_proto::Acl;

use crate::check::model::{Model, split};
use crate::clients::ops::{AclChoice, MARKER, TOP};

fn entry((perms, scheme, id): (i32, &str, &str)) -> Acl {
    Acl::new(perms, scheme, id)
}

/// The ACL that replaces the open one below the existing znode `path`.
pub fn inherited(model: &Model, path: &str) -> Option<Vec<Acl>> {
    let acl = &model.get(path)?.acl;
    if acl.contains(&entry(MARKER)) {
        return Some(acl.iter().filter(|it| **it != entry(TOP)).cloned().collect());
    }
    if **acl == Acl::open_unsafe() || path == "/" {
        return None;
    }
    inherited(model, split(path).0)
}

/// Whether the znode at `path` is the top of a lock-down.
pub fn is_top(model: &Model, path: &str) -> bool {
    let has = |wanted| model.get(path).is_some_and(|node| node.acl.contains(&entry(wanted)));
    has(MARKER) && (has(TOP) || path == "/" || inherited(model, split(path).0).is_none())
}

/// The ACL of the existing znode `path` after a setACL of `choice`, which expands to `acl`.
pub fn after_set_acl(model: &Model, path: &str, choice: AclChoice, acl: Vec<Acl>) -> Vec<Acl> {
    let own = model.get(path).map(|node| node.acl.to_vec()).unwrap_or_default();
    match choice {
        AclChoice::OpenTwice => acl,
        AclChoice::Open if own.contains(&entry(MARKER)) => own,
        AclChoice::Open => inherited(model, path).unwrap_or(acl),
        _ if is_top(model, path) => {
            let is_kept = |it: &Acl| own.contains(it) && !acl.contains(it);
            let kept = Vec::from_iter([MARKER, TOP].map(entry).into_iter().filter(is_kept));
            [acl, kept].concat()
        }
        _ => acl,
    }
}
