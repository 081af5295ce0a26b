//! No client reads a tree that is not exactly the state after one zxid.
//!
//! Replies at committed zxids are compared with the model. A server in read-only mode may also
//! serve proposals that were logged and never committed, which the model does not know. Its tree is
//! compared with the digest that the leader has put into the last of these proposals.

use oxkeeper_proto::txn::Payload;
use oxkeeper_replica::Service;
use oxkeeper_state::State;

use crate::check::ledger::Ledger;
use crate::check::tree;
use crate::cluster::Cluster;
use crate::violation::{Rule, Violation};

/// Whether the digest of `state` differs from the digest that belongs to its zxid.
pub fn is_inexact(ledger: &Ledger, state: &State) -> bool {
    let zxid = state.last_zxid();
    let logged = ledger.clients.history.payload(zxid).ok();
    match logged.and_then(|bytes| Payload::decode(&bytes).ok()?.digest) {
        Some(digest) => digest.tree as u64 != state.digest(),
        None => ledger.digest_at(zxid).is_some_and(|known| known != tree::digest(state)),
    }
}

/// Whether the server accepts clients although its tree is not exact.
pub fn offers_inexact_tree(cluster: &Cluster, ledger: &Ledger, server: usize) -> bool {
    let me = &cluster.servers[server];
    let Some(process) = me.process.as_ref().filter(|_| !me.foreign) else { return false };
    let state = process.shared.state.read();
    let doubtful = match process.shared.service() {
        Service::None => false,
        Service::ReadOnly => true,
        Service::Full => state.last_zxid() < me.fuzzy_until,
    };
    doubtful && is_inexact(ledger, &state)
}

/// Checks the tree from which a server has just answered reads.
pub fn check_read_tree(cluster: &Cluster, ledger: &Ledger, server: usize) -> Result<(), Violation> {
    match offers_inexact_tree(cluster, ledger, server) {
        false => Ok(()),
        true => Err(Rule::ExactTree.broken(format!(
            "s{} answers a read from a tree that is not the state after its last zxid",
            server + 1
        ))),
    }
}
