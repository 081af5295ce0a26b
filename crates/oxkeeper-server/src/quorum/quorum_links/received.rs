//! Follows how much of its synchronization a learner has received, for `oxkeeper status`.

use std::time::Instant;

use oxkeeper_api::report::{HexZxid, Transfer};
use oxkeeper_proto::Zxid;
use oxkeeper_proto::quorum::{Packet, PacketKind};

/// The synchronization on one connection to a leader, from DIFF, TRUNC or SNAP until UPTODATE.
#[derive(Debug, Default)]
pub(super) struct Received(Option<(Transfer, Instant)>);

impl Received {
    /// Notes packets that have arrived. The connection has brought `bytes` in all.
    pub fn note_packets(&mut self, packets: &[Packet], bytes: u64) {
        for packet in packets {
            match packet.known_kind() {
                Some(kind @ (PacketKind::Diff | PacketKind::Trunc | PacketKind::Snap)) => {
                    let mut transfer = Transfer::default();
                    transfer.snapshot = kind == PacketKind::Snap;
                    self.0 = Some((transfer, Instant::now()));
                }
                Some(PacketKind::Proposal | PacketKind::Inform) => {
                    self.note_data(bytes, Some(packet.zxid));
                }
                Some(PacketKind::UpToDate) => self.0 = None,
                _ => {}
            }
        }
    }

    /// Notes that data has arrived, and with it perhaps the end of the transaction `zxid`.
    pub fn note_data(&mut self, bytes: u64, zxid: Option<Zxid>) {
        if let Some((transfer, at)) = &mut self.0 {
            transfer.bytes = bytes;
            transfer.zxid = zxid.map(HexZxid).or(transfer.zxid);
            *at = Instant::now();
        }
    }

    /// The state of the synchronization, if one is in progress.
    pub fn transfer(&self) -> Option<Transfer> {
        let (mut transfer, at) = self.0.clone()?;
        transfer.idle_ms = at.elapsed().as_millis() as u64;
        Some(transfer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_data_between_the_first_packet_and_uptodate_counts() {
        let mut received = Received::default();
        let mut after = |kind, zxid, bytes| {
            received.note_packets(&[Packet::bare(kind, Zxid(zxid))], bytes);
            received.transfer().map(|it| (it.bytes, it.zxid))
        };
        assert_eq!(after(PacketKind::LeaderInfo, 1, 20), None);
        assert_eq!(after(PacketKind::Diff, 9, 40), Some((0, None)));
        assert_eq!(after(PacketKind::Proposal, 5, 900), Some((900, Some(HexZxid(Zxid(5))))));
        assert_eq!(after(PacketKind::Heartbeat, 0, 920), Some((900, Some(HexZxid(Zxid(5))))));
        assert_eq!(after(PacketKind::UpToDate, 0, 940), None);
    }
}
