//! `cargo xtask api`: compares the offered Rust API with that of the last release.
//!
//! cargo-semver-checks looks at one crate at a time. The types that the API takes from other
//! crates are checked by the saved programs in `crates/oxkeeper-testkit/examples/api_0_2`.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::tools::{self, Outcome, cargo, command, target_dir};
use crate::{earlier, install};

/// The commit of the last release.
const RELEASE: &str = "12afd5d92fac33a294aceb0f7ab1ef9e64b56b2d";
/// The offered crates, and the two that the root of `oxkeeper-server` re-exports.
const CRATES: [&str; 9] =
    ["proto", "files", "names", "client", "security", "testkit", "server", "config", "host"];
/// The flags with which cargo-semver-checks itself calls rustdoc.
const RUSTDOC_FLAGS: &str = "-Zunstable-options --output-format=json --document-private-items \
                             --document-hidden-items --cap-lints=allow";

/// Fails if a crate has a change that would need a new major version.
pub fn run() -> Outcome {
    let checker = install::cargo_semver_checks()?;
    let directory = target_dir().join("api");
    let (released, current) = (directory.join(RELEASE), directory.join("doc"));
    if !released.exists() {
        // Both sides share their dependencies. A wrapper, even one that does nothing, makes Cargo
        // keep the two builds of the workspace's own crates apart.
        let sources = earlier::unpack(RELEASE)?;
        tools::run(rustdoc(&directory).current_dir(sources).env("RUSTC_WORKSPACE_WRAPPER", "env"))?;
        fs::rename(&current, &released)?;
    }
    tools::run(&mut rustdoc(&directory))?;
    let is_broken = |name: &&str| {
        let file = format!("oxkeeper_{name}.json");
        let mut check = command(&checker, &["semver-checks", "--release-type", "minor"]);
        check.arg("--baseline-rustdoc").arg(released.join(&file));
        tools::run(check.arg("--current-rustdoc").arg(current.join(&file))).is_err()
    };
    let broken: Vec<&str> = CRATES.into_iter().filter(is_broken).collect();
    if broken.is_empty() {
        return Ok(());
    }
    Err(format!("the comparison with {RELEASE:.8} failed for: {}", broken.join(", ")).into())
}

/// Describes all crates as JSON in one build. cargo-semver-checks would make a build for each.
fn rustdoc(target: &Path) -> Command {
    let mut doc = cargo(&["doc", "--quiet", "--locked", "--no-deps", "--target-dir"]);
    doc.arg(target).args(CRATES.map(|name| format!("--package=oxkeeper-{name}")));
    // The JSON format is unstable. This variable allows it on the pinned toolchain.
    doc.env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", RUSTDOC_FLAGS);
    doc.env("CARGO_PROFILE_DEV_DEBUG", "0").env("CARGO_INCREMENTAL", "0");
    doc
}
