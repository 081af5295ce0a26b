//! Profile-guided optimization: builds an executable that counts its branches, runs it under load,
//! and builds the final executable with those counts.

use std::path::PathBuf;

use crate::binary::{self, Kind, Target};
use crate::tools::{self, Outcome, command, root, target_dir};

/// The flags of the instrumented build, which saves time by leaving out LTO and line tables. A
/// different Cargo profile would change the symbol names, by which the counts are matched.
const INSTRUMENT: [&str; 4] =
    ["-Cprofile-generate", "-Cdebuginfo=0", "-Clto=off", "-Clinker-plugin-lto=no"];

/// Builds the optimized executable for this machine's platform, and returns its path.
pub fn build(kind: Kind, profile: &str) -> Outcome<PathBuf> {
    let target = Target::host()?;
    let profdata = llvm_profdata(target)?;
    let instrumented = binary::compile(kind, target, profile, &INSTRUMENT.map(String::from))?;
    let counts = tempfile::tempdir()?;
    tools::run(
        command(tools::xtask(), &["compare", "--train"])
            .env("OXKEEPER_BIN", instrumented)
            // With `%m`, all processes add their counts to one file.
            .env("LLVM_PROFILE_FILE", counts.path().join("%m.profraw")),
    )?;
    let merged = root().join(target_dir()).join(format!("oxkeeper{}.profdata", kind.suffix()));
    tools::run(command(profdata, &["merge", "--output"]).arg(&merged).arg(counts.path()))?;
    let mut flags = binary::path_flags()?;
    flags.push(format!("-Cprofile-use={}", merged.display()));
    binary::compile(kind, target, profile, &flags)
}

/// Installs the compiler's own `llvm-profdata`, and returns its path. That of another LLVM release
/// may not read the counts.
fn llvm_profdata(target: Target) -> Outcome<PathBuf> {
    let tools = binary::sysroot()?.join("lib/rustlib").join(target.triple()).join("bin");
    let program = tools.join("llvm-profdata");
    if !program.exists() {
        tools::run(&mut command("rustup", &["component", "add", "llvm-tools"]))?;
    }
    Ok(program)
}
