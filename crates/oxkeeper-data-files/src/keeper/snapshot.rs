//! Decodes the decompressed content of a Keeper snapshot, front to back.
//!
//! No length or count from the file is trusted. Memory grows only with bytes that were really read,
//! and only as far as the [`Budget`] allows.

use std::io::{BufRead, Read};
use std::ops::RangeInclusive;

use oxkeeper_host::units::size;
use oxkeeper_proto::Acl;
use oxkeeper_proto::snapshot::StatPersisted;

use super::ConvertError::{self, Damaged, DoesNotFit};
use super::compression::Content;
use super::quoted;
use crate::MAX_RECORD_BYTES;

/// The versions of Keeper's snapshot format that can be read. Version 9 has the layout of
/// version 8, and only signals that the snapshot may have containers.
pub const FORMAT_VERSIONS: RangeInclusive<u8> = 5..=9;
/// The first bytes of a snapshot of ZooKeeper.
const ZOOKEEPER_MAGIC: &[u8] = b"ZKSN";
/// An upper estimate of the memory for an ACL or one of its entries, without the strings.
const ACL_COST: usize = 256;

type Result<T> = std::result::Result<T, ConvertError>;

/// The memory that a conversion may still use, by an upper estimate. It also bounds the time that a
/// small file with an enormous content can take.
pub struct Budget {
    limit: u64,
    left: u64,
}

impl Budget {
    /// Creates a budget of `limit` bytes.
    pub fn new(limit: u64) -> Budget {
        Budget { limit, left: limit }
    }

    /// Takes `bytes` from the budget.
    pub fn spend(&mut self, bytes: usize) -> Result<()> {
        self.check(bytes)?;
        self.left -= bytes as u64;
        Ok(())
    }

    fn check(&self, bytes: usize) -> Result<()> {
        if self.left < bytes as u64 { Err(ConvertError::TooLarge(self.limit)) } else { Ok(()) }
    }
}

/// The fields that precede the ACL table.
pub struct Header {
    /// The index of the last Raft log entry that the snapshot contains, if its metadata has one.
    pub log_index: Option<u64>,
    /// The last zxid that the snapshot contains.
    pub zxid: i64,
}

/// One znode. Its buffers are reused for the next one.
#[derive(Default)]
pub struct Znode {
    pub path: String,
    pub data: Vec<u8>,
    /// An id of the ACL table, or 0 for the open ACL.
    pub acl: u64,
    /// The stat, with Keeper's own `cversion`.
    pub stat: StatPersisted,
    pub num_children: i32,
    /// The number that its next sequential child gets.
    pub next_sequence: i64,
    pub ttl_ms: Option<i64>,
}

/// Reads the parts of a snapshot. They must be asked for in the order of the methods.
pub struct Decoder<'a> {
    content: Content<'a>,
    /// The format version.
    pub version: u8,
    pub budget: Budget,
}

impl<'a> Decoder<'a> {
    /// Reads the format version, and refuses an unknown one.
    pub fn new(mut content: Content<'a>, budget: Budget) -> Result<Decoder<'a>> {
        if content.fill_buf()?.starts_with(ZOOKEEPER_MAGIC) {
            return Err(ConvertError::ZooKeeperSnapshot);
        }
        let mut decoder = Decoder { content, version: 0, budget };
        [decoder.version] = decoder.array()?;
        match FORMAT_VERSIONS.contains(&decoder.version) {
            true => Ok(decoder),
            false => Err(ConvertError::UnknownVersion(decoder.version)),
        }
    }

    /// Reads the fields between the version and the ACL table.
    pub fn header(&mut self) -> Result<Header> {
        let mut metadata = Vec::new();
        self.bytes(&mut metadata)?;
        let log_index = metadata.get(1..).and_then(<[u8]>::first_chunk).copied();
        let zxid = self.i64()?;
        let [digest_version] = self.array()?;
        if digest_version != 0 {
            self.u64()?;
        }
        let _next_session_id = self.i64()?;
        Ok(Header { log_index: log_index.map(u64::from_le_bytes), zxid })
    }

    /// Reads the ACL table.
    pub fn acls(&mut self) -> Result<Vec<(u64, Vec<Acl>)>> {
        let mut table = Vec::new();
        for _ in 0..self.u64()? {
            self.budget.spend(ACL_COST)?;
            let (id, mut acl) = (self.acl_id()?, Vec::new());
            for _ in 0..self.u64()? {
                let (perms, scheme, id) = (self.i32()?, self.acl_text()?, self.acl_text()?);
                self.budget.spend(ACL_COST + 3 * (scheme.len() + id.len()))?;
                acl.push(Acl::new(perms, &scheme, &id));
            }
            table.push((id, acl));
        }
        Ok(table)
    }

    /// Reads the number of znodes.
    pub fn znode_count(&mut self) -> Result<u64> {
        self.u64()
    }

    /// Reads the next znode into `znode`.
    pub fn znode(&mut self, znode: &mut Znode) -> Result<()> {
        let mut path = std::mem::take(&mut znode.path).into_bytes();
        self.bytes(&mut path)?;
        znode.path = String::from_utf8(path).map_err(|error| {
            let path = quoted(&String::from_utf8_lossy(error.as_bytes()));
            DoesNotFit(format!("the path {path} is not UTF-8, which ZooKeeper requires"))
        })?;
        self.bytes(&mut znode.data)?;
        znode.acl = self.acl_id()?;
        if self.version == 5 {
            let [_is_sequential] = self.array()?;
        }
        let stat = &mut znode.stat;
        (stat.czxid, stat.mzxid) = (self.i64()?, self.i64()?);
        (stat.ctime, stat.mtime) = (self.i64()?, self.i64()?);
        (stat.version, stat.cversion, stat.aversion) = (self.i32()?, self.i32()?, self.i32()?);
        stat.ephemeral_owner = self.i64()?;
        if self.version == 5 {
            let _data_length = self.i32()?;
        }
        (znode.num_children, stat.pzxid) = (self.i32()?, self.i64()?);
        znode.next_sequence = if self.version >= 7 { self.i64()? } else { self.i32()?.into() };
        if self.version == 5 {
            let _size_in_memory = self.u64()?;
        }
        let has_ttl = self.version >= 8 && self.array()? != [0];
        znode.ttl_ms = if has_ttl { Some(self.i64()?) } else { None };
        Ok(())
    }

    /// Reads the rest of the file, which also verifies the last checksum. Returns the number of
    /// sessions.
    pub fn finish(&mut self) -> Result<u64> {
        let (sessions, mut skipped) = (self.u64()?, Vec::new());
        for _ in 0..sessions {
            let (_id, _timeout_ms) = (self.i64()?, self.i64()?);
            self.budget.spend(64)?;
            // Each identity is a scheme and an id.
            for _ in 0..self.u64()?.saturating_mul(2) {
                self.bytes(&mut skipped)?;
                self.budget.spend(64 + skipped.len())?;
            }
        }
        // The members of the Raft cluster are optional.
        if !self.content.fill_buf()?.is_empty() {
            self.bytes(&mut skipped)?;
        }
        match self.content.fill_buf()? {
            [] => Ok(sessions),
            _ => Err(Damaged("it has more bytes after the end of the snapshot".to_owned())),
        }
    }

    fn acl_id(&mut self) -> Result<u64> {
        if self.version >= 7 {
            return Ok(u32::from_le_bytes(self.array()?).into());
        }
        // Keeper's converter from ZooKeeper has left ZooKeeper's id of the open ACL, which is -1.
        self.u64().map(|id| if id == u64::MAX { 0 } else { id })
    }

    fn acl_text(&mut self) -> Result<String> {
        let mut text = Vec::new();
        self.bytes(&mut text)?;
        // The text may be a password hash, so the message does not quote it.
        String::from_utf8(text).map_err(|_| {
            DoesNotFit("an ACL has an id that is not UTF-8, which ZooKeeper requires".to_owned())
        })
    }

    /// Replaces the content of `out` with a string, whose length is an unsigned LEB128.
    fn bytes(&mut self, out: &mut Vec<u8>) -> Result<()> {
        let len = self.length()?;
        // A buffer that grows can take twice its length.
        self.budget.check(2 * len)?;
        out.clear();
        while out.len() < len {
            let buffered = self.content.fill_buf()?;
            let taken = buffered.len().min(len - out.len());
            if taken == 0 {
                return Err(ConvertError::Truncated);
            }
            out.extend_from_slice(&buffered[..taken]);
            self.content.consume(taken);
        }
        Ok(())
    }

    fn length(&mut self) -> Result<usize> {
        let mut len = 0_u64;
        for shift in (0..35).step_by(7) {
            let [byte] = self.array()?;
            len |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 && len <= MAX_RECORD_BYTES as u64 {
                return Ok(len as usize);
            } else if byte < 0x80 {
                break;
            }
        }
        Err(Damaged(format!("it has a value of more than {}", size(MAX_RECORD_BYTES as u64))))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        self.content.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    fn i32(&mut self) -> Result<i32> {
        self.array().map(i32::from_le_bytes)
    }

    fn i64(&mut self) -> Result<i64> {
        self.array().map(i64::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_le_bytes)
    }
}
