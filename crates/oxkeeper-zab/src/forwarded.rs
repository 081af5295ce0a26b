//! A client's request that a learner has forwarded. Source: `docs/spec/quorum-protocol.md` 13.

use oxkeeper_proto::SessionId;
use oxkeeper_proto::client::Id;
use oxkeeper_proto::extensions::READS_ROOT_CHECKS;
use oxkeeper_proto::quorum::{Packet, Request};

use crate::{LinkId, Misbehaved};

/// A REQUEST packet with its decoded header. The replica, its backlog and Zab pass this value on,
/// so the header is decoded only once.
#[derive(Clone, Debug, Hash)]
pub struct Forwarded {
    /// The link that the packet came from.
    pub link: LinkId,
    /// The client's session.
    pub session: SessionId,
    /// The client's number for the request.
    pub cxid: i32,
    /// The opcode.
    pub op: i32,
    pub(crate) packet: Packet,
}

/// The encoded size of the session, the cxid and the opcode.
const HEADER_BYTES: usize = 16;

impl Forwarded {
    /// Decodes the header of a REQUEST packet.
    ///
    /// # Errors
    ///
    /// If the packet is too short, it is returned together with the reason.
    pub fn decode(link: LinkId, packet: Packet) -> Result<Forwarded, (Packet, Misbehaved)> {
        match Request::decode(packet.data.as_deref().unwrap_or_default()) {
            Ok(Request { session, cxid, op, body: _ }) => {
                Ok(Forwarded { link, session, cxid, op, packet })
            }
            Err(error) => Err((packet, Misbehaved::Malformed { packet: "REQUEST", error })),
        }
    }

    /// The encoded request, including its header.
    pub fn data(&self) -> &[u8] {
        self.packet.data.as_deref().unwrap_or_default()
    }

    /// The encoded request without its header.
    pub fn body(&self) -> &[u8] {
        &self.data()[HEADER_BYTES..]
    }

    /// Whether the server that has the client has sent [`READS_ROOT_CHECKS`].
    pub fn reads_root_checks(&self) -> bool {
        self.packet.zxid == READS_ROOT_CHECKS
    }

    /// The client's identities.
    pub fn ids(&self) -> &[Id] {
        self.packet.auth.as_deref().map_or(&[], Vec::as_slice)
    }
}
