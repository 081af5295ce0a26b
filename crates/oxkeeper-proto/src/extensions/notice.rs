//! Encodes the guard's notice, which follows a probe or its reply. Source: `docs/spec/guard.md` 5.

use crate::jute::put_string;
use crate::{Encode, Reader, ServerId, SessionId};

const VERSION: i32 = 1;
/// The highest [`Notice::disk_level`].
const MAX_DISK_LEVEL: u8 = 3;
/// A notice with a larger size in bytes is malformed. The limit keeps all arithmetic in range.
const MAX_SIZE: i64 = 1 << 50;
/// [`Notice::full_bytes`] is limited to this distance from 0.
const MAX_FULL: i64 = 1 << 60;

/// The resources of a learner, or those of the ensemble as its leader sees them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The member whose memory the two thresholds describe.
    pub memory_member: ServerId,
    /// The live bytes at which that memory is full.
    pub full_bytes: i64,
    /// The memory is short from this many bytes before `full_bytes`.
    pub margin_bytes: i64,
    /// The member whose disk `disk_level` describes.
    pub disk_member: ServerId,
    /// The guard's level for that disk, from 0 (normal) to 3 (full).
    pub disk_level: u8,
    /// The subtrees that have grown most, with their growth in bytes.
    pub subtrees: Vec<(String, i64)>,
    /// The sessions that have grown most, with their growth in bytes.
    pub writers: Vec<(SessionId, i64)>,
    /// A member, and the full and margin bytes that follow from the available memory of its
    /// machine. Oxkeeper 0.4.0 neither sends nor reads them.
    pub machine: Option<(ServerId, i64, i64)>,
    /// The bytes of the sender's own watches and connections. They are sent only with `machine`.
    pub local_bytes: i64,
    /// The live bytes when the sender's memory became full, while it is. Likewise sent with `machine`.
    pub full_since: Option<i64>,
    /// From a learner: its open log was deleted or replaced. From a leader: no quorum has an intact
    /// open log. It is sent as one last byte, and only if it is true.
    pub lacks_log: bool,
}

fn put_list<T>(data: &mut Vec<u8>, items: &[T], put: impl Fn(&mut Vec<u8>, &T)) {
    (items.len() as i32).encode(data);
    items.iter().for_each(|item| put(data, item));
}

fn read_list<T>(r: &mut Reader<'_>, read: impl Fn(&mut Reader<'_>) -> Option<T>) -> Option<Vec<T>> {
    let count = r.int().ok().filter(|count| *count <= Notice::MAX_ACCOUNTS as i32)?;
    (0..count).map(|_| read(r)).collect()
}

fn read_size(r: &mut Reader<'_>) -> Option<i64> {
    r.long().ok().filter(|bytes| (0..=MAX_SIZE).contains(bytes))
}

fn read_full(r: &mut Reader<'_>) -> Option<i64> {
    Some(r.long().ok()?.clamp(-MAX_FULL, MAX_FULL))
}

fn read_machine(r: &mut Reader<'_>) -> Option<(ServerId, i64, i64)> {
    Some((r.long().ok()?, read_full(r)?, read_size(r)?))
}

impl Notice {
    /// Maximum number of subtrees in a notice, and of sessions.
    pub const MAX_ACCOUNTS: usize = 8;

    /// Appends the notice to `data`.
    pub fn encode(&self, data: &mut Vec<u8>) {
        VERSION.encode(data);
        for number in [self.memory_member, self.full_bytes, self.margin_bytes, self.disk_member] {
            number.encode(data);
        }
        i32::from(self.disk_level).encode(data);
        put_list(data, &self.subtrees, |data, (name, bytes)| {
            put_string(data, name);
            bytes.encode(data);
        });
        put_list(data, &self.writers, |data, (session, bytes)| {
            session.encode(data);
            bytes.encode(data);
        });
        if let Some((member, full_bytes, margin_bytes)) = self.machine {
            for number in
                [member, full_bytes, margin_bytes, self.local_bytes, self.full_since.unwrap_or(-1)]
            {
                number.encode(data);
            }
        }
        if self.lacks_log {
            data.push(1);
        }
    }

    /// Decodes a notice. Returns `None` if it is missing, malformed or of another version.
    pub fn of(data: &[u8]) -> Option<Notice> {
        let r = &mut Reader::new(data);
        r.int().ok().filter(|version| *version == VERSION)?;
        Some(Notice {
            memory_member: r.long().ok()?,
            full_bytes: read_full(r)?,
            margin_bytes: read_size(r)?,
            disk_member: r.long().ok()?,
            disk_level: u8::try_from(r.int().ok()?).ok().filter(|it| *it <= MAX_DISK_LEVEL)?,
            subtrees: read_list(r, |r| Some((r.string().ok()?.into_owned(), read_size(r)?)))?,
            writers: read_list(r, |r| Some((r.long().ok()?, read_size(r)?)))?,
            machine: read_machine(r),
            local_bytes: read_size(r).unwrap_or(0),
            full_since: read_size(r),
            lacks_log: r.bool().unwrap_or(false),
        })
    }
}
