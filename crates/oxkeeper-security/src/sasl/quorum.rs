//! SASL between servers: the packets that carry its tokens on the election and quorum ports, and who may be a member.
//!
//! ```text
//! magic: i64   status: i32   token: i32 length, bytes       nothing in front says how long it is
//! ```
//!
//! Source: `docs/spec/quorum-protocol.md` 16.5.

use crate::kerberos::KerberosName;

/// First eight bytes of every packet. Nothing else that a server sends first begins with them.
pub const MAGIC: [u8; 8] = 0x5f24_3501_3501_edcc_u64.to_be_bytes();
/// How many answers of an exchange may leave it open; then the acceptor gives up.
pub const MAX_ROUNDS: u32 = 5;
/// Longest token, in bytes: room for a Kerberos ticket with every group of a large directory.
pub const MAX_TOKEN: usize = 128 * 1024;

const HEADER: usize = 16;

/// How far an exchange is, as its sender sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The other side must answer.
    InProgress,
    /// The acceptor knows who the connector is.
    Success,
    /// The acceptor refuses, and closes.
    Error,
}

/// One packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthPacket {
    /// How far the exchange is.
    pub status: Status,
    /// What the mechanism says; null at the end of a Kerberos exchange.
    pub token: Option<Vec<u8>>,
}

/// Bytes that are no such packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthPacketError {
    /// It begins with something else.
    #[error(
        "the peer does not authenticate with SASL. If it is a member, set \
         quorum.auth.learnerRequireSasl=true on it"
    )]
    NotSasl,
    /// Neither 0, 1 nor -1.
    #[error("a SASL packet has the unknown status {0}")]
    Status(i32),
    /// Negative, or more than we take.
    #[error("a SASL packet announces a token of {0} bytes, but the limit is {MAX_TOKEN}")]
    TokenLength(i32),
}

impl AuthPacket {
    /// Reads the packet at the start of `buf` and its length, or `None` while it is not there whole.
    pub fn decode(buf: &[u8]) -> Result<Option<(AuthPacket, usize)>, AuthPacketError> {
        let magic = buf.len().min(MAGIC.len());
        if buf[..magic] != MAGIC[..magic] {
            return Err(AuthPacketError::NotSasl);
        }
        let Some((header, rest)) = buf.split_at_checked(HEADER) else { return Ok(None) };
        let int = |at: usize| {
            i32::from_be_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
        };
        let status = match int(8) {
            0 => Status::InProgress,
            1 => Status::Success,
            -1 => Status::Error,
            other => return Err(AuthPacketError::Status(other)),
        };
        let len = int(12);
        if len == -1 {
            return Ok(Some((AuthPacket { status, token: None }, HEADER)));
        }
        let too_long = AuthPacketError::TokenLength(len);
        let len = usize::try_from(len).ok().filter(|len| *len <= MAX_TOKEN).ok_or(too_long)?;
        let token = rest.get(..len).map(|token| Some(token.to_vec()));
        Ok(token.map(|token| (AuthPacket { status, token }, HEADER + len)))
    }

    /// Its bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        let status: i32 = match self.status {
            Status::InProgress => 0,
            Status::Success => 1,
            Status::Error => -1,
        };
        let len = self.token.as_ref().map_or(-1, |token| token.len() as i32);
        let token = self.token.as_deref().unwrap_or_default();
        [&MAGIC[..], &status.to_be_bytes(), &len.to_be_bytes(), token].concat()
    }
}

/// Does a learner's principal stand for a member: `service/HOST@REALM` with the host of a configured server?
///
/// Without this check whoever has any principal of the realm could join the ensemble (CVE-2023-44981).
/// `hosts` are those of the `server.N` lines, as [`crate::kerberos::principal_host`] gives them.
pub fn is_member<'a>(principal: &str, hosts: impl IntoIterator<Item = &'a str>) -> bool {
    match KerberosName::parse(principal) {
        Ok(KerberosName { host: Some(host), .. }) => {
            hosts.into_iter().any(|member| member.eq_ignore_ascii_case(&host))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests;
