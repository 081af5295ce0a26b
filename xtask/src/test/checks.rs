//! Static checks: formatting, lints, documentation and dependencies.

use std::fs;
use std::path::Path;

use super::job::Job;
use super::report::Report;
use super::stages::Stage;
use super::{lists, rust};
use crate::install;
use crate::tools::{Outcome, cargo, command, output, root, target_dir};

pub fn fmt() -> Job {
    Job::new(Stage::Fmt, "cargo fmt", cargo(&["fmt", "--all", "--check"]))
}

/// Checks licenses, sources and versions. Advisories need a database from another host, so they
/// are checked separately (see `deny.toml`).
pub fn deny(report: &Report) {
    if let Some(deny) = report.step(Stage::Deny, "install cargo-deny", install::cargo_deny) {
        let args = ["--locked", "check", "--hide-inclusion-graph", "bans", "licenses", "sources"];
        Job::new(Stage::Deny, "cargo deny", command(deny, &args)).run(report);
    }
}

/// Checks the syntax and the expressions of the workflows, which no test here can run.
pub fn workflows(report: &Report) {
    if !report.may_run(Stage::Workflows) {
        return;
    }
    match install::actionlint() {
        Some(lint) => _ = Job::new(Stage::Workflows, "actionlint", command(lint, &[])).run(report),
        None => report.skip(Stage::Workflows, "actionlint could not be installed with micromamba"),
    }
}

/// The checks that need the compiler. They share build scripts and macros with the build.
///
/// Clippy and rustdoc both include the operator, so that they share all checked dependencies.
pub fn compiler_checks() -> [Job; 3] {
    let clippy =
        rust::cargo("clippy", &["--all-targets", "--all-features", "--", "-D", "warnings"]);
    let mut doc = rust::cargo("doc", &["--no-deps", "--all-features", "--keep-going"]);
    doc.env("RUSTDOCFLAGS", "-D warnings");
    let mut fuzz = rust::cargo_in_profile("check");
    fuzz.args(["--manifest-path", "fuzz/Cargo.toml", "--target-dir"]).arg(target_dir());
    // A check links nothing. Naming a library keeps libfuzzer-sys from compiling its C++ sources.
    fuzz.env("CUSTOM_LIBFUZZER_PATH", root().join("fuzz/Cargo.toml"));
    [
        Job::new(Stage::Clippy, "cargo clippy", clippy),
        Job::new(Stage::Doc, "cargo doc", doc),
        Job::new(Stage::Fuzz, "cargo check", fuzz),
    ]
}

/// Runs ruff on all Python files that are not exempt, and mypy on those that are not tests.
pub fn python(report: &Report) {
    let Some(files) = report.step(Stage::Python, "list the files", checked_python) else { return };
    let mut ruff = command(install::python(), &["-m", "ruff", "check", "--no-cache"]);
    ruff.args(&files);
    Job::new(Stage::Python, "ruff", ruff).run(report);
    let mut mypy = command(install::python(), &["-m", "mypy", "--cache-dir"]);
    mypy.arg(target_dir().join("mypy")).args(files.iter().filter(|file| !is_test(file)));
    Job::new(Stage::Python, "mypy", mypy).run(report);
}

fn checked_python() -> Outcome<Vec<String>> {
    let exempt = lists::read("python-exempt.txt")?;
    let args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    let listed = output(&mut command("git", &args))?;
    let files = listed.split('\0').filter(|file| is_python(file)).map(String::from);
    Ok(files.filter(|file| !exempt.contains(file)).collect())
}

/// Whether the file ends in `.py`, or is a script that names Python in its first line.
fn is_python(file: &str) -> bool {
    let path = root().join(file);
    match path.extension() {
        Some(extension) => extension == "py" && path.exists(),
        None => fs::read_to_string(&path).is_ok_and(|text| {
            text.lines()
                .next()
                .is_some_and(|line| line.starts_with("#!") && line.contains("python"))
        }),
    }
}

fn is_test(file: &str) -> bool {
    let name = Path::new(file).file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("test_") || name == "conftest.py"
}
