//! The variables that start scripts see: those of the process, and those that the shell files
//! beside the configuration set.
//!
//! On a host, [`shell`] runs the files in Bash. Images and commands that only inspect use the
//! built-in reader: [`super::sh`] parses the files and [`run`] evaluates them. There, a part of a
//! value that only a shell could compute is replaced by a mark that names its file and line. The
//! mark follows the value through other variables, so that [`super::flags`] can report each
//! setting of the server that depends on it. Source: `docs/spec/operations.md` 6.

mod profile;
mod run;
pub mod shell;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use oxkeeper_files::bounded;

use crate::{environment, flags, script};

/// The files that Apache ZooKeeper's `zkEnv.sh` reads, in its order.
const APACHE_FILES: [&str; 2] = ["zookeeper-env.sh", "java.env"];
/// The file beside zoo.cfg that Debian's service reads first.
const DEBIAN_ENVIRONMENT: &str = "environment";
/// The file that Debian's service reads second.
const DEBIAN_DEFAULTS: &str = "/etc/default/zookeeper";
/// The value of `ZOOCFG` in the `environment` file that Debian ships.
const DEBIAN_CONFIG: &str = "/etc/zookeeper/conf/zoo.cfg";
/// The `EnvironmentFile=` of Oxkeeper's own systemd unit.
const PACKAGE_DEFAULTS: &str = "/etc/default/oxkeeper";

/// Maximum size of a file, in bytes.
const MAX_FILE: u64 = 1 << 20;

/// Encloses the number of a place in a value. No variable or text file can hold this character.
const MARK: char = '\0';

/// A warning or an error about the variables and flags of a start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The server could run differently from what its files say, so it must not start.
    pub grave: bool,
    /// The message, in one line.
    pub text: String,
    /// Only the built-in reader has this problem; a start through Bash does not.
    pub needs_shell: bool,
}

impl Finding {
    /// Returns a finding that does not stop the start.
    pub fn warning(text: String) -> Finding {
        Finding { grave: false, text, needs_shell: false }
    }

    /// Returns a finding that stops the start.
    pub fn error(text: String) -> Finding {
        Finding { grave: true, text, needs_shell: false }
    }

    /// Returns a finding that stops a start without a shell.
    pub fn without_shell(text: String) -> Finding {
        Finding { grave: true, text, needs_shell: true }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", if self.grave { "error" } else { "warning" }, self.text)
    }
}

/// The variables of the process, and what files have set over them.
#[derive(Clone, Debug, Default)]
pub struct ScriptEnv {
    values: BTreeMap<String, String>,
    /// The variables of the process, as they were before any file was read.
    inherited: BTreeMap<String, String>,
    /// The variables that files have exported.
    exported: BTreeSet<String>,
    /// File and line of each statement that was run. A mark holds an index into this list.
    places: Vec<String>,
    /// Set if Bash has run the files.
    pub shell: Option<shell::ShellState>,
    /// A file with shell syntax has been read.
    has_shell_files: bool,
    /// A file has a byte-order mark, Windows line endings or UTF-16, which Bash would misread.
    needs_decoding: bool,
    files_read: u32,
    bytes_read: usize,
    bytes_expanded: usize,
}

impl ScriptEnv {
    /// Returns the variables of this process.
    pub fn of_process() -> ScriptEnv {
        ScriptEnv::of_process_with(None)
    }

    /// Returns the variables of this process, with one of them replaced.
    pub fn of_process_with(replaced: Option<(&str, String)>) -> ScriptEnv {
        let replaced = replaced.map(|(name, value)| (name.to_owned(), value));
        let mut env = ScriptEnv::inheriting(environment::process_variables().chain(replaced));
        // Bash sets this variable itself.
        env.set_default("HOSTNAME", &rustix::system::uname().nodename().to_string_lossy());
        env
    }

    /// Returns the variables of a process with this environment.
    pub fn inheriting(variables: impl IntoIterator<Item = (String, String)>) -> ScriptEnv {
        let values: BTreeMap<_, _> = variables.into_iter().collect();
        ScriptEnv { inherited: values.clone(), values, ..ScriptEnv::default() }
    }

    #[cfg(test)]
    pub fn of(pairs: &[(&str, &str)]) -> ScriptEnv {
        ScriptEnv::inheriting(
            pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())),
        )
    }

    /// Sets a variable unless it has a value.
    pub fn set_default(&mut self, name: &str, value: &str) {
        self.values.entry(name.to_owned()).or_insert_with(|| value.to_owned());
    }

    /// Returns the value of a variable, or `None` if it is unset, empty or not fully known.
    pub fn get(&self, name: &str) -> Option<String> {
        Some(self.marked(name))
            .filter(|value| !value.is_empty() && !value.contains(MARK))
            .map(str::to_owned)
    }

    /// Returns the value of a variable without the words that are not fully known.
    pub fn known_words(&self, name: &str) -> String {
        self.marked(name)
            .split_inclusive(char::is_whitespace)
            .filter(|word| !word.contains(MARK))
            .collect()
    }

    /// Returns the value of a variable with its marks. Pass each word to [`ScriptEnv::doubt`].
    pub fn marked(&self, name: &str) -> &str {
        self.values.get(name).map_or("", String::as_str)
    }

    /// If `text` is not fully known, returns its known beginning, and the file and line at fault.
    pub fn doubt<'a>(&self, text: &'a str) -> Option<(&'a str, &str)> {
        let (known, rest) = text.split_once(MARK)?;
        let index = rest.split(MARK).next().and_then(|index| index.parse::<usize>().ok());
        Some((known, index.and_then(|index| self.places.get(index)).map_or("", String::as_str)))
    }

    /// Returns the value that the process had before any file was read.
    pub fn inherited(&self, name: &str) -> &str {
        self.inherited.get(name).map_or("", String::as_str)
    }

    /// Would a program that the script starts see this variable?
    pub fn is_exported(&self, name: &str) -> bool {
        self.inherited.contains_key(name) || self.exported.contains(name)
    }

    /// Runs the text of `file` and returns what could not be applied.
    #[cfg(test)]
    pub fn read(&mut self, file: &str, text: &str) -> Vec<Finding> {
        run::text(file, text, self)
    }
}

/// Is this the configuration directory of Debian's or Ubuntu's package?
pub fn is_debian(conf_dir: &Path) -> bool {
    conf_dir.join(DEBIAN_ENVIRONMENT).is_file()
}

/// Reads the shell files of `conf_dir` without a shell, and returns what could not be applied.
pub fn read_files(conf_dir: &Path, env: &mut ScriptEnv) -> Vec<Finding> {
    let mut findings = read_package_defaults(conf_dir, env);
    let before = env.bytes_read;
    findings.extend(read_files_with(conf_dir, Path::new(DEBIAN_DEFAULTS), env));
    env.has_shell_files = env.bytes_read > before;
    findings
}

fn read_package_defaults(conf_dir: &Path, env: &mut ScriptEnv) -> Vec<Finding> {
    match script::is_of_package(conf_dir) {
        true => read_unit_environment(Path::new(PACKAGE_DEFAULTS), env),
        false => Vec::new(),
    }
}

/// Returns the files of Debian's service that apply to `conf_dir`, in their order.
fn debian_files(conf_dir: &Path, defaults: &Path) -> Vec<PathBuf> {
    // Other packages with this directory read the same defaults.
    if !is_debian(conf_dir) && !conf_dir.starts_with("/etc/zookeeper") {
        return Vec::new();
    }
    let environment = Some(conf_dir.join(DEBIAN_ENVIRONMENT)).filter(|path| !path.is_dir());
    environment.into_iter().chain([defaults.to_owned()]).collect()
}

/// Returns a warning if `defaults` does not apply to `conf_dir`, and has settings that `env` lacks.
fn unused_defaults(conf_dir: &Path, defaults: &Path, env: &ScriptEnv) -> Option<Finding> {
    let mut other = ScriptEnv::default();
    run::files([defaults.to_owned()], &mut other);
    (debian_files(conf_dir, defaults).is_empty() && flags::has_more(&other, env)).then(|| {
        Finding::warning(format!(
            "the -D flags in {} (JAVA_OPTS and similar variables) are not applied, because {} is \
             not the configuration directory of Debian's zookeeper package. If this server needs \
             them, move them into java.env in that directory",
            defaults.display(),
            conf_dir.display()
        ))
    })
}

/// Applies the `EnvironmentFile=` of Oxkeeper's unit, so that a server that is started without
/// systemd gets the same flags.
fn read_unit_environment(file: &Path, env: &mut ScriptEnv) -> Vec<Finding> {
    let before = env.values.clone();
    let findings = run::files([file.to_owned()], env);
    env.exported.extend(env.values.keys().filter(|name| !before.contains_key(*name)).cloned());
    if env.inherited("INVOCATION_ID").is_empty() {
        return findings;
    }
    // systemd has read the file already, as root and without expanding `$`, so its values count.
    env.values.extend(before);
    Vec::new()
}

/// Does the work of [`read_files`], with `defaults` in place of `/etc/default/zookeeper`.
fn read_files_with(conf_dir: &Path, defaults: &Path, env: &mut ScriptEnv) -> Vec<Finding> {
    let set_conf_dir = |env: &mut ScriptEnv| {
        env.values.insert("ZOOCFGDIR".to_owned(), conf_dir.display().to_string());
    };
    set_conf_dir(env);
    let asked = env.marked("ZOOCFG").to_owned();
    let mut findings = run::files(debian_files(conf_dir, defaults), env);
    // A copy of Debian's directory still names the original, which `--config` did not mean.
    if env.marked("ZOOCFG") == DEBIAN_CONFIG {
        env.values.insert("ZOOCFG".to_owned(), asked);
    }
    set_conf_dir(env);
    findings.extend(unused_defaults(conf_dir, defaults, env));
    let [first, second] = APACHE_FILES.map(|name| conf_dir.join(name));
    findings.extend(run::files([first.clone()], env));
    // `zkEnv.sh` takes zoo.cfg and `java.env` from the directory that the first file leaves here.
    let named = Path::new(env.marked("ZOOCFGDIR"));
    if named != conf_dir && fs::canonicalize(named).ok() != fs::canonicalize(conf_dir).ok() {
        findings.push(Finding::without_shell(format!(
            "{} changes ZOOCFGDIR, so Apache ZooKeeper would read the configuration from another \
             directory. Name that directory with --config, and move the settings of this file there",
            first.display()
        )));
    }
    findings.extend(run::files([second], env));
    if let Some((_, place)) = env.doubt(env.marked("ZOOCFG")) {
        findings.push(Finding::without_shell(format!(
            "{place}: only a shell can compute ZOOCFG, the configuration file. Write it as \
             ZOOCFG=name"
        )));
    }
    findings
}

/// Reads a shell file or a JVM argument file in any of the forms in which editors save it.
///
/// In a line that is not UTF-8, every character outside ASCII becomes U+FFFD. That does no harm in
/// a comment, and a setting with this character stops the start.
pub fn read_text(path: &Path) -> io::Result<String> {
    // Opening a named pipe would wait for a writer.
    if !fs::metadata(path)?.is_file() && fs::canonicalize(path)? != Path::new("/dev/null") {
        return Err(io::Error::other("it is not a regular file"));
    }
    let bytes = bounded::read_up_to(path, MAX_FILE)?;
    Ok(oxkeeper_files::text::decode(&bytes, |_| true)?)
}

#[cfg(test)]
mod tests;
