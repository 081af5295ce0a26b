//! Tests of what is published for Kubernetes (`deploy/tests`), and the programs that they need.

use std::env;
use std::path::PathBuf;

use crate::install;
use crate::tools::{self, Failure, Outcome, command, compat_cache, on_path};

/// The version of Helm that is installed if none is on the path. It renders the snapshots.
const HELM_VERSION: &str = "3.19.0";
/// The version of kubectl, which includes kustomize, that is installed if none is on the path.
const KUBECTL_VERSION: &str = "1.34";

/// Runs the tests. Those that need `kubectl` or `helm` report that they are skipped if the program
/// is absent and cannot be installed.
pub fn test() -> Outcome {
    let mut pytest = command(install::python(), &["-m", "pytest", "-q", "-rs", "deploy/tests"]);
    if let Some(helm) = helm()? {
        pytest.env("HELM", helm);
    }
    if let Some(kubectl) = prebuilt("kubectl", "kubernetes-client", KUBECTL_VERSION) {
        let path = env::var_os("PATH").unwrap_or_default();
        let directories = env::split_paths(&path).chain(kubectl.parent().map(PathBuf::from));
        let directories = directories.filter(|directory| !directory.as_os_str().is_empty());
        let path = env::join_paths(directories).map_err(|error| Failure(error.to_string()))?;
        pytest.env("PATH", path);
    }
    tools::run(&mut pytest)?;
    tools::run(&mut command("promtool", &["test", "rules", "deploy/tests/alerts.yaml"]))?;
    let steps =
        ["-m", "unittest", "discover", "-q", "-s", "deploy/kubernetes", "-t", "deploy/kubernetes"];
    tools::run(&mut command(install::python(), &steps))
}

/// Finds a program on the path, or installs its conda-forge package into the cache if micromamba
/// is there. A failed installation is reported and gives `None`, so that the caller can fall back.
fn prebuilt(program: &str, package: &str, version: &str) -> Option<PathBuf> {
    if on_path(program) {
        return Some(program.into());
    }
    let prefix = compat_cache().join(format!("{package}-{version}"));
    let installed = prefix.join("bin").join(program);
    if !installed.exists() && on_path("micromamba") {
        let words = ["create", "-q", "-y", "--override-channels", "-c", "conda-forge", "-p"];
        let mut create = command("micromamba", &words);
        if let Err(failure) = tools::run(create.arg(&prefix).arg(format!("{package}={version}"))) {
            eprintln!("cannot install {program} from conda-forge: {failure}");
        }
    }
    installed.exists().then_some(installed)
}

/// Returns a prebuilt Helm, or else builds it once from its Go module, which takes minutes.
fn helm() -> Outcome<Option<PathBuf>> {
    let bin = compat_cache().join("bin");
    let built = bin.join("helm");
    if built.exists() {
        return Ok(Some(built));
    }
    if let Some(helm) = prebuilt("helm", "kubernetes-helm", HELM_VERSION) {
        return Ok(Some(helm));
    }
    if !on_path("go") {
        eprintln!("helm is not here and cannot be installed: the chart is not rendered");
        return Ok(None);
    }
    let module = format!("helm.sh/helm/v3/cmd/helm@v{HELM_VERSION}");
    let mut build = command("go", &["install", &module]);
    build.env("GOBIN", &bin).env("GOFLAGS", "-trimpath -p=2").env("CGO_ENABLED", "0");
    tools::run(&mut build)?;
    Ok(Some(built))
}
