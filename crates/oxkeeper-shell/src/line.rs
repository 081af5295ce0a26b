//! A line and its words.
//!
//! The reference's shell: blanks divide, a word that begins with a quote runs to the next one of its kind, nothing
//! escapes. The plain shell adds what JSON needs: in double quotes `\"` and `\\` stand for `"` and `\`, as in other
//! shells, and a quote that is open at the end of a line goes on in the next one.

use crate::Dialect;

/// Splits a line into its words.
pub fn words(line: &str, dialect: Dialect) -> Result<Vec<String>, &'static str> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while let Some(quote) = rest.chars().next() {
        let (word, behind) = match (quote, dialect) {
            ('\'' | '"', Dialect::ZkCli) => {
                let (word, behind) = rest[1..].split_once(quote).unwrap_or((&rest[1..], ""));
                (word.to_owned(), behind)
            }
            ('\'' | '"', Dialect::Plain) => quoted(&rest[1..], quote)?,
            _ => {
                let (word, behind) =
                    rest.split_at(rest.find(char::is_whitespace).unwrap_or(rest.len()));
                (word.to_owned(), behind)
            }
        };
        words.push(word);
        rest = behind.trim_start();
    }
    Ok(words)
}

/// Writes a command for a hint. It works inside this shell and after `oxkeeper shell`. If only a
/// POSIX shell can read the quoted path, the command begins with `oxkeeper shell`.
pub fn suggestion(command: &str, path: &str) -> String {
    let word = oxkeeper_common::quote(path);
    match words(&word, Dialect::Plain).is_ok_and(|words| words == [path]) {
        true => format!("{command} {word}"),
        false => format!("oxkeeper shell {command} {word}"),
    }
}

/// What is wrong with a line that ends within quotes.
const OPEN: &str = "a quote is still open at the end of the input. Add the closing quote";

/// The word up to its closing quote, and what stands behind that.
fn quoted(text: &str, quote: char) -> Result<(String, &str), &'static str> {
    let mut word = String::new();
    let mut letters = text.char_indices().peekable();
    while let Some((at, letter)) = letters.next() {
        if letter == quote {
            let behind = &text[at + 1..];
            return match behind.chars().next().is_none_or(char::is_whitespace) {
                true => Ok((word, behind)),
                false => Err("a closing quote must be followed by a space. Inside double quotes, \
                 write a double quote as \\\""),
            };
        }
        let escaped = letters
            .next_if(|(_, next)| letter == '\\' && quote == '"' && matches!(next, '"' | '\\'));
        word.push(escaped.map_or(letter, |(_, next)| next));
    }
    Err(OPEN)
}

/// Does the line go on behind its end, because a quote is open?
pub fn is_open(line: &str) -> bool {
    words(line, Dialect::Plain) == Err(OPEN)
}

/// Splits typed or pasted text into commands, as a script is read: a line end outside quotes ends a
/// command, and blank lines and comments are skipped.
pub fn commands(text: &str) -> Vec<&str> {
    let mut commands = Vec::new();
    let mut start = 0;
    for end in text.match_indices('\n').map(|(at, _)| at).chain([text.len()]) {
        let command = text[start..end].trim_start();
        if command.is_empty() || command.starts_with('#') {
            start = end;
        } else if end == text.len() || !is_open(command) {
            commands.push(command);
            start = end;
        }
    }
    commands
}

/// Does the line hold a password, so that no file may remember it?
pub fn is_secret(line: &str) -> bool {
    let mut words = line.split_whitespace();
    words.next().is_some_and(|name| name.eq_ignore_ascii_case("addauth"))
        || words.any(|word| word.trim_start_matches('-') == "auth" && word.starts_with('-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_hold_words_together_in_both_shells() {
        for dialect in [Dialect::Plain, Dialect::ZkCli] {
            let check = |line: &str, expected: &[&str]| {
                assert_eq!(words(line, dialect).unwrap(), expected, "{line}");
            };
            check("  create /a 'two words' \"x y\"  ", &["create", "/a", "two words", "x y"]);
            check("set /a ''", &["set", "/a", ""]);
            check("set /a it's", &["set", "/a", "it's"]);
            check(r#"set /a {"a":1}"#, &["set", "/a", r#"{"a":1}"#]);
            check(r"set /a 'a\b'", &["set", "/a", r"a\b"]);
            check("", &[]);
        }
    }

    #[test]
    fn quoted_json_is_read_as_it_was_meant() {
        let words = words(r#"create /q "{\"a\": \"b\\n\"}""#, Dialect::Plain).unwrap();
        assert_eq!(words, ["create", "/q", r#"{"a": "b\n"}"#]);
    }

    #[test]
    fn an_open_quote_goes_on_in_the_next_line() {
        assert!(is_open("set /a 'one"));
        assert!(is_open(r#"set /a "one\""#));
        assert!(!is_open("set /a 'one\ntwo'") && !is_open("set /a it's"));
        assert_eq!(words("set /a 'one\ntwo'", Dialect::Plain).unwrap()[2], "one\ntwo");
        assert_eq!(words("get 'open end", Dialect::ZkCli).unwrap(), ["get", "open end"]);
    }

    #[test]
    fn pasted_lines_are_separate_commands_unless_they_are_quoted() {
        let text = "create /a\n\n# the 'data\n  set /a 'one\n# two'\nls\nget 'open\n";
        assert_eq!(commands(text), ["create /a", "set /a 'one\n# two'", "ls", "get 'open\n"]);
    }

    #[test]
    fn what_follows_a_closing_quote_is_not_guessed() {
        assert!(words(r#"set /a "{"a":1}""#, Dialect::Plain).unwrap_err().contains("space"));
    }

    #[test]
    fn lines_with_passwords_are_known() {
        for line in ["addauth digest a:b", " AddAuth digest a:b", "connect h -auth digest:a:b"] {
            assert!(is_secret(line), "{line}");
        }
        assert!(!is_secret("create /auth auth") && !is_secret("get /addauth"));
    }
}
