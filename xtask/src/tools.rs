//! Paths of the workspace, and commands that say what they do and how they failed.

use std::env;
use std::fmt;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::thread;

use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};

/// The version of the workspace.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// What went wrong, in words for the terminal.
#[derive(Debug)]
pub struct Failure(pub String);

/// A chore's result.
pub type Outcome<T = ()> = Result<T, Failure>;

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Failure(error.to_string())
    }
}

impl From<String> for Failure {
    fn from(text: String) -> Self {
        Failure(text)
    }
}

impl From<&str> for Failure {
    fn from(text: &str) -> Self {
        Failure(text.to_owned())
    }
}

/// The workspace's root directory.
pub fn root() -> PathBuf {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest.parent().unwrap_or(manifest).to_owned()
}

/// Where cargo puts what it builds.
pub fn target_dir() -> PathBuf {
    env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}

/// This program. Unlike `current_exe`, the path stays valid when a build replaces the file.
pub fn xtask() -> PathBuf {
    format!("/proc/{}/exe", std::process::id()).into()
}

/// The server and its tools: `$OXKEEPER_BIN`, or the build for distribution.
pub fn oxkeeper() -> PathBuf {
    env::var_os("OXKEEPER_BIN").map_or_else(|| target_dir().join("dist/oxkeeper"), PathBuf::from)
}

/// Where the black-box tests keep what they installed.
pub fn compat_cache() -> PathBuf {
    root().join("compat/.cache")
}

/// Reads a file. The error names it.
pub fn read(path: &Path) -> Outcome<Vec<u8>> {
    std::fs::read(path).map_err(|error| Failure(format!("cannot read {}: {error}", path.display())))
}

/// Reads a text file, and replaces bytes that are not UTF-8. The error names the file.
pub fn read_text(path: &Path) -> Outcome<String> {
    Ok(String::from_utf8_lossy(&read(path)?).into_owned())
}

/// The paths of all files below a directory, relative to it and sorted.
pub fn files_below(directory: &Path) -> Outcome<Vec<String>> {
    let mut files = Vec::new();
    let entries = std::fs::read_dir(directory)
        .map_err(|error| format!("cannot list {}: {error}", directory.display()))?;
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type()?.is_dir() {
            files.extend(files_below(&entry.path())?.iter().map(|file| format!("{name}/{file}")));
        } else {
            files.push(name);
        }
    }
    files.sort();
    Ok(files)
}

/// The time of all files in packages and images, in seconds since 1970: `SOURCE_DATE_EPOCH`, or
/// else the time of the last commit.
pub fn source_time() -> Outcome<u64> {
    let time = env::var("SOURCE_DATE_EPOCH").or_else(|_| {
        let log = output(&mut command("git", &["log", "-1", "--format=%ct"]));
        log.map_err(|why| format!("{why}; set SOURCE_DATE_EPOCH"))
    })?;
    let wrong = |_| Failure(format!("SOURCE_DATE_EPOCH is {time:?}, not a number of seconds"));
    time.trim().parse().map_err(wrong)
}

/// The SHA-256 digest in hexadecimal.
pub fn sha256(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Compresses with gzip. The header has no time stamp.
pub fn gzip(bytes: &[u8], level: Compression) -> Outcome<Vec<u8>> {
    let mut gzip = GzEncoder::new(Vec::new(), level);
    gzip.write_all(bytes)?;
    Ok(gzip.finish()?)
}

/// A command in the workspace's root.
pub fn command(program: impl AsRef<std::ffi::OsStr>, args: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(args).current_dir(root()).stdin(Stdio::null());
    command
}

/// The cargo that runs us, with these arguments.
pub fn cargo(args: &[&str]) -> Command {
    command(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()), args)
}

/// How a command reads on the terminal.
pub fn shown(command: &Command) -> String {
    let program = Path::new(command.get_program());
    let mut text =
        program.file_name().unwrap_or(program.as_os_str()).to_string_lossy().into_owned();
    for arg in command.get_args() {
        text.push(' ');
        text.push_str(&arg.to_string_lossy());
    }
    text
}

/// Runs a command, showing it and its output.
pub fn run(command: &mut Command) -> Outcome {
    eprintln!("$ {}", shown(command));
    let status = command.status().map_err(|error| cannot_run(command, &error))?;
    if status.success() { Ok(()) } else { Err(Failure(format!("`{}`: {status}", shown(command)))) }
}

/// Runs a command silently and returns what it printed on its output.
pub fn output(command: &mut Command) -> Outcome<String> {
    let output =
        command.stderr(Stdio::inherit()).output().map_err(|error| cannot_run(command, &error))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(Failure(format!("`{}`: {}", shown(command), output.status)))
    }
}

fn cannot_run(command: &Command, error: &std::io::Error) -> Failure {
    Failure(format!("cannot run `{}`: {error}", shown(command)))
}

/// Whether a program of this name is on the path.
pub fn on_path(program: &str) -> bool {
    let paths = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&paths).any(|directory| directory.join(program).is_file())
}

/// Calls `work` for the items in their order, on `workers` threads.
pub fn in_parallel<T: Send>(items: Vec<T>, workers: usize, work: impl Fn(T) + Sync) {
    let queue = Mutex::new(items.into_iter());
    let next = || queue.lock().ok()?.next();
    thread::scope(|scope| {
        for _ in 0..workers.max(1) {
            scope.spawn(|| std::iter::from_fn(next).for_each(&work));
        }
    });
}
