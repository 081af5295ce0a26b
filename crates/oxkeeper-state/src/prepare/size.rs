//! The size of a transaction, counted while it is prepared.
//!
//! A transaction can be much longer than its request: `auth` entries expand to one entry per
//! identity, sequential names gain ten digits, and header and digest are added. Apache ZooKeeper
//! refuses a payload above one limit, as a learner and at a start, so each operation reserves its
//! bytes before it changes the overlay. Every string of a znode's snapshot record (path, data, ACL)
//! has been part of one transaction, so the same limit keeps snapshots readable.

use oxkeeper_proto::quorum::ELECTION_FRAME;
use oxkeeper_proto::txn::CreateMode;
use oxkeeper_proto::{Acl, ErrorCode};

use crate::acl;

/// The error for a request whose transaction would be too long.
pub(super) const TOO_LARGE: ErrorCode = ErrorCode::BadArguments;

/// Bytes of the header and the digest of a transaction.
const ENVELOPE: usize = 32 + 12;
/// Bytes of an integer, a count or a length.
pub(super) const INT: usize = 4;
/// Bytes that precede each operation in a multi: its type and its length.
pub(super) const PART_HEADER: usize = 2 * INT;
/// Bytes of an error entry in a failed multi.
pub(super) const ERROR_PART: usize = PART_HEADER + INT;
/// Bytes that INFORMANDACTIVATE puts before the payload of a reconfig: the next leader's id.
pub(super) const NEXT_LEADER: usize = 8;
/// Longest configuration text. Every vote carries the text after 44 bytes of other fields, and
/// no leader could be elected if votes were refused.
pub(super) const MAX_CONFIG_BYTES: usize = *ELECTION_FRAME.end() - 44;
/// The lowest limit that takes effect. Errors and session records always fit into it.
const MIN_LIMIT: usize = 64;

/// Why a request was refused for its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Excess {
    /// The transaction is above the record limit.
    Txn,
    /// An expanded ACL does not fit into the rest of the transaction.
    Acl,
    /// The configuration text is above [`MAX_CONFIG_BYTES`].
    Config,
}

/// The bytes that one transaction uses so far, and its limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    used: usize,
    limit: usize,
    /// Set once an operation did not fit.
    pub(super) excess: Option<Excess>,
}

impl Size {
    /// The size of a transaction with an empty record. The digest is always counted, so that the
    /// same requests fit whether digests are enabled or not.
    pub(super) fn new(limit: usize) -> Size {
        Size { used: ENVELOPE, limit: limit.clamp(MIN_LIMIT, i32::MAX as usize), excess: None }
    }

    /// Bytes reserved so far, with header and digest.
    pub(super) fn used(&self) -> usize {
        self.used
    }

    /// Bytes that can still be reserved.
    pub(super) fn left(&self) -> usize {
        self.limit - self.used
    }

    /// Reserves `bytes` if they fit.
    pub(super) fn try_reserve(&mut self, bytes: usize) -> bool {
        let fits = bytes <= self.left();
        if fits {
            self.used += bytes;
        }
        fits
    }

    /// Reserves `bytes`, or fails the request with [`TOO_LARGE`].
    pub(super) fn reserve(&mut self, bytes: usize) -> Result<(), ErrorCode> {
        if self.try_reserve(bytes) { Ok(()) } else { Err(self.refuse(Excess::Txn)) }
    }

    /// Notes the cause for the log, and returns the error for the client.
    pub(super) fn refuse(&mut self, cause: Excess) -> ErrorCode {
        self.excess.get_or_insert(cause);
        TOO_LARGE
    }

    /// Releases what was reserved since [`Size::used`] returned `used`.
    pub(super) fn release_to(&mut self, used: usize) {
        self.used = used;
    }

    /// Releases all that was reserved for the record.
    pub(super) fn clear(&mut self) {
        self.used = ENVELOPE;
    }

    /// Logs why the request was refused, if it was refused for its size.
    pub(super) fn log_excess(&self, request: &super::WriteRequest<'_>) {
        let Some(excess) = self.excess else { return };
        let too_long = |what: &str| {
            format!(
                "{what} would be longer than the {} bytes that jute.maxbuffer plus \
                 jute.maxbuffer.extrasize allow. Send smaller requests, or raise \
                 jute.maxbuffer on all servers",
                self.limit
            )
        };
        let cause = match excess {
            Excess::Txn => too_long("its transaction"),
            Excess::Acl => too_long("with its ACLs expanded, its transaction"),
            Excess::Config => format!(
                "the new configuration would be longer than the {MAX_CONFIG_BYTES} bytes that \
                 fit into an election message"
            ),
        };
        tracing::warn!(
            name: crate::EXPECTED_WARNING,
            session = format_args!("{:#x}", request.session),
            cxid = request.cxid,
            op = request.op,
            request_bytes = request.body.len(),
            "Refused a request with BadArguments: {cause}"
        );
    }
}

/// Bytes of a string with its length.
pub(super) fn string(text: &str) -> usize {
    INT + text.len()
}

/// Bytes of a buffer with its length.
pub(super) fn buffer(data: Option<&[u8]>) -> usize {
    INT + data.map_or(0, <[u8]>::len)
}

/// Bytes of an ACL with its count.
pub(super) fn acl(list: &[Acl]) -> usize {
    INT + acl::encoded_len(list)
}

/// Bytes of the record of a create.
pub(super) fn create(path: &str, data: Option<&[u8]>, list: &[Acl], mode: CreateMode) -> usize {
    let by_mode = match mode {
        CreateMode::Container => 0,
        CreateMode::Persistent | CreateMode::Ephemeral => 1,
        CreateMode::Ttl { .. } => 8,
    };
    string(path) + buffer(data) + acl(list) + by_mode + INT
}
