//! The options that the JVM itself reads: its three environment variables, `@argfiles` and
//! `-XX:VMOptionsFile`. `oxkeeper server` stands in for the `java` command, so it reads them too.
//!
//! Source: the manual page of `java`; precedence and quoting were checked against OpenJDK 17.

use std::path::Path;

use super::Flag;
use crate::script_env::read_text;

/// The variables that come before the command line, in rising precedence.
pub const BEFORE: [&str; 2] = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS"];
/// The variable that overrides the command line.
pub const AFTER: &str = "_JAVA_OPTIONS";

const OPTIONS_FILE: &str = "-XX:VMOptionsFile=";

/// Does this word name a file with more options?
pub fn names_file(word: &str) -> bool {
    word.starts_with('@') || word.starts_with(OPTIONS_FILE)
}

/// Returns all options of a JVM with this command line and these variables, in rising precedence.
/// Relative paths of files are resolved against `directory`.
///
/// # Errors
///
/// Fails where the JVM does: for a file that cannot be read and for a quote that is not closed.
pub fn options(
    command_line: &[String],
    variable: impl Fn(&str) -> Option<String>,
    directory: &Path,
) -> Result<Vec<Flag>, String> {
    let of_variable = |name: &str| {
        let words = split_quoted(&variable(name).unwrap_or_default());
        let words = words.ok_or_else(|| format!("{name} has a quote that is not closed"))?;
        Ok::<_, String>(words.into_iter().map(|text| Flag::new(name, text)).collect::<Vec<_>>())
    };
    let mut flags = Vec::new();
    for name in BEFORE {
        flags.extend(of_variable(name)?);
    }
    flags.extend(command_line.iter().map(|word| Flag::new(super::COMMAND_LINE, word.clone())));
    flags.extend(of_variable(AFTER)?);
    let mut expanded = Vec::new();
    for flag in flags {
        expanded.extend(expand(flag, directory)?);
    }
    Ok(expanded)
}

/// Replaces a flag that names a file by the flags in that file. Any other flag stays as it is.
pub fn expand(flag: Flag, directory: &Path) -> Result<Vec<Flag>, String> {
    let mut expanded = Vec::new();
    // An argument file may name an options file, but neither kind can name one of its own kind.
    for flag in replace_by_file(flag, "@", directory, split_argument_file)? {
        let split = |text: &str| split_quoted(text).ok_or("a quote is not closed".to_owned());
        expanded.extend(replace_by_file(flag, OPTIONS_FILE, directory, split)?);
    }
    Ok(expanded)
}

fn replace_by_file(
    flag: Flag,
    prefix: &str,
    directory: &Path,
    split: impl Fn(&str) -> Result<Vec<String>, String>,
) -> Result<Vec<Flag>, String> {
    // `@@` stands for a literal `@`.
    let Some(path) = flag.text.strip_prefix(prefix).filter(|path| !path.starts_with('@')) else {
        return Ok(vec![flag]);
    };
    let failed = |why: String| {
        format!("the options file {path:?}, which {} names, cannot be used: {why}", flag.origin)
    };
    let text = read_text(&directory.join(path)).map_err(|error| failed(error.to_string()))?;
    let words = split(&text).map_err(failed)?;
    if words.iter().any(|word| word.starts_with(prefix)) {
        return Err(failed(format!("it names another file with {prefix}, which Java refuses too")));
    }
    Ok(words.into_iter().map(|text| Flag::new(path, text)).collect())
}

/// Splits at blanks outside quotes, and removes the quotes. Returns `None` if one is not closed.
pub fn split_quoted(text: &str) -> Option<Vec<String>> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    for c in text.chars() {
        match (quote, c) {
            (None, '"' | '\'') => quote = Some(c),
            (Some(open), _) if open == c => quote = None,
            (None, _) if c.is_ascii_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(c),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    quote.is_none().then_some(words)
}

/// Splits an `@argfile`. It has `#` comments, and inside quotes escapes and continued lines.
fn split_argument_file(text: &str) -> Result<Vec<String>, String> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match (quote, c) {
            // The end of a line closes a quote.
            (_, '\n') | (None, ' ' | '\t' | '\x0c') => {
                quote = None;
                words.push(std::mem::take(&mut word));
            }
            (None, '#') if word.starts_with("-D") => {
                let name = word.split('=').next().unwrap_or_default();
                return Err(format!(
                    "{name:?} has a # outside quotes, so Java 17 drops the whole flag. Quote the \
                     flag, or put a space before the comment"
                ));
            }
            (None, '#') => while chars.next_if(|c| *c != '\n').is_some() {},
            (None, '"' | '\'') => quote = Some(c),
            (Some(open), _) if open == c => quote = None,
            (Some(_), '\\') => match chars.next() {
                Some('\n') => while chars.next_if(char::is_ascii_whitespace).is_some() {},
                Some('n') => word.push('\n'),
                Some('r') => word.push('\r'),
                Some('t') => word.push('\t'),
                Some('f') => word.push('\x0c'),
                other => word.extend(other),
            },
            _ => word.push(c),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    Ok(words)
}
