//! Runs the black-box tests of the last release, unchanged, against the current server.
//!
//! Our current tests change together with the server, so they cannot show that a change breaks
//! something that worked. `.ci/changed-since-release.txt` lists the old tests that may fail.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use super::job::Job;
use super::lists::{LeftOut, Part};
use super::rust;
use super::stages::Stage;
use super::suites::{FOLDERS, KERBEROS_TESTS, Suites, test_files_in};
use crate::tools::{Outcome, compat_cache, read_text, root};
use crate::{earlier, install};

/// The pages whose commands the tests run, and which name a package or an image by its version.
const GUIDES: [&str; 2] = ["docs/install.md", "docs/docker.md"];

/// Unpacks the last release, and returns one job for each of its test files.
pub fn jobs(suites: &Suites<'_>) -> Outcome<Vec<Job>> {
    let sources = root().join(earlier::unpack(&earlier::last_release()?)?);
    let cache = sources.join("compat/.cache");
    if fs::symlink_metadata(&cache).is_err() {
        symlink(compat_cache(), cache)?;
    }
    name_current_packages(&sources)?;
    install::chdb()?;
    install::kerberos()?;
    let with_kerberos = rust::build_server_with_kerberos(Stage::Released, suites.report);
    let with_kerberos = with_kerberos.ok_or("the server with Kerberos was not built")?;

    let changed = LeftOut::changed_since_release()?;
    let mut jobs = Vec::new();
    // The tests in `deploy` would only compare the old chart with its own snapshots. The stage
    // `upgrade` gives that chart's values to the current one.
    let is_wanted = |folder: &str| Path::new(folder).starts_with("compat");
    for (stage, folder) in FOLDERS.into_iter().filter(|(_, folder)| is_wanted(folder)) {
        if !sources.join(folder).exists() {
            continue;
        }
        for file in test_files_in(&sources, folder)? {
            let mut pytest = suites.pytest(stage);
            pytest.current_dir(&sources);
            // The old tests would look for it in a `target` directory of their own.
            pytest.env("OXKEEPER_TESTBED", root().join(rust::program("oxkeeper-testbed")));
            if file == KERBEROS_TESTS {
                pytest.env("OXKEEPER_BIN", &with_kerberos);
            }
            let pytest = select(pytest, &changed, &file);
            jobs.extend(pytest.map(|pytest| Job::new(Stage::Released, file, pytest)));
        }
    }
    Ok(jobs)
}

/// Adds the tests of `file` that are not left out to a pytest command. `None` if none remains.
fn select(mut pytest: Command, left_out: &LeftOut, file: &str) -> Option<Command> {
    match left_out.part_of(file) {
        Part::Only(tests) if tests.is_empty() => return None,
        Part::Only(tests) => _ = pytest.args(tests),
        Part::Except(tests) => {
            // pytest matches these against ids that are relative to the folder of pytest.ini.
            let ids = tests.iter().filter_map(|test| test.split_once('/'));
            pytest.arg(file).args(ids.map(|(_, id)| format!("--deselect={id}")));
        }
    }
    Some(pytest)
}

/// Puts the current version into the release's guides, so that they install what is being tested.
fn name_current_packages(sources: &Path) -> Outcome {
    let manifest = read_text(&sources.join("Cargo.toml"))?;
    let version = manifest.lines().find_map(|line| line.strip_prefix("version = "));
    let version = version.ok_or("the release's Cargo.toml has no version")?.trim_matches('"');
    for guide in GUIDES.map(|guide| sources.join(guide)) {
        fs::write(&guide, read_text(&guide)?.replace(version, env!("CARGO_PKG_VERSION")))?;
    }
    Ok(())
}
