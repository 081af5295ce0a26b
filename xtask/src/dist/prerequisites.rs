//! Installs the tools that the selected artifacts need, if they are missing.

use std::path::{Path, PathBuf};

use super::{Artifact, DistArgs};
use crate::binary::{Kind, Target};
use crate::cross;
use crate::install::as_root;
use crate::tools::{self, Failure, Outcome, command, on_path, root, target_dir};

/// The tool that packs the wheel. Its version is fixed, so that the wheel is reproducible.
const WHEEL: &str = "wheel==0.48.0";

/// The Python that has the package `wheel`.
pub fn python() -> PathBuf {
    environment().join("bin/python")
}

fn environment() -> PathBuf {
    root().join(target_dir()).join("dist-tools")
}

pub fn install(artifacts: &[Artifact], args: &DistArgs, target: Target) -> Outcome {
    let builds =
        |kind| args.given(kind).is_none() && artifacts.iter().any(|one| one.kind() == Some(kind));
    let mut packages = vec!["binutils", "libc6-dev"];
    for (needed, more) in [
        (builds(Kind::Kerberos), &["libkrb5-dev", "libclang-dev"][..]),
        (artifacts.contains(&Artifact::Deb), &["dpkg-dev", "libgssapi-krb5-2"]),
        (artifacts.contains(&Artifact::Wheel), &["python3-venv"]),
    ] {
        packages.extend(more.iter().filter(|_| needed));
    }
    debian_packages(&packages)?;
    cross::install_tools(target)?;
    if artifacts.contains(&Artifact::Wheel) {
        if !environment().join("bin/pip").exists() {
            tools::run(command("/usr/bin/python3", &["-m", "venv"]).arg(environment()))?;
        }
        let pip = ["-m", "pip", "install", "-q", "--disable-pip-version-check", WHEEL];
        tools::output(&mut command(python(), &pip))?;
    }
    Ok(())
}

/// Installs those of the packages that are missing.
pub fn debian_packages(packages: &[&str]) -> Outcome {
    if !on_path("dpkg-query") || !Path::new("/etc/debian_version").exists() {
        return Err(Failure::from("packages can be built only on Debian and its derivatives"));
    }
    let is_missing = |package: &&&str| {
        let status = command("dpkg-query", &["-W", "-f=${db:Status-Status}", package]).output();
        !status.is_ok_and(|status| status.stdout.starts_with(b"installed"))
    };
    let missing: Vec<&&str> = packages.iter().filter(is_missing).collect();
    if missing.is_empty() {
        return Ok(());
    }
    tools::run(&mut as_root(&["apt-get", "update", "-qq"])?)?;
    let mut install = as_root(&["apt-get", "install", "-qq", "-y", "--no-install-recommends"])?;
    tools::run(install.args(missing).env("DEBIAN_FRONTEND", "noninteractive"))
}
