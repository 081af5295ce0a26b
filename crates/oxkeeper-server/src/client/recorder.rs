//! Records the clients' requests for the AdminServer's command `record`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use oxkeeper_proto::client::RequestHeader;
use oxkeeper_proto::{Decode, Reader, recording};
use parking_lot::Mutex;

/// Maximum bytes that wait to be fetched. If the reader is slower, the recording ends there.
const WAITING: usize = 16 << 20;
/// Maximum size of a whole recording, in bytes.
const WHOLE: usize = 1 << 30;

/// Holds the recording in progress, if there is one. Otherwise it costs one check of a flag for
/// each batch of requests.
#[derive(Debug, Default)]
pub struct Recorder {
    on: AtomicBool,
    pages: Mutex<Option<Pages>>,
}

#[derive(Debug)]
struct Pages {
    began_us: u64,
    data: bool,
    waiting: Vec<u8>,
    taken: usize,
    full: bool,
}

impl Recorder {
    /// Whether a recording goes on.
    pub fn is_on(&self) -> bool {
        self.on.load(Ordering::Relaxed)
    }

    /// Records the raw request frames of a connection that has a session.
    pub fn note(&self, connection: u64, now_us: u64, frames: &[u8]) {
        self.note_skipping(0, connection, now_us, frames);
    }

    /// Like [`Self::note`], for frames with 64-bit xids.
    pub fn note_wide(&self, connection: u64, now_us: u64, frames: &[u8]) {
        self.note_skipping(4, connection, now_us, frames);
    }

    /// Ignores the first `skipped` bytes of each frame.
    fn note_skipping(&self, skipped: usize, connection: u64, now_us: u64, frames: &[u8]) {
        let mut pages = self.pages.lock();
        let Some(pages) = pages.as_mut().filter(|pages| !pages.full) else { return };
        let at = (connection as i64, now_us.saturating_sub(pages.began_us) as i64);
        let mut frames = Reader::new(frames);
        while let Ok(Some(frame)) = frames.buffer() {
            let mut request = Reader::new(frame.get(skipped..).unwrap_or_default());
            if let Ok(header) = RequestHeader::decode(&mut request) {
                let request = (header.op, request.rest());
                recording::put(&mut pages.waiting, at, request, pages.data);
            }
        }
        pages.full = WAITING < pages.waiting.len() || WHOLE < pages.taken + pages.waiting.len();
    }

    /// Begins a recording, unless one goes on.
    pub fn start(self: &Arc<Self>, now_us: u64, data: bool) -> Option<Recording> {
        let mut pages = self.pages.lock();
        if pages.is_some() {
            return None;
        }
        let waiting = recording::HEAD.to_vec();
        *pages = Some(Pages { began_us: now_us, data, waiting, taken: 0, full: false });
        self.on.store(true, Ordering::Relaxed);
        Some(Recording(self.clone()))
    }
}

/// A recording in progress. Dropping it ends the recording.
#[derive(Debug)]
pub struct Recording(Arc<Recorder>);

impl Recording {
    /// Returns the bytes that were recorded since the last call, and whether the recording is full.
    pub fn take(&self) -> (Vec<u8>, bool) {
        let mut pages = self.0.pages.lock();
        let pages = pages.as_mut().expect("it lasts as long as this value");
        pages.taken += pages.waiting.len();
        (std::mem::take(&mut pages.waiting), pages.full)
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.0.on.store(false, Ordering::Relaxed);
        *self.0.pages.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::client::{PathRequest, put_frame};
    use oxkeeper_proto::recording::{HEAD, Recorded};
    use oxkeeper_proto::{Encode, OpCode};

    use super::*;

    fn sync(path: String) -> Vec<u8> {
        let mut frame = Vec::new();
        put_frame(&mut frame, |out| {
            RequestHeader { xid: 1, op: OpCode::Sync.code() }.encode(out);
            PathRequest { path: path.into() }.encode(out);
        });
        frame
    }

    #[test]
    fn a_recording_has_what_comes_while_it_lasts() {
        let recorder = Arc::new(Recorder::default());
        let frames = [sync("/a".to_owned()), sync("/b".to_owned())].concat();
        recorder.note(1, 10, &frames);
        let recording = recorder.start(100, false).unwrap();
        assert!(recorder.start(100, false).is_none());
        recorder.note(1, 130, &frames);
        let (bytes, full) = recording.take();
        assert!(!full);
        let mut entries = Reader::new(bytes.strip_prefix(HEAD).unwrap());
        for _ in 0..2 {
            let entry = Recorded::from_bytes(entries.buffer().unwrap().unwrap()).unwrap();
            assert_eq!((entry.connection, entry.at_us), (1, 30));
        }
        assert_eq!(entries.remaining(), 0);
        drop(recording);
        assert!(recorder.start(200, false).unwrap().take().0 == HEAD);
    }

    #[test]
    fn who_does_not_fetch_it_costs_no_more_than_so_much_memory() {
        let recorder = Arc::new(Recorder::default());
        let recording = recorder.start(0, false).unwrap();
        let frame = sync(format!("/{}", "x".repeat(1 << 20)));
        for _ in 0..100 {
            recorder.note(1, 0, &frame);
        }
        let (bytes, full) = recording.take();
        assert!(full && bytes.len() < WAITING + (2 << 20));
    }
}
