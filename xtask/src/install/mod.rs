//! Installs the tools that the tests need, by package name, and only those that are missing.
//!
//! Nearly everything goes into `compat/.cache`:
//!
//! | from | what | where |
//! |---|---|---|
//! | Debian | ZooKeeper 3.8.0, Prometheus, a KDC; unpacked, not installed | `debian-*`, `bin` |
//! | Debian | the sources of ZooKeeper's C client, for the stage `clients` only | `zookeeper-c` |
//! | Debian | a kernel and BusyBox, for the stage `cgroup-v2` only | `debian-guest` |
//! | Debian | a container registry, for the stage `packages` only | `debian-registry` |
//! | PyPI | `compat/requirements.txt` | `venv` |
//! | PyPI | pykerberos, for the stage `kerberos` only | `venv` |
//! | PyPI | chDB, for the stage `clickhouse` and the comparison with Keeper only | `chdb`, `chdb-<version>` |
//! | PyPI, npm | Playwright and axe-core, for the web console only | `venv`, `axe-core` |
//! | Maven Central | Apache ZooKeeper 3.10.0, 3.9.7, 3.9.5, 3.8.6 and 3.7.1 | `zookeeper-<version>` |
//! | conda-forge | cargo-deny, Helm, kubectl, MinIO, mdBook, lychee, actionlint | `<package>-<version>`, `bin` |
//! | crates.io | cargo-fuzz, for the second tier | `<package>-<version>` |
//!
//! Only compilers, libraries, command-line tools and Chromium are installed system-wide. No service
//! is. `cargo xtask test` without arguments installs only `venv`.

mod browser;
mod clients;
mod debian;
mod prebuilt;
mod venv;

use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{env, fs, thread};

pub use self::browser::{browser, screenshot_font};
pub use self::clients::native_clients;
pub use self::debian::{as_root, download_sources, guest, kerberos, registry};
pub use self::prebuilt::{actionlint, cargo_deny, cargo_fuzz, kubernetes_tools, lychee, mdbook};
pub use self::venv::{interpreter, python_packages};
use crate::tools::{self, Failure, Outcome, command, compat_cache, root};

/// The versions of Apache ZooKeeper that come from Maven Central, newest first.
const APACHE: [&str; 5] = ["3.10.0", "3.9.7", "3.9.5", "3.8.6", "3.7.1"];

/// The releases of chDB, which is ClickHouse as a Python library, each after its directory.
///
/// `compat/keeper` expects the request counts of the first two. The others contain the whole
/// servers of ClickHouse 25.8 and 24.8, which `compat/clickhouse` runs.
const CHDB: [(&str, &str); 4] = [
    ("chdb", "chdb-core==26.9.0"),
    CHDB_WITH_KEEPER,
    ("chdb-3.7.2", "chdb==3.7.2"),
    ("chdb-3.2.0", "chdb==3.2.0"),
];

/// The release of chDB that embeds a real ClickHouse Keeper, after its directory.
const CHDB_WITH_KEEPER: (&str, &str) = ("chdb-26.12", "chdb-core==26.12.0");

/// Installs whatever is missing, from all registries in parallel.
pub fn run() -> Outcome {
    require("javac", "Java 25")?;
    require("mvn", "Maven 3.10")?;
    fs::create_dir_all(programs())?;
    thread::scope(|scope| {
        let conda =
            scope.spawn(|| prebuilt::kubernetes_tools().and_then(|()| prebuilt::s3_server()));
        debian::system_packages()?;
        let python = scope.spawn(python_packages);
        let maven = scope.spawn(|| APACHE.into_iter().try_for_each(apache));
        debian::zookeeper()?;
        debian::prometheus()?;
        [conda, python, maven].into_iter().try_for_each(|thread| {
            thread.join().unwrap_or_else(|_| Err(Failure::from("an installation panicked")))
        })
    })
}

/// Fails unless `program` is on the path. Debian's package of it is older than `release`.
fn require(program: &str, release: &str) -> Outcome {
    if tools::on_path(program) {
        return Ok(());
    }
    Err(Failure(format!("these tests need {release}, and `{program}` is not on the path")))
}

/// The Python that has kazoo and pytest.
pub fn python() -> PathBuf {
    compat_cache().join("venv/bin/python")
}

/// The directory with the jars of the newest Apache ZooKeeper, which the benchmarks measure.
pub fn apache_jars() -> PathBuf {
    jars(APACHE[0])
}

/// The `PATH` of this process, with the installed programs in front.
pub fn search_path() -> OsString {
    let mut path = programs().into_os_string();
    path.push(":");
    path.push(env::var_os("PATH").unwrap_or_default());
    path
}

/// The directory of the installed programs.
fn programs() -> PathBuf {
    compat_cache().join("bin")
}

fn jars(version: &str) -> PathBuf {
    compat_cache().join(format!("zookeeper-{version}"))
}

/// Adds a program that is a shell script. The script finds the cache directory in `$cache`.
fn add_program(name: &str, script: &str) -> Outcome {
    fs::create_dir_all(programs())?;
    let path = programs().join(name);
    fs::write(&path, format!("#!/bin/sh\ncache=\"${{0%/*}}/..\"\n{script}\n"))?;
    Ok(fs::set_permissions(path, fs::Permissions::from_mode(0o755))?)
}

/// Runs `install` unless the file `stamp` shows that it has succeeded for the same `wanted` text.
fn once(stamp: &Path, wanted: &str, install: impl FnOnce() -> Outcome) -> Outcome {
    if !fs::read_to_string(stamp).is_ok_and(|installed| installed == wanted) {
        install()?;
        fs::write(stamp, wanted)?;
    }
    Ok(())
}

/// Installs each release of chDB, without the data frame libraries that it can use.
pub fn chdb() -> Outcome {
    CHDB.into_iter().try_for_each(chdb_release)
}

/// Installs only what `compat/keeper/real.py` needs to run ClickHouse Keeper.
pub fn keeper() -> Outcome {
    python_packages()?;
    chdb_release(CHDB_WITH_KEEPER)
}

fn chdb_release((directory, release): (&str, &str)) -> Outcome {
    let directory = compat_cache().join(directory);
    once(&directory.join("installed.txt"), release, || {
        // Release 3.2.0 has no wheel for a later Python. The tests only call the server in its
        // library, and the other wheels suit every Python.
        let mut pip = venv::pip_install();
        pip.args([release, "--python-version", "3.13", "--only-binary", ":all:"]);
        tools::run(pip.args(["--no-deps", "--upgrade", "--target"]).arg(&directory))
    })
}

fn apache(version: &str) -> Outcome {
    let wanted = fs::read_to_string(root().join("compat/apache/pom.xml"))?;
    once(&jars(version).join("pom.xml"), &wanted, || {
        let args =
            ["-q", "-B", "-f", "compat/apache/pom.xml", "dependency:3.11.0:copy-dependencies"];
        let mut maven = command("mvn", &args);
        maven
            .arg("-DincludeScope=runtime")
            .arg(format!("-Dzookeeper.version={version}"))
            .arg(format!("-DoutputDirectory={}", jars(version).display()));
        tools::run(&mut maven)
    })
}
