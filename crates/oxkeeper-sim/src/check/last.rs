//! Checks that run after all others, when the ensemble is quiet. They may change the servers.

use oxkeeper_proto::txn::{Payload, Txn, TxnDigest, TxnHeader};

use crate::overheard;
use crate::violation::{Rule, Violation};
use crate::world::World;

/// Entries that an idle server's overlay may have memory for. A huge multi needs more.
const MAX_IDLE_OVERLAY_CAPACITY: usize = 20_000;

/// The version of the digests in a log.
const DIGEST_VERSION: i32 = 2;

impl World<'_> {
    /// Checks that every server has freed the memory that a burst of writes needed.
    pub fn check_idle_memory(&self) -> Result<(), Violation> {
        for (index, server) in self.servers.iter().enumerate() {
            let Some(process) = &server.process else { continue };
            let capacity = process.replica().overlay_capacity();
            if capacity > MAX_IDLE_OVERLAY_CAPACITY {
                return Err(Rule::Bounds.broken(format!(
                    "s{} is idle and keeps an overlay for {capacity} entries",
                    index + 1
                )));
            }
        }
        Ok(())
    }

    /// Gives every server a transaction with a wrong digest, and checks that it logs the mismatch.
    /// Whatever the server went through in the run, it must still compare digests.
    pub fn check_mismatch_is_logged(&self) -> Result<(), Violation> {
        for (index, server) in self.servers.iter().enumerate() {
            let Some(process) = &server.process else { continue };
            let mut state = process.shared.state.write();
            if !state.is_verified() || state.last_digest_mismatch().is_some() {
                continue;
            }
            let (txn, zxid) = (Txn::Error(-101), state.last_zxid().0 + 1);
            let header = TxnHeader { client_id: 1, cxid: 0, zxid, time_ms: 0, kind: txn.kind() };
            let tree = state.digest().wrapping_add(1) as i64;
            let digest = Some(TxnDigest { version: DIGEST_VERSION, tree });
            overheard::take();
            state.apply(&Payload { header, txn, digest }, &mut (), false);
            let expected = format!("Digest mismatch at zxid {zxid:#x}");
            if !overheard::take().is_some_and(|line| line.contains(&expected)) {
                let text = format!("s{} does not log a digest mismatch", index + 1);
                return Err(Rule::Digest.broken(text));
            }
        }
        Ok(())
    }
}
