//! Evaluates the statements of shell files, and marks the values that only a shell could compute.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use super::{Finding, MARK, ScriptEnv, read_text};
use crate::flags;
use crate::sh::{self, Argument, Assignment, Effect, Otherwise, Piece};

/// Maximum number of files that are read, so that files which source each other come to an end.
const MAX_FILES: u32 = 32;
/// Maximum size of a value, in bytes: the kernel passes no longer one to a process.
pub const MAX_VALUE: usize = 128 << 10;
/// Maximum number of bytes that all expansions together may copy. It bounds time and memory.
const MAX_EXPANDED: usize = 32 << 20;

/// Variables that Bash sets itself, besides those that begin with `BASH`.
const OF_BASH: &[&str] = &[
    "DIRSTACK",
    "EUID",
    "GROUPS",
    "HOSTTYPE",
    "LINENO",
    "MACHTYPE",
    "OLDPWD",
    "OSTYPE",
    "PPID",
    "PWD",
    "RANDOM",
    "SECONDS",
    "SHELL",
    "SHELLOPTS",
    "SHLVL",
    "UID",
];
/// The operators of `test` that take a path.
const FILE_TESTS: &[&str] = &["-d", "-e", "-f", "-h", "-L", "-r", "-s", "-w", "-x"];

/// Runs those of the files that exist, and returns what could not be applied.
pub fn files(paths: impl IntoIterator<Item = PathBuf>, env: &mut ScriptEnv) -> Vec<Finding> {
    let mut run = Run::new(env);
    for path in paths {
        run.file(&path, true);
    }
    run.findings
}

/// Runs `text` as the contents of `file`, and returns what could not be applied.
#[cfg(test)]
pub fn text(file: &str, text: &str, env: &mut ScriptEnv) -> Vec<Finding> {
    let mut run = Run::new(env);
    run.text(file, text, true);
    run.findings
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
                    "{}: not applied: only a shell can run the statement that begins with \
                     {begin:?}, and Oxkeeper reads this file without a shell",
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
        if path.contains([MARK, '*', '?']) || self.is_unknown_path(&path) {
            return self.refuse("it computes which file to read");
        }
        let status = self.file(Path::new(&path), is_certain);
        if status == Status::Failed && is_certain {
            let text = format!("{}: not applied: the file {path:?} does not exist", self.here());
            self.findings.push(Finding::warning(text));
        }
        status
    }

    /// Whether `path` is relative to a directory that a `cd` has changed.
    fn is_unknown_path(&self, path: &str) -> bool {
        !path.starts_with('/') && self.env.marked("PWD").contains(MARK)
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
        let is_unknown =
            |two: &[&str]| FILE_TESTS.contains(&two[0]) && self.is_unknown_path(two[1]);
        if words.windows(2).any(is_unknown) {
            return Status::Unknown;
        }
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
        let mut found = self.env.values.get(name).cloned();
        if found.is_none() && (name.starts_with("BASH") || OF_BASH.contains(&name)) {
            found = Some(self.mark());
        }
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

/// Returns the value of a variable that is either `old` or `new`. In a list of flags, only the
/// flags that are not in both get the mark, so that a conditional heap size puts nothing else in
/// doubt.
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
