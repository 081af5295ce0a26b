//! Runs the black-box tests of the last release, unchanged, against the current server.
//!
//! Our current tests change together with the server, so they cannot show that a change breaks
//! something that worked. `.ci/changed-since-release.txt` lists the old tests that may fail.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use super::job::Job;
use super::lists::{LeftOut, Part};
use super::rust;
use super::stages::Stage;
use super::suites::{FOLDERS, KERBEROS_TESTS, Suites, test_files_in};
use crate::tools::{Failure, Outcome, command, compat_cache, output, read_text, root};
use crate::{earlier, install};

/// The pages whose commands the tests run, and which name a package or an image by its version.
const GUIDES: [&str; 2] = ["docs/install.md", "docs/docker.md"];

/// The release's folders whose tests need the setup of another stage or command. All others run.
///
/// The tests in `deploy` are left out too. They would only compare the old chart with its own
/// snapshots, and the stage `upgrade` gives that chart's values to the current one.
const LEFT_OUT_FOLDERS: [&str; 9] = [
    "compat/applications",
    "compat/arm64",
    "compat/cgroup_v2",
    "compat/clickhouse",
    "compat/console",
    "compat/differential",
    "compat/native_clients",
    "compat/packages",
    "compat/upgrade",
];

/// Unpacks the last release, and returns one job for each of its test files.
///
/// # Errors
///
/// Fails if pytest does not find every test function that the release's commit has.
pub fn jobs(suites: &Suites<'_>) -> Outcome<Vec<Job>> {
    let release = earlier::last_release()?;
    let sources = root().join(earlier::unpack(&release)?);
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
    let mut found = BTreeSet::new();
    for (stage, folder) in folders(&sources)? {
        let pytest = || {
            let mut pytest = suites.pytest(stage);
            pytest.current_dir(&sources);
            // The old tests would look for it in a `target` directory of their own.
            pytest.env("OXKEEPER_TESTBED", root().join(rust::program("oxkeeper-testbed")));
            pytest
        };
        let files = test_files_in(&sources, &folder)?;
        let listed = output(pytest().arg("--collect-only").args(&files))?;
        found.extend(listed.lines().filter_map(collected_function));
        for file in files {
            let mut pytest = pytest();
            if file == KERBEROS_TESTS {
                pytest.env("OXKEEPER_BIN", &with_kerberos);
            }
            let pytest = select(pytest, &changed, &file);
            jobs.extend(pytest.map(|pytest| Job::new(Stage::Released, file, pytest)));
        }
    }
    check_complete(&found, &defined_functions(&release)?)?;
    Ok(jobs)
}

/// The folders of the release that have tests, each with the stage whose options it gets.
fn folders(sources: &Path) -> Outcome<Vec<(Stage, String)>> {
    let mut folders = Vec::new();
    for entry in fs::read_dir(sources.join("compat"))? {
        let entry = entry?;
        let folder = format!("compat/{}", entry.file_name().display());
        if entry.file_type()?.is_dir()
            && !LEFT_OUT_FOLDERS.contains(&folder.as_str())
            && !test_files_in(sources, &folder)?.is_empty()
        {
            folders.push(folder);
        }
    }
    let position = |folder: &String| FOLDERS.iter().position(|(_, known)| known == folder);
    folders.sort_by_key(position);
    let stage = |folder: &String| position(folder).map_or(Stage::Released, |at| FOLDERS[at].0);
    Ok(folders.into_iter().map(|folder| (stage(&folder), folder)).collect())
}

/// Turns a test id from `pytest --collect-only` into `FILE::FUNCTION`, without class and case.
fn collected_function(id: &str) -> Option<String> {
    let (file, names) = id.split('[').next()?.split_once("::")?;
    Some(format!("compat/{file}::{}", names.rsplit("::").next()?))
}

/// The test functions of a commit as `FILE::FUNCTION`. They are read from Git, so that they do not
/// depend on how the folders and files are found.
fn defined_functions(commit: &str) -> Outcome<BTreeSet<String>> {
    let files = output(&mut command("git", &["ls-tree", "-r", "--name-only", commit, "compat"]))?;
    let is_wanted = |file: &&str| {
        let is_left_out = LEFT_OUT_FOLDERS.iter().any(|folder| Path::new(file).starts_with(folder));
        file.contains("/test_") && file.ends_with(".py") && !is_left_out
    };
    let mut functions = BTreeSet::new();
    for file in files.lines().filter(is_wanted) {
        let source = output(&mut command("git", &["show", &format!("{commit}:{file}")]))?;
        functions.extend(test_names(&source).map(|name| format!("{file}::{name}")));
    }
    Ok(functions)
}

/// The names of the test functions in Python source, without those in triple-quoted strings.
fn test_names(source: &str) -> impl Iterator<Item = &str> {
    let code = source.split("\"\"\"").step_by(2).flat_map(str::lines);
    let names = code.filter_map(|line| line.trim_start().strip_prefix("def ")?.split('(').next());
    names.filter(|name| name.starts_with("test_"))
}

fn check_complete(found: &BTreeSet<String>, defined: &BTreeSet<String>) -> Outcome {
    let missing: Vec<&str> = defined.difference(found).map(String::as_str).collect();
    if missing.is_empty() {
        return Ok(());
    }
    Err(Failure(format!(
        "pytest did not find {} of the release's {} test functions: {}",
        missing.len(),
        defined.len(),
        missing.join(", ")
    )))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_that_only_the_release_has_is_found() {
        let sources = tempfile::tempdir().unwrap();
        for file in ["renamed/test_a.py", "ops/test_b.py", "console/test_c.py", "support/d.py"] {
            let path = sources.path().join("compat").join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        let expected = [(Stage::Released, "compat/renamed"), (Stage::Ops, "compat/ops")];
        let expected = expected.map(|(stage, folder)| (stage, folder.to_owned()));
        assert_eq!(folders(sources.path()).unwrap(), expected);
    }

    #[test]
    fn a_function_in_a_string_is_not_a_test() {
        let source = "S = \"\"\"\ndef test_a():\n\"\"\"\ndef b():\nclass C:\n    def test_d(self):";
        assert_eq!(test_names(source).collect::<Vec<_>>(), ["test_d"]);
    }

    #[test]
    fn a_test_that_pytest_does_not_find_fails_the_stage() {
        let listed =
            "ops/test_a.py::TestB::test_c[::1]\nops/test_a.py::test_d\n\n2 tests collected";
        let found = listed.lines().filter_map(collected_function).collect();
        let name = |function| format!("compat/ops/test_a.py::{function}");
        assert!(check_complete(&found, &["test_c", "test_d"].map(name).into()).is_ok());
        let failure = check_complete(&found, &["test_c", "test_e"].map(name).into()).unwrap_err();
        assert!(failure.0.ends_with("2 test functions: compat/ops/test_a.py::test_e"), "{failure}");
    }
}
