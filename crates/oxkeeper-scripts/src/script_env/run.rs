//! Evaluates the statements of shell files, and marks the values that only a shell could compute.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use oxkeeper_files::bounded;
use rustix::fs::{Access, access};

use super::{Finding, MARK, ScriptEnv, profile, read_text};
use crate::flags;
use crate::sh::{self, Argument, Assignment, Effect, Otherwise, Piece};

/// Maximum number of files that are read, so that files which source each other come to an end.
const MAX_FILES: u32 = 256;
/// Maximum depth of files that source other files. It bounds the recursion.
const MAX_NESTING: u32 = 16;
/// Maximum size of all files together, in bytes.
const MAX_BYTES_READ: usize = 32 << 20;
/// Maximum number of commands after which no loop starts another iteration.
const MAX_COMMANDS: usize = 1 << 20;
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
    /// The current statement names a variable or a property of the server.
    concerns_server: bool,
    /// Set while a shell's start-up file is being read.
    profile: Option<Profile>,
    /// The number of files that are being read, each sourced by the one before.
    nesting: u32,
    commands_run: usize,
}

/// The progress through a shell's start-up file and the files that it sources.
#[derive(Default)]
struct Profile {
    files_read: BTreeSet<PathBuf>,
    /// File and line of the statements that could set any variable, and were skipped.
    skipped: Vec<String>,
}

impl<'a> Run<'a> {
    fn new(env: &'a mut ScriptEnv) -> Run<'a> {
        Run {
            env,
            findings: Vec::new(),
            place: 0,
            possible_end: None,
            is_incomplete: false,
            concerns_server: false,
            profile: None,
            nesting: 0,
            commands_run: 0,
        }
    }

    /// Runs a file, if it exists. `is_certain` is false if a shell may not run it at all.
    fn file(&mut self, path: &Path, is_certain: bool) -> Status {
        let file = path.display().to_string();
        self.env.files_read += 1;
        self.profile.iter_mut().for_each(|profile| _ = profile.files_read.insert(path.to_owned()));
        let is_within_limits = self.env.files_read <= MAX_FILES
            && self.nesting < MAX_NESTING
            && self.env.bytes_read <= MAX_BYTES_READ;
        let text = match is_within_limits {
            true => read_text(path),
            false => Err(io::Error::other("too many files are sourced. Check for a cycle")),
        };
        match text {
            Ok(text) => {
                self.env.needs_decoding |= self.profile.is_none() && needs_decoding(path);
                self.text(&file, &text, is_certain);
            }
            Err(error) if is_absent(&error) => return Status::Failed,
            Err(error) => self.findings.push(Finding::error(format!(
                "{file} may hold settings of the server, but cannot be read: {error}"
            ))),
        }
        Status::Unknown
    }

    fn text(&mut self, file: &str, text: &str, is_certain: bool) {
        let outer = (self.place, self.possible_end, self.is_incomplete, self.concerns_server);
        self.env.bytes_read += text.len();
        self.nesting += 1;
        for statement in sh::read(text) {
            self.place = self.env.places.len();
            self.env.places.push(format!("{file} line {}", statement.line));
            self.is_incomplete = false;
            self.concerns_server = profile::concerns_server(statement.source);
            if let Effect::Unreadable(why) = statement.effect {
                if self.skip_in_profile() {
                    break;
                }
                let text = format!("{}: the rest of the file is not applied: {why}", self.here());
                self.findings.push(Finding {
                    grave: flags::are_named_in(statement.source),
                    ..Finding::error(text)
                });
                break;
            }
            if self.effect(&statement.effect, is_certain) == Status::Ended {
                break;
            }
            let matters = self.profile.is_none()
                || self.concerns_server
                || profile::sets_limit(statement.source);
            if self.is_incomplete && matters {
                // Values are not shown, because they may be secrets.
                let ends_name = |c: char| c == '=' || c.is_whitespace();
                let begin: String =
                    statement.source.chars().take_while(|c| !ends_name(*c)).take(40).collect();
                let text = format!(
                    "{}: not applied: only a shell can run the statement that begins with \
                     {begin:?}, and Oxkeeper reads this file without a shell",
                    self.here()
                );
                self.findings.push(Finding { needs_shell: true, ..Finding::warning(text) });
            }
        }
        self.nesting -= 1;
        (self.place, self.possible_end, self.is_incomplete, self.concerns_server) = outer;
    }

    /// Runs a shell's start-up file, and reports in one warning what had to be skipped in it.
    fn profile(&mut self, path: &Path, is_certain: bool) -> Status {
        self.profile = Some(Profile::default());
        let status = self.file(path, is_certain);
        // A loop that was not understood may source these. If they set flags, the start must stop.
        if path.ends_with("etc/profile") {
            let scripts = profile::expand_pattern(&format!("{}.d/*.sh", path.display()));
            for script in scripts.iter().flatten().map(Path::new) {
                let was_missed = self.profile.as_ref().is_some_and(|profile| {
                    !profile.skipped.is_empty() && !profile.files_read.contains(script)
                });
                if was_missed && access(script, Access::READ_OK).is_ok() {
                    self.file(script, false);
                }
            }
        }
        let skipped = self.profile.take().unwrap_or_default().skipped;
        if !skipped.is_empty() {
            let text = profile::warning(path, &skipped);
            self.findings.push(Finding { needs_shell: true, ..Finding::warning(text) });
        }
        status
    }

    /// Records the current statement as skipped and returns true, if it is in a shell's start-up
    /// file and does not concern the server.
    fn skip_in_profile(&mut self) -> bool {
        let here = self.here().to_owned();
        let Some(profile) = self.profile.as_mut().filter(|_| !self.concerns_server) else {
            return false;
        };
        if profile.skipped.last() != Some(&here) {
            profile.skipped.push(here);
        }
        true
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
        self.commands_run += 1;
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
                    // Red Hat's /etc/profile sources each script in both branches.
                    Status::Unknown if then == otherwise => self.effects(then, is_certain),
                    Status::Unknown => {
                        self.effects(then, false);
                        self.effects(otherwise, false);
                        Status::Unknown
                    }
                };
            }
            Effect::For { name, items, body } => {
                return self.for_loop(name, items, body, is_certain);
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

    fn for_loop(
        &mut self,
        name: &str,
        items: &[Argument],
        body: &[Effect],
        is_certain: bool,
    ) -> Status {
        let values: Option<Vec<_>> = items.iter().map(|item| self.item(item, is_certain)).collect();
        let Some(values) = values else {
            let unknown = self.mark();
            self.set(name, unknown, false);
            self.effects(body, false);
            return Status::Unknown;
        };
        let mut status = Status::Succeeded;
        for value in values.into_iter().flatten() {
            if self.commands_run > MAX_COMMANDS {
                return self.refuse("its loops are too long");
            }
            // The body sees this value whenever it runs, even if the loop may not run at all.
            self.set(name, value, true);
            status = self.effects(body, is_certain);
            if status == Status::Ended {
                break;
            }
        }
        if !is_certain {
            let unknown = self.mark();
            self.set(name, unknown, false);
        }
        status
    }

    /// Returns the values of an item of a `for` loop, or `None` if only a shell knows them.
    fn item(&mut self, item: &Argument, is_certain: bool) -> Option<Vec<String>> {
        self.commands_run += 1;
        let text = self.expand(&item.pieces, is_certain);
        let is_unknown = text.contains(MARK) || self.is_unknown_path(&text);
        match item.is_split {
            _ if is_unknown || self.commands_run > MAX_COMMANDS => None,
            false => Some(vec![text]),
            true if text.is_empty() => Some(Vec::new()),
            true if text.contains(char::is_whitespace) => None,
            true => {
                profile::expand_pattern(&text).inspect(|values| self.commands_run += values.len())
            }
        }
    }

    /// Reports a statement that may set any variable.
    fn refuse(&mut self, why: &str) -> Status {
        if !self.skip_in_profile() {
            self.findings.push(Finding::without_shell(format!(
                "{}: only a shell can run this statement, because {why}, and it may set JVM flags \
                 for the server. Write the assignments as NAME=value, or remove the statement",
                self.here()
            )));
        }
        Status::Unknown
    }

    fn source(&mut self, path: &[Piece], is_certain: bool) -> Status {
        let path = self.expand(path, is_certain);
        // A pattern without a match, as a loop over an empty directory leaves it, names no file.
        let is_pattern = path.contains(['*', '?'])
            && profile::expand_pattern(&path).is_none_or(|matches| matches != [path.as_str()]);
        if path.contains(MARK) || is_pattern || self.is_unknown_path(&path) {
            return self.refuse("it computes which file to read");
        }
        let status = match self.profile.is_none() && profile::is_profile(Path::new(&path)) {
            true => self.profile(Path::new(&path), is_certain),
            false => self.file(Path::new(&path), is_certain),
        };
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
        let holds = |words: &[&str]| {
            sh::holds(words).filter(|_| !words.iter().any(|word| word.contains(MARK)))
        };
        // Comparisons that are joined by `-a` fail if one of them does, whatever the others are.
        // Scripts in /etc/profile.d test for an interactive shell in this way.
        let parts = || words.split(|word| *word == "-a");
        let is_conjunction = parts().all(|part| matches!(part, [_, "=" | "!=", _]));
        if is_conjunction && parts().any(|part| holds(part) == Some(false)) {
            return Status::Failed;
        }
        match holds(&words) {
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

/// Returns whether a file has a byte-order mark, Windows line endings or UTF-16.
fn needs_decoding(path: &Path) -> bool {
    let bytes = bounded::read(path).unwrap_or_default();
    oxkeeper_files::text::normalize(&bytes).is_ok_and(|plain| *plain != *bytes)
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}
