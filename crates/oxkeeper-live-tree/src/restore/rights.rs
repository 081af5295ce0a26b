//! Finds out what the servers allow, without changing a znode.
//!
//! A client cannot evaluate an ACL itself: it does not know the super user, `skipACL`, or hidden
//! password hashes. So it sends requests that are built to fail after the permission check, one for
//! each distinct ACL. Permissions that `world:anyone` has need no request.

use std::collections::HashMap;

use oxkeeper_client::{
    ANY_VERSION, Acl, Client, CreateMode, Error, ErrorCode, Operation, Outcome, Reply, perms,
};
use oxkeeper_state::OwnerKind;

use super::diff::{Action, Diff};
use super::plan::{Rights, needed_permissions};
use crate::acl::{CLOSED_ACL, of_anyone};
use crate::link::may_retry;
use crate::path::join;

/// The name of the znodes in multis that are never applied.
const PROBE: &str = "oxkeeper-restore-permission-check";
/// The last operation of each probe. Its path is not absolute, so the multi always fails.
const ABORT: Operation<'static> = Operation::Check { path: PROBE, version: ANY_VERSION };
/// Maximum number of probes whose replies are pending.
const WINDOW: usize = 1024;

/// Asks the servers for the rights that `diff` depends on.
pub async fn probe(client: &Client, diff: &Diff<'_>) -> Result<Rights, Error> {
    let entries = &diff.entries;
    let live = |at: usize| match diff.content(at) {
        Some(content) => of_anyone(&content.acl.entries),
        None if diff.live.get(at).is_some() => 0,
        None => perms::ALL,
    };
    let mut rights = Rights {
        live: (0..entries.len()).map(live).collect(),
        saved: (0..entries.len()).map(|at| of_anyone(diff.restored_acl(at))).collect(),
        invalid_acl: vec![false; entries.len()],
        containers: true,
        ttls: true,
    };
    let needed = needed_permissions(diff);
    for bit in [perms::WRITE, perms::CREATE, perms::DELETE] {
        probe_live(client, diff, &needed, bit, &mut rights).await?;
    }
    probe_admin(client, diff, &needed, &mut rights).await?;
    probe_saved(client, diff, &needed, &mut rights).await?;
    let saved = diff.subtree.saved.iter().zip(entries);
    let created = saved.filter(|(_, entry)| entry.action == Action::Create);
    let kinds = || created.clone().map(|(saved, _)| saved.kind);
    if kinds().any(|kind| kind == OwnerKind::Container) {
        rights.containers = supports(client, CreateMode::Container).await?;
    }
    if kinds().any(|kind| matches!(kind, OwnerKind::Ttl { .. })) {
        // Servers without containers close the connection at a TTL, too.
        rights.ttls = rights.containers && supports(client, CreateMode::Ttl(1)).await?;
    }
    Ok(rights)
}

/// Whether the servers know `mode`. The root exists, so the create cannot succeed.
async fn supports(client: &Client, mode: CreateMode) -> Result<bool, Error> {
    let answer = client.create("/", None, &*CLOSED_ACL, mode).await;
    Ok(!matches!(refusal(answer)?, Some((_, ErrorCode::Unimplemented))))
}

/// Probes the permission `bit` on the existing znodes that need it.
async fn probe_live(
    client: &Client,
    diff: &Diff<'_>,
    needed: &[i32],
    bit: i32,
    rights: &mut Rights,
) -> Result<(), Error> {
    let open = (0..needed.len()).filter(|at| needed[*at] & bit & !rights.live[*at] != 0);
    let groups = group(open, |at| diff.content(at).map(|content| &content.acl.entries));
    let ask = |at: usize| {
        let path = diff.path(at);
        let child = join(&path, PROBE);
        let version = wrong_version(diff.content(at).map_or(0, |content| content.version));
        let operation = match bit {
            perms::WRITE => Operation::SetData { path: &path, data: None, version },
            perms::CREATE => create(&child, &*CLOSED_ACL),
            _ => Operation::Delete { path: &child, version },
        };
        client.multi(&[operation, ABORT])
    };
    let take = |at: usize, refusal| {
        if refusal != Some((0, ErrorCode::NoAuth)) {
            rights.live[at] |= bit;
        }
    };
    for_each_group(&groups, ask, take).await
}

/// Probes ADMIN on the existing znodes whose ACL changes or is in the way.
async fn probe_admin(
    client: &Client,
    diff: &Diff<'_>,
    needed: &[i32],
    rights: &mut Rights,
) -> Result<(), Error> {
    let is_open = |at: &usize| match diff.entries[*at].action {
        Action::Change { acl: true, .. } => true,
        Action::Nothing | Action::Change { .. } => {
            needed[*at] & !rights.live[*at] != 0 && !diff.is_protected(*at)
        }
        _ => false,
    };
    let groups = group((0..needed.len()).filter(is_open), |at| {
        (diff.content(at).map(|content| &content.acl.entries), diff.restored_acl(at))
    });
    let ask = |at: usize| {
        let path = diff.path(at);
        let version = wrong_version(diff.content(at).map_or(0, |content| content.aversion));
        client.set_acl(&path, diff.acl_to_send(at), version)
    };
    let take = |at: usize, refusal| match refusal {
        Some((_, ErrorCode::NoAuth)) => {}
        Some((_, ErrorCode::InvalidAcl)) => rights.invalid_acl[at] = true,
        _ => rights.live[at] |= perms::ADMIN,
    };
    for_each_group(&groups, ask, take).await
}

/// Probes the backup's ACLs on a znode that exists only inside the probe.
async fn probe_saved(
    client: &Client,
    diff: &Diff<'_>,
    needed: &[i32],
    rights: &mut Rights,
) -> Result<(), Error> {
    let entries = &diff.entries;
    let can_create = |at: &usize| {
        diff.live.get(*at).is_some() && needed[*at] & rights.live[*at] & perms::CREATE != 0
    };
    // The super user may create anywhere.
    let gets_acl = |at: &usize| matches!(entries[*at].action, Action::Change { acl: true, .. });
    let parent = (0..needed.len()).find(can_create).or_else(|| (0..needed.len()).find(gets_acl));
    // Without such a parent, only the permissions of `world:anyone` are certain.
    let Some(parent) = parent else { return Ok(()) };
    let znode = join(&diff.path(parent), PROBE);
    let child = join(&znode, "child");
    let is_open = |at: &usize| {
        let entry = &entries[*at];
        matches!(entry.action, Action::Create | Action::Change { acl: true, .. })
            && (needed[*at] & !rights.saved[*at] != 0
                || diff.restored_acl(*at).iter().any(|it| it.id.scheme != "world"))
    };
    let groups = group((0..needed.len()).filter(is_open), |at| diff.restored_acl(at));
    // A multi stops at its first failure, so the rarest need comes last.
    let order = [perms::READ, perms::CREATE, perms::DELETE, perms::WRITE];
    let ask = |at: usize| -> Reply<Vec<Outcome>> {
        client.multi(&[
            create(&znode, diff.acl_to_send(at)),
            Operation::Check { path: &znode, version: ANY_VERSION },
            create(&child, &*CLOSED_ACL),
            Operation::Delete { path: &child, version: ANY_VERSION },
            Operation::SetData { path: &znode, data: None, version: ANY_VERSION },
            ABORT,
        ])
    };
    let take = |at: usize, refusal| match refusal {
        Some((0, ErrorCode::InvalidAcl)) => rights.invalid_acl[at] = true,
        Some((failed @ 1.., _)) => rights.saved[at] |= order.iter().take(failed - 1).sum::<i32>(),
        _ => {}
    };
    for_each_group(&groups, ask, take).await
}

fn create<'a>(path: &'a str, acl: &'a [Acl]) -> Operation<'a> {
    Operation::Create { path, data: None, acl, mode: CreateMode::Persistent }
}

/// A version that is a billion writes away from `version`, and is never [`ANY_VERSION`].
fn wrong_version(version: i32) -> i32 {
    (version ^ (1 << 30)) & !1
}

/// Groups the indices that have the same key, because they get the same answer.
fn group<K: Eq + std::hash::Hash>(
    indices: impl Iterator<Item = usize>,
    key: impl Fn(usize) -> K,
) -> Vec<Vec<usize>> {
    let mut groups = HashMap::<K, Vec<usize>>::new();
    indices.for_each(|at| groups.entry(key(at)).or_default().push(at));
    groups.into_values().collect()
}

/// Sends one probe for each group, and reports its refusal for each index of the group.
async fn for_each_group<T>(
    groups: &[Vec<usize>],
    ask: impl Fn(usize) -> Reply<T>,
    mut take: impl FnMut(usize, Option<(usize, ErrorCode)>),
) -> Result<(), Error> {
    for some in groups.chunks(WINDOW) {
        for (group, reply) in Vec::from_iter(some.iter().map(|group| (group, ask(group[0])))) {
            let refusal = refusal(reply.await)?;
            group.iter().for_each(|at| take(*at, refusal));
        }
    }
    Ok(())
}

/// Returns the index and the code of the operation that the servers have refused, if any. Passes on
/// the errors that are no answer to the request, such as a lost connection.
fn refusal<T>(answer: Result<T, Error>) -> Result<Option<(usize, ErrorCode)>, Error> {
    match answer {
        Ok(_) => Ok(None),
        Err(error) if may_retry(&error) => Err(error),
        Err(Error::Multi { at, code }) => Ok(Some((at, code))),
        Err(Error::Refused(code)) => Ok(Some((0, code))),
        Err(error) => Err(error),
    }
}
