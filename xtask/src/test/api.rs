//! Compares the offered Rust API with that of the last release.
//!
//! cargo-semver-checks looks at one crate at a time. The types that the API takes from other
//! crates are checked by the saved programs in `crates/oxkeeper-testkit/examples/api_0_2`.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::job::Job;
use super::rust;
use super::stages::Stage;
use crate::tools::{self, Outcome, command, read_text, root, target_dir};
use crate::{earlier, install};

/// The offered crates, and the two that the root of `oxkeeper-server` re-exports.
const CRATES: [&str; 9] =
    ["proto", "files", "names", "client", "security", "testkit", "server", "config", "host"];
/// The modules of `oxkeeper-host` that `oxkeeper-server` re-exports. The others are internal.
const HOST_MODULES: [&str; 3] = ["control_group", "port_owner", "termination"];
/// The flags with which cargo-semver-checks itself calls rustdoc.
const RUSTDOC_FLAGS: &str = "-Zunstable-options --output-format=json --document-private-items \
                             --document-hidden-items --cap-lints=allow";

/// One job for each crate, which fails on a change that would need a new major version, and
/// one for the testkit without its default features.
pub fn jobs() -> Outcome<Vec<Job>> {
    let checker = install::cargo_semver_checks()?;
    let directory = target_dir().join("api");
    let release = earlier::last_release()?;
    let (released, current) = (directory.join(&release), directory.join("current"));
    if !CRATES.iter().all(|name| released.join(file(name)).exists()) {
        describe(&earlier::unpack(&release)?, &released)?;
    }
    keep_only_modules(&released.join(file("host")), &HOST_MODULES)?;
    describe(&root(), &current)?;
    let job = |name| {
        let mut check = command(&checker, &["semver-checks", "--release-type", "minor"]);
        check.arg("--baseline-rustdoc").arg(released.join(file(name)));
        check.arg("--current-rustdoc").arg(current.join(file(name)));
        Job::new(Stage::Api, format!("oxkeeper-{name}"), check)
    };
    Ok(CRATES.map(job).into_iter().chain([lean_testkit()]).collect())
}

/// Builds and tests the testkit as a project does that turns off its default features.
fn lean_testkit() -> Job {
    let mut test = rust::cargo_in_profile("test");
    test.args(["--locked", "-p", "oxkeeper-testkit", "--no-default-features"]);
    test.args(["--test", "it", "features::"]);
    Job::new(Stage::Api, "the testkit without features", test)
}

/// Writes the JSON descriptions of a workspace's crates into `out`. It reuses the dependencies of
/// the stage `doc`, whereas cargo-semver-checks would build them again for each crate.
fn describe(workspace: &Path, out: &Path) -> Outcome {
    let mut doc = rust::cargo("doc", &["--no-deps", "--all-features", "--target-dir"]);
    doc.arg(root().join(target_dir())).current_dir(workspace);
    doc.env("RUSTDOC", root().join("xtask/rustdoc-json")).env("RUSTDOCFLAGS", RUSTDOC_FLAGS);
    if workspace != root() {
        // A wrapper, even one that does nothing, makes Cargo keep these crates apart from ours.
        doc.env("RUSTC_WORKSPACE_WRAPPER", "env");
    }
    tools::run(doc.env("API_CRATES", CRATES.join(" ")))?;
    fs::create_dir_all(out)?;
    for file in CRATES.map(file) {
        fs::rename(target_dir().join("doc").join(&file), out.join(&file))?;
    }
    Ok(())
}

/// Removes everything but `modules` from the root of a crate's description, so that the rest is
/// not compared.
fn keep_only_modules(description: &Path, modules: &[&str]) -> Outcome {
    let failure = |why: &str| format!("{}: {why}", description.display());
    let mut json: Value = serde_json::from_str(&read_text(description)?)
        .map_err(|error| failure(&error.to_string()))?;
    let pointer = format!("/index/{}/inner/module/items", json["root"]);
    let items = json.pointer(&pointer).and_then(Value::as_array).into_iter().flatten();
    let is_kept = |id: &&Value| {
        json["index"][id.to_string()]["name"].as_str().is_some_and(|name| modules.contains(&name))
    };
    let kept: Vec<Value> = items.filter(is_kept).cloned().collect();
    match json.pointer_mut(&pointer) {
        Some(items) if kept.len() == modules.len() => *items = kept.into(),
        _ => return Err(failure("an offered module is missing").into()),
    }
    Ok(fs::write(description, json.to_string())?)
}

fn file(name: &str) -> String {
    format!("oxkeeper_{name}.json")
}
