//! The variables that start scripts see: those of the process, and those that the environment files
//! set.
//!
//! A file is read in one of two ways. On a host, [`shell`] runs it in Bash. In the images, without
//! Bash, and for the file of the systemd unit, [`literal`] takes assignments of literal values and
//! refuses all else. Source: `docs/spec/input-files.md`.

mod literal;
pub mod shell;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use oxkeeper_common::bounded;

use self::literal::{Statement, Syntax};
use crate::start::is_same_file;
use crate::{environment, flags, script};

/// The first file that Apache ZooKeeper's `zkEnv.sh` reads. It may change `ZOOCFGDIR`.
const ZOOKEEPER_ENV: &str = "zookeeper-env.sh";
/// The second file that `zkEnv.sh` reads.
const JAVA_ENV: &str = "java.env";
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

/// A warning or an error about the variables and flags of a start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The server could run differently from what its files say, so it must not start.
    pub grave: bool,
    /// The message, in one line.
    pub text: String,
}

impl Finding {
    /// Returns a finding that does not stop the start.
    pub fn warning(text: String) -> Finding {
        Finding { grave: false, text }
    }

    /// Returns a finding that stops the start.
    pub fn error(text: String) -> Finding {
        Finding { grave: true, text }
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
    /// Set if Bash has run the files.
    pub shell: Option<shell::ShellState>,
}

impl ScriptEnv {
    /// Returns the variables of this process.
    pub fn of_process() -> ScriptEnv {
        ScriptEnv::inheriting(environment::process_variables())
    }

    /// Returns the variables of a process with this environment.
    pub fn inheriting(variables: impl IntoIterator<Item = (String, String)>) -> ScriptEnv {
        let values: BTreeMap<_, _> = variables.into_iter().collect();
        ScriptEnv { inherited: values.clone(), values, ..ScriptEnv::default() }
    }

    /// Sets a variable unless it has a value.
    pub fn set_default(&mut self, name: &str, value: &str) {
        self.values.entry(name.to_owned()).or_insert_with(|| value.to_owned());
    }

    /// Returns the value of a variable, or `None` if it is unset or empty.
    pub fn get(&self, name: &str) -> Option<String> {
        self.values.get(name).filter(|value| !value.is_empty()).cloned()
    }

    /// Returns the value of a variable, which is empty if it is unset.
    pub fn value(&self, name: &str) -> &str {
        self.values.get(name).map_or("", String::as_str)
    }

    /// Returns the value that the process had before any file was read.
    pub fn inherited(&self, name: &str) -> &str {
        self.inherited.get(name).map_or("", String::as_str)
    }

    /// Would a program that the script starts see this variable?
    pub fn is_exported(&self, name: &str) -> bool {
        self.inherited.contains_key(name) || self.exported.contains(name)
    }

    /// Returns the variables that files have exported without a shell.
    pub fn literal_exports(&self) -> Vec<(String, String)> {
        let names = self.exported.iter().filter(|_| self.shell.is_none());
        names.filter_map(|name| Some((name.clone(), self.values.get(name)?.clone()))).collect()
    }

    fn apply(&mut self, Statement { name, value, is_exported, .. }: Statement) {
        if is_exported {
            self.exported.insert(name.clone());
        }
        self.values.extend(value.map(|value| (name, value)));
    }
}

/// Is this the configuration directory of Debian's or Ubuntu's package?
pub fn is_debian(conf_dir: &Path) -> bool {
    conf_dir.join(DEBIAN_ENVIRONMENT).is_file()
}

/// Returns the environment files that exist for `conf_dir`, in the order in which they are read.
pub fn files(conf_dir: &Path) -> Vec<PathBuf> {
    let of_package = script::is_of_package(conf_dir).then(|| PACKAGE_DEFAULTS.into());
    of_package
        .filter(|file: &PathBuf| may_exist(file))
        .into_iter()
        .chain(shell_files(conf_dir))
        .collect()
}

/// Returns those of [`files`] that are written for a shell.
fn shell_files(conf_dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    files.extend(is_debian(conf_dir).then(|| conf_dir.join(DEBIAN_ENVIRONMENT)));
    files.extend(has_debian_defaults(conf_dir).then(|| DEBIAN_DEFAULTS.into()));
    files.extend([conf_dir.join(ZOOKEEPER_ENV), conf_dir.join(JAVA_ENV)]);
    files.retain(|file| may_exist(file));
    files
}

/// Does `/etc/default/zookeeper` apply? Other packages with Debian's directory read it too.
fn has_debian_defaults(conf_dir: &Path) -> bool {
    is_debian(conf_dir) || conf_dir.starts_with("/etc/zookeeper")
}

/// A file in a directory that cannot be entered may exist, and must then be reported.
fn may_exist(file: &Path) -> bool {
    fs::exists(file).unwrap_or_else(|error| error.kind() != io::ErrorKind::NotADirectory)
}

/// Reads the environment files of `conf_dir` without a shell, and returns what is wrong with them.
pub fn read_files(conf_dir: &Path, env: &mut ScriptEnv) -> Vec<Finding> {
    let mut findings = Vec::from_iter(read_package_defaults(conf_dir, env));
    for file in shell_files(conf_dir) {
        findings.extend(read_file(&file, conf_dir, env).err());
    }
    findings.extend(unused_defaults(conf_dir, Path::new(DEBIAN_DEFAULTS), env));
    findings
}

fn read_file(file: &Path, conf_dir: &Path, env: &mut ScriptEnv) -> Result<(), Finding> {
    let text = read_text(file).map_err(|error| unreadable(file, &error))?;
    let is_of_debian = !file.ends_with(ZOOKEEPER_ENV) && !file.ends_with(JAVA_ENV);
    for statement in statements(file, &text, Syntax::Shell)? {
        match (statement.name.as_str(), statement.value.as_deref()) {
            // A copy of Debian's directory still names the original, which `--config` did not mean.
            ("ZOOCFG", Some(DEBIAN_CONFIG)) if is_of_debian => {}
            ("ZOOCFGDIR", Some(dir))
                if file.ends_with(ZOOKEEPER_ENV) && !is_same_file(Path::new(dir), conf_dir) =>
            {
                return Err(Finding::error(format!(
                    "{} line {} changes ZOOCFGDIR, which needs Bash. Keep the configuration and \
                     its environment files in one directory, and remove the line",
                    file.display(),
                    statement.line
                )));
            }
            _ => env.apply(statement),
        }
    }
    Ok(())
}

fn statements(file: &Path, text: &str, syntax: Syntax) -> Result<Vec<Statement>, Finding> {
    literal::parse(text, syntax).map_err(|(line, cause)| {
        Finding::error(format!(
            "{} line {line} is not a literal NAME=value, and no shell reads this file: {cause}",
            file.display()
        ))
    })
}

/// Returns the error for an environment file that cannot be read.
pub fn unreadable(file: &Path, error: &io::Error) -> Finding {
    let file = file.display();
    Finding::error(format!("{file} may hold settings of the server, but cannot be read: {error}"))
}

/// Returns a warning if `defaults` does not apply to `conf_dir`, and has settings that `env` lacks.
fn unused_defaults(conf_dir: &Path, defaults: &Path, env: &ScriptEnv) -> Option<Finding> {
    let text = read_text(defaults).ok().filter(|_| !has_debian_defaults(conf_dir))?;
    (!flags::search::missing(&text, env).is_empty()).then(|| {
        Finding::warning(format!(
            "the -D flags in {} (JAVA_OPTS and similar variables) are not applied, because {} is \
             not the configuration directory of Debian's zookeeper package. If this server needs \
             them, move them into java.env in that directory",
            defaults.display(),
            conf_dir.display()
        ))
    })
}

fn read_package_defaults(conf_dir: &Path, env: &mut ScriptEnv) -> Option<Finding> {
    let file = Path::new(PACKAGE_DEFAULTS);
    let applies = script::is_of_package(conf_dir) && may_exist(file);
    applies.then(|| read_unit_environment(file, env))?.err()
}

/// Applies the `EnvironmentFile=` of Oxkeeper's unit, so that a server that is started without
/// systemd gets the same flags.
fn read_unit_environment(file: &Path, env: &mut ScriptEnv) -> Result<(), Finding> {
    let is_unit = !env.inherited("INVOCATION_ID").is_empty();
    let text = match read_text(file) {
        // systemd has read the file as root.
        Err(error) if is_unit && error.kind() == io::ErrorKind::PermissionDenied => return Ok(()),
        text => text.map_err(|error| unreadable(file, &error))?,
    };
    for statement in statements(file, &text, Syntax::Systemd)? {
        // The unit may have replaced the value. But systemd also appends a trailing comment to it.
        let of_unit = env.inherited.get(&statement.name).filter(|_| is_unit);
        let rest = of_unit.zip(statement.value.as_ref()).and_then(|(it, own)| it.strip_prefix(own));
        if of_unit.is_none() || rest.is_some_and(|rest| rest.trim_start().starts_with('#')) {
            env.apply(Statement { is_exported: true, ..statement });
        }
    }
    Ok(())
}

/// Reads an environment file or a JVM argument file in any of the forms in which editors save it.
///
/// Bytes that are not UTF-8 become U+FFFD. That does no harm in a comment, and a setting with this
/// character stops the start.
pub fn read_text(path: &Path) -> io::Result<String> {
    Ok(oxkeeper_common::text::decode(&read_bytes(path)?, |_| true)?)
}

fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a named pipe would wait for a writer.
    if !fs::metadata(path)?.is_file() && fs::canonicalize(path)? != Path::new("/dev/null") {
        return Err(io::Error::other("it is not a regular file"));
    }
    bounded::read_up_to(path, MAX_FILE)
}

#[cfg(test)]
mod tests;
