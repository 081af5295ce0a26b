//! The words of a JAAS file, as Java's `StreamTokenizer` cuts them for it.

use std::iter::Peekable;
use std::str::Chars;

use super::Problem;

/// A piece of the file. It has no debug form: it may be a password.
#[derive(PartialEq, Eq)]
pub(super) enum Token {
    /// Bare or in double quotes.
    Text(String),
    /// One of `{ } ; =`.
    Mark(char),
    /// Nothing more.
    End,
}

/// Line and column of a character, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub line: u32,
    pub column: u32,
}

/// Cuts a text into tokens.
pub(super) struct Lexer<'a> {
    chars: Peekable<Chars<'a>>,
    next: Place,
    last: char,
    /// The first typographic quote or invisible character outside quotes, and the start of its word.
    typographic: Option<(char, Place)>,
}

impl<'a> Lexer<'a> {
    pub fn new(text: &'a str) -> Lexer<'a> {
        Lexer {
            chars: text.chars().peekable(),
            next: Place { line: 1, column: 1 },
            last: ' ',
            typographic: None,
        }
    }

    /// Returns the first typographic quote or invisible character in a word without quotes, and
    /// where that word starts. The search ends at text that is no token.
    pub fn find_typographic(mut self) -> Option<(char, Place)> {
        while self.typographic.is_none() && self.token().is_ok_and(|(token, _)| token != Token::End)
        {
        }
        self.typographic
    }

    /// The next token and where it starts.
    pub fn token(&mut self) -> Result<(Token, Place), (Problem, Place)> {
        loop {
            let at = self.next;
            let token = match self.bump() {
                None => Token::End,
                Some('\0'..=' ' | '\u{feff}') => continue,
                Some('/') => {
                    self.comment().ok_or((Problem::NeedsQuotes('/'), at))?;
                    continue;
                }
                Some(mark @ ('{' | '}' | ';' | '=')) => Token::Mark(mark),
                Some('"') => Token::Text(self.quoted()),
                Some(first) if starts_word(first) => {
                    let word = self.word(first);
                    if let Some(c) = word.chars().find(|c| is_typographic(*c)) {
                        self.typographic.get_or_insert((c, at));
                    }
                    Token::Text(word)
                }
                Some(other) => return Err((Problem::NeedsQuotes(other), at)),
            };
            if matches!(&token, Token::Text(text) if text.contains(char::REPLACEMENT_CHARACTER)) {
                return Err((Problem::NotUtf8, at));
            }
            return Ok((token, at));
        }
    }

    fn bump(&mut self) -> Option<char> {
        let c = self.chars.next()?;
        match c {
            '\n' if self.last == '\r' => {}
            '\n' | '\r' => self.next = Place { line: self.next.line + 1, column: 1 },
            _ => self.next.column += 1,
        }
        self.last = c;
        Some(c)
    }

    /// Skips what follows a first slash; `None` if it begins no comment. To Java it does all the same, up to the end
    /// of the line: the value of `keyTab=/etc/zk.keytab` is then whatever stands in the next line.
    fn comment(&mut self) -> Option<()> {
        match self.chars.peek()? {
            '/' => while self.chars.next_if(|c| !matches!(c, '\n' | '\r')).is_some() {},
            '*' => {
                self.bump();
                let mut star = false;
                while let Some(c) = self.bump() {
                    if star && c == '/' {
                        break;
                    }
                    star = c == '*';
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn word(&mut self, first: char) -> String {
        let mut word = String::from(first);
        while self.chars.peek().is_some_and(|c| continues_word(*c)) {
            word.extend(self.bump());
        }
        word
    }

    /// Up to the closing quote, or to the end of the line: Java closes it there without a word.
    fn quoted(&mut self) -> String {
        let mut text = String::new();
        while self.chars.peek().is_some_and(|c| !matches!(c, '\n' | '\r')) {
            match self.bump() {
                None | Some('"') => break,
                Some('\\') => text.extend(self.escape()),
                Some(c) => text.push(c),
            }
        }
        text
    }

    /// What a backslash and the characters behind it stand for.
    fn escape(&mut self) -> Option<char> {
        Some(match self.bump()? {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            first @ '0'..='7' => self.octal(first),
            other => other,
        })
    }

    /// Up to three octal digits, at most `\377`.
    fn octal(&mut self, first: char) -> char {
        let more = if first <= '3' { 2 } else { 1 };
        let mut value = first as u8 - b'0';
        for _ in 0..more {
            let Some('0'..='7') = self.chars.peek() else { break };
            value = value << 3 | self.bump().map_or(0, |digit| digit as u8 - b'0');
        }
        char::from(value)
    }
}

/// Digits, `.` and `-` begin numbers, which no place in the file allows.
fn starts_word(c: char) -> bool {
    c.is_ascii_alphabetic() || matches!(c, '$' | '_' | '*') || '\u{a0}' <= c
}

fn continues_word(c: char) -> bool {
    starts_word(c) || c.is_ascii_digit() || matches!(c, '.' | '-')
}

fn is_typographic(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{2018}'..='\u{201f}' | '\u{200b}' | '\u{feff}')
}
