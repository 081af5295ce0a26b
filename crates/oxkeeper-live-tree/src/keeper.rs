//! How ClickHouse Keeper and RaftKeeper differ from ZooKeeper when their tree is read.
//!
//! Source: `docs/spec/keeper-snapshot.md` 5.

use oxkeeper_client::{Client, Error, ErrorCode, OpCode, Stat};
use oxkeeper_proto::client::ReadRequest;
use oxkeeper_proto::keeper::{API_VERSION, FEATURE_FLAGS, ROOT};
use oxkeeper_proto::{Decode, Reader};
use oxkeeper_state::State;
use oxkeeper_state::owner::CONTAINER_OWNER;

use crate::counter::next_sequence;
use crate::link::{Failed, Link};
use crate::path::contains;

/// The children of `/keeper` that make ClickHouse send Keeper's own operations.
const PROMISES: [&str; 2] = ["feature_flags", "api_version"];
/// The other children that Keeper has there.
const OTHER_CHILDREN: [&str; 3] = ["availability_zone", "config", "max_request_size"];

/// What a reader must know about the server that has a tree.
#[derive(Clone, Debug, Default)]
pub struct Quirks {
    /// Whether the server is a Keeper, or may be one.
    pub is_keeper: bool,
    /// Whether there is a `/keeper` that the server has made itself.
    pub has_built_in: bool,
    /// Whether there is a `/keeper` with an application's data.
    pub has_user_keeper: bool,
    /// The subtrees that describe the server, and so are neither copied nor compared.
    pub skipped: Vec<&'static str>,
}

impl Quirks {
    /// Examines a server. It sends only reads that every server knows.
    pub async fn of(link: &Link<'_>) -> Result<Quirks, Failed> {
        link.retry(ROOT, || Quirks::of_server(link.client)).await
    }

    async fn of_server(client: &Client) -> Result<Quirks, Error> {
        let (stat, root_acl) = (client.exists(ROOT, false), client.get_acl("/"));
        // These see past a chroot. Oxkeeper answers only getData for such paths, not exists.
        let (above, flags, version) = tokio::try_join!(
            stat_above_chroot(client, ROOT),
            stat_above_chroot(client, FEATURE_FLAGS),
            stat_above_chroot(client, API_VERSION)
        )?;
        let mut quirks = Quirks::default();
        if let Some(stat) = stat.await? {
            let names = unless_refused(client.get_children(ROOT, false).await)?;
            quirks = Quirks::of_keeper_znode(&stat, &names.unwrap_or_default());
        }
        quirks.is_keeper = above.is_some_and(|stat| stat.czxid == 0)
            || unless_refused(root_acl.await)?.is_some_and(|(acl, _)| acl.is_empty())
            || flags.or(version).is_some();
        Ok(quirks)
    }

    /// Examines the tree of a data directory.
    pub fn of_state(state: &State) -> Quirks {
        let Some(node) = state.tree.lookup(ROOT) else { return Quirks::default() };
        let names: Vec<_> = state.tree.children(node).map(|(_, name)| name.to_owned()).collect();
        Quirks::of_keeper_znode(&state.tree.stat(node), &names)
    }

    /// Decides whose `/keeper` a tree has, from its stat and the names of its children.
    fn of_keeper_znode(stat: &Stat, names: &[String]) -> Quirks {
        // No transaction has created Keeper's own.
        let has_built_in = stat.czxid == 0;
        let is_promise = |name: &String| PROMISES.contains(&name.as_str());
        let is_known = |name: &String| is_promise(name) || OTHER_CHILDREN.contains(&name.as_str());
        let has_promise = names.iter().any(is_promise);
        // A tool may have copied Keeper's to a ZooKeeper. It is wrong on every other server too.
        let is_whole = has_built_in || has_promise && names.iter().all(is_known);
        let skipped = match (is_whole, has_promise) {
            (true, _) => vec![ROOT],
            (false, true) => vec![FEATURE_FLAGS, API_VERSION],
            (false, false) => Vec::new(),
        };
        Quirks { is_keeper: false, has_built_in, has_user_keeper: !is_whole, skipped }
    }

    /// The quirks of a tree whose stored znodes all count, such as the target of an import.
    pub fn of_stored_znodes(self) -> Quirks {
        let skipped = if self.has_built_in { vec![ROOT] } else { Vec::new() };
        Quirks { is_keeper: false, skipped, ..self }
    }

    /// Whether `path` is in one of the skipped subtrees.
    pub fn skips(&self, path: &str) -> bool {
        self.skipped.iter().any(|top| contains(top, path))
    }

    /// The number that the next sequential child of a znode gets. For a Keeper it is an upper
    /// bound, because its stat does not show the number.
    pub fn next_sequence(&self, stat: &Stat) -> u32 {
        // Keeper's cversion grows with its counter at each create, and also at each delete and
        // setData of a child. Its converter from ZooKeeper starts both at the same value.
        let has_wrapped = stat.cversion.saturating_add(stat.num_children) < 0;
        match (self.is_keeper, has_wrapped) {
            (false, _) => next_sequence(stat),
            (true, true) => stat.cversion.cast_unsigned(),
            (true, false) => next_sequence(stat).max(stat.cversion.max(0).cast_unsigned()),
        }
    }
}

/// Whether a znode ends with its session. Keeper shows an owner for containers too.
pub fn is_ephemeral(stat: &Stat) -> bool {
    !matches!(stat.ephemeral_owner, 0 | CONTAINER_OWNER)
}

async fn stat_above_chroot(client: &Client, path: &str) -> Result<Option<Stat>, Error> {
    let reply = client.request(OpCode::Exists, &ReadRequest { path: path.into(), watch: false });
    Ok(unless_refused(reply.await)?.and_then(|body| Stat::decode(&mut Reader::new(&body)).ok()))
}

/// Returns `None` if the znode is absent or may not be read.
fn unless_refused<T>(answer: Result<T, Error>) -> Result<Option<T>, Error> {
    match answer {
        Err(Error::Refused(ErrorCode::NoNode | ErrorCode::NoAuth)) => Ok(None),
        answer => answer.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_keeper_znodes_of_a_server_are_skipped() {
        let skipped = |czxid, names: &[&str]| {
            let names: Vec<_> = names.iter().map(ToString::to_string).collect();
            Quirks::of_keeper_znode(&Stat { czxid, ..Stat::default() }, &names).skipped
        };
        assert_eq!(skipped(0, &["api_version", "new"]), [ROOT]);
        assert_eq!(skipped(7, &["api_version", "config"]), [ROOT]);
        assert_eq!(skipped(7, &["api_version", "mine"]), [FEATURE_FLAGS, API_VERSION]);
        assert!(skipped(7, &["config"]).is_empty() && skipped(7, &[]).is_empty());
        let quirks = Quirks { skipped: vec![ROOT], ..Quirks::default() };
        assert!(quirks.skips("/keeper") && quirks.skips("/keeper/a") && !quirks.skips("/keepers"));
    }

    #[test]
    fn the_counter_of_a_keeper_is_at_most_its_cversion() {
        let keeper = Quirks { is_keeper: true, ..Quirks::default() };
        let stat = |cversion, num_children| Stat { cversion, num_children, ..Stat::default() };
        assert_eq!(Quirks::default().next_sequence(&stat(1000, 10)), 505);
        assert_eq!(keeper.next_sequence(&stat(1000, 10)), 1000);
        assert_eq!(keeper.next_sequence(&stat(-1, 1)), 0);
        assert_eq!(keeper.next_sequence(&stat(i32::MIN, 10)), 1 << 31);
    }
}
