//! Streams the snapshots and transactions of a timeline. Every object is checked before any of its
//! contents are used, and memory does not grow with the size of the backup.

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;

use oxkeeper_proto::snapshot::SnapshotSink;
use oxkeeper_proto::txn::{Payload, TxnHeader};
use oxkeeper_proto::{Decode, DecodeError, Zxid};
use oxkeeper_storage::log_file::{HEADER, RECORD_OVERHEAD};
use oxkeeper_storage::snapshot_reader::read_stream;
use oxkeeper_storage::snapshot_threads::read_chunks;
use oxkeeper_storage::{SnapshotInfo, StorageError};
use pollster::block_on;

use crate::manifest::{Range, Segment, Snapshot};
use crate::object::Object;
use crate::store::Pending;
use crate::summary::Summary;
use crate::{Error, MAX_RECORD_BYTES, Manifest, Store};

/// Maximum number of objects that are downloaded ahead. It hides the latency of small logs.
const MAX_AHEAD: usize = 16;
/// No further download is begun while those in flight have this many bytes.
const MAX_AHEAD_BYTES: u64 = 12 << 20;

/// A snapshot of at least this many bytes is worth further threads.
const LARGE_SNAPSHOT_BYTES: u64 = 8 << 20;

/// Reads one timeline.
#[derive(Clone, Copy)]
pub struct Reader<'a> {
    store: &'a dyn Store,
    manifest: &'a Manifest,
    progress: &'a dyn Fn(u64),
}

impl<'a> Reader<'a> {
    /// A reader of the timeline that `manifest` describes.
    pub fn new(store: &'a dyn Store, manifest: &'a Manifest) -> Reader<'a> {
        Reader { store, manifest, progress: &|_| {} }
    }

    /// Calls `progress` with the stored size of each log and each part of a snapshot that is read.
    pub fn with_progress(self, progress: &'a dyn Fn(u64)) -> Reader<'a> {
        Reader { progress, ..self }
    }

    /// Passes the contents of `snapshot` to `sink`, which must be discarded after an error.
    pub fn snapshot(
        &self,
        snapshot: &Snapshot,
        sink: &mut impl SnapshotSink,
    ) -> Result<SnapshotInfo, Error> {
        let downloads = self.parts(snapshot)?;
        let mut stream = Parts { downloads, part: io::Cursor::default(), error: None };
        let result = read_stream(&mut stream, "the snapshot", sink, MAX_RECORD_BYTES);
        self.outcome(snapshot, stream.error, result)
    }

    /// As [`Self::snapshot`], but a large snapshot is decoded and passed on by other threads.
    pub(crate) fn load_snapshot(
        &self,
        snapshot: &Snapshot,
        sink: &mut (impl SnapshotSink + Send),
    ) -> Result<SnapshotInfo, Error> {
        if snapshot.file_bytes < LARGE_SNAPSHOT_BYTES {
            return self.snapshot(snapshot, sink);
        }
        let mut error = None;
        let parts =
            self.parts(snapshot)?.map_while(|part| part.map_err(|it| error = Some(it)).ok());
        let result = read_chunks(parts, "the snapshot", sink, MAX_RECORD_BYTES);
        self.outcome(snapshot, error, result)
    }

    fn parts(&self, snapshot: &Snapshot) -> Result<Downloads<'a>, Error> {
        Ok(Downloads::new(*self, block_on(snapshot.index.read_index(self.store, self.manifest))?))
    }

    /// The result of reading `snapshot`. The error of a download explains that of the decoder.
    fn outcome(
        &self,
        snapshot: &Snapshot,
        download: Option<Error>,
        decoded: Result<SnapshotInfo, StorageError>,
    ) -> Result<SnapshotInfo, Error> {
        let name = snapshot.index.path(self.manifest);
        match (download, decoded) {
            (Some(error), _) => Err(error),
            (None, Ok(info)) => Ok(SnapshotInfo { zxid: snapshot.zxid, ..info }),
            (None, Err(error)) => Err(Error::object(&name, format!("lists invalid data: {error}"))),
        }
    }

    /// Passes each transaction of `range` with `after` < zxid <= `until` to `visit`, in order.
    pub fn transactions(
        &self,
        range: &Range,
        zxids: (Zxid, Zxid),
        visit: &mut dyn FnMut(&Payload<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.some_transactions(range, zxids, &|_| true, &mut |_, error| Err(error), visit)
    }

    /// As [`Self::transactions`], but reads only the `wanted` segments. After an error in an
    /// object, `skip` gets its name and the error, and returns `Ok` to go on with the next object.
    pub fn some_transactions(
        &self,
        range: &Range,
        (after, until): (Zxid, Zxid),
        wanted: &dyn Fn(&Segment) -> bool,
        skip: &mut Skip<'_>,
        visit: &mut dyn FnMut(&Payload<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let is_needed = |log: &Segment| {
            let has_begun = log.object.summary.map_or(log.after < until, |it| it.first <= until);
            after < until.min(log.last) && has_begun && wanted(log)
        };
        self.walk(&range.logs, &is_needed, skip, &mut |name, record| {
            let damaged = |error| Error::object(name, format!("has an invalid record: {error}"));
            let header = TxnHeader::from_bytes(record).map_err(damaged)?;
            if after.0 < header.zxid && header.zxid <= until.0 {
                match Payload::decode(record) {
                    Ok(payload) => visit(&payload)?,
                    // Apache ZooKeeper can log a check outside of a multi, which changes nothing.
                    Err(DecodeError::BadValue { what: "transaction type", value: 13, at: 32 }) => {}
                    Err(error) => return Err(damaged(error)),
                }
            }
            Ok(ControlFlow::Continue(()))
        })
        .map(drop)
    }

    /// Finds the first transaction that `is_later`, in the first segment that `may_hold` it.
    /// Returns the zxid before it and its own. `is_later` may use only the zxid and the time.
    pub(crate) fn neighbors(
        &self,
        range: &Range,
        is_later: impl Fn(&TxnHeader) -> bool,
        may_hold: impl Fn(&Segment) -> bool,
    ) -> Result<(Option<Zxid>, Option<Zxid>), Error> {
        let mut logs = range.logs.clone();
        let log = loop {
            let Some(found) = logs.iter().find(|log| may_hold(log)).cloned() else {
                return Ok((logs.last().map(|log| log.last), None));
            };
            if let Some(Summary { first, first_ms: time_ms, .. }) = found.object.summary
                && is_later(&TxnHeader { client_id: 0, cxid: 0, zxid: first.0, time_ms, kind: 0 })
            {
                return Ok((Some(found.after), Some(first)));
            }
            if found.level == 0 {
                break found;
            }
            logs = block_on(children(self.store, self.manifest, &found))?;
        };
        let (mut before, mut next) = (log.after, None);
        let _ = self.walk(&[log], &|_| true, &mut |_, error| Err(error), &mut |name, record| {
            let header = TxnHeader::from_bytes(record)
                .map_err(|error| Error::object(name, format!("has an invalid record: {error}")))?;
            if is_later(&header) {
                next = Some(Zxid(header.zxid));
                return Ok(ControlFlow::Break(()));
            }
            before = Zxid(header.zxid);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok((Some(before), next))
    }

    /// Passes the records of the `wanted` segments to `visit`, with the name of their object.
    fn walk(
        &self,
        segments: &[Segment],
        wanted: &dyn Fn(&Segment) -> bool,
        skip: &mut Skip<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<ControlFlow<()>, Error> {
        let segments: Vec<&Segment> = segments.iter().filter(|segment| wanted(segment)).collect();
        let logs = segments.iter().filter(|segment| segment.level == 0);
        let mut downloads = Downloads::new(*self, logs.map(|log| log.object.clone()).collect());
        for segment in segments {
            let name = segment.object.path(self.manifest);
            let flow = if segment.level == 0 {
                let log = downloads.next().expect("each log has a download");
                log.and_then(|log| records(&name, segment, &log, visit))
            } else {
                match block_on(children(self.store, self.manifest, segment)) {
                    Ok(children) => Ok(self.walk(&children, wanted, skip, visit)?),
                    Err(error) => Err(error),
                }
            };
            match flow {
                Ok(ControlFlow::Continue(())) => {}
                Ok(flow) => return Ok(flow),
                Err(error) => skip(&name, error)?,
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

type Skip<'a> = dyn FnMut(&str, Error) -> Result<(), Error> + 'a;
type Visit<'a> = dyn FnMut(&str, &[u8]) -> Result<ControlFlow<()>, Error> + 'a;

/// The segments that an index lists.
pub(crate) async fn children(
    store: &dyn Store,
    manifest: &Manifest,
    index: &Segment,
) -> Result<Vec<Segment>, Error> {
    let list: Vec<Segment> = index.object.read_index(store, manifest).await?;
    let fits = list.first().is_some_and(|first| first.after == index.after)
        && list.last().is_some_and(|last| last.last == index.last)
        && list.windows(2).all(|pair| pair[0].last == pair[1].after)
        && list.iter().all(|segment| segment.level < index.level);
    match fits {
        true => Ok(list),
        false => Err(Error::object(&index.object.path(manifest), "lists logs that have a gap")),
    }
}

/// Passes on the records of a log, and checks that they lead from one end of `segment` to the other.
fn records(
    name: &str,
    segment: &Segment,
    log: &[u8],
    visit: &mut Visit<'_>,
) -> Result<ControlFlow<()>, Error> {
    let invalid = || Error::object(name, "does not hold the transactions that its index names");
    let mut rest = log.strip_prefix(&HEADER).ok_or_else(invalid)?;
    let mut previous = segment.after;
    while let Some((payload, later)) = split_record(rest) {
        let zxid = oxkeeper_proto::txn::payload_zxid(payload).map_err(|_| invalid())?;
        if !zxid.may_follow(previous) {
            return Err(invalid());
        }
        if visit(name, payload)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
        (previous, rest) = (zxid, later);
    }
    match rest.is_empty() && previous == segment.last {
        true => Ok(ControlFlow::Continue(())),
        false => Err(invalid()),
    }
}

/// Returns the payload of the first of `records`, and the records after it.
pub(crate) fn split_record(records: &[u8]) -> Option<(&[u8], &[u8])> {
    let [_, _, _, _, _, _, _, _, length @ ..] = records.first_chunk::<12>()?;
    let length = u32::from_be_bytes(*length) as usize;
    let (record, later) = records.split_at_checked(length + RECORD_OVERHEAD)?;
    Some((&record[12..12 + length], later))
}

/// The contents of objects in order, each requested before it is needed.
struct Downloads<'a> {
    reader: Reader<'a>,
    waiting: VecDeque<Object>,
    requested: VecDeque<(Object, Pending<Vec<u8>>)>,
}

impl<'a> Downloads<'a> {
    fn new(reader: Reader<'a>, objects: Vec<Object>) -> Downloads<'a> {
        Downloads { reader, waiting: objects.into(), requested: VecDeque::new() }
    }
}

impl Iterator for Downloads<'_> {
    type Item = Result<Vec<u8>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let Reader { store, manifest, progress } = self.reader;
        while self.requested.len() < MAX_AHEAD
            && self.requested.iter().map(|(it, _)| it.bytes).fold(0, u64::saturating_add)
                < MAX_AHEAD_BYTES
            && let Some(object) = self.waiting.pop_front()
        {
            let pending = store.get(&object.path(manifest));
            self.requested.push_back((object, pending));
        }
        let (object, pending) = self.requested.pop_front()?;
        let bytes = block_on(pending).map_err(Error::from);
        progress(object.bytes);
        Some(bytes.and_then(|bytes| object.unpack(store, manifest, bytes)))
    }
}

/// The parts of a snapshot as one stream.
struct Parts<'a> {
    downloads: Downloads<'a>,
    part: io::Cursor<Vec<u8>>,
    /// Why the stream has failed.
    error: Option<Error>,
}

impl io::Read for Parts<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.part.position() == self.part.get_ref().len() as u64 {
            self.part = match self.downloads.next() {
                None => return Ok(0),
                Some(Ok(part)) => io::Cursor::new(part),
                Some(Err(error)) => {
                    self.error = Some(error);
                    return Err(io::ErrorKind::Other.into());
                }
            };
        }
        self.part.read(buffer)
    }
}
