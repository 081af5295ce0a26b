//! Tells the uploader of a continuous backup how far this server's history is committed.

use oxkeeper_backup::replay::znode_count;
use oxkeeper_backup::upload::Position;
use oxkeeper_proto::Zxid;
use oxkeeper_replica::Replica;
use oxkeeper_zab::Zab;

/// Returns how far the history is committed. Returns `None` if the tree is still fuzzy, or if the
/// server is not serving: without a quorum, the tree may hold uncommitted transactions.
pub fn position(replica: &Replica) -> Option<Position> {
    let shared = replica.shared();
    let state = shared.state.read();
    let is_serving = replica.is_serving() && replica.zab().is_none_or(|zab| zab.serving());
    (is_serving && state.is_exact()).then(|| Position {
        committed: state.last_zxid(),
        history: shared.state_id().into(),
        alone: replica.zab().is_none(),
        sync_limit_ms: replica.zab().map_or(0, |zab| zab.sync_limit_ms()),
        reconfigured: replica.zab().and_then(last_reconfig),
        digest: state.digests_enabled().then(|| state.digest()),
        znodes: Some(znode_count(&state)),
    })
}

/// Returns the zxid of the reconfig that made the present members. The version of a list that was
/// written by hand has the counter 0.
fn last_reconfig(zab: &Zab) -> Option<Zxid> {
    Some(Zxid(zab.members().committed().version)).filter(|version| version.counter() != 0)
}
