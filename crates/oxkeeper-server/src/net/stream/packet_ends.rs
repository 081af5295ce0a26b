//! Finds where the packets of the client protocol end, in output that is written in any parts.

/// Bytes of the length with which each packet begins.
const LENGTH_BYTES: u8 = 4;

/// The position within the current packet. The default value is at the start of a packet.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PacketEnds {
    /// How many bytes of the packet's length have passed.
    length_bytes: u8,
    /// The length as far as it has passed, and from then on the bytes of the body that remain.
    remaining: u32,
}

impl PacketEnds {
    /// The start of `bytes` that belongs to the current packet.
    pub fn rest_of_packet(mut self, bytes: &[u8]) -> &[u8] {
        &bytes[..self.pass(bytes)]
    }

    /// Moves over `bytes`, but not beyond the end of the current packet. Returns how far it moved.
    pub fn pass(&mut self, bytes: &[u8]) -> usize {
        let missing = usize::from(LENGTH_BYTES - self.length_bytes);
        let (length, body) = bytes.split_at(missing.min(bytes.len()));
        for byte in length {
            self.remaining = self.remaining << 8 | u32::from(*byte);
            self.length_bytes += 1;
        }
        let passed = body.len().min(self.remaining as usize);
        self.remaining -= passed as u32;
        if self.length_bytes == LENGTH_BYTES && self.remaining == 0 {
            *self = PacketEnds::default();
        }
        length.len() + passed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_end_is_found_however_the_output_is_divided() {
        let (mut output, mut ends) = (Vec::new(), Vec::new());
        for length in [3_u32, 0, 1, 0, 0, 300, 16] {
            output.extend(length.to_be_bytes());
            output.resize(output.len() + length as usize, 0xff);
            ends.push(output.len());
        }
        for size in 1..=output.len() {
            let (mut packets, mut at, mut cuts) = (PacketEnds::default(), 0, Vec::new());
            for mut part in output.chunks(size) {
                while !part.is_empty() {
                    let rest = packets.rest_of_packet(part);
                    assert_eq!(packets.pass(rest), rest.len());
                    (at, part) = (at + rest.len(), &part[rest.len()..]);
                    cuts.push(at);
                }
            }
            let expected = (1..=output.len()).filter(|at| at % size == 0 || ends.contains(at));
            assert_eq!(cuts, expected.collect::<Vec<_>>(), "parts of {size} bytes");
        }
    }
}
