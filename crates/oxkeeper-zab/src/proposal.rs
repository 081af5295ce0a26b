//! A transaction as servers exchange it, and the validation of those that come from the network.

use bytes::Bytes;
use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::txn::{Payload, Txn, TxnHeader};
use oxkeeper_proto::{Decode, OpCode, Zxid};

use crate::error::Misbehaved;

/// A zxid and its encoded transaction (header, record, digest), shared by the log and all learners.
///
/// The payload is known to decode: it comes from [`Proposal::from_wire`], from a validated log, or
/// from this server itself. The exception is the first proposal of
/// [`Input::LogRead`](crate::Input::LogRead), of which only the zxid is used.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Proposal {
    /// Position in the total order.
    pub zxid: Zxid,
    /// The bytes of the log record and of the PROPOSAL packet.
    pub payload: Bytes,
}

impl Proposal {
    /// Validates the zxid and the data of a PROPOSAL or INFORM packet.
    ///
    /// It decodes the whole payload, because an unreadable log record would break every start.
    /// Source: `docs/spec/quorum-protocol.md` 14.1, trap 4.
    pub fn from_wire(zxid: Zxid, payload: Bytes) -> Result<Proposal, Misbehaved> {
        let malformed = |error| Misbehaved::Malformed { packet: "PROPOSAL", error };
        let header = TxnHeader::from_bytes(&payload).map_err(malformed)?;
        if header.kind == OpCode::Check.code() {
            return Err(Misbehaved::TopLevelCheck(zxid));
        }
        if header.zxid != zxid.0 {
            return Err(Misbehaved::WrongZxid { packet: zxid, payload: Zxid(header.zxid) });
        }
        Payload::decode(&payload).map_err(malformed)?;
        let proposal = Proposal { zxid, payload };
        if header.kind == OpCode::Reconfig.code() && proposal.members().is_none() {
            return Err(Misbehaved::UnreadableMembers(zxid));
        }
        Ok(proposal)
    }

    /// The new configuration, if this transaction is a reconfig.
    pub fn members(&self) -> Option<EnsembleConfig> {
        // This runs for every proposal, so check the type before decoding anything.
        const KIND: std::ops::Range<usize> = 28..32;
        if self.payload.get(KIND)? != OpCode::Reconfig.code().to_be_bytes() {
            return None;
        }
        let Txn::SetData { data, .. } = Payload::decode(&self.payload).ok()?.txn else {
            return None;
        };
        EnsembleConfig::parse(std::str::from_utf8(data?).ok()?).ok()
    }
}
