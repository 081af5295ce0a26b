//! Parses `if`, `&&`, `||`, `!` and loops that source files, and evaluates the conditions of
//! `test`, `[` and `[[`.
//!
//! Source: POSIX.1-2024, Shell Command Language 2.9.3 and 2.9.4, and the `test` utility.

use std::path::Path;

use rustix::fs::{Access, access};

use super::tokens::{Piece, Token, Word};
use super::{Effect, effect};

/// Maximum depth of nested and chained conditions. It bounds the recursion of parser and evaluator.
const MAX_DEPTH: u32 = 32;

/// Reserved words that end a list of commands inside an `if` or a `for`.
const LIST_ENDS: [&str; 5] = ["then", "elif", "else", "fi", "done"];

/// Reserved words of the blocks that this parser does not understand.
const OTHER_BLOCKS: [&str; 8] = ["case", "esac", "select", "while", "until", "do", "{", "function"];

/// An argument of `test` or an item of a `for` loop, before its variables are expanded.
#[derive(Debug, PartialEq, Eq)]
pub struct Argument {
    /// The parts of the word.
    pub pieces: Vec<Piece>,
    /// The word is not quoted, so the shell splits its value at blanks.
    pub is_split: bool,
}

/// Parses one statement. Returns `None` if it has a pipe or a block that is not understood.
pub fn parse(tokens: &[Token<'_>]) -> Option<Effect> {
    let mut parser = Parser { rest: tokens };
    parser.chain(0).filter(|_| parser.rest.is_empty())
}

struct Parser<'t, 'a> {
    rest: &'t [Token<'a>],
}

impl Parser<'_, '_> {
    fn next_word(&self) -> Option<&str> {
        Some(self.rest.first()?.word()?.raw)
    }

    /// Consumes the next token if `is_wanted` accepts it.
    fn take(&mut self, is_wanted: impl Fn(&Token<'_>) -> bool) -> bool {
        let is_next = self.rest.first().is_some_and(is_wanted);
        self.rest = &self.rest[usize::from(is_next)..];
        is_next
    }

    fn take_word(&mut self, raw: &str) -> bool {
        self.take(|token| token.word().is_some_and(|word| word.raw == raw))
    }

    /// Parses commands that are joined by `&&` and `||`.
    fn chain(&mut self, mut depth: u32) -> Option<Effect> {
        let mut left = self.command(depth)?;
        loop {
            let is_and = self.take(|token| *token == Token::Operator("&&"));
            if !is_and && !self.take(|token| *token == Token::Operator("||")) {
                return Some(left);
            }
            while self.take(|token| *token == Token::Newline) {}
            depth += 1;
            let right = vec![self.command(depth)?];
            let (then, otherwise) =
                if is_and { (right, vec![Effect::Fail]) } else { (Vec::new(), right) };
            left = Effect::If { condition: Box::new(left), then, otherwise };
        }
    }

    fn command(&mut self, depth: u32) -> Option<Effect> {
        let first = self.next_word().filter(|_| depth < MAX_DEPTH)?;
        if first == "for" {
            return self.for_loop(depth + 1);
        }
        if LIST_ENDS.contains(&first) || OTHER_BLOCKS.contains(&first) {
            return None;
        }
        if self.take_word("if") {
            return self.branches(depth + 1);
        }
        if self.take_word("!") {
            let condition = Box::new(self.command(depth + 1)?);
            return Some(Effect::If { condition, then: vec![Effect::Fail], otherwise: Vec::new() });
        }
        let words: Vec<_> = self.rest.iter().map_while(Token::word).collect();
        self.rest = &self.rest[words.len()..];
        let effect = effect(&words);
        // Redirecting the output of a sourced file does not change the variables that it sets.
        while matches!(effect, Effect::Source(_)) && self.take_redirection() {}
        Some(effect)
    }

    /// Consumes a redirection of output, such as `>/dev/null` or `2>&1`.
    fn take_redirection(&mut self) -> bool {
        let rest = match self.rest {
            [Token::Word(descriptor), rest @ ..] if matches!(descriptor.raw, "1" | "2") => rest,
            rest => rest,
        };
        let [Token::Operator(">" | ">>" | ">&" | "&>"), Token::Word(_), rest @ ..] = rest else {
            return false;
        };
        self.rest = rest;
        true
    }

    /// Parses `for NAME in WORDS; do …; done`, if the loop sources files and runs to its end.
    fn for_loop(&mut self, depth: u32) -> Option<Effect> {
        let words: Vec<_> = self.rest.iter().map_while(Token::word).collect();
        let [_, name, keyword, items @ ..] = &words[..] else { return None };
        self.rest = &self.rest[words.len()..];
        while self.take(|token| matches!(token, Token::Newline | Token::Operator(";"))) {}
        let before = self.rest;
        let body = (keyword.raw == "in" && self.take_word("do")).then(|| self.list(depth))??;
        let has = |commands: [&str; 2]| {
            let mut words = before[..before.len() - self.rest.len()].iter().filter_map(Token::word);
            words.any(|word| commands.contains(&word.raw))
        };
        let is_understood = has([".", "source"]) && !has(["break", "continue"]);
        let items = items.iter().map(|word| loop_item(word)).collect();
        (is_understood && self.take_word("done")).then(|| Effect::For {
            name: name.raw.to_owned(),
            items,
            body,
        })
    }

    /// Parses what follows `if` or `elif`, up to and including `fi`.
    fn branches(&mut self, depth: u32) -> Option<Effect> {
        let [condition] = <[Effect; 1]>::try_from(self.list(depth)?).ok()?;
        let then = self.take_word("then").then(|| self.list(depth))??;
        let otherwise = if self.take_word("elif") {
            vec![self.branches(depth + 1)?]
        } else {
            let otherwise = if self.take_word("else") { self.list(depth)? } else { Vec::new() };
            self.take_word("fi").then_some(otherwise)?
        };
        Some(Effect::If { condition: Box::new(condition), then, otherwise })
    }

    /// Parses commands up to the next reserved word of an `if` or a `for`.
    fn list(&mut self, depth: u32) -> Option<Vec<Effect>> {
        let mut effects = Vec::new();
        loop {
            while self.take(|token| matches!(token, Token::Newline | Token::Operator(";"))) {}
            if LIST_ENDS.contains(&self.next_word()?) {
                return Some(effects);
            }
            effects.push(self.chain(depth)?);
        }
    }
}

/// Returns an item of a `for` loop. It counts as unquoted if it ends in an unquoted pattern, as
/// `"$DIR"/*.sh` does.
fn loop_item(word: &Word<'_>) -> Argument {
    // The /etc/profile of newer Debian releases lists the same scripts in this way.
    let listed = word.raw.strip_prefix("$(run-parts --list ").and_then(|rest| {
        rest.strip_suffix(')')?.split_once(r"\.sh$' ").map(|(_, directory)| directory)
    });
    if let Some(directory) = listed.filter(|dir| dir.starts_with('/') && !dir.contains('$')) {
        return Argument { pieces: vec![Piece::Text(format!("{directory}/*.sh"))], is_split: true };
    }
    let after_quotes = word.raw.rsplit_once(['"', '\'']).map(|(_, rest)| rest);
    let is_split = after_quotes.is_none_or(|rest| rest.contains('*'));
    Argument { pieces: word.pieces.clone(), is_split }
}

/// Returns the effect of `test …`, `[ … ]` or `[[ … ]]`, and `None` for any other command.
pub fn test(words: &[&Word<'_>]) -> Option<Effect> {
    let (first, rest) = words.split_first()?;
    let arguments = match (first.raw, rest.split_last()) {
        ("test", _) => rest,
        ("[", Some((last, inner))) if last.raw == "]" => inner,
        ("[[", Some((last, inner))) if last.raw == "]]" => inner,
        _ => return None,
    };
    let argument = |word: &&Word<'_>| Argument {
        pieces: word.pieces.clone(),
        is_split: first.raw != "[[" && !word.raw.contains(['"', '\'']),
    };
    Some(Effect::Test(arguments.iter().map(argument).collect()))
}

/// Evaluates the expanded arguments of `test`. Returns `None` for a form that is not supported.
pub fn holds(arguments: &[&str]) -> Option<bool> {
    // `[[` compares with a pattern.
    let is_pattern = |text: &str| text.contains(['*', '?', '[', '(']);
    Some(match *arguments {
        [] => false,
        [text] | ["-n", text] => !text.is_empty(),
        ["-z" | "!", text] => text.is_empty(),
        ["-e", path] => Path::new(path).exists(),
        ["-f", path] => Path::new(path).is_file(),
        ["-d", path] => Path::new(path).is_dir(),
        ["-s", path] => Path::new(path).metadata().is_ok_and(|found| found.len() > 0),
        ["-r", path] => access(path, Access::READ_OK).is_ok(),
        ["-x", path] => access(path, Access::EXEC_OK).is_ok(),
        [left, "=" | "==", right] if !is_pattern(right) => left == right,
        [left, "!=", right] if !is_pattern(right) => left != right,
        ["!", ref rest @ ..] if rest.len() <= 3 => !holds(rest)?,
        _ => return None,
    })
}
