//! The threads of the service. `compat/backup/test_service.py` tests it with real servers.

use std::sync::mpsc;

use oxkeeper_backup::upload::Position;
use oxkeeper_config::BackupStoreConfig;
use oxkeeper_proto::Zxid;
use oxkeeper_storage::MemDisk;

use super::*;

/// Reports the niceness of the thread that asks for a position, and panics the first time.
struct Faulty(mpsc::Sender<i32>, bool);

impl Source for Faulty {
    type Disk = MemDisk;

    fn disk(&self) -> MemDisk {
        unreachable!("there is no position")
    }

    fn position(&mut self) -> Option<Position> {
        assert!(std::mem::replace(&mut self.1, true), "on purpose");
        let _ = self.0.send(rustix::process::getpriority_process(None).unwrap());
        None
    }

    fn request_snapshot(&mut self) {}

    fn keep_logs_from(&mut self, _: Zxid) {}

    fn mono_ms(&self) -> u64 {
        0
    }

    fn wall_ms(&self) -> i64 {
        0
    }
}

#[test]
fn the_uploader_runs_at_a_lower_priority_and_survives_a_panic() {
    let folder = tempfile::tempdir().unwrap();
    let store = BackupStoreConfig::new(folder.path().to_str().unwrap());
    let config = BackupConfig { interval: Duration::from_millis(50), ..BackupConfig::new(store) };
    let own = rustix::process::getpriority_process(None).unwrap();
    let (report, asked) = mpsc::channel();
    let service = Service::start(config, "test".to_owned(), Faulty(report, false)).unwrap();
    let niceness = asked.recv_timeout(Duration::from_secs(60)).unwrap();
    assert_eq!(niceness, (own + NICENESS).min(19));
    assert_eq!(rustix::process::getpriority_process(None).unwrap(), own);
    assert_eq!(service.monitor().status().failures, 1);
}
