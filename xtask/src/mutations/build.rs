//! Builds in the copy, and programs of it with a time limit.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::copy::{Copy, Edited};
use super::{Edit, Test};
use crate::tools::{Failure, Outcome, cargo, output, target_dir};

/// The copy and what is built from it.
pub struct Workshop {
    copy: Copy,
    target: PathBuf,
    /// Held: two runs would break each other's sources.
    _lock: std::fs::File,
}

/// The path of an executable, unless its build has failed.
pub type Built = Outcome<PathBuf>;

/// How a program ended.
pub enum Ended {
    /// With this exit code (none: by a signal).
    With(Option<i32>),
    /// Not in time.
    TimedOut,
}

impl Workshop {
    /// The present working tree, copied.
    pub fn open() -> Outcome<Workshop> {
        let place = target_dir().join("mutations");
        std::fs::create_dir_all(&place)?;
        let lock = std::fs::File::create(place.join("lock"))?;
        if lock.try_lock().is_err() {
            return Err(Failure(format!("another run is at work in {}", place.display())));
        }
        let copy = Copy::refresh(place.join("tree"))?;
        Ok(Workshop { copy, target: place.join("target"), _lock: lock })
    }

    /// Breaks a rule until what is returned is dropped.
    pub fn edit(&self, edits: &[&[Edit]]) -> Outcome<Edited<'_>> {
        self.copy.edit(edits)
    }

    /// The executable that contains a test. It is not optimized, because the build after each
    /// edit takes much longer than the one test.
    pub fn test(&self, test: &Test) -> Built {
        let package = test.package();
        let mut words = vec!["test", "--no-run", "--profile", "dev", "-p", &package];
        if test.is_unit_test() {
            words.push("--lib");
        } else {
            words.extend(["--test", if package == "oxkeeper" { "command" } else { "it" }]);
        }
        self.build(&words)
    }

    /// The executable of a program that has its crate's name.
    pub fn program(&self, name: &str) -> Built {
        self.build(&["build", "--profile", "quick", "-p", name, "--bin", name])
    }

    /// Runs Cargo in the copy, and returns the last executable. Errors go to the terminal.
    fn build(&self, words: &[&str]) -> Built {
        let mut command = cargo(words);
        command
            .args(["--quiet", "--message-format", "json-render-diagnostics"])
            .current_dir(self.copy.path())
            .env("CARGO_TARGET_DIR", &self.target)
            .env("CARGO_INCREMENTAL", "1")
            .env("CARGO_PROFILE_DEV_DEBUG", "0")
            // Most edits leave unused code, and its warnings would hide the errors.
            .env("RUSTFLAGS", "--cap-lints=allow")
            // With the features of the whole workspace, all packages share one build of each
            // dependency. The option is unstable, and the last variable allows it.
            .arg("-Zfeature-unification")
            .env("CARGO_RESOLVER_FEATURE_UNIFICATION", "workspace")
            .env("RUSTC_BOOTSTRAP", "1");
        let text = output(&mut command)?;
        let executable = |line: &str| {
            let message: serde_json::Value = serde_json::from_str(line).ok()?;
            message["executable"].as_str().map(PathBuf::from)
        };
        text.lines().filter_map(executable).next_back().ok_or("Cargo built no executable".into())
    }

    /// Runs a program that starts no others; what it printed, and how it ended.
    pub fn run(
        &self,
        program: &PathBuf,
        words: &[String],
        limit: Duration,
    ) -> Outcome<(String, Ended)> {
        let log = self.target.join("output.txt");
        let file = std::fs::File::create(&log)?;
        let mut command = Command::new(program);
        command.args(words).stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        // A failing property test saves its case below the working directory.
        command.current_dir(self.copy.path());
        let mut child = command.spawn()?;
        let start = Instant::now();
        let ended = loop {
            if let Some(status) = child.try_wait()? {
                break Ended::With(status.code());
            }
            if limit < start.elapsed() {
                child.kill()?;
                child.wait()?;
                break Ended::TimedOut;
            }
            std::thread::sleep(Duration::from_millis(10));
        };
        Ok((String::from_utf8_lossy(&std::fs::read(&log)?).into_owned(), ended))
    }
}
