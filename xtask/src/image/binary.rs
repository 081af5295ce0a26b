//! The server as one executable whose bytes do not tell where it was built.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tools::{self, Failure, Outcome, command, output, root, target_dir};

/// Separates flags in `CARGO_ENCODED_RUSTFLAGS`.
const UNIT: &str = "\x1f";

/// What the executable needs beside it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Nothing.
    Static,
    /// The C library and that of Kerberos.
    Kerberos,
}

/// The server.
pub const SERVER: &str = "oxkeeper";

/// Builds a program of the workspace, which has the name of its package, for this machine's kind of processor, and
/// returns its path.
pub fn build(program: &str, kind: Kind, profile: &str) -> Outcome<PathBuf> {
    let mut build = cargo(&["build", "-q", "-p", program, "--bin", program], kind, profile)?;
    tools::run(&mut build)?;
    let binary = path(program, kind, profile)?;
    check(&binary, kind)?;
    Ok(binary)
}

/// Cargo with the flags of such a build.
fn cargo(words: &[&str], kind: Kind, profile: &str) -> Outcome<Command> {
    let (target, commit) = (&rustc("host: ")?, rustc("commit-hash: ")?);
    if !target.ends_with("-linux-gnu") {
        return Err(Failure(format!("images are built on linux-gnu, not on {target}")));
    }
    let sysroot = output(&mut command("rustc", &["--print", "sysroot"]))?;
    let home = std::env::var("CARGO_HOME")
        .or_else(|_| std::env::var("HOME").map(|home| format!("{home}/.cargo")))
        .map_err(|_| Failure::from("neither CARGO_HOME nor HOME is set"))?;
    let directory = build_dir(kind);
    // The last one that fits is taken: the workspace may be in the home, the target directory in the workspace.
    let places = [
        (home, "/cargo".to_owned()),
        (format!("{}/lib/rustlib/src/rust", sysroot.trim()), format!("/rustc/{commit}")),
        (root().display().to_string(), "/oxkeeper".to_owned()),
        (directory.display().to_string(), "/oxkeeper/target".to_owned()),
    ];
    let (linked, features) = match kind {
        Kind::Static => ("+crt-static", ""),
        Kind::Kerberos => ("-crt-static", "gssapi"),
    };
    let mut flags = vec![format!("-Ctarget-feature={linked}")];
    flags.extend(places.iter().map(|(from, to)| format!("--remap-path-prefix={from}={to}")));
    let mut cargo = tools::cargo(words);
    if !features.is_empty() {
        cargo.args(["--features", features]);
    }
    // With `--target`, flags leave build scripts and macros alone, which must be dynamic.
    cargo
        .args(["--locked", "--target", target, "--profile", profile, "--target-dir"])
        .arg(&directory)
        .env_remove("RUSTFLAGS")
        .env("CARGO_ENCODED_RUSTFLAGS", flags.join(UNIT))
        // Names of functions stay, for the backtrace of a panic.
        .env(format!("CARGO_PROFILE_{}_STRIP", profile.to_uppercase()), "debuginfo");
    Ok(cargo)
}

/// Where a build leaves it.
fn path(program: &str, kind: Kind, profile: &str) -> Outcome<PathBuf> {
    let folder = if profile == "dev" { "debug" } else { profile };
    Ok(build_dir(kind).join(rustc("host: ")?).join(folder).join(program))
}

/// What the compiler says of itself.
fn rustc(key: &str) -> Outcome<String> {
    let verbose = output(&mut command("rustc", &["-vV"]))?;
    let said = verbose.lines().find_map(|line| line.strip_prefix(key));
    said.map(str::to_owned).ok_or_else(|| Failure(format!("rustc -vV does not say '{key}'")))
}

/// Where the build lives: apart from the others, whose flags differ.
fn build_dir(kind: Kind) -> PathBuf {
    let target = target_dir();
    let target = if target.is_absolute() { target } else { root().join(target) };
    target.join(if kind == Kind::Static { "image" } else { "image-kerberos" })
}

/// Fails unless the executable is linked as `kind` requires.
pub fn check(binary: &Path, kind: Kind) -> Outcome {
    let bytes = fs::read(binary)?;
    match interpreter(&bytes) {
        Some(dynamic) if dynamic == (kind == Kind::Kerberos) => Ok(()),
        Some(false) => Err(Failure(format!("{} is static", binary.display()))),
        Some(true) => Err(Failure(format!("{} needs a dynamic loader", binary.display()))),
        None => Err(Failure(format!("{} is not a 64-bit ELF file", binary.display()))),
    }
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
    fn a_dynamic_executable_is_told_from_a_static_one() {
        assert_eq!(interpreter(&elf(&[6, 3, 1])), Some(true));
        assert_eq!(interpreter(&elf(&[1, 1, 2])), Some(false));
        assert_eq!(interpreter(&elf(&[1, 3])[..0x60]), None);
        assert_eq!(interpreter(b"#!/bin/sh\n"), None);
    }
}
