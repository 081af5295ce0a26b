//! Describes how far a member has come with its synchronization, and whether it still moves.

use oxkeeper_api::report::Transfer;
use oxkeeper_host::units::{duration, size};

use crate::ensemble::Server;

/// A transfer on which no data has arrived for this long stands still, in ms.
const STALLED_MS: u64 = 3_000;

/// Returns sentences that continue the diagnosis of a synchronizing member.
pub fn progress(transfer: &Transfer, leader: Option<&Server>) -> String {
    let Transfer { snapshot, bytes, zxid, idle_ms, .. } = *transfer;
    let leader_zxid = leader.and_then(Server::last_zxid);
    let leader_bytes = leader.and_then(|it| it.metrics.count("approximate_data_size"));
    let extent = match (zxid, leader_zxid, leader_bytes) {
        (Some(zxid), Some(newest), _) => format!(", up to zxid {} of {newest}", zxid.0),
        (Some(zxid), None, _) => format!(", up to zxid {}", zxid.0),
        (None, _, Some(all)) if snapshot => {
            format!(" of a snapshot with {} of data", size(all))
        }
        (None, ..) if snapshot => " of a snapshot".to_owned(),
        (None, ..) => String::new(),
    };
    let movement = match idle_ms {
        ..STALLED_MS => "The transfer is making progress".to_owned(),
        _ => {
            format!("Nothing has arrived for {}, so check its disk and its link", duration(idle_ms))
        }
    };
    format!("It has received {}{extent}. {movement}", size(bytes))
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::Zxid;

    use super::*;
    use oxkeeper_api::report::HexZxid;

    #[test]
    fn the_text_says_how_far_a_transfer_is_and_whether_it_moves() {
        let mut transfer = Transfer::default();
        (transfer.snapshot, transfer.bytes) = (true, 5 << 20);
        let text = progress(&transfer, None);
        assert!(text.ends_with(" of a snapshot. The transfer is making progress"), "{text}");
        (transfer.zxid, transfer.idle_ms) = (Some(HexZxid(Zxid(0x1_0000_0020))), 12_000);
        let text = progress(&transfer, None);
        assert!(text.contains("up to zxid 0x100000020. Nothing has arrived for 12"), "{text}");
    }
}
