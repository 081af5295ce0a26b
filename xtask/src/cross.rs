//! The tools and libraries that build and run executables for another processor.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::binary::{self, Kind, Target};
use crate::dist::debian_packages;
use crate::image::debian;
use crate::tools::{self, Failure, Outcome, command, root, target_dir};

/// Installs Debian's cross compiler and emulator, unless `target` is this machine's platform.
pub fn install_tools(target: Target) -> Outcome {
    if target == Target::host()? {
        return Ok(());
    }
    let compiler = format!("gcc-{}-linux-gnu", target.machine().replace('_', "-"));
    let c_library = format!("libc6-dev-{}-cross", target.architecture());
    debian_packages(&[&compiler, &c_library, "qemu-user"])
}

/// Installs Rust's standard library for `target`, if it is missing.
pub fn install_standard_library(target: Target) -> Outcome {
    let triple = target.triple();
    if binary::sysroot()?.join("lib/rustlib").join(&triple).exists() {
        return Ok(());
    }
    tools::run(&mut command("rustup", &["target", "add", &triple])).map_err(|why| {
        Failure(format!(
            "Rust's standard library for {triple} is missing, and rustup could not add it ({why}). \
             Install it, or build on an {} machine",
            target.architecture()
        ))
    })
}

/// The script that runs a command with QEMU for every arm64 executable that the command starts.
/// QEMU alone is not enough, because `oxkeeper generate man` and other commands start themselves.
pub fn arm64_emulator() -> PathBuf {
    root().join("xtask/emulate-arm64")
}

/// A command that runs the executable, in an emulator if it is for another processor.
pub fn runner(executable: &Path, kind: Kind, target: Target) -> Outcome<Command> {
    if target == Target::host()? {
        return Ok(command(executable, &[]));
    }
    let mut emulator = match target {
        Target::Arm64 => command(arm64_emulator(), &[]),
        Target::Amd64 => command("qemu-x86_64", &[]),
    };
    if let Some(sysroot) = Sysroot::of(kind, target)? {
        emulator.env("QEMU_LD_PREFIX", sysroot.directory);
    }
    emulator.arg(executable);
    Ok(emulator)
}

/// A directory with Debian's Kerberos libraries for another processor. Installing those instead
/// would add an architecture to this machine's package database.
pub struct Sysroot {
    directory: PathBuf,
    target: Target,
}

impl Sysroot {
    /// Unpacks the libraries on first use. Returns `None` for a static or a native executable.
    pub fn of(kind: Kind, target: Target) -> Outcome<Option<Sysroot>> {
        if kind.is_static() || target == Target::host()? {
            return Ok(None);
        }
        let parent = root().join(target_dir()).join("sysroots");
        let directory = parent.join(target.architecture());
        if !directory.exists() {
            let (mut tree, packages) = debian::tree(&["libkrb5-dev".to_owned()], target)?;
            // With these files, dpkg-shlibdeps takes the directory for one package.
            for name in ["shlibs", "symbols"] {
                let mut all = Vec::new();
                for package in &packages {
                    // This prints nothing for a package that has no shared library.
                    let mut dpkg = command("dpkg-deb", &["--info"]);
                    all.extend(dpkg.arg(&package.file).arg(name).output()?.stdout);
                }
                tree.add_file(&format!("DEBIAN/{name}"), all)?;
            }
            fs::create_dir_all(&parent)?;
            let unfinished = tempfile::tempdir_in(parent)?;
            tree.unpack(unfinished.path(), tools::source_time()?)?;
            fs::rename(unfinished.keep(), &directory)?;
        }
        Ok(Some(Sysroot { directory, target }))
    }

    fn libraries(&self) -> PathBuf {
        self.directory.join(format!("usr/lib/{}-linux-gnu", self.target.machine()))
    }

    /// Makes `cargo rustc` use these headers and libraries. Cargo's own arguments must be complete.
    pub fn configure_cargo(&self, cargo: &mut Command) {
        let libraries = self.libraries();
        cargo
            .env("LIBGSSAPI_IMPL", "mit")
            .env("BINDGEN_EXTRA_CLANG_ARGS", format!("'--sysroot={}'", self.directory.display()))
            .arg("--")
            // This folder has only Kerberos, so the C library remains that of the cross compiler.
            .arg(format!("-Lnative={}/mit-krb5", libraries.display()))
            .arg(format!("-Clink-arg=-Wl,-rpath-link,{}", libraries.display()));
    }

    /// Makes `dpkg-shlibdeps` derive a package's dependencies from these libraries.
    pub fn configure_shlibdeps(&self, shlibdeps: &mut Command) {
        shlibdeps
            .env("DEB_HOST_ARCH", self.target.architecture())
            .arg(format!("-S{}", self.directory.display()))
            .arg(format!("-l{}", self.libraries().display()));
    }
}
