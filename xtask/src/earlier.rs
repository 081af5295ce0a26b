//! Builds of earlier commits, from this repository's own history.

use std::fs;
use std::path::{Path, PathBuf};

use crate::tools::{Outcome, cargo, command, output, read_text, root, run, target_dir};

/// The server that `cargo xtask compare --against` measures beside the current one.
pub fn baseline() -> PathBuf {
    target_dir().join("previous/oxkeeper")
}

/// Makes an executable file, or the distributed build of a commit, the [`baseline`].
pub fn set_baseline(file_or_commit: &str) -> Outcome {
    let server = match Path::new(file_or_commit) {
        file if file.is_file() => file.to_owned(),
        _ => {
            let manifest = format!("{file_or_commit}:Cargo.toml");
            let manifest = output(&mut command("git", &["show", &manifest]))?;
            // Commits without the profile `dist` were distributed as `release`.
            let has_dist = manifest.contains("[profile.dist]");
            build(file_or_commit, if has_dist { "dist" } else { "release" })?
        }
    };
    // Read first, because the file may be the baseline itself.
    let (bytes, permissions) = (fs::read(&server)?, fs::metadata(&server)?.permissions());
    fs::create_dir_all(target_dir().join("previous"))?;
    fs::write(baseline(), bytes)?;
    Ok(fs::set_permissions(baseline(), permissions)?)
}

/// Builds the server of a commit, unless an earlier call has, and returns its path.
pub fn build(commit: &str, profile: &str) -> Outcome<PathBuf> {
    let commit =
        output(&mut command("git", &["rev-parse", "--verify", &format!("{commit}^{{commit}}")]))?;
    let commit = commit.trim();
    let server = folder(commit).join(format!("oxkeeper-{profile}"));
    if server.exists() {
        return Ok(server);
    }
    let folder = unpack(commit)?;
    let target = target_dir().join("previous/target");
    let mut build = cargo(&["build", "-q", "--profile", profile, "-p", "oxkeeper"]);
    run(build.current_dir(&folder).env("CARGO_TARGET_DIR", &target))?;
    fs::rename(target.join(profile).join("oxkeeper"), &server)?;
    Ok(server)
}

/// The commit of the last release, which is the last one in `compat/upgrade/previous`.
pub fn last_release() -> Outcome<String> {
    let releases = read_text(&root().join("compat/upgrade/previous"))?;
    let commit = releases.lines().rev().find_map(|line| line.split_whitespace().next());
    Ok(commit.ok_or("compat/upgrade/previous names no release")?.to_owned())
}

/// Unpacks the sources of a commit, and returns their directory.
pub fn unpack(commit: &str) -> Outcome<PathBuf> {
    let folder = folder(commit);
    fs::create_dir_all(&folder)?;
    let archive = folder.join("source.tar").display().to_string();
    run(&mut command("git", &["archive", "--output", &archive, commit]))?;
    // All commits share a target directory, for their dependencies. With the commit's own time on
    // the files, cargo would take the build of another commit for up to date.
    run(command("tar", &["xmf", &archive]).current_dir(&folder))?;
    Ok(folder)
}

fn folder(commit: &str) -> PathBuf {
    target_dir().join("previous").join(commit)
}
