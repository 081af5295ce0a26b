//! Creates a znode and sets its ACL. Nothing is written if the znode already matches.

use std::collections::BTreeSet;

use oxkeeper_client::{Acl, Client, CreateMode, Error, ErrorCode};
use oxkeeper_live_tree::link::Link;
use oxkeeper_live_tree::lockdown::Inherited;
use oxkeeper_operator_core::api::ZnodeSpec;
use oxkeeper_operator_core::model::Check;
use oxkeeper_proto::lockdown::{self, exactly, has_marker};
use oxkeeper_state::path;

use super::session;

/// The reason and the message of an event.
type Event = (&'static str, String);

/// Checks the path and the ACL of a spec, and returns the ACL.
pub fn validate(spec: &ZnodeSpec) -> Result<Vec<Acl>, Check> {
    let invalid = |message: String| Check::fail("InvalidSpec", message);
    if spec.path == "/" || !path::is_valid(&spec.path) || path::is_system(&spec.path) {
        return Err(invalid("spec.path must be a valid path below /, outside /zookeeper.".into()));
    }
    let parse = |(index, entry): (usize, &String)| {
        let mut complaints = Vec::new();
        // The scheme auth would stand for the operator's own identities.
        let acl = oxkeeper_live_tree::acl::parse_entry(entry, &mut complaints);
        acl.filter(|acl| complaints.is_empty() && acl.id.scheme != "auth").ok_or_else(|| {
            invalid(format!(
                "spec.acl[{index}] must be scheme:id:permissions, with permissions from cdrwa and \
                 a scheme other than auth."
            ))
        })
    };
    if spec.inherit_acl && spec.acl.is_empty() {
        return Err(invalid("spec.inheritAcl needs entries in spec.acl.".into()));
    }
    let marker = spec.inherit_acl.then(|| Ok(lockdown::marker()));
    spec.acl.iter().enumerate().map(parse).chain(marker).collect()
}

/// Creates the znode or corrects its ACL, and returns the change. An empty `acl` accepts any.
pub async fn apply(client: &Client, path: &str, acl: &[Acl]) -> Result<Option<Event>, Check> {
    client.sync(path).await.map_err(failure)?;
    let found = client.get_acl(path).await;
    let mut acl = acl.to_vec();
    if has_marker(&acl) {
        // The top entry is added only where it is needed, so that an upgrade changes no ACL.
        let inherited =
            Inherited::at(&Link::new(client), path).await.map_err(|it| failure(it.1))?;
        let has_entry = found.as_ref().is_ok_and(|(found, _)| lockdown::is_declared_top(found));
        acl.extend((has_entry || inherited.acl().is_some()).then(lockdown::top_entry));
    }
    let acl = acl.as_slice();
    match found {
        Err(Error::Refused(ErrorCode::NoNode)) => {
            // Only a znode without an ACL in its spec may inherit one.
            let acl = if acl.is_empty() { Acl::open_unsafe() } else { exactly(acl) };
            create(client, path, "", &acl).await.map_err(failure)?;
            Ok(Some(("Created", format!("Created the znode {path}."))))
        }
        Err(error) => Err(failure(error)),
        Ok((_, stat)) if stat.ephemeral_owner != 0 => {
            Err(failure(Error::Refused(ErrorCode::NoChildrenForEphemerals)))
        }
        Ok((found, _)) if acl.is_empty() || is_same(&found, acl) => Ok(None),
        Ok((_, stat)) => {
            client.set_acl(path, &exactly(acl), stat.aversion).await.map_err(failure)?;
            Ok(Some(("AclSet", format!("Set the ACL of {path}."))))
        }
    }
}

/// Compares two ACLs. Their order has no meaning, and the servers drop duplicates.
fn is_same(left: &[Acl], right: &[Acl]) -> bool {
    BTreeSet::from_iter(left) == BTreeSet::from_iter(right)
}

/// Creates a znode. Its missing parents get the open ACL, because applications may share them.
pub async fn create(client: &Client, path: &str, data: &str, acl: &[Acl]) -> Result<(), Error> {
    let mode = CreateMode::Persistent;
    for parent in ancestors(path) {
        if client.exists(parent, false).await?.is_none() {
            match client.create(parent, Some(b""), &Acl::open_unsafe(), mode).await {
                Ok(_) | Err(Error::Refused(ErrorCode::NodeExists)) => {}
                Err(error) => return Err(error),
            }
        }
    }
    client.create(path, Some(data.as_bytes()), acl, mode).await.map(drop)
}

/// Returns the paths above `path` from the top down, without the root.
pub fn ancestors(path: &str) -> Vec<&str> {
    path.match_indices('/').skip(1).map(|(at, _)| &path[..at]).collect()
}

fn failure(error: Error) -> Check {
    match error {
        Error::Refused(ErrorCode::InvalidAcl) => Check::fail(
            "AclRefused",
            "The servers refuse spec.acl. Check its ids. The scheme sasl needs sasl.clients in \
             the cluster's spec, and x509 needs TLS.",
        ),
        Error::Refused(ErrorCode::NoChildrenForEphemerals) => Check::fail(
            "PathTaken",
            "The znode or one above it is ephemeral. Stop its client, or choose another path.",
        ),
        other => session::failure(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(path: &str, acl: &[&str]) -> Result<Vec<Acl>, Check> {
        let acl = acl.iter().map(ToString::to_string).collect();
        validate(&ZnodeSpec { path: path.into(), acl, ..ZnodeSpec::default() })
    }

    #[test]
    fn only_paths_of_applications_are_accepted() {
        for path in ["", "/", "app", "/app/", "/a/../b", "/zookeeper", "/zookeeper/config"] {
            assert!(check(path, &[]).unwrap_err().message.starts_with("spec.path"), "{path}");
        }
        assert_eq!(check("/zookeepers/a", &[]), Ok(vec![]));
    }

    #[test]
    fn one_bad_entry_rejects_the_whole_acl() {
        for entry in ["solr", "sasl:solr:rx", "auth::cdrwa"] {
            let refusal = check("/app", &["world:anyone:r", entry]).unwrap_err();
            assert!(refusal.message.starts_with("spec.acl[1]"), "{entry}");
        }
    }

    #[test]
    fn order_and_duplicates_are_no_drift() {
        let acl = |entries| check("/app", entries).unwrap();
        let stored = acl(&["x509:CN=a,O=b:rw", "ip:::1:r"]);
        assert!(is_same(&stored, &acl(&["ip:::1:r", "x509:CN=a,O=b:wr", "ip:::1:r"])));
        assert!(!is_same(&stored, &acl(&["ip:::1:r", "x509:CN=a,O=b:r"])));
    }
}
