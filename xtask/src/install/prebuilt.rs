//! Programs from conda-forge. Without micromamba they are built from source, which takes minutes.

use std::path::PathBuf;

use super::{add_program, once, programs};
use crate::tools::{self, Outcome, cargo, command, compat_cache, on_path};

/// The version is fixed, so that the findings do not change by themselves.
const CARGO_DENY: &str = "0.19.0";
const CARGO_FUZZ: &str = "0.13.2";
const MDBOOK: &str = "0.5.2";
const ACTIONLINT: &str = "1.7.12";
const LYCHEE: &str = "0.23.0";
/// The version of Helm that is installed if none is on the path. It renders the snapshots.
const HELM: &str = "3.19.0";
/// The version of kubectl, which includes kustomize, that is installed if none is on the path.
const KUBECTL: &str = "1.34.3";
/// The version of MinIO, the S3 server of the backup tests. It honors conditional puts.
const MINIO: &str = "2025.01.20.14.49.07";

/// Installs cargo-deny and returns its path.
pub fn cargo_deny() -> Outcome<PathBuf> {
    rust_program("cargo-deny", CARGO_DENY)
}

/// Compiles cargo-fuzz and returns its path.
pub fn cargo_fuzz() -> Outcome<PathBuf> {
    from_source("cargo-fuzz", CARGO_FUZZ)
}

/// Installs mdBook and returns its path.
pub fn mdbook() -> Outcome<PathBuf> {
    rust_program("mdbook", MDBOOK)
}

/// Installs the link checker lychee and returns its path.
pub fn lychee() -> Outcome<PathBuf> {
    rust_program("lychee", LYCHEE)
}

/// Installs the linter of GitHub's workflows, and returns its path. It needs micromamba.
pub fn actionlint() -> Option<PathBuf> {
    let program = compat_cache().join(format!("actionlint-{ACTIONLINT}/bin/actionlint"));
    from_conda("actionlint", "actionlint", ACTIONLINT).then_some(program)
}

/// Installs a program that has the same name in conda-forge and on crates.io.
fn rust_program(name: &str, version: &str) -> Outcome<PathBuf> {
    from_conda(name, name, version);
    from_source(name, version)
}

/// Compiles a program from crates.io unless the cache has it, and returns its path.
fn from_source(name: &str, version: &str) -> Outcome<PathBuf> {
    let prefix = compat_cache().join(format!("{name}-{version}"));
    let program = prefix.join("bin").join(name);
    if !program.exists() {
        // These programs finish in seconds even without optimization.
        let mut install = cargo(&["install", name, "--quiet", "--locked", "--debug", "--version"]);
        install.args([version, "--root"]).arg(&prefix).env("CARGO_PROFILE_DEV_DEBUG", "0");
        // Some manifests optimize their dependencies even in a debug build.
        tools::run(install.args(["--config", r#"profile.dev.package."*".opt-level=0"#]))?;
    }
    Ok(program)
}

/// Installs kubectl and Helm. If one cannot be installed, its tests report that they are skipped.
pub fn kubernetes_tools() -> Outcome {
    let missing = |program: &str| !on_path(program) && !programs().join(program).exists();
    for (program, package, version) in
        [("kubectl", "kubernetes-client", KUBECTL), ("helm", "kubernetes-helm", HELM)]
    {
        if missing(program) && from_conda(program, package, version) {
            add_program(
                program,
                &format!(r#"exec "$cache/{package}-{version}/bin/{program}" "$@""#),
            )?;
        }
    }
    if missing("helm") && on_path("go") {
        let mut build = command("go", &["install", &format!("helm.sh/helm/v3/cmd/helm@v{HELM}")]);
        build.env("GOBIN", programs()).env("GOFLAGS", "-trimpath -p=2").env("CGO_ENABLED", "0");
        tools::run(&mut build)?;
    }
    Ok(())
}

/// Installs the S3 server. If it cannot be installed, its tests report that they are skipped.
pub fn s3_server() -> Outcome {
    let launcher = format!(r#"exec "$cache/minio-server-{MINIO}/bin/minio" "$@""#);
    if from_conda("minio", "minio-server", MINIO) {
        once(&compat_cache().join("minio.txt"), &launcher, || add_program("minio", &launcher))?;
    }
    Ok(())
}

/// Installs a package into `<package>-<version>` in the cache if micromamba is there, and returns
/// whether that directory has the program. A failure is only printed: the caller falls back.
fn from_conda(program: &str, package: &str, version: &str) -> bool {
    let prefix = compat_cache().join(format!("{package}-{version}"));
    let installed = prefix.join("bin").join(program);
    if !installed.exists() && on_path("micromamba") {
        let args = ["create", "-q", "-y", "--override-channels", "-c", "conda-forge", "-p"];
        let mut create = command("micromamba", &args);
        if let Err(failure) = tools::run(create.arg(&prefix).arg(format!("{package}={version}"))) {
            eprintln!("cannot install {program} from conda-forge: {failure}");
        }
    }
    installed.exists()
}
