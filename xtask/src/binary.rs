//! Builds the executables `oxkeeper` and `oxkeeper-operator` for packages and images.
//!
//! The static build and the Kerberos build share one target directory and all third-party crates,
//! because only the final link differs. Paths of the build machine are kept out of the result.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::ValueEnum;

use crate::cross::{self, Sysroot};
use crate::tools::{self, Failure, Outcome, command, output, root, target_dir};

/// Separates flags in `CARGO_ENCODED_RUSTFLAGS`.
const UNIT: &str = "\x1f";

/// An executable, and how it is linked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The server without shared libraries, and so without Kerberos support.
    Static,
    /// The server with the shared C library and that of MIT Kerberos.
    Kerberos,
    /// The Kubernetes operator, without shared libraries.
    Operator,
}

impl Kind {
    /// The name of the Cargo package, of the executable, and of its image and Helm chart.
    pub fn program(self) -> &'static str {
        if self == Kind::Operator { "oxkeeper-operator" } else { "oxkeeper" }
    }

    /// Whether the executable contains the C library.
    pub fn is_static(self) -> bool {
        self != Kind::Kerberos
    }

    /// The suffix of image tags and file names.
    pub fn suffix(self) -> &'static str {
        if self == Kind::Kerberos { "-kerberos" } else { "" }
    }

    /// The Cargo features of the package.
    pub fn features(self) -> &'static str {
        if self == Kind::Kerberos { "gssapi" } else { "" }
    }
}

/// A platform for which packages can be built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Target {
    #[value(alias = "x86_64-unknown-linux-gnu")]
    Amd64,
    #[value(alias = "aarch64-unknown-linux-gnu")]
    Arm64,
}

impl Target {
    /// The platform of this machine.
    pub fn host() -> Outcome<Target> {
        let host = rustc("host: ")?;
        Target::from_str(&host, false).map_err(|_| {
            Failure(format!(
                "packages are built on x86-64 or arm64 Linux with glibc, not on {host}"
            ))
        })
    }

    /// The processor's name for Linux, Rust and Python.
    pub fn machine(self) -> &'static str {
        if self == Target::Amd64 { "x86_64" } else { "aarch64" }
    }

    /// The processor's name for Debian and container images.
    pub fn architecture(self) -> &'static str {
        if self == Target::Amd64 { "amd64" } else { "arm64" }
    }

    /// Rust's name for the platform.
    pub fn triple(self) -> String {
        format!("{}-unknown-linux-gnu", self.machine())
    }

    /// The directory of Debian's own libraries. A package's dependencies must come from these, even
    /// if the loader prefers the `libgcc_s` of a newer compiler, which belongs to no package.
    pub fn debian_libraries(self) -> String {
        format!("/lib/{}-linux-gnu", self.machine())
    }

    /// Debian's name for a tool of GCC or binutils that works on this platform's files.
    pub fn tool(self, name: &str) -> String {
        format!("{}-linux-gnu-{name}", self.machine())
    }
}

/// Builds the executable with its symbols, and returns its path.
pub fn build(kind: Kind, target: Target, profile: &str) -> Outcome<PathBuf> {
    compile(kind, target, profile, &path_flags()?)
}

/// These builds have flags of their own, so they have a target directory of their own.
fn directory() -> PathBuf {
    root().join(target_dir()).join("packaged")
}

/// The flags of `rustc` that keep this machine's paths out of the executable.
pub fn path_flags() -> Outcome<Vec<String>> {
    let sysroot = sysroot()?;
    let home = std::env::var("CARGO_HOME")
        .or_else(|_| std::env::var("HOME").map(|home| format!("{home}/.cargo")))
        .map_err(|_| Failure::from("neither CARGO_HOME nor HOME is set"))?;
    // The last match wins: the workspace may be in the home directory, and so on.
    let places = [
        (home.into(), "/cargo".to_owned()),
        (sysroot.join("lib/rustlib/src/rust"), format!("/rustc/{}", rustc("commit-hash: ")?)),
        (root(), "/oxkeeper".to_owned()),
        (directory(), "/oxkeeper/target".to_owned()),
    ];
    let flags = places.map(|(from, to)| format!("--remap-path-prefix={}={to}", from.display()));
    Ok(flags.into())
}

/// A Cargo subcommand that compiles for `target`, with these flags of `rustc` for all crates.
pub fn cargo(
    subcommand: &str,
    target: Target,
    profile: &str,
    flags: &[String],
) -> Outcome<Command> {
    cross::install_standard_library(target)?;
    let triple = target.triple();
    let mut cargo = tools::cargo(&[subcommand, "--locked"]);
    cargo
        .args(["--target", &triple, "--profile", profile])
        .arg("--target-dir")
        .arg(directory())
        .env_remove("RUSTFLAGS")
        .env("CARGO_ENCODED_RUSTFLAGS", flags.join(UNIT));
    if target != Target::host()? {
        let variable = format!("CARGO_TARGET_{}_LINKER", triple.to_uppercase().replace('-', "_"));
        cargo.env(variable, target.tool("gcc"));
    }
    Ok(cargo)
}

/// Builds the executable with these flags of `rustc` for all crates, and returns its path.
pub fn compile(kind: Kind, target: Target, profile: &str, flags: &[String]) -> Outcome<PathBuf> {
    let (directory, triple, program) = (directory(), target.triple(), kind.program());
    let mut cargo = cargo("rustc", target, profile, flags)?;
    cargo.args(["-p", program, "--bin", program, "--features", kind.features()]);
    if let Some(sysroot) = Sysroot::of(kind, target)? {
        sysroot.configure_cargo(&mut cargo);
    } else if kind.is_static() {
        // `cargo rustc` passes this flag to the last crate only.
        cargo.args(["--", "-Ctarget-feature=+crt-static"]);
    }
    tools::run(&mut cargo)?;

    let built = directory.join(triple).join(if profile == "dev" { "debug" } else { profile });
    // The other build of the server will replace Cargo's file.
    let binary = built.join(match kind {
        Kind::Static => "static",
        Kind::Kerberos => "kerberos",
        Kind::Operator => "operator",
    });
    fs::copy(built.join(program), &binary)?;
    check(&binary, kind, target)?;
    Ok(binary)
}

/// Returns the executable as `objcopy` writes it with these options.
pub fn objcopy(binary: &Path, target: Target, options: &[&str]) -> Outcome<Vec<u8>> {
    let copy = tempfile::NamedTempFile::new()?;
    output(command(target.tool("objcopy"), options).arg(binary).arg(copy.path()))?;
    Ok(fs::read(copy.path())?)
}

/// The directory of the Rust toolchain.
pub fn sysroot() -> Outcome<PathBuf> {
    Ok(output(&mut command("rustc", &["--print", "sysroot"]))?.trim().into())
}

/// The rest of the line of `rustc -vV` that begins with `key`.
pub fn rustc(key: &str) -> Outcome<String> {
    let verbose = output(&mut command("rustc", &["-vV"]))?;
    let value = verbose.lines().find_map(|line| line.strip_prefix(key));
    value.map(str::to_owned).ok_or_else(|| Failure(format!("`rustc -vV` has no line '{key}'")))
}

/// Fails unless the executable is for `target` and is linked as `kind` requires.
pub fn check(binary: &Path, kind: Kind, target: Target) -> Outcome {
    let bytes = tools::read(binary)?;
    // The values of `e_machine`, which is at offset 18 of the ELF header.
    let machine: &[u8] = if target == Target::Amd64 { &[62, 0] } else { &[183, 0] };
    let problem = match interpreter(&bytes) {
        None => "is not a 64-bit ELF file",
        Some(_) if bytes.get(18..20) != Some(machine) => "is built for another processor",
        Some(dynamic) if dynamic != kind.is_static() => return Ok(()),
        Some(false) => "is linked statically, so it has no Kerberos support",
        Some(true) => "is linked dynamically, but a static executable is needed",
    };
    Err(Failure(format!("{} {problem}", binary.display())))
}

/// Whether a 64-bit little-endian ELF file asks for a dynamic loader; `None` if it is no such file.
fn interpreter(elf: &[u8]) -> Option<bool> {
    const PT_INTERP: u32 = 3;
    let word = |at: usize, length: usize| -> Option<u64> {
        let bytes = elf.get(at..at.checked_add(length)?)?;
        Some(bytes.iter().rev().fold(0, |value, byte| value << 8 | u64::from(*byte)))
    };
    if elf.get(..6)? != b"\x7fELF\x02\x01" {
        return None;
    }
    let (start, size, count) = (word(0x20, 8)?, word(0x36, 2)?, word(0x38, 2)?);
    for index in 0..count {
        let at = usize::try_from(start.checked_add(index * size)?).ok()?;
        if word(at, 4)? == u64::from(PT_INTERP) {
            return Some(true);
        }
    }
    Some(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An ELF header with program headers of these types.
    fn elf(types: &[u32]) -> Vec<u8> {
        let mut bytes = b"\x7fELF\x02\x01".to_vec();
        bytes.resize(0x40, 0);
        bytes[0x20] = 0x40;
        bytes[0x36] = 56;
        bytes[0x38] = types.len() as u8;
        for word in types {
            bytes.extend(word.to_le_bytes());
            bytes.extend([0; 52]);
        }
        bytes
    }

    #[test]
    fn an_executable_of_the_wrong_kind_or_processor_is_refused() {
        let mut bytes = elf(&[1]);
        bytes[18] = 62;
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), bytes).unwrap();
        assert!(check(file.path(), Kind::Static, Target::Amd64).is_ok());
        assert!(check(file.path(), Kind::Static, Target::Arm64).is_err());
        assert!(check(file.path(), Kind::Kerberos, Target::Amd64).is_err());
    }

    #[test]
    fn a_dynamic_executable_is_told_from_a_static_one() {
        assert_eq!(interpreter(&elf(&[6, 3, 1])), Some(true));
        assert_eq!(interpreter(&elf(&[1, 1, 2])), Some(false));
        assert_eq!(interpreter(&elf(&[1, 3])[..0x60]), None);
        assert_eq!(interpreter(b"#!/bin/sh\n"), None);
    }
}
