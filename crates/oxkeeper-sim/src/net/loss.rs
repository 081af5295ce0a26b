//! Packet loss, as a TCP connection experiences it.
//!
//! TCP doubles its pause after each lost retransmission, and delivers in order. A connection can
//! therefore stay silent for twice as long as the loss lasts.

use crate::rng::Rng;
use crate::world::{Event, World};

/// The shortest retransmission timeout of Linux, in µs.
const FIRST_TIMEOUT: u64 = 200_000;

/// A period in which a server loses packets to and from the other servers. Times are in µs.
#[derive(Clone, Copy, Debug)]
pub struct Loss {
    since: u64,
    until: u64,
    percent: u64,
}

impl Loss {
    /// A loss of `percent` of the packets that begins at `since` and lasts for `us`.
    pub fn new(since: u64, us: u64, percent: u64) -> Loss {
        Loss { since, until: since + us, percent }
    }

    /// The time by which every lost packet has been sent again.
    pub fn recovered_at(self) -> u64 {
        self.until + (self.until - self.since) + FIRST_TIMEOUT
    }

    /// When a packet gets through that is first sent at `at`.
    pub(super) fn passes_at(self, mut at: u64, rng: &mut Rng) -> u64 {
        let mut timeout = FIRST_TIMEOUT;
        while at < self.until && rng.below(100) < self.percent {
            at += timeout;
            timeout *= 2;
        }
        at
    }
}

impl World<'_> {
    /// Begins a loss on the lines between `server` and all other servers.
    pub fn lose_packets(&mut self, server: usize, loss: Loss) {
        for other in (0..self.cluster.servers.len()).filter(|other| *other != server) {
            self.cluster.net.lines.add_loss(server, other, loss);
        }
        self.after(loss.recovered_at() - self.cluster.now, Event::LossEnds);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_of_800_ms_silences_a_connection_for_1400_ms() {
        let (loss, mut rng) = (Loss::new(0, 800_000, 100), Rng::new(0));
        assert_eq!(loss.passes_at(0, &mut rng), 1_400_000);
        assert_eq!(loss.passes_at(800_000, &mut rng), 800_000);
        assert!(1_400_000 <= loss.recovered_at());
    }
}
