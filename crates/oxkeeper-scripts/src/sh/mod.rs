//! Parses a shell file that sets variables, such as `java.env`, without running a shell.
//!
//! Assignments, `source`, `for` loops that source files, and `if`, `&&` and `||` with `test`
//! conditions are understood. Of any other construct the parser reports the assignments that it may
//! perform, so that the caller knows which values are in doubt. The ready-made shell parsers bring
//! dozens of packages with them, or a license that does not fit.

mod conditions;
mod tokens;

pub use conditions::{Argument, holds};
pub use tokens::{Otherwise, Piece};
use tokens::{Token, Tokens, Trouble, Word, name};

/// A command of a script at its outermost level.
#[derive(Debug, PartialEq, Eq)]
pub struct Statement<'a> {
    /// Where it begins, from 1.
    pub line: u32,
    /// Its text.
    pub source: &'a str,
    /// What it does.
    pub effect: Effect,
}

/// What a statement does.
#[derive(Debug, PartialEq, Eq)]
pub enum Effect {
    /// Sets variables, one after the other, and exports the variables with the given names.
    Assign(Vec<Assignment>, Vec<String>),
    /// `: "${NAME:=value}"`: words are expanded, for what that does.
    Expand(Vec<Piece>),
    /// Variables are unset.
    Unset(Vec<String>),
    /// `source` or `.`: reads the file with this path.
    Source(Vec<Piece>),
    /// `test`, `[` or `[[`, with the arguments between the brackets.
    Test(Vec<Argument>),
    /// Does nothing and fails, as `false` does.
    Fail,
    /// `if`, `&&`, `||` or `!`.
    If { condition: Box<Effect>, then: Vec<Effect>, otherwise: Vec<Effect> },
    /// A `for` loop whose body sources files.
    For { name: String, items: Vec<Argument>, body: Vec<Effect> },
    /// A command or block that only a shell can run. It may or may not have the listed effects.
    Skipped(Vec<Effect>),
    /// `eval`, which may set any variable.
    Eval,
    /// A shell does not read on.
    Ends,
    /// The rest of the file cannot be read, for this reason.
    Unreadable(&'static str),
}

/// `NAME=value` or `NAME+=value`.
#[derive(Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The variable.
    pub name: String,
    /// The value is put behind the one that is there.
    pub append: bool,
    /// The value.
    pub value: Vec<Piece>,
}

/// Reads a script.
pub fn read(text: &str) -> Vec<Statement<'_>> {
    let mut tokens = Tokens::new(text);
    let mut statements = Vec::new();
    loop {
        tokens.skip_blanks();
        let (begin, line) = (tokens.at, tokens.line);
        match statement(&mut tokens, text) {
            Ok(Some((source, Some(effect)))) => {
                statements.push(Statement { line, source, effect });
            }
            // An empty one.
            Ok(Some((_, None))) => {}
            Ok(None) => return statements,
            Err(Trouble(why)) => {
                let effect = Effect::Unreadable(why);
                statements.push(Statement { line, source: &text[begin..], effect });
                return statements;
            }
        }
    }
}

/// One statement with its text; `None` at the end.
fn statement<'a>(
    tokens: &mut Tokens<'a>,
    text: &'a str,
) -> Result<Option<(&'a str, Option<Effect>)>, Trouble> {
    let begin = tokens.at;
    let (mut seen, mut any) = (Vec::new(), false);
    let mut blocks = Blocks { command: true, ..Blocks::default() };
    let mut end = begin;
    while let Some(token) = tokens.next()? {
        any = true;
        if blocks.open.is_empty() && !blocks.wants_more {
            match token {
                Token::Operator(";" | "&") if seen.is_empty() => {
                    return Err(Trouble("a ; or & has no command before it"));
                }
                // The body of a function may begin on the next line.
                Token::Newline
                    if seen.ends_with(&[Token::Operator("("), Token::Operator(")")])
                        && defines_function(&text[begin..]) => {}
                Token::Newline | Token::Operator(";") => break,
                Token::Operator("&") => {
                    seen.push(token);
                    end = tokens.at;
                    break;
                }
                _ => {}
            }
        }
        blocks.see(&token)?;
        if token != Token::Newline {
            end = tokens.at;
        }
        seen.push(token);
    }
    if !blocks.open.is_empty() {
        return Err(Trouble("a block is not closed"));
    }
    let source = &text[begin..end];
    let effect = (!seen.is_empty()).then(|| {
        conditions::parse(&seen).unwrap_or_else(|| {
            let mut effects = possible_effects(&seen);
            if defines_function(source) {
                effects.retain(|effect| *effect != Effect::Ends);
            }
            Effect::Skipped(effects)
        })
    });
    Ok(any.then_some((source, effect)))
}

/// Lists the effects of the simple commands in a block that is not understood as a whole.
fn possible_effects(tokens: &[Token<'_>]) -> Vec<Effect> {
    const RESERVED: [&str; 9] = ["if", "then", "elif", "else", "while", "until", "do", "{", "!"];
    let mut effects = Vec::new();
    for command in tokens.split_inclusive(|token| token.word().is_none()) {
        let words = command.iter().filter_map(Token::word);
        let mut words: Vec<_> = words.skip_while(|word| RESERVED.contains(&word.raw)).collect();
        if words.first().is_some_and(|word| word.raw == "function") {
            words.drain(..words.len().min(3));
        }
        match (words.last(), command.last()) {
            // `NAME=(…)` assigns an array.
            (Some(Word { assigns: Some((name, _)), .. }), Some(Token::Operator("("))) => {
                effects.push(unknown_values([*name]));
            }
            (Some(_), _) => effects.push(effect(&words)),
            (None, _) => {}
        }
    }
    effects
}

/// Returns the effect of a command that gives these variables values which only a shell knows.
fn unknown_values<'a>(names: impl IntoIterator<Item = &'a str>) -> Effect {
    let assignment = |name: &str| Assignment {
        name: name.to_owned(),
        append: false,
        value: vec![Piece::Unknown],
    };
    Effect::Assign(names.into_iter().map(assignment).collect(), Vec::new())
}

/// Does this command end the reading of the file?
fn ends(command: &str) -> bool {
    matches!(command, "return" | "exit" | "exec")
}

/// Does the statement define a function? A `return` in one does not end the file.
fn defines_function(source: &str) -> bool {
    let first = name(source);
    first == "function" || !first.is_empty() && source[first.len()..].trim_start().starts_with('(')
}

/// Returns the effect of a simple command: one that has words and no operators.
fn effect(words: &[&Word<'_>]) -> Effect {
    let Some((first, rest)) = words.split_first() else { return Effect::Skipped(Vec::new()) };
    let assignment = |word: &&Word<'_>| {
        let (name, append) = word.assigns?;
        Some(Assignment { name: name.to_owned(), append, value: word.pieces.clone() })
    };
    let assignments = || words.iter().filter_map(assignment).collect();
    let is_name = |word: &&&Word<'_>| !word.raw.is_empty() && name(word.raw) == word.raw;
    let names = || rest.iter().filter(is_name).map(|word| word.raw);
    let declares_only =
        rest.iter().all(|word| word.assigns.is_some() || is_name(&word) || word.raw == "-x");
    let is_declaration =
        |word: &&Word<'_>| word.assigns.is_some() || is_name(&word) || word.raw.starts_with('-');
    match (first.raw, rest) {
        _ if words.iter().all(|word| word.assigns.is_some()) => {
            Effect::Assign(assignments(), Vec::new())
        }
        ("export" | "readonly" | "declare" | "typeset", _) if declares_only => {
            let exports = first.raw == "export" || rest.iter().any(|word| word.raw == "-x");
            let assigned = rest.iter().filter_map(|word| Some(word.assigns?.0));
            let exported = assigned.chain(names()).filter(|_| exports).map(str::to_owned);
            Effect::Assign(assignments(), exported.collect())
        }
        ("export" | "readonly" | "declare" | "typeset", _) if rest.iter().all(is_declaration) => {
            Effect::Skipped(vec![Effect::Assign(assignments(), Vec::new())])
        }
        // `export $(cat file)` and `export "NAME=value"` assign whatever their words expand to.
        ("export" | "readonly" | "declare" | "typeset" | "eval", _) => Effect::Eval,
        (":" | "true", _) => {
            Effect::Expand(rest.iter().flat_map(|word| word.pieces.clone()).collect())
        }
        ("false", _) => Effect::Fail,
        ("unset", _) => Effect::Unset(names().map(str::to_owned).collect()),
        ("." | "source", [file, ..]) => Effect::Source(file.pieces.clone()),
        ("for" | "select", _) => Effect::Skipped(vec![unknown_values(names().take(1))]),
        ("read" | "mapfile", _) => Effect::Skipped(vec![unknown_values(names())]),
        ("printf", [flag, ..]) if flag.raw == "-v" => {
            Effect::Skipped(vec![unknown_values(names().take(1))])
        }
        ("cd" | "pushd" | "popd", _) => Effect::Skipped(vec![unknown_values(["PWD"])]),
        (command, _) if ends(command) => Effect::Ends,
        // `NAME=-Da -Db` without quotes is one value to systemd, and a failing command to a shell.
        (_, [second, ..]) if first.assigns.is_some() && second.raw.starts_with('-') => {
            let joined = assignment(first).map(|mut joined| {
                for word in rest {
                    joined.value.push(Piece::Text(" ".to_owned()));
                    joined.value.extend(word.pieces.iter().cloned());
                }
                joined
            });
            Effect::Skipped(vec![Effect::Assign(joined.into_iter().collect(), Vec::new())])
        }
        _ => conditions::test(words).unwrap_or(Effect::Skipped(Vec::new())),
    }
}

/// Which blocks are open. What does not fit is trouble: nobody knows then where a block ends.
#[derive(Default)]
struct Blocks {
    /// What closes them, innermost last.
    open: Vec<&'static str>,
    /// A command begins here, so the next word may be a reserved one.
    command: bool,
    /// The next word is the name of a function.
    function: bool,
    /// The next word is the file of a redirection.
    redirected: bool,
    /// The line ends in an operator that joins it with the next.
    wants_more: bool,
}

impl Blocks {
    fn see(&mut self, token: &Token<'_>) -> Result<(), Trouble> {
        match token {
            Token::Newline => {
                self.command = true;
                return Ok(());
            }
            Token::Operator(operator) => self.operator(operator)?,
            Token::Word(_) if std::mem::take(&mut self.redirected) => {}
            Token::Word(word) if self.command => self.command_word(word)?,
            Token::Word(_) => {}
        }
        self.wants_more = matches!(token, Token::Operator("&&" | "||" | "|" | "|&"));
        Ok(())
    }

    fn push(&mut self, end: &'static str) {
        self.open.push(end);
    }

    fn close(&mut self, end: &str) -> Result<(), Trouble> {
        match self.open.pop() {
            Some(open) if open == end => Ok(()),
            _ => Err(Trouble("a block is closed that was not opened")),
        }
    }

    fn operator(&mut self, operator: &str) -> Result<(), Trouble> {
        let in_case = self.open.last() == Some(&"esac");
        self.command = true;
        match operator {
            "(" => self.push(")"),
            // Behind a pattern.
            ")" if in_case => {}
            ")" => self.close(")")?,
            ";;" | ";&" | ";;&" if !in_case => {
                return Err(Trouble(";; is used outside a case statement"));
            }
            "<" | ">" | "<<" | "<<-" | "<<<" | ">>" | "<&" | ">&" | "<>" | ">|" | "&>" | "&>>" => {
                self.redirected = true;
                self.command = false;
            }
            _ => {}
        }
        Ok(())
    }

    fn command_word(&mut self, word: &Word<'_>) -> Result<(), Trouble> {
        // Behind a function's name its body begins.
        self.command = std::mem::take(&mut self.function);
        match word.raw {
            "if" => self.push("fi"),
            "case" => {
                self.push("esac");
                return Ok(());
            }
            "for" | "select" => {
                self.push("done");
                return Ok(());
            }
            "while" | "until" => self.push("done"),
            "{" => self.push("}"),
            "fi" | "done" | "esac" | "}" => return self.close(word.raw),
            "then" | "else" | "elif" | "do" | "!" => {}
            "function" => self.function = true,
            _ => return Ok(()),
        }
        self.command = true;
        Ok(())
    }
}
