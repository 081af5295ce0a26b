//! Parses an environment file that no shell reads: comments, and lines `[export] NAME=value`.
//!
//! Quotes and backslashes mean what they mean to Bash. Everything that Bash would compute or run is
//! refused, so a file that is accepted has the same meaning with and without a shell.

use std::iter::Peekable;
use std::str::Chars;

const NO_ASSIGNMENT: &str = "it is a command or has blanks around the =. Write an assignment, or \
                             remove the line";
const EXPANSION: &str = "it has a $ or a backquote. Write out the value, or put it into single \
                         quotes if that character belongs to it";
const UNQUOTED: &str = "it has a blank or one of ;&|<>(){~ outside quotes. Put the value into \
                        quotes, and each assignment on its own line";
const NOT_CLOSED: &str =
    "a quote is not closed, or the file ends in a backslash. Complete the value";

/// The program for which a file is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    Shell,
    /// An `EnvironmentFile=` also has comments that begin with `;`, and blanks outside quotes.
    Systemd,
}

/// `NAME=value`, `export NAME=value` or `export NAME`.
#[derive(Debug, PartialEq, Eq)]
pub struct Statement {
    /// The line in which it begins, from 1.
    pub line: usize,
    pub name: String,
    pub value: Option<String>,
    pub is_exported: bool,
}

/// Returns the statements of `text`, which has LF line endings.
///
/// # Errors
///
/// Returns the first line that is not understood, and the cause with its remedy. The cause never
/// quotes the line, which may hold a secret.
pub fn parse(text: &str, syntax: Syntax) -> Result<Vec<Statement>, (usize, &'static str)> {
    let mut parser = Parser { chars: text.chars().peekable(), line: 1, syntax };
    let mut statements = Vec::new();
    loop {
        parser.take_while(is_blank);
        match parser.chars.peek().copied() {
            None => return Ok(statements),
            Some('\n') => drop(parser.next()),
            Some(c) if c == '#' || c == ';' && syntax == Syntax::Systemd => {
                parser.take_while(|c| c != '\n');
            }
            Some(_) => statements.push(parser.statement().map_err(|cause| (parser.line, cause))?),
        }
    }
}

fn is_blank(c: char) -> bool {
    c == ' ' || c == '\t'
}

struct Parser<'a> {
    chars: Peekable<Chars<'a>>,
    /// The line of the next character.
    line: usize,
    syntax: Syntax,
}

impl Parser<'_> {
    fn next(&mut self) -> Option<char> {
        self.chars.next().inspect(|c| self.line += usize::from(*c == '\n'))
    }

    /// Consumes characters of the current line.
    fn take_while(&mut self, wanted: fn(char) -> bool) -> String {
        std::iter::from_fn(|| self.chars.next_if(|c| wanted(*c))).collect()
    }

    /// Consumes blanks, and returns them unless only a comment follows in this line.
    fn blanks_before_more(&mut self) -> Option<String> {
        let blanks = self.take_while(is_blank);
        let next = *self.chars.peek()?;
        (next != '\n' && (next != '#' || blanks.is_empty())).then_some(blanks)
    }

    fn statement(&mut self) -> Result<Statement, &'static str> {
        let (line, is_name) = (self.line, |c: char| c.is_ascii_alphanumeric() || c == '_');
        let mut name = self.take_while(is_name);
        let is_exported = name == "export" && !self.take_while(is_blank).is_empty();
        if is_exported {
            name = self.take_while(is_name);
        }
        if !name.starts_with(|c: char| !c.is_ascii_digit()) {
            return Err(NO_ASSIGNMENT);
        }
        let value = match self.chars.next_if(|c| matches!(c, '=' | '+')) {
            Some('=') => Some(self.value()?),
            Some(_) => return Err("it appends with +=. Write the whole value in one assignment"),
            None if is_exported && self.blanks_before_more().is_none() => None,
            None if is_exported => {
                return Err("it is not a plain export. Write one NAME=value after each `export`");
            }
            None => return Err(NO_ASSIGNMENT),
        };
        Ok(Statement { line, name, value, is_exported })
    }

    fn value(&mut self) -> Result<String, &'static str> {
        let mut value = String::new();
        while let Some(blanks) = self.blanks_before_more() {
            if !blanks.is_empty() && self.syntax == Syntax::Shell {
                return Err(UNQUOTED);
            }
            if !value.is_empty() {
                value += &blanks;
            }
            match self.next().ok_or(NOT_CLOSED)? {
                quote @ ('\'' | '"') => self.quoted(quote, &mut value)?,
                '\\' => value.extend(Some(self.next().ok_or(NOT_CLOSED)?).filter(|c| *c != '\n')),
                '$' | '`' => return Err(EXPANSION),
                ';' | '&' | '|' | '<' | '>' | '(' | ')' | '{' | '~' => return Err(UNQUOTED),
                c => value.push(c),
            }
        }
        Ok(value)
    }

    /// Appends the text up to the closing `quote` to `value`.
    fn quoted(&mut self, quote: char, value: &mut String) -> Result<(), &'static str> {
        let first_line = self.line;
        while let Some(c) = self.next() {
            match c {
                _ if c == quote => return Ok(()),
                _ if quote == '\'' => value.push(c),
                '$' | '`' => return Err(EXPANSION),
                '\\' if self.chars.peek().is_some_and(|next| "$`\"\\\n".contains(*next)) => {
                    value.extend(self.next().filter(|c| *c != '\n'));
                }
                _ => value.push(c),
            }
        }
        self.line = first_line;
        Err(NOT_CLOSED)
    }
}
