//! Builds of earlier commits, from this repository's own history.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::binary::Target;
use crate::tools::{
    Outcome, cargo, command, files_below, output, read_text, root, run, target_dir,
};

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
    let commit = &resolve(commit)?;
    let server = folder(commit).join(format!("oxkeeper-{profile}"));
    if server.exists() {
        return Ok(server);
    }
    let folder = unpack(commit)?;
    let target = target_dir().join("previous/target");
    let mut build = cargo_build(&["--profile", profile, "-p", "oxkeeper"]);
    run(build.current_dir(&folder).env("CARGO_TARGET_DIR", &target))?;
    fs::rename(target.join(profile).join("oxkeeper"), &server)?;
    Ok(server)
}

/// `cargo build` for an earlier commit, whose code may fail the lints of a later compiler.
fn cargo_build(args: &[&str]) -> Command {
    let mut build = cargo(&["build", "-q"]);
    build.args(args).env("RUSTFLAGS", "--cap-lints=allow");
    build
}

/// The commit of the last release, which is the last one in `compat/upgrade/previous`.
pub fn last_release() -> Outcome<String> {
    let releases = read_text(&root().join("compat/upgrade/previous"))?;
    let commit = releases.lines().rev().find_map(|line| line.split_whitespace().next());
    Ok(commit.ok_or("compat/upgrade/previous names no release")?.to_owned())
}

/// Builds the Debian package of a commit, unless an earlier call has, and returns its path.
///
/// The commit's own xtask packages an unoptimized server, so the unit, the conffiles and the
/// maintainer scripts are those of that release.
pub fn deb(commit: &str) -> Outcome<PathBuf> {
    let commit = &resolve(commit)?;
    let out = root().join(folder(commit)).join("packages");
    // The checksums are written last, so an interrupted build has none.
    if !out.join("SHA256SUMS").exists() {
        crate::dist::debian_packages(&["libkrb5-dev", "libclang-dev"])?;
        let sources = unpack(commit)?;
        let target = root().join(target_dir()).join("previous/target");
        let mut build = cargo_build(&["--locked", "--profile", "quick"]);
        build.args(["-p", "oxkeeper", "-p", "xtask", "--features", "oxkeeper/gssapi"]);
        run(build.current_dir(&sources).env("CARGO_TARGET_DIR", &target))?;

        // The unpacked sources have no history from which xtask could read these.
        let log = |format| output(&mut command("git", &["log", "-1", format, commit]));
        let mut dist = command(target.join("quick/xtask"), &["dist", "deb", "--kerberos-binary"]);
        dist.arg(target.join("quick/oxkeeper")).arg("--out").arg(&out);
        // dpkg-shlibdeps searches this path first.
        dist.env("LD_LIBRARY_PATH", Target::host()?.debian_libraries());
        dist.env("SOURCE_DATE_EPOCH", log("--format=%ct")?.trim());
        dist.env("DEBFULLNAME", log("--format=%cn")?.trim());
        dist.env("DEBEMAIL", log("--format=%ce")?.trim());
        run(dist.current_dir(&sources).env("CARGO_TARGET_DIR", &target))?;
    }
    let name = files_below(&out)?.into_iter().find(|name| name.ends_with(".deb"));
    Ok(out.join(name.ok_or_else(|| format!("{} has no Debian package", out.display()))?))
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

/// The full hash of a commit.
fn resolve(commit: &str) -> Outcome<String> {
    let mut git = command("git", &["rev-parse", "--verify", &format!("{commit}^{{commit}}")]);
    Ok(output(&mut git)?.trim().to_owned())
}

fn folder(commit: &str) -> PathBuf {
    target_dir().join("previous").join(commit)
}
