//! Remembers across restarts whether the server was stopped in order.
//!
//! The file serves only diagnosis. It is never synced, and no failure to read or write it affects
//! the server. Source: `docs/spec/operations.md` 3.8.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use oxkeeper_api::report::Recent;
use rustix::fs::{Mode, OFlags};

use super::window::{HOUR_MS, recent};

/// The name in dataDir. The tools that expect an empty directory ignore names with a leading dot.
const NAME: &str = ".oxkeeper.runs";
const HEADER: &str = "oxkeeper runs 1\n";
/// The file is padded to this size and overwritten in place, which works on a full disk too.
const FILE_BYTES: usize = 4096;
/// Maximum number of restarts that are remembered. They fit into [`FILE_BYTES`].
const MAX_RESTARTS: usize = 180;

/// The record of the current run and the earlier ones.
pub struct Runs {
    path: PathBuf,
    restarts: Restarts,
}

/// The times of the unplanned restarts in ms since 1970, newest first.
#[derive(Clone, Default)]
pub struct Restarts(Vec<i64>);

impl Restarts {
    /// Counts the recent ones.
    pub fn read(&self, wall_ms: i64) -> Recent {
        recent(self.0.iter().map(|at_ms| (wall_ms.abs_diff(*at_ms), 1)))
    }
}

impl Runs {
    /// Records a start. The caller must hold the lock of the data directory.
    pub fn begin(data_dir: &Path, wall_ms: i64) -> Runs {
        let (path, mut text) = (data_dir.join(NAME), String::new());
        let _ = open(&path).and_then(|file| file.take(FILE_BYTES as u64).read_to_string(&mut text));
        let mut words = text.strip_prefix(HEADER).unwrap_or_default().split_whitespace();
        let this = (words.next() == Some("running")).then_some(wall_ms);
        let all = this.into_iter().chain(words.filter_map(|word| word.parse().ok()));
        let kept = all.filter(|at_ms| wall_ms.abs_diff(*at_ms) < HOUR_MS).take(MAX_RESTARTS);
        let runs = Runs { path, restarts: Restarts(kept.collect()) };
        // A file that cannot be updated would make every later start look unplanned.
        if runs.write("running") { runs } else { Runs { restarts: Restarts::default(), ..runs } }
    }

    /// Records an orderly stop.
    pub fn end(&self) {
        self.write("stopped");
    }

    /// Returns the unplanned restarts, including this start if it is one.
    pub fn restarts(&self) -> Restarts {
        self.restarts.clone()
    }

    /// Returns whether the file was written.
    fn write(&self, state: &str) -> bool {
        let times: String = self.restarts.0.iter().map(|at_ms| format!("{at_ms}\n")).collect();
        let text = format!("{:FILE_BYTES$}", format!("{HEADER}{state}\n{times}"));
        let written = open(&self.path).and_then(|mut file| file.write_all(text.as_bytes()));
        if let Err(error) = &written {
            let path = self.path.display();
            tracing::info!("Cannot write {path}, so unplanned restarts are not counted: {error}");
        }
        written.is_ok()
    }
}

fn open(path: &Path) -> io::Result<File> {
    let flags =
        OFlags::RDWR | OFlags::CREATE | OFlags::CLOEXEC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
    Ok(rustix::fs::open(path, flags, Mode::from_raw_mode(0o666))?.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_start_without_an_orderly_stop_counts_and_a_damaged_file_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let count = |at_ms| Runs::begin(directory.path(), at_ms).restarts().read(at_ms).last_hour;
        std::fs::write(directory.path().join(NAME), [0xff; 9000]).unwrap();
        assert_eq!([1, 2, 3].map(count), [0, 1, 2]);
        Runs::begin(directory.path(), 4).end();
        assert_eq!([5, 2 * HOUR_MS as i64].map(count), [3, 1]);
    }
}
