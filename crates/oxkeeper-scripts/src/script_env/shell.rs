//! Runs the environment files in Bash, as Apache ZooKeeper's `zkEnv.sh` does.
//!
//! Bash runs as a child, and `source.bash` reports the variables and limits that the files leave.
//! The server thus keeps the process id of the script, and the built-in reader can still take over
//! if a file ends the shell.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Seek};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use oxkeeper_admin::text::quote_literal;
use oxkeeper_files::bounded;
use rustix::fs::{MemfdFlags, Mode, memfd_create};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit, umask};

use super::{DEBIAN_CONFIG, DEBIAN_DEFAULTS, Finding, ScriptEnv};
use crate::start::files::is_same_file;

/// The limits that reach the server: the option of `ulimit`, its resource, and its unit.
const LIMITS: [(&str, Resource, u64); 9] = [
    ("c", Resource::Core, 1024),
    ("d", Resource::Data, 1024),
    ("f", Resource::Fsize, 1024),
    ("l", Resource::Memlock, 1024),
    ("n", Resource::Nofile, 1),
    ("s", Resource::Stack, 1024),
    ("t", Resource::Cpu, 1),
    ("u", Resource::Nproc, 1),
    ("v", Resource::As, 1024),
];

/// The state that a program would have inherited from the shell, apart from limits and the umask.
#[derive(Clone, Debug, Default)]
pub struct ShellState {
    /// The exported variables.
    pub environment: BTreeMap<OsString, OsString>,
    /// The working directory, if a file has changed it.
    pub directory: Option<PathBuf>,
}

/// Returns the Bash that would run the files which the built-in reader has read into `read`.
/// Returns `None` if there is no file, no Bash, or a file in a form that Bash would misread.
pub fn for_files(read: &ScriptEnv) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::env::split_paths(&path).chain(["/bin".into()]).filter(|dir| dir.is_absolute());
    let bash = dirs.map(|dir| dir.join("bash")).find(|bash| bash.is_file());
    bash.filter(|_| read.has_shell_files && !read.needs_decoding)
}

/// Like [`super::read_files`], but uses Bash where it can. The files see `arguments` as `$0`, `$1`
/// and so on. Their `ulimit` and `umask` commands are applied to this process.
pub fn run_files(conf_dir: &Path, arguments: &[String], env: &mut ScriptEnv) -> Vec<Finding> {
    let mut of_bash = env.clone();
    let mut of_reader = super::read_files(conf_dir, env);
    let Some(bash) = for_files(env) else { return of_reader };
    let mut findings = super::read_package_defaults(conf_dir, &mut of_bash);
    match report(&bash, conf_dir, arguments, &of_bash).and_then(|it| apply(&it, &mut of_bash)) {
        Ok(()) => {
            *env = of_bash;
            findings.extend(super::unused_defaults(conf_dir, Path::new(DEBIAN_DEFAULTS), env));
            findings
        }
        Err(error) => {
            let text = format!(
                "Bash could not run the environment files of {}, so they are read without a shell: \
                 {error}",
                conf_dir.display()
            );
            of_reader.insert(0, Finding::warning(text));
            of_reader
        }
    }
}

/// Runs `source.bash` and returns its complete report.
fn report(
    bash: &Path,
    conf_dir: &Path,
    arguments: &[String],
    env: &ScriptEnv,
) -> io::Result<Vec<u8>> {
    // A file may change the working directory before the next one is read.
    let dir = std::path::absolute(conf_dir)?;
    let quoted = |path: &PathBuf| quote_literal(&path.to_string_lossy()).to_string();
    let debian = super::debian_files(&dir, Path::new(DEBIAN_DEFAULTS));
    let script = format!(
        "_ox_dir={} _ox_debian_files=({}) _ox_debian_config={DEBIAN_CONFIG} _ox_limits=({})\n\
         _ox_config=${{ZOOCFG-}} ZOOCFGDIR=$_ox_dir\n{}",
        quoted(&dir),
        debian.iter().map(quoted).collect::<Vec<_>>().join(" "),
        LIMITS.map(|(option, ..)| option).join(" "),
        include_str!("source.bash")
    );
    if let Some((_, place)) = env.values.values().find_map(|value| env.doubt(value)) {
        return Err(io::Error::other(format!("{place} is not a plain assignment")));
    }
    // A value that is not UTF-8 is inherited unchanged.
    let variables = env.values.iter().filter(|(name, value)| {
        std::env::var_os(name).is_none_or(|own| own.to_string_lossy() != **value)
    });
    // A pipe would stay open as long as any background job that a file has started.
    let mut output = File::from(memfd_create("environment", MemfdFlags::CLOEXEC)?);
    let mut command = Command::new(bash);
    command.args(["--norc", "-c", &script]).args(arguments).envs(variables);
    let status = command.stdout(output.try_clone()?).status()?;
    output.rewind()?;
    let report = bounded::read_from(output, bounded::TEXT)?;
    match report.ends_with(b"\0end\0\0\0") {
        true => Ok(report),
        false => Err(io::Error::other(format!(
            "it ended early ({status}). Check the files for `exit` and for errors"
        ))),
    }
}

/// Takes the variables of a report into `env`, and its limits into this process.
fn apply(report: &[u8], env: &mut ScriptEnv) -> io::Result<()> {
    let fields: Vec<_> = report.split(|byte| *byte == 0).map(OsStr::from_bytes).collect();
    let mut state = ShellState::default();
    env.values.clear();
    for &[kind, name, value] in fields.as_chunks().0 {
        let (key, text) = (name.to_string_lossy().into_owned(), value.to_string_lossy());
        match kind.as_bytes() {
            b"variable" => drop(env.values.insert(key, text.into_owned())),
            b"export" => {
                env.exported.insert(key);
                state.environment.insert(name.into(), value.into());
            }
            b"limit" => set_limit(&key, &text)?,
            b"umask" => {
                umask(Mode::from_raw_mode(
                    u32::from_str_radix(&text, 8).map_err(io::Error::other)?,
                ));
            }
            b"directory" => {
                state.directory = Some(PathBuf::from(value))
                    .filter(|it| it.is_dir() && !is_same_file(it, Path::new(".")));
            }
            b"end" => {}
            _ => return Err(io::Error::other("a file has written into the list of variables")),
        }
    }
    env.shell = Some(state);
    Ok(())
}

/// Applies the soft and the hard limit that `ulimit` has printed for `option`, if they are new.
fn set_limit(option: &str, lines: &str) -> io::Result<()> {
    let found = LIMITS.iter().find(|limit| limit.0 == option).zip(lines.trim().split_once('\n'));
    let Some((&(_, resource, unit), (soft, hard))) = found else { return Ok(()) };
    // `None` stands for "unlimited". Bash rounds a limit down to its unit.
    let limit = |text: &str, old: Option<u64>| match text.parse::<u64>().ok() {
        new if new == old.map(|old| old / unit) => old,
        new => new.map(|new| new.saturating_mul(unit)),
    };
    let old = getrlimit(resource);
    let new = Rlimit { current: limit(soft, old.current), maximum: limit(hard, old.maximum) };
    if new != old {
        setrlimit(resource, new)?;
    }
    Ok(())
}
