//! The production uploader of one process, and its view of the server.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::Poll;

use oxkeeper_backup::health::Problems;
use oxkeeper_backup::origin::Site;
use oxkeeper_backup::policy::Voters;
use oxkeeper_backup::upload::{Position, Settings, Source, Status, Uploader};
use oxkeeper_proto::Zxid;
use oxkeeper_storage::{Dir, MemDisk};

use super::faulty_store::SlowStore;
use super::{Task, poll};

/// The file that holds the remembered timeline. A copy of the disk inherits it.
const TIMELINE_FILE: &str = "simulated-timeline";

/// The facts that an uploader sees of its server, and its requests to that server.
#[derive(Debug)]
pub struct Window {
    pub disk: MemDisk,
    pub site: Site,
    pub voters: Option<Voters>,
    pub position: Option<Position>,
    pub mono_ms: u64,
    pub wall_ms: i64,
    pub wants_snapshot: bool,
    pub wants_new_log: bool,
    pub keep_from: Option<Zxid>,
}

struct SimSource(Rc<RefCell<Window>>);

impl Source for SimSource {
    type Disk = MemDisk;

    fn disk(&self) -> MemDisk {
        self.0.borrow().disk.clone()
    }

    fn position(&mut self) -> Option<Position> {
        self.0.borrow().position
    }

    fn site(&mut self) -> Site {
        self.0.borrow().site.clone()
    }

    fn voters(&self) -> Option<Voters> {
        self.0.borrow().voters.clone()
    }

    fn remembered_timeline(&self) -> Option<String> {
        String::from_utf8(self.disk().bytes(Dir::Logs, TIMELINE_FILE)?).ok()
    }

    fn remember_timeline(&mut self, id: &str) {
        if self.remembered_timeline().as_deref() != Some(id) {
            self.disk().put(Dir::Logs, TIMELINE_FILE, id.as_bytes());
        }
    }

    fn request_snapshot(&mut self) {
        self.0.borrow_mut().wants_snapshot = true;
    }

    fn request_new_log(&mut self) {
        self.0.borrow_mut().wants_new_log = true;
    }

    fn keep_logs_from(&mut self, zxid: Zxid) {
        self.0.borrow_mut().keep_from = Some(zxid);
    }

    fn mono_ms(&self) -> u64 {
        self.0.borrow().mono_ms
    }

    fn wall_ms(&self) -> i64 {
        self.0.borrow().wall_ms
    }
}

/// The uploader of one process, with the results of its last step.
pub struct Agent {
    pub window: Rc<RefCell<Window>>,
    pub status: Status,
    pub problems: Problems,
    /// The last time at which the process was paused or had no quorum, in µs.
    pub hindered_at: u64,
    /// The last time at which the uploader had not found its timeline, in µs.
    pub searched_at: u64,
    /// The uploader between two steps, and when the next one is due in µs.
    idle: Option<(Box<Uploader>, u64)>,
    step: Option<Task<(Box<Uploader>, u64)>>,
}

impl Agent {
    pub fn new(settings: Settings, disk: MemDisk, site: Site, now: u64) -> Agent {
        let window = Window {
            disk,
            site,
            voters: None,
            position: None,
            mono_ms: 0,
            wall_ms: 0,
            wants_snapshot: false,
            wants_new_log: false,
            keep_from: None,
        };
        Agent {
            window: Rc::new(RefCell::new(window)),
            status: Status::default(),
            problems: Problems::new(),
            hindered_at: now,
            searched_at: now,
            idle: Some((Box::new(Uploader::new(settings)), now)),
            step: None,
        }
    }

    /// Whether the uploader waits for an answer of the store.
    pub fn is_busy(&self) -> bool {
        self.step.is_some()
    }

    /// Whether the server had a quorum when the uploader last ran.
    pub fn serves(&self) -> bool {
        self.window.borrow().position.is_some()
    }

    /// Runs the uploader until it waits, and returns whether it has asked for a snapshot.
    pub fn run(
        &mut self,
        store: &SlowStore,
        now: u64,
        position: Option<Position>,
        (mono_ms, wall_ms): (u64, i64),
    ) -> bool {
        let mut window = self.window.borrow_mut();
        (window.position, window.mono_ms, window.wall_ms) = (position, mono_ms, wall_ms);
        drop(window);
        if position.is_none() {
            self.hindered_at = now;
        }
        if self.status.timeline.is_none() {
            self.searched_at = now;
        }
        // A step that asks for no pause is followed by the next one at once.
        for _ in 0..100 {
            if let Some((mut uploader, _)) = self.idle.take_if(|(_, due)| *due <= now) {
                let (store, mut source) = (store.clone(), SimSource(self.window.clone()));
                self.step = Some(Box::pin(async move {
                    let pause_ms = uploader.step(&store, &mut source).await;
                    (uploader, pause_ms)
                }));
            }
            let Some(Poll::Ready((uploader, pause_ms))) = self.step.as_mut().map(poll) else {
                return std::mem::take(&mut self.window.borrow_mut().wants_snapshot);
            };
            self.status.clone_from(uploader.status());
            self.problems.clone_from(uploader.problems());
            (self.step, self.idle) = (None, Some((uploader, now + pause_ms * 1000)));
        }
        panic!("an uploader spins: {:?}", self.status);
    }

    /// Describes the status in one line, for the trace.
    pub fn describe(&self) -> String {
        let Status { role, timeline, zxid, complete_ms, error, .. } = &self.status;
        let (zxid, error) =
            (zxid.map(|it| it.to_string()), error.as_ref().map(|it| it.to_string()));
        let problems = self.problems.keys();
        format!("{role:?} on {timeline:?} to {zxid:?} {complete_ms:?}, {problems:?}, {error:?}")
    }
}
