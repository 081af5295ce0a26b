//! Sets a quota, which the servers read from znodes below `/zookeeper/quota`.

use oxkeeper_client::{Acl, Client, Error, ErrorCode};
use oxkeeper_live_tree::link::Link;
use oxkeeper_live_tree::quota::{Track, first_below};
use oxkeeper_operator_core::api::Quota;
use oxkeeper_operator_core::model::Check;
use oxkeeper_state::quota::{limits_path, stats_path};

use super::session::failure;
use super::tree::{ancestors, create};

/// Gives `path` exactly these limits, and returns whether that changed anything.
pub async fn apply(client: &Client, path: &str, quota: Quota) -> Result<bool, Check> {
    if let Some(other) = overlapping_quota(client, path).await.map_err(failure)? {
        let message = format!(
            "Quotas cannot be nested, and {other} has one. Remove spec.quota here. Or remove the \
             other quota from its resource, if any, and then with the shell's delquota."
        );
        return Err(Check::fail("NestedQuota", message));
    }
    let limits = [quota.count, quota.bytes, quota.hard_bytes, quota.hard_count];
    write(client, path, &Track(limits.map(|limit| limit.unwrap_or(-1)))).await.map_err(failure)
}

async fn write(client: &Client, path: &str, wanted: &Track) -> Result<bool, Error> {
    let (limits, usage, open) = (limits_path(path), stats_path(path), Acl::open_unsafe());
    let has_changed = match client.get_data(&limits, false).await {
        Err(Error::Refused(ErrorCode::NoNode)) => {
            create(client, &limits, &wanted.text(), &open).await?;
            true
        }
        found => {
            let (data, stat) = found?;
            let stored = Track::parse(&String::from_utf8_lossy(&data.unwrap_or_default()));
            let differs = stored.0 != wanted.0;
            if differs {
                client.set_data(&limits, Some(wanted.text().as_bytes()), stat.version).await?;
            }
            differs
        }
    };
    let lacks_usage = client.exists(&usage, false).await?.is_none();
    if lacks_usage {
        // The servers count the existing subtree when this znode is created.
        create(client, &usage, "count=0,bytes=0", &open).await?;
    }
    Ok(has_changed || lacks_usage)
}

/// Returns a path above or below `path` that has a quota.
async fn overlapping_quota(client: &Client, path: &str) -> Result<Option<String>, Error> {
    for above in ancestors(path) {
        if client.exists(&limits_path(above), false).await?.is_some() {
            return Ok(Some(above.to_owned()));
        }
    }
    first_below(&Link::new(client), path).await.map_err(|(_, error)| error)
}
