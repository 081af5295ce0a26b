//! Finds lines of a properties file that Java reads differently from how they look.
//!
//! The server must read them as Apache ZooKeeper does, since existing data may depend on that. It
//! warns about each, and refuses to start empty beside the directory that a line seems to name.
//! The warnings never quote a value, which could be a password.
//!
//! Source: `docs/spec/operations.md` 1.1.

use std::fs;
use std::path::Path;

use oxkeeper_common::text;

use super::catalog::{self, Kind};
use super::properties::{self, ParseError, Property, Written};
use super::{LoadError, Place, Warning, decode_long};

/// A way in which an entry is read differently from how it looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Surprise {
    Comment,
    Quotes,
    Backslash,
    JoinedLine,
    NotAscii,
    Variable,
}

impl Surprise {
    /// Completes a sentence that begins with "the value of KEY".
    fn explanation(self) -> &'static str {
        match self {
            Surprise::Comment => {
                "includes what looks like a comment, as in Apache ZooKeeper. Put a comment on a \
                 line of its own, or write \\# for a # that belongs to the value"
            }
            Surprise::Quotes => {
                "includes its quotes, as in Apache ZooKeeper. Write it without quotes"
            }
            Surprise::Backslash => {
                "has a backslash that is read as an escape, as in Apache ZooKeeper. Write two \
                 backslashes for one"
            }
            Surprise::JoinedLine => {
                "ends in a backslash and so includes the next line, as in Apache ZooKeeper. Remove \
                 the backslash, or write two"
            }
            Surprise::NotAscii => {
                "has UTF-8 characters, but is read as ISO 8859-1, as in Apache ZooKeeper. Write \
                 such characters as \\uXXXX escapes"
            }
            Surprise::Variable => {
                "has a ${...} variable that is not expanded, as in Apache ZooKeeper. Write the \
                 value itself"
            }
        }
    }
}

/// A parsed zoo.cfg or dynamic configuration file.
pub(super) struct PropertiesFile {
    name: String,
    entries: Vec<Written>,
    encoding_warning: Option<Warning>,
}

impl PropertiesFile {
    /// Parses `bytes`, the contents of the file `name`.
    pub(super) fn parse(name: &str, bytes: &[u8]) -> Result<PropertiesFile, LoadError> {
        let entries = properties::parse_written(bytes).map_err(|error| match error {
            ParseError::Escape(error) => {
                let hint = "Write \\u and four hexadecimal digits, or two backslashes for one";
                LoadError::at(name, error.line, error.to_string(), hint)
            }
            ParseError::Encoding(error) => {
                LoadError::of_file(name, error.to_string(), "No setting was read from it")
            }
        })?;
        let encoding_warning = encoding_warning(name, bytes);
        Ok(PropertiesFile { name: name.to_owned(), entries, encoding_warning })
    }

    pub(super) fn properties(&self) -> Vec<Property> {
        self.entries.iter().map(|entry| entry.property.clone()).collect()
    }

    pub(super) fn warnings(&self) -> Vec<Warning> {
        let entries = self.entries.iter().flat_map(|entry| {
            let place = Place::Line(self.name.clone(), entry.property.line);
            explanations(entry).map(move |text| Warning::warn(format!("{place}: the {text}")))
        });
        self.encoding_warning.iter().cloned().chain(entries).collect()
    }

    /// If `error` is about a surprising line of this file, adds the likely cause to it. Warnings
    /// are not shown when loading fails.
    pub(super) fn explain(&self, mut error: LoadError) -> LoadError {
        let LoadError::Setting { place, message, hint } = &mut error else { return error };
        match place {
            Place::Line(file, line) if *file == self.name => {
                let entries = self.entries.iter().filter(|entry| entry.property.line == *line);
                entries
                    .flat_map(explanations)
                    .for_each(|text| hint.push_str(&format!(". The {text}")));
            }
            // A required key is missing, perhaps because it is misspelled.
            Place::File(file) if *file == self.name => {
                for Property { key, line, .. } in self.entries.iter().map(|entry| &entry.property) {
                    let ascii = key.replace(|c: char| !c.is_ascii(), "");
                    if catalog::closest(&ascii)
                        .is_some_and(|meant| meant != key && message.starts_with(meant))
                    {
                        hint.push_str(&format!(
                            ". Line {line} has the unknown key {key:?}; keys must match exactly"
                        ));
                    }
                }
            }
            _ => {}
        }
        error
    }

    /// Fails if `dataDir` or `dataLogDir`, as Java reads it, has no data, while the directory that
    /// the line seems to name has some.
    pub(super) fn check_data_directories(&self) -> Result<(), LoadError> {
        for key in ["dataDir", "dataLogDir"] {
            let Some(entry) = self.entries.iter().rfind(|entry| entry.property.key == key) else {
                continue;
            };
            let Property { value, line, .. } = &entry.property;
            let mut others = likely_directories(entry).into_iter().filter(|dir| dir != value);
            if let Some(other) = others.find(|dir| has_data(dir))
                && !has_data(value)
            {
                let message = format!(
                    "{key} names the directory {value:?}, which has no data, but there is data in \
                     {other:?}"
                );
                let hint = format!("To use that data, write {key}={}", properties::escape(&other));
                return Err(LoadError::at(&self.name, *line, message, hint));
            }
        }
        Ok(())
    }
}

/// Returns a warning if Apache ZooKeeper would misread the encoding of a properties file. `bytes`
/// are the contents of the file `name`.
pub fn encoding_warning(name: &str, bytes: &[u8]) -> Option<Warning> {
    let cause = if text::is_utf16(bytes) {
        "the file is UTF-16".to_owned()
    } else {
        // A mark in front of a comment or an empty line hides nothing.
        let lines = bytes.split(|byte| matches!(byte, b'\n' | b'\r'));
        let mut marked = lines.filter(|line| line.starts_with(text::MARK));
        let hidden = marked.find_map(|line| properties::parse_file(line).ok()?.pop())?;
        format!("a byte-order mark precedes the key {}", hidden.key.escape_debug())
    };
    Some(Warning::warn(format!(
        "{name}: {cause}, which this server reads but Apache ZooKeeper does not. Save the file as \
         UTF-8 without a byte-order mark"
    )))
}

/// One sentence, without its first word "the", for each surprise of `entry`.
fn explanations(entry: &Written) -> impl Iterator<Item = String> {
    let Written { property: Property { key, value, .. }, raw_value, joined } = entry;
    let is_entry = |line: &String| {
        let key = line.split_once('=').map(|(key, _)| key.trim());
        key.is_some_and(|key| key.starts_with("server.") || catalog::find(key).is_some())
    };
    // Java expands properties in the name of the JAAS file.
    let expands = key == "java.security.auth.login.config";
    let found = [
        (Surprise::Comment, comment_start(key, raw_value).is_some()),
        (Surprise::Quotes, unquoted(value).is_some()),
        (Surprise::Backslash, loses_backslash(raw_value)),
        (Surprise::JoinedLine, joined.iter().any(|line| line.starts_with('#') || is_entry(line))),
        (Surprise::NotAscii, as_utf8(raw_value).is_some()),
        (Surprise::Variable, !expands && value.contains("${") && value.contains('}')),
    ];
    let of_value = found.into_iter().filter(|(_, applies)| *applies).map(move |(surprise, _)| {
        format!("value of {} {}", key.escape_debug(), surprise.explanation())
    });
    let of_key = (!key.is_ascii()).then(|| {
        "key has a non-ASCII character, such as a no-break space, and is not recognized. Type the \
         key again"
            .to_owned()
    });
    of_key.into_iter().chain(of_value)
}

/// The offset at which a comment seems to begin in the written value of `key`.
fn comment_start(key: &str, raw: &str) -> Option<usize> {
    let is_path = catalog::find(key).is_some_and(|found| found.kind == Kind::Path)
        || key.ends_with(".location");
    raw.char_indices().map(|(at, _)| at).find(|at| {
        let (before, rest) = raw.split_at(*at);
        if before.ends_with([' ', '\t']) {
            // In a member's line, a semicolon precedes the client address.
            return rest.starts_with(['#', '!'])
                || rest.starts_with("//")
                || rest.starts_with("/*")
                || rest.starts_with(';') && !key.starts_with("server.");
        }
        // Without a space before it, # may be part of a password, a name or a hexadecimal number.
        let is_number = decode_long(raw.trim()).is_some();
        let stands_alone = before.is_empty() && rest.starts_with("# ");
        rest.starts_with('#') && !before.ends_with('\\') && !is_number && (is_path || stands_alone)
    })
}

fn unquoted(value: &str) -> Option<&str> {
    ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote))
}

/// Returns true if `raw` has an escape other than those that `Properties.store` writes for paths.
fn loses_backslash(raw: &str) -> bool {
    let mut chars = raw.chars();
    while chars.any(|c| c == '\\') {
        if !matches!(chars.next(), Some('\\' | ':' | '=' | '#' | '!' | ' ' | 'u')) {
            return true;
        }
    }
    false
}

/// Decodes the bytes of `raw`, one for each character, as UTF-8 if that gives a different text.
fn as_utf8(raw: &str) -> Option<String> {
    let bytes: Option<Vec<u8>> = raw.chars().map(|c| u8::try_from(c).ok()).collect();
    String::from_utf8(bytes?).ok().filter(|_| !raw.is_ascii())
}

/// The directories that a reader could take `entry` to name.
fn likely_directories(entry: &Written) -> Vec<String> {
    let Written { property: Property { key, value, .. }, raw_value, joined } = entry;
    let first_line = raw_value.strip_suffix(&joined.concat()).unwrap_or(raw_value);
    let mut found = vec![value.trim().to_owned()];
    for text in [value.as_str(), first_line] {
        let text = text[..comment_start(key, text).unwrap_or(text.len())].trim_ascii();
        let text = unquoted(text).unwrap_or(text);
        found.push(text.to_owned());
        if let Some(decoded) = as_utf8(text) {
            // Text that was pasted from a document brings typographic quotes and no-break spaces.
            found.push(decoded.trim().trim_matches(['“', '”']).to_owned());
        }
        if loses_backslash(text) {
            found.push(text.replace('\\', "/"));
        }
    }
    found.retain(|directory| !directory.is_empty());
    found
}

fn has_data(directory: &str) -> bool {
    let directory = Path::new(directory);
    let files = fs::read_dir(directory.join("version-2"));
    directory.join("myid").exists() || files.is_ok_and(|mut files| files.next().is_some())
}
