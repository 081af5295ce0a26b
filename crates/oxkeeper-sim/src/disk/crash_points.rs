//! A disk with a crash point: after a number of operations the power is lost, in the middle of whatever the
//! storage was doing. It also adds up the time that its fsyncs and its bytes would take.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use oxkeeper_storage::{Dir, Disk, DiskError, DiskFile, MemDisk};

/// A healthy disk reads or writes a byte in this many ns, which is 200 MB/s.
const NS_PER_BYTE: u64 = 5;

/// What the storage is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs)]
pub enum Phase {
    Start,
    Append,
    Roll,
    Preparation,
    Epoch,
    Adoption,
    Cut,
    Reload,
    Snapshot,
    Publication,
    Purge,
    Mark,
}

impl Phase {
    /// Those that are worth aiming at, and about how many changes they make.
    pub const AIMS: [(Phase, u64); 8] = [
        (Phase::Start, 24),
        (Phase::Roll, 9),
        (Phase::Epoch, 8),
        (Phase::Adoption, 30),
        (Phase::Cut, 14),
        (Phase::Snapshot, 6),
        (Phase::Publication, 4),
        (Phase::Purge, 4),
    ];

    /// For the counters.
    pub fn name(self) -> &'static str {
        match self {
            Phase::Start => "start",
            Phase::Append => "append",
            Phase::Roll => "roll",
            Phase::Preparation => "preparation",
            Phase::Epoch => "epoch",
            Phase::Adoption => "adoption",
            Phase::Cut => "cut",
            Phase::Reload => "reload",
            Phase::Snapshot => "snapshot",
            Phase::Publication => "publication",
            Phase::Purge => "purge",
            Phase::Mark => "mark",
        }
    }
}

/// Crash points for whichever disk begins a phase next: the power goes at the nth change from there.
#[derive(Clone, Debug, Default)]
pub struct Aims(Arc<Mutex<Vec<(Phase, u64)>>>);

impl Aims {
    /// One more.
    pub fn add(&self, phase: Phase, nth: u64) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push((phase, nth));
    }

    /// None any more.
    pub fn clear(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    fn take(&self, phase: Phase) -> Option<u64> {
        let mut aims = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let at = aims.iter().position(|(aim, _)| *aim == phase)?;
        Some(aims.swap_remove(at).1)
    }
}

/// A [`MemDisk`] whose changes can be cut off after any operation. Clones are the same disk.
#[derive(Clone, Debug)]
pub struct CrashingDisk {
    /// The disk itself.
    pub mem: MemDisk,
    crash_point: Arc<CrashPoint>,
    aims: Aims,
}

#[derive(Debug)]
struct CrashPoint {
    phase: Mutex<Phase>,
    /// Operations left; 0: no crash point set.
    left: AtomicU64,
    lost_power: AtomicBool,
    /// The time of one fsync, in µs.
    fsync_us: AtomicU64,
    /// The fsyncs and the bytes since the last [`CrashingDisk::start_meter`].
    fsyncs: AtomicU64,
    bytes: AtomicU64,
}

impl Default for CrashPoint {
    fn default() -> CrashPoint {
        CrashPoint {
            phase: Mutex::new(Phase::Start),
            left: AtomicU64::new(0),
            lost_power: AtomicBool::new(false),
            fsync_us: AtomicU64::new(0),
            fsyncs: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
        }
    }
}

impl CrashPoint {
    fn charge_fsync(&self) -> Duration {
        self.fsyncs.fetch_add(1, Ordering::Relaxed);
        Duration::from_micros(self.fsync_us.load(Ordering::Relaxed))
    }

    fn charge_bytes(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn spend(&self, op: &'static str, path: &str) -> Result<(), DiskError> {
        let left = self.left.load(Ordering::Relaxed);
        if left > 0 {
            self.left.store(left - 1, Ordering::Relaxed);
            if left == 1 {
                self.lost_power.store(true, Ordering::Relaxed);
            }
        }
        if self.lost_power.load(Ordering::Relaxed) {
            return Err(DiskError::new(op, path, std::io::Error::other("the power is lost")));
        }
        Ok(())
    }
}

impl CrashingDisk {
    /// `mem` without a crash point, under the same aims as others.
    pub fn new(mem: MemDisk, aims: Aims) -> CrashingDisk {
        CrashingDisk { mem, crash_point: Arc::default(), aims }
    }

    /// Another disk with what reads of this one show, and without faults.
    pub fn copy(&self) -> CrashingDisk {
        CrashingDisk::new(self.mem.copy(), Aims::default())
    }

    /// The storage begins this.
    pub fn enter(&self, phase: Phase) {
        *self.crash_point.phase.lock().unwrap_or_else(PoisonError::into_inner) = phase;
        if let Some(nth) = self.aims.take(phase) {
            self.set_crash_point(nth);
        }
    }

    /// What the storage began last.
    pub fn phase(&self) -> Phase {
        *self.crash_point.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The power goes at the `nth` change from now (1: the next one). 0: never.
    pub fn set_crash_point(&self, nth: u64) {
        self.crash_point.left.store(nth, Ordering::Relaxed);
    }

    /// Begins to count fsyncs and bytes. From now on, each fsync takes `fsync_us`.
    pub fn start_meter(&self, fsync_us: u64) {
        self.crash_point.fsync_us.store(fsync_us, Ordering::Relaxed);
        self.crash_point.fsyncs.store(0, Ordering::Relaxed);
        self.crash_point.bytes.store(0, Ordering::Relaxed);
    }

    /// The µs that the operations since [`Self::start_meter`] have taken, if each byte takes
    /// `byte_factor` times as long as on a healthy disk.
    pub fn metered_us(&self, byte_factor: u64) -> u64 {
        let [fsync_us, fsyncs, bytes] =
            [&self.crash_point.fsync_us, &self.crash_point.fsyncs, &self.crash_point.bytes]
                .map(|number| number.load(Ordering::Relaxed));
        fsyncs * fsync_us + bytes * NS_PER_BYTE * byte_factor / 1000
    }

    /// Has the power gone?
    pub fn has_lost_power(&self) -> bool {
        self.crash_point.lost_power.load(Ordering::Relaxed)
    }

    /// Power is back, no crash point.
    pub fn repair(&self) {
        self.crash_point.left.store(0, Ordering::Relaxed);
        self.crash_point.lost_power.store(false, Ordering::Relaxed);
    }
}

/// An open file of a [`CrashingDisk`].
#[derive(Debug)]
pub struct CrashingFile<F> {
    file: F,
    crash_point: Arc<CrashPoint>,
}

impl<F: DiskFile> DiskFile for CrashingFile<F> {
    fn path(&self) -> &str {
        self.file.path()
    }
    fn id(&self) -> Option<(u64, u64)> {
        self.file.id()
    }
    fn len(&self) -> Result<u64, DiskError> {
        self.file.len()
    }
    fn read_at(&self, buf: &mut [u8], offset: u64) -> Result<usize, DiskError> {
        self.file.read_at(buf, offset).inspect(|read| self.crash_point.charge_bytes(*read))
    }
    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<(), DiskError> {
        // Written first: the crash tears what was not synced.
        if !self.crash_point.lost_power.load(Ordering::Relaxed) {
            self.file.write_at(bytes, offset)?;
        }
        self.crash_point.charge_bytes(bytes.len());
        self.crash_point.spend("write", self.file.path())
    }
    fn write_direct(&self, bytes: &[u8], offset: u64) -> Result<(), DiskError> {
        if !self.crash_point.lost_power.load(Ordering::Relaxed) {
            self.file.write_direct(bytes, offset)?;
        }
        self.crash_point.charge_bytes(bytes.len());
        self.crash_point.spend("write", self.file.path())
    }
    fn append_durably(&self, bytes: &[u8], offset: u64) -> Result<Duration, DiskError> {
        self.write_direct(bytes, offset)?;
        self.sync()
    }
    fn set_len(&self, len: u64) -> Result<(), DiskError> {
        self.crash_point.spend("cut", self.file.path())?;
        self.file.set_len(len)
    }
    fn sync(&self) -> Result<Duration, DiskError> {
        self.crash_point.spend("sync", self.file.path())?;
        self.file.sync().map(|_| self.crash_point.charge_fsync())
    }
}

impl Disk for CrashingDisk {
    type File = CrashingFile<<MemDisk as Disk>::File>;

    fn one_directory(&self) -> bool {
        self.mem.one_directory()
    }
    fn path(&self, place: Dir, name: &str) -> String {
        self.mem.path(place, name)
    }
    fn list(&self, place: Dir) -> Result<Vec<String>, DiskError> {
        self.mem.list(place)
    }
    fn open(&self, place: Dir, name: &str) -> Result<Self::File, DiskError> {
        Ok(CrashingFile {
            file: self.mem.open(place, name)?,
            crash_point: self.crash_point.clone(),
        })
    }
    fn open_for_write(&self, place: Dir, name: &str) -> Result<Self::File, DiskError> {
        Ok(CrashingFile {
            file: self.mem.open_for_write(place, name)?,
            crash_point: self.crash_point.clone(),
        })
    }
    fn create(&self, place: Dir, name: &str) -> Result<Self::File, DiskError> {
        // What a log begins with is noted first.
        if name == "tmp-seams" {
            self.enter(Phase::Roll);
        }
        self.crash_point.spend("create", name)?;
        Ok(CrashingFile {
            file: self.mem.create(place, name)?,
            crash_point: self.crash_point.clone(),
        })
    }
    fn rename(&self, place: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        self.crash_point.spend("rename", from)?;
        self.mem.rename(place, from, to)
    }
    fn link(&self, place: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        self.crash_point.spend("link", from)?;
        self.mem.link(place, from, to)
    }
    fn remove(&self, place: Dir, name: &str) -> Result<(), DiskError> {
        self.crash_point.spend("remove", name)?;
        self.mem.remove(place, name)
    }
    fn sync_dir(&self, place: Dir) -> Result<(), DiskError> {
        self.crash_point.spend("sync directory", "")?;
        self.crash_point.charge_fsync();
        self.mem.sync_dir(place)
    }
    fn space(&self, dir: Dir) -> Option<oxkeeper_storage::Space> {
        self.mem.space(dir)
    }
    fn take_initialize(&self) -> Result<bool, DiskError> {
        self.mem.take_initialize()
    }
}
