//! Temporary directories that outlive a failed test, with the logs and the data of its servers.

use std::path::Path;
use std::{env, fs, thread};

use tempfile::TempDir;

/// A temporary directory. Dropping it removes it, unless the test is failing.
pub struct TestDir(TempDir);

impl TestDir {
    pub fn new() -> TestDir {
        TestDir::below(env::temp_dir())
    }

    pub fn below(parent: impl AsRef<Path>) -> TestDir {
        TestDir(tempfile::tempdir_in(parent).unwrap())
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl AsRef<Path> for TestDir {
    fn as_ref(&self) -> &Path {
        self.path()
    }
}

impl Drop for TestDir {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.disable_cleanup(true);
            // The summary of `cargo xtask test` repeats lines that begin with these words.
            eprintln!("The files of this run are kept in {}", self.path().display());
        }
    }
}

#[test]
fn only_a_failed_test_keeps_its_files() {
    let parent = TestDir::new();
    let count = || fs::read_dir(&parent).unwrap().count();
    drop(TestDir::below(&parent));
    assert_eq!(count(), 0);
    let dir = TestDir::below(&parent);
    let failing_test = thread::spawn(move || panic!("a failure in {}", dir.path().display()));
    assert!(failing_test.join().is_err());
    assert_eq!(count(), 1);
}
