//! Describes the changes that a request has made or attempted, as records of the audit log.
//!
//! Source: `docs/spec/operations.md` 7.3.

use std::borrow::Cow;

use oxkeeper_proto::client::{AclEntry, perms};
use oxkeeper_proto::keeper::KeeperWrite;

use super::parse::{Create, Operation, parse};
use crate::Outcome;

/// One operation of a client, done or refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditRecord {
    /// The name of the operation in Apache ZooKeeper's audit log.
    pub operation: &'static str,
    /// The path of the znode. It is `None` for a null path, and for a failed multi or reconfig.
    pub znode: Option<String>,
    /// The type of znode that a create asked for.
    pub znode_type: Option<&'static str>,
    /// The new ACL of a setACL, without passwords and their hashes.
    pub acl: Option<String>,
    /// Whether the operation succeeded.
    pub done: bool,
}

/// Returns the audit records of a write request, in the order of its operations.
///
/// A multi has a record for each operation, or a single one if it has failed. There is none for an
/// operation that changes no znode, or for a request that cannot be parsed.
pub fn audit_records(op: i32, body: &[u8], outcome: &Outcome) -> Vec<AuditRecord> {
    match (parse(op, body), outcome) {
        (Ok(Operation::Multi(parts)), Outcome::Multi(outcomes)) => parts
            .iter()
            .zip(outcomes)
            .flat_map(|(part, outcome)| records_of(part, outcome))
            .collect(),
        (Ok(Operation::Multi(_) | Operation::BadMulti), _) => {
            vec![AuditRecord::failed("multiOperation")]
        }
        (Ok(operation), outcome) => records_of(&operation, outcome),
        (Err(_), _) => Vec::new(),
    }
}

impl AuditRecord {
    fn failed(operation: &'static str) -> AuditRecord {
        AuditRecord { operation, znode: None, znode_type: None, acl: None, done: false }
    }
}

/// One of Keeper's writes has an entry for each znode that it has created or deleted, or a single
/// one if it has failed.
fn records_of(operation: &Operation<'_>, outcome: &Outcome) -> Vec<AuditRecord> {
    let Operation::Keeper(write) = operation else {
        return plain_record(operation, outcome).into_iter().collect();
    };
    let (operation, znode_type) = match write {
        KeeperWrite::CheckNotExists(_) | KeeperWrite::CheckStat(..) => return Vec::new(),
        KeeperWrite::CreateIfNotExists(create) => ("create", znode_type(create.flags)),
        KeeperWrite::RemoveRecursive { .. } | KeeperWrite::TryRemove(_) => ("delete", None),
    };
    let of =
        |znode, done| AuditRecord { operation, znode: Some(znode), znode_type, acl: None, done };
    match outcome {
        Outcome::Keeper { changed, .. } => changed.iter().map(|it| of(it.clone(), true)).collect(),
        _ => vec![of(write.path().to_string(), false)],
    }
}

fn plain_record(operation: &Operation<'_>, outcome: &Outcome) -> Option<AuditRecord> {
    let done = !matches!(outcome, Outcome::Failed(_));
    let path = |path: &Option<Cow<'_, str>>| path.as_deref().map(str::to_owned);
    let of = |operation, znode| AuditRecord { operation, znode, znode_type: None, acl: None, done };
    Some(match operation {
        Operation::Create(Create { path: asked, flags, .. }) => {
            let znode = match outcome {
                // This path includes the sequence number.
                Outcome::Created { path, .. } => Some(path.clone()),
                _ => path(asked),
            };
            AuditRecord { znode_type: znode_type(*flags), ..of("create", znode) }
        }
        Operation::Delete { path: asked, .. } => of("delete", path(asked)),
        Operation::SetData { path: asked, .. } => of("setData", path(asked)),
        Operation::SetAcl { path, acl, .. } => {
            let acl = Some(acl_text(acl.as_deref().unwrap_or_default()));
            AuditRecord { acl, ..of("setAcl", Some(path.to_string())) }
        }
        Operation::Reconfig => of("reconfig", done.then(|| "/zookeeper/config".to_owned())),
        Operation::Check { .. }
        | Operation::Keeper(_)
        | Operation::Multi(_)
        | Operation::DeleteContainer { .. }
        | Operation::BadMulti
        | Operation::CreateSession { .. }
        | Operation::CloseSession => return None,
    })
}

fn znode_type(flags: i32) -> Option<&'static str> {
    Some(match flags {
        0 => "persistent",
        1 => "ephemeral",
        2 => "persistent_sequential",
        3 => "ephemeral_sequential",
        4 => "container",
        5 => "persistent_with_ttl",
        6 => "persistent_sequential_with_ttl",
        _ => return None,
    })
}

/// Formats an ACL as comma-separated `scheme:id:cdrwa` entries, without secrets.
///
/// The server ignores the id of `auth`, where clients often send a password, so it is left out.
/// In other ids the text after a colon becomes `x`, as in a getACL without ADMIN permission: it is
/// the hash of a digest, or a password under a wrong scheme. Only addresses and subjects stay whole.
fn acl_text(acl: &[AclEntry<'_>]) -> String {
    let entry = |entry: &AclEntry<'_>| {
        let scheme = entry.scheme.as_deref().unwrap_or_default();
        let id = entry.id.as_deref().unwrap_or_default();
        let letters = letters(entry.perms);
        match (scheme, id.split_once(':')) {
            ("auth", _) => format!("auth::{letters}"),
            ("ip" | "x509", _) | (_, None) => format!("{scheme}:{id}:{letters}"),
            (_, Some((user, _))) => format!("{scheme}:{user}:x:{letters}"),
        }
    };
    acl.iter().map(entry).collect::<Vec<_>>().join(",")
}

fn letters(bits: i32) -> String {
    let all = [
        ('c', perms::CREATE),
        ('d', perms::DELETE),
        ('r', perms::READ),
        ('w', perms::WRITE),
        ('a', perms::ADMIN),
    ];
    all.iter().filter(|(_, bit)| bits & bit != 0).map(|(letter, _)| letter).collect()
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::client::{CreateRequest, MultiHeader, SetAclRequest};
    use oxkeeper_proto::{Encode, ErrorCode, OpCode, Stat};

    use super::*;

    const FAILED: Outcome = Outcome::Failed(ErrorCode::NoNode as i32);

    fn create(flags: i32) -> Vec<u8> {
        CreateRequest { path: "/a-".into(), data: None, acl: Some(vec![]), flags }.to_bytes()
    }

    fn created(path: &str) -> Outcome {
        Outcome::Created { op: OpCode::Create, path: path.to_owned(), stat: Stat::default() }
    }

    #[test]
    fn a_created_node_has_its_number_and_a_refused_one_the_name_that_was_asked_for() {
        let op = OpCode::Create.code();
        let record = &audit_records(op, &create(3), &created("/a-0000000007"))[0];
        assert_eq!(record.znode.as_deref(), Some("/a-0000000007"));
        assert_eq!((record.znode_type, record.done), (Some("ephemeral_sequential"), true));
        let record = &audit_records(op, &create(0), &FAILED)[0];
        assert_eq!((record.znode.as_deref(), record.done), (Some("/a-"), false));
    }

    #[test]
    fn a_multi_is_told_part_by_part_or_not_done_at_all() {
        let mut multi = Vec::new();
        for _ in 0..2 {
            MultiHeader { kind: OpCode::Create.code(), done: false, err: -1 }.encode(&mut multi);
            multi.extend(create(2));
        }
        MultiHeader::END.encode(&mut multi);
        let op = OpCode::Multi.code();
        let outcome = Outcome::Multi(vec![created("/a-1"), created("/a-2")]);
        let made: Vec<_> =
            audit_records(op, &multi, &outcome).into_iter().map(|record| record.znode).collect();
        assert_eq!(made, [Some("/a-1".to_owned()), Some("/a-2".to_owned())]);
        let failed = [AuditRecord::failed("multiOperation")];
        assert_eq!(audit_records(op, &multi, &Outcome::MultiFailed(vec![0, -110])), failed);
        assert_eq!(audit_records(op, b"nonsense", &FAILED), failed);
    }

    #[test]
    fn an_acl_is_told_without_hashes() {
        let entry = |perms, scheme: &'static str, id: &'static str| AclEntry {
            perms,
            scheme: Some(scheme.into()),
            id: Some(id.into()),
        };
        let acl =
            vec![entry(31, "digest", "ben:GnIFqmuceuc/72KWrVhTHjDv9u4="), entry(1, "ip", "::1")];
        let body = SetAclRequest { path: "/a".into(), acl: Some(acl), version: -1 }.to_bytes();
        let record = &audit_records(OpCode::SetAcl.code(), &body, &FAILED)[0];
        assert_eq!(record.acl.as_deref(), Some("digest:ben:x:cdrwa,ip:::1:r"));
    }

    #[test]
    fn an_acl_has_no_password_under_any_scheme() {
        for (scheme, id, expected) in [
            ("auth", "bob:secret", "auth::r"),
            ("auth", "secret", "auth::r"),
            ("sasl", "bob:secret", "sasl:bob:x:r"),
            ("Digest", "bob:secret", "Digest:bob:x:r"),
            ("sasl", "bob", "sasl:bob:r"),
            ("x509", "CN=a:b", "x509:CN=a:b:r"),
        ] {
            let entry = AclEntry { perms: 1, scheme: Some(scheme.into()), id: Some(id.into()) };
            assert_eq!(acl_text(&[entry]), expected);
        }
    }

    #[test]
    fn what_changes_no_node_is_not_told() {
        assert_eq!(audit_records(OpCode::CloseSession.code(), &[], &Outcome::SessionClosed), []);
        assert_eq!(audit_records(OpCode::SetData.code(), b"x", &FAILED), []);
    }
}
