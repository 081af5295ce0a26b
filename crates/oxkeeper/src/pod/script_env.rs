//! The variables that start scripts see: those of the process, and those that the shell files beside
//! the configuration set.
//!
//! There may be no shell, so [`sh`] parses the files and this module evaluates them. A part of a
//! value that only a shell could compute is replaced by a mark that names its file and line. The
//! mark follows the value through other variables, so that [`super::flags`] can stop the start if,
//! and only if, a setting of the server depends on it. Source: `docs/spec/operations.md` 6.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::flags;
use super::sh::{self, Argument, Assignment, Effect, Otherwise, Piece};

/// The files that Apache ZooKeeper's `zkEnv.sh` reads, in its order.
const APACHE_FILES: [&str; 2] = ["zookeeper-env.sh", "java.env"];
/// The file beside zoo.cfg that Debian's service reads first.
const DEBIAN_ENVIRONMENT: &str = "environment";
/// The file that Debian's service reads second.
const DEBIAN_DEFAULTS: &str = "/etc/default/zookeeper";
/// The value of `ZOOCFG` in the `environment` file that Debian ships.
const DEBIAN_CONFIG: &str = "/etc/zookeeper/conf/zoo.cfg";

/// Maximum size of a file, in bytes.
const MAX_FILE: u64 = 1 << 20;
/// Maximum number of files that are read, so that files which source each other come to an end.
const MAX_FILES: u32 = 32;
/// Maximum size of a value, in bytes: the kernel passes no longer one to a process.
const MAX_VALUE: usize = 128 << 10;
/// Maximum number of bytes that all expansions together may copy. It bounds time and memory.
const MAX_EXPANDED: usize = 32 << 20;

/// Encloses the number of a place in a value. No variable or text file can hold this character.
const MARK: char = '\0';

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
    /// File and line of each statement that was run. A mark holds an index into this list.
    places: Vec<String>,
    files_read: u32,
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
        let mut env = ScriptEnv::inheriting(super::process_variables().chain(replaced));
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
        let mut run = Run::new(self);
        run.text(file, text, true);
        run.findings
    }
}

/// The outcome of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    Succeeded,
    Failed,
    Unknown,
    /// The command was `return` or `exit`, so the rest of the file is not run.
    Ended,
}

/// Evaluates shell files.
struct Run<'a> {
    env: &'a mut ScriptEnv,
    findings: Vec<Finding>,
    /// The index, in [`ScriptEnv::places`], of the statement that is being run.
    place: usize,
    /// The place of a `return` or `exit` that a shell may have run. All that follows is in doubt.
    possible_end: Option<usize>,
    /// A part of the current statement could not be evaluated.
    is_incomplete: bool,
}

impl<'a> Run<'a> {
    fn new(env: &'a mut ScriptEnv) -> Run<'a> {
        Run { env, findings: Vec::new(), place: 0, possible_end: None, is_incomplete: false }
    }

    /// Runs a file, if it exists. `is_certain` is false if a shell may not run it at all.
    fn file(&mut self, path: &Path, is_certain: bool) -> Status {
        let file = path.display().to_string();
        self.env.files_read += 1;
        let text = match self.env.files_read <= MAX_FILES {
            true => read_text(path),
            false => Err(io::Error::other(format!("more than {MAX_FILES} files are sourced"))),
        };
        match text {
            Ok(text) => self.text(&file, &text, is_certain),
            Err(error) if is_absent(&error) => return Status::Failed,
            Err(error) => self.findings.push(Finding::error(format!(
                "{file} may hold settings of the server, but cannot be read: {error}"
            ))),
        }
        Status::Unknown
    }

    fn text(&mut self, file: &str, text: &str, is_certain: bool) {
        let outer = (self.place, self.possible_end, self.is_incomplete);
        for statement in sh::read(text) {
            self.place = self.env.places.len();
            self.env.places.push(format!("{file} line {}", statement.line));
            self.is_incomplete = false;
            if let Effect::Unreadable(why) = statement.effect {
                let text = format!("{}: the rest of the file is not applied: {why}", self.here());
                self.findings.push(Finding { grave: flags::are_named_in(statement.source), text });
                break;
            }
            if self.effect(&statement.effect, is_certain) == Status::Ended {
                break;
            }
            if self.is_incomplete {
                // Values are not shown, because they may be secrets.
                let ends_name = |c: char| c == '=' || c.is_whitespace();
                let begin: String =
                    statement.source.chars().take_while(|c| !ends_name(*c)).take(40).collect();
                self.findings.push(Finding::warning(format!(
                    "{}: not applied: only a shell can run the statement that begins with {begin:?}",
                    self.here()
                )));
            }
        }
        (self.place, self.possible_end, self.is_incomplete) = outer;
    }

    fn here(&self) -> &str {
        self.env.places.get(self.place).map_or("", String::as_str)
    }

    /// Returns the mark that stands for an unknown part of a value.
    fn mark(&mut self) -> String {
        self.is_incomplete = true;
        format!("{MARK}{}{MARK}", self.possible_end.unwrap_or(self.place))
    }

    fn effects(&mut self, effects: &[Effect], is_certain: bool) -> Status {
        let mut status = Status::Succeeded;
        for effect in effects {
            status = self.effect(effect, is_certain);
            if status == Status::Ended {
                break;
            }
        }
        status
    }

    /// Applies an effect. `is_certain` is false if a shell may or may not get to it.
    fn effect(&mut self, effect: &Effect, is_certain: bool) -> Status {
        let is_certain = is_certain && self.possible_end.is_none();
        match effect {
            Effect::Assign(assignments, exports) => {
                for Assignment { name, append, value } in assignments {
                    let old = Piece::Variable { name: name.clone(), otherwise: None };
                    let old = if *append { self.expand(&[old], is_certain) } else { String::new() };
                    let value = old + &self.expand(value, is_certain);
                    self.set(name, value, is_certain);
                }
                self.env.exported.extend(exports.iter().filter(|_| is_certain).cloned());
                // An assignment has the status of the last command that it substitutes.
                if self.is_incomplete {
                    return Status::Unknown;
                }
            }
            Effect::Expand(pieces) => drop(self.expand(pieces, is_certain)),
            Effect::Unset(names) if is_certain => {
                names.iter().for_each(|name| drop(self.env.values.remove(name)));
            }
            Effect::Unset(names) => {
                names.iter().for_each(|name| self.set(name, String::new(), false))
            }
            Effect::Source(path) => return self.source(path, is_certain),
            Effect::Test(arguments) => return self.test(arguments, is_certain),
            Effect::Fail => return Status::Failed,
            Effect::If { condition, then, otherwise } => {
                return match self.effect(condition, is_certain) {
                    Status::Succeeded => self.effects(then, is_certain),
                    Status::Failed => self.effects(otherwise, is_certain),
                    Status::Ended => Status::Ended,
                    Status::Unknown => {
                        self.effects(then, false);
                        self.effects(otherwise, false);
                        Status::Unknown
                    }
                };
            }
            Effect::Skipped(possible) => {
                self.is_incomplete = true;
                self.effects(possible, false);
                return Status::Unknown;
            }
            Effect::Eval | Effect::Unreadable(_) => {
                return self.refuse("it computes which variables to set");
            }
            Effect::Ends if is_certain => return Status::Ended,
            Effect::Ends => {
                self.possible_end.get_or_insert(self.place);
                return Status::Unknown;
            }
        }
        Status::Succeeded
    }

    /// Reports a statement that may set any variable.
    fn refuse(&mut self, why: &str) -> Status {
        self.findings.push(Finding::error(format!(
            "{}: only a shell can run this statement, because {why}, and it may set flags of the \
             server. Write the assignments as NAME=value, or remove the statement",
            self.here()
        )));
        Status::Unknown
    }

    fn source(&mut self, path: &[Piece], is_certain: bool) -> Status {
        let path = self.expand(path, is_certain);
        if path.contains([MARK, '*', '?']) {
            return self.refuse("it computes which file to read");
        }
        let status = self.file(Path::new(&path), is_certain);
        if status == Status::Failed && is_certain {
            let text = format!("{}: not applied: the file {path:?} does not exist", self.here());
            self.findings.push(Finding::warning(text));
        }
        status
    }

    fn test(&mut self, arguments: &[Argument], is_certain: bool) -> Status {
        let mut words = Vec::new();
        for Argument { pieces, is_split } in arguments {
            let text = self.expand(pieces, is_certain);
            match is_split {
                true => words.extend(text.split_whitespace().map(str::to_owned)),
                false => words.push(text),
            }
        }
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        match sh::holds(&words).filter(|_| !words.iter().any(|word| word.contains(MARK))) {
            Some(true) => Status::Succeeded,
            Some(false) => Status::Failed,
            None => Status::Unknown,
        }
    }

    fn set(&mut self, name: &str, mut value: String, is_certain: bool) {
        if !is_certain && value != self.env.marked(name) {
            let mark = self.mark();
            self.env.bytes_expanded += self.env.marked(name).len();
            value = match self.env.bytes_expanded <= MAX_EXPANDED {
                true => either(self.env.marked(name), &value, &mark),
                false => mark,
            };
        }
        if value.len() > MAX_VALUE {
            value = self.mark();
        }
        self.env.values.insert(name.to_owned(), value);
    }

    fn expand(&mut self, pieces: &[Piece], is_certain: bool) -> String {
        let mut text = String::new();
        for piece in pieces {
            if text.len() > MAX_VALUE || self.env.bytes_expanded > MAX_EXPANDED {
                return self.mark();
            }
            let part = match piece {
                Piece::Text(part) => part.clone(),
                Piece::Variable { name, otherwise } => {
                    self.variable(name, otherwise.as_ref(), is_certain)
                }
                Piece::Unknown => self.mark(),
            };
            self.env.bytes_expanded += part.len();
            text.push_str(&part);
        }
        text
    }

    fn variable(&mut self, name: &str, otherwise: Option<&Otherwise>, is_certain: bool) -> String {
        let found = self.env.values.get(name).cloned();
        let Some(Otherwise { operator, or_empty, word }) = otherwise else {
            return found.unwrap_or_default();
        };
        match (operator, found.filter(|value| !(*or_empty && value.is_empty()))) {
            // The variable may be empty, so either side of the operator may count.
            (_, Some(found)) if found.contains(MARK) => {
                let (word, mark) = (self.expand(word, false), self.mark());
                either(if *operator == '+' { "" } else { &found }, &word, &mark)
            }
            ('+', None) => String::new(),
            ('-' | '=', Some(found)) => found,
            ('=', None) => {
                let value = self.expand(word, is_certain);
                self.set(name, value.clone(), is_certain);
                value
            }
            _ => self.expand(word, is_certain),
        }
    }
}

/// Returns the value of a variable that is either `old` or `new`. In a list of flags, only the flags
/// that are not in both get the mark, so that a conditional heap size puts nothing else in doubt.
fn either(old: &str, new: &str, mark: &str) -> String {
    let is_flag = |word: &&str| {
        ["-D", "-X", "--", "-java", "-agent", "-server", "-verbose"]
            .iter()
            .any(|begin| word.starts_with(begin))
    };
    let [olds, news] = [old, new].map(|text| text.split_whitespace().collect::<BTreeSet<_>>());
    if !olds.iter().chain(&news).any(is_flag) {
        return mark.to_owned();
    }
    let added = new.split_whitespace().filter(|word| !olds.contains(word));
    let marked = |word: &str| match olds.contains(word) && news.contains(word) {
        true => word.to_owned(),
        false => format!("{word}{mark}"),
    };
    let words: Vec<String> = old.split_whitespace().chain(added).map(marked).collect();
    // Scripts join such lists without a blank of their own.
    let blank = |has: fn(&str) -> bool| if has(old) || has(new) { " " } else { "" };
    let (before, after) = (blank(|text| text.starts_with(' ')), blank(|text| text.ends_with(' ')));
    format!("{before}{}{after}", words.join(" "))
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Is this the configuration directory of Debian's or Ubuntu's package?
pub fn is_debian(conf_dir: &Path) -> bool {
    conf_dir.join(DEBIAN_ENVIRONMENT).is_file()
}

/// Runs the shell files that belong to `conf_dir`, and returns what could not be applied.
pub fn read_files(conf_dir: &Path, env: &mut ScriptEnv) -> Vec<Finding> {
    read_files_with(conf_dir, Path::new(DEBIAN_DEFAULTS), env)
}

/// Does the work of [`read_files`], with `defaults` in place of `/etc/default/zookeeper`.
fn read_files_with(conf_dir: &Path, defaults: &Path, env: &mut ScriptEnv) -> Vec<Finding> {
    let set_conf_dir = |env: &mut ScriptEnv| {
        env.values.insert("ZOOCFGDIR".to_owned(), conf_dir.display().to_string());
    };
    let mut findings = Vec::new();
    set_conf_dir(env);
    // Other packages with this directory read the same defaults.
    if is_debian(conf_dir) || conf_dir.starts_with("/etc/zookeeper") {
        let asked = env.marked("ZOOCFG").to_owned();
        let environment = Some(conf_dir.join(DEBIAN_ENVIRONMENT)).filter(|path| !path.is_dir());
        findings = run_files(environment.into_iter().chain([defaults.to_owned()]), env);
        // A copy of Debian's directory still names the original, which `--config` did not mean.
        if env.marked("ZOOCFG") == DEBIAN_CONFIG {
            env.values.insert("ZOOCFG".to_owned(), asked);
        }
        set_conf_dir(env);
    } else {
        let mut other = ScriptEnv::default();
        run_files([defaults.to_owned()], &mut other);
        if flags::has_more(&other, env) {
            findings.push(Finding::warning(format!(
                "the -D flags in {} (JAVA_OPTS and the like) are not applied, because {} is not \
                 the configuration directory of Debian's package",
                defaults.display(),
                conf_dir.display()
            )));
        }
    }
    findings.extend(run_files(APACHE_FILES.map(|name| conf_dir.join(name)), env));
    if let Some((_, place)) = env.doubt(env.marked("ZOOCFG")) {
        findings.push(Finding::error(format!(
            "{place}: only a shell can compute ZOOCFG, the configuration file. Write it as \
             ZOOCFG=name"
        )));
    }
    findings
}

fn run_files(paths: impl IntoIterator<Item = PathBuf>, env: &mut ScriptEnv) -> Vec<Finding> {
    let mut run = Run::new(env);
    for path in paths {
        run.file(&path, true);
    }
    run.findings
}

/// Reads a shell file or a JVM argument file in any of the forms in which editors save it.
///
/// In a line that is not UTF-8, every character outside ASCII becomes U+FFFD. That does no harm in a
/// comment, and a setting with this character stops the start.
pub fn read_text(path: &Path) -> io::Result<String> {
    // Opening a named pipe would wait for a writer.
    if !fs::metadata(path)?.is_file() && fs::canonicalize(path)? != Path::new("/dev/null") {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    if File::open(path)?.take(MAX_FILE + 1).read_to_end(&mut bytes)? as u64 > MAX_FILE {
        return Err(io::Error::other("it is longer than 1 MiB"));
    }
    let decoded = oxkeeper_files::text::decode(&bytes)?;
    let line = |(line, number): (&str, usize)| match decoded.non_utf8_lines.binary_search(&number) {
        Ok(_) => line.replace(|c: char| !c.is_ascii(), "\u{fffd}"),
        Err(_) => line.to_owned(),
    };
    Ok(decoded.text.split_inclusive('\n').zip(1..).map(line).collect())
}

#[cfg(test)]
mod tests;
