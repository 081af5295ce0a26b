//! Deletes subtrees while they are being listed.

use oxkeeper_client::keeper::Feature;
use oxkeeper_client::{Error, ErrorCode};

use crate::link::{Failed, Link};
use crate::walk::{Options, Order, Walk, depth_first};
use crate::write::{Change, Writer};

/// A subtree whose paths have more bytes does not fit into one transaction.
const MAX_REMOVAL_BYTES: usize = 2 << 20;

/// Deletes the subtree `top`, and returns the znodes that refuse. With `keeps_top`, the top itself
/// and the servers' own znodes stay.
///
/// If the servers have ClickHouse Keeper's recursive removal, a small subtree goes in one
/// transaction. With `keeps_top`, that holds for the subtree of each child.
///
/// # Errors
///
/// Fails if `top` cannot be listed, or if the connection stays lost.
pub async fn subtree(link: &Link<'_>, top: &str, keeps_top: bool) -> Result<Vec<Failed>, Failed> {
    let skipped = if keeps_top { link.system_subtrees() } else { Vec::new() };
    let mut walk = Walk::new(link, top, Options { skipped, ..unsorted() });
    let may_remove = !link.is_system(top) && link.offers(Feature::RemoveRecursive, top).await?;
    let (mut writer, first_level) = (Writer::new(link), usize::from(keeps_top));
    let (mut held, mut bytes, mut is_whole) = (Vec::new(), 0, may_remove);
    let mut removals = Vec::new();
    while let Some(znode) = walk.next_child_first().await?
        && first_level <= znode.level
    {
        bytes += znode.path.len();
        // The removal needs no READ permission, so it would delete what could not be listed.
        is_whole &= znode.error.is_none() && bytes <= MAX_REMOVAL_BYTES;
        let is_end = znode.level == first_level;
        if is_end && is_whole && !held.is_empty() {
            // With this limit, the removal fails if the subtree has grown since it was listed.
            let limit = std::mem::take(&mut held).len() as u32 + 1;
            removals.push((znode.path, Change::DeleteSubtree(limit)));
        } else {
            held.push(znode.path);
        }
        if is_end || !is_whole {
            for path in held.drain(..) {
                writer.push(path, Change::DELETE).await?;
            }
        }
        if is_end {
            (bytes, is_whole) = (0, may_remove);
        }
    }
    // A removal may exceed a transaction, and needs more permissions than single deletes.
    let tops = Vec::from_iter(removals.iter().map(|(path, _)| path.clone()));
    let outcomes = tops.into_iter().zip(writer.apply(removals).await?);
    let left = outcomes.filter(|(_, outcome)| outcome.is_err()).map(|(path, _)| path).collect();
    let mut refused = without_missing(writer.refused);
    refused.extend(one_by_one(link, left).await?);
    refused.sort_by(|one, other| depth_first(&other.0, &one.0));
    Ok(refused)
}

/// Deletes the subtrees `tops` with one request for each znode. Returns the znodes that refuse.
pub(crate) async fn one_by_one(link: &Link<'_>, tops: Vec<String>) -> Result<Vec<Failed>, Failed> {
    let (mut walk, mut writer) = (Walk::of_all(link, tops, unsorted()), Writer::new(link));
    loop {
        // A znode that cannot be listed may be a leaf. If it is not, its delete reports the error.
        let path = match walk.next_child_first().await {
            Ok(Some(znode)) => znode.path,
            Ok(None) => break,
            Err((top, Error::Refused(ErrorCode::NoNode | ErrorCode::NoAuth))) => top,
            Err(failed) => return Err(failed),
        };
        writer.push(path, Change::DELETE).await?;
    }
    writer.flush().await?;
    Ok(without_missing(writer.refused))
}

/// Deletes exactly `paths`, which has parents before their children. Returns the znodes that refuse.
pub async fn listed(link: &Link<'_>, paths: Vec<String>) -> Result<Vec<Failed>, Failed> {
    let mut writer = Writer::new(link);
    for path in paths.into_iter().rev() {
        writer.push(path, Change::DELETE).await?;
    }
    writer.flush().await?;
    Ok(without_missing(writer.refused))
}

fn unsorted() -> Options {
    Options { order: Order::Unsorted, ..Options::PATHS }
}

/// Leaves out the znodes that are refused only because they are gone.
pub(crate) fn without_missing(mut refused: Vec<Failed>) -> Vec<Failed> {
    refused.retain(|(_, error)| *error != Error::Refused(ErrorCode::NoNode));
    refused
}
