//! The login configuration of Java (JAAS): by which module and options a server or client proves who it is.
//!
//! ```text
//! Server {                                                    // a section, found by its name
//!   org.apache.zookeeper.server.auth.DigestLoginModule required
//!   user_bob="bobpw";                                         // options up to the semicolon
//! };
//! ```
//!
//! Read as Java's `ConfigFile` reads it, with its escapes (`\"`, `\n`, `\101`) and `${property}` in values; where Java
//! would go on with another value than the one that was meant (a path without quotes), reading fails.
//! Source: `docs/spec/operations.md` 8.2, `javax.security.auth.login.Configuration`.

mod lexer;
pub mod source;

use std::collections::BTreeMap;

use self::lexer::{Lexer, Place, Token};
use crate::secret::Secret;

/// Why a file cannot be read, and where. It never repeats text of the file that could be a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {problem}")]
pub struct JaasError {
    /// From 1.
    pub line: u32,
    /// In characters, from 1.
    pub column: u32,
    /// What is wrong there.
    pub problem: Problem,
}

/// What is wrong at a place of a JAAS file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// Something else must stand here.
    #[error("expected {expected}, but found {found}")]
    Unexpected {
        /// What may stand here.
        expected: &'static str,
        /// What kind of thing does.
        found: &'static str,
    },
    /// A character that has no meaning outside of quotes.
    #[error("text that contains '{0}' must be in double quotes (comments start with // or /*)")]
    NeedsQuotes(char),
    /// A name or value has bytes that are not UTF-8. Comments may have them.
    #[error("the text here is not valid UTF-8; save the file as UTF-8")]
    NotUtf8,
    /// A character that comes with text pasted from a document, and that becomes a part of the name
    /// or value, as in Java. [`JaasFile::parse`] reports it only as the likely cause of a later error.
    #[error(
        "the character U+{:04X} here is a typographic quote or an invisible character; write a \
         plain double quote or space",
        u32::from(*.0)
    )]
    Typographic(char),
    /// Behind the class stands none of the four flags.
    #[error(
        "the login module class must be followed by required, requisite, sufficient or optional"
    )]
    UnknownFlag,
    /// The name was used before.
    #[error("the section '{0}' is defined twice; merge the two or remove one")]
    SecondSection(String),
    /// A value names a property that has no value.
    #[error(
        "the value of '{0}' names a property, as ${{property}}, that is not set; set it with a -D \
         flag"
    )]
    UnknownProperty(String),
    /// A value consists of properties that are empty.
    #[error(
        "the value of '{0}' is empty after its ${{property}} references are expanded; give the \
         property a value"
    )]
    EmptyValue(String),
}

/// A JAAS file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JaasFile {
    /// By their names; see [`JaasFile::section`].
    pub sections: BTreeMap<String, Section>,
}

/// What a file says for one purpose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Section {
    /// `Server`, `Client`, `QuorumServer`, `QuorumLearner`, or as a setting names it.
    pub name: String,
    /// In the file's order.
    pub modules: Vec<Module>,
}

/// One way to log in, with its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Module {
    /// Full name of a Java class.
    pub class: String,
    /// How it counts beside the section's other modules.
    pub flag: Flag,
    /// The last one counts where a key is repeated.
    pub options: BTreeMap<String, OptionValue>,
}

/// How a module counts beside others: see `javax.security.auth.login.Configuration`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Flag {
    Required,
    Requisite,
    Sufficient,
    Optional,
}

/// The value of an option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OptionValue {
    /// May be shown.
    Plain(String),
    /// That of a key for which [`crate::secret::is_secret`] holds, such as `user_NAME`.
    Secret(Secret),
}

impl OptionValue {
    fn new(key: &str, text: String) -> OptionValue {
        if crate::secret::is_secret(key) {
            OptionValue::Secret(Secret::new(text))
        } else {
            OptionValue::Plain(text)
        }
    }

    /// The text itself, secret or not: for who must use it, never for a message.
    pub fn reveal(&self) -> &str {
        match self {
            OptionValue::Plain(text) => text,
            OptionValue::Secret(secret) => secret.reveal(),
        }
    }
}

impl Section {
    /// Returns the section's first `Krb5LoginModule`.
    pub fn kerberos_module(&self) -> Option<&Module> {
        self.modules.iter().find(|module| module.is_named("Krb5LoginModule"))
    }
}

impl Module {
    /// Returns true if the module's class has this name, in any package.
    pub fn is_named(&self, name: &str) -> bool {
        self.class.rsplit('.').next() == Some(name)
    }

    /// An option's text, secret or not.
    pub fn option(&self, key: &str) -> Option<&str> {
        self.options.get(key).map(OptionValue::reveal)
    }

    /// Is an option `true`, as Kerberos modules read it?
    pub fn is_on(&self, key: &str) -> bool {
        self.option(key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }
}

impl JaasFile {
    /// Reads a file's text. `property` gives the value for a `${name}`.
    pub fn parse(
        text: &str,
        property: impl Fn(&str) -> Option<String>,
    ) -> Result<JaasFile, JaasError> {
        let file = Parser::new(text, &property).and_then(Parser::file);
        file.map_err(|(problem, Place { line, column })| {
            let cause = JaasFile::find_typographic(text)
                .filter(|cause| (cause.line, cause.column) <= (line, column));
            cause.unwrap_or(JaasError { line, column, problem })
        })
    }

    /// Returns the first [`Problem::Typographic`] in a file's text. It deserves a warning even if
    /// the file can be parsed, because the character is rarely meant.
    #[must_use]
    pub fn find_typographic(text: &str) -> Option<JaasError> {
        let (c, Place { line, column }) = Lexer::new(text).find_typographic()?;
        Some(JaasError { line, column, problem: Problem::Typographic(c) })
    }

    /// A section by its name. One without modules is as good as none, to Java too.
    pub fn section(&self, name: &str) -> Option<&Section> {
        self.sections.get(name).filter(|section| !section.modules.is_empty())
    }
}

type Parsed<T> = Result<T, (Problem, Place)>;

/// Reads tokens with one of them in view.
struct Parser<'a> {
    lexer: Lexer<'a>,
    token: Token,
    at: Place,
    property: &'a dyn Fn(&str) -> Option<String>,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, property: &'a dyn Fn(&str) -> Option<String>) -> Parsed<Parser<'a>> {
        let mut lexer = Lexer::new(text);
        let (token, at) = lexer.token()?;
        Ok(Parser { lexer, token, at, property })
    }

    fn file(mut self) -> Parsed<JaasFile> {
        let mut file = JaasFile::default();
        while self.token != Token::End {
            let at = self.at;
            let name = self.text("a section name")?;
            let modules = self.modules()?;
            if file.sections.contains_key(&name) {
                return Err((Problem::SecondSection(name), at));
            }
            file.sections.insert(name.clone(), Section { name, modules });
        }
        Ok(file)
    }

    fn modules(&mut self) -> Parsed<Vec<Module>> {
        let mut modules = Vec::new();
        self.mark('{', "'{'")?;
        while self.token != Token::Mark('}') {
            let class = self.text("a login module class or '}'")?;
            let flag = self.flag()?;
            let mut options = BTreeMap::new();
            while self.token != Token::Mark(';') {
                let (key, value) = self.option()?;
                options.insert(key, value);
            }
            self.advance()?;
            modules.push(Module { class, flag, options });
        }
        self.advance()?;
        self.mark(';', "the ';' that ends a section")?;
        Ok(modules)
    }

    fn flag(&mut self) -> Parsed<Flag> {
        let at = self.at;
        match self.text("a flag such as required")?.to_ascii_lowercase().as_str() {
            "required" => Ok(Flag::Required),
            "requisite" => Ok(Flag::Requisite),
            "sufficient" => Ok(Flag::Sufficient),
            "optional" => Ok(Flag::Optional),
            _ => Err((Problem::UnknownFlag, at)),
        }
    }

    fn option(&mut self) -> Parsed<(String, OptionValue)> {
        let key = self.text("an option or the ';' that ends the login module")?;
        self.mark('=', "'=' after the option name")?;
        let at = self.at;
        let text = self.text("an option value")?;
        if text.is_empty() {
            return Ok((key.clone(), OptionValue::new(&key, text)));
        }
        match expand(&text, self.property) {
            None => Err((Problem::UnknownProperty(key), at)),
            Some(value) if value.is_empty() => Err((Problem::EmptyValue(key), at)),
            Some(value) => Ok((key.clone(), OptionValue::new(&key, value))),
        }
    }

    fn text(&mut self, expected: &'static str) -> Parsed<String> {
        match &mut self.token {
            Token::Text(text) => {
                let text = std::mem::take(text);
                self.advance()?;
                Ok(text)
            }
            _ => self.unexpected(expected),
        }
    }

    fn mark(&mut self, mark: char, expected: &'static str) -> Parsed<()> {
        if self.token != Token::Mark(mark) {
            return self.unexpected(expected);
        }
        self.advance()
    }

    fn advance(&mut self) -> Parsed<()> {
        (self.token, self.at) = self.lexer.token()?;
        Ok(())
    }

    fn unexpected<T>(&self, expected: &'static str) -> Parsed<T> {
        let found = match self.token {
            Token::Text(_) => "text",
            Token::Mark('{') => "'{'",
            Token::Mark('}') => "'}'",
            Token::Mark(';') => "';'",
            Token::Mark(_) => "'='",
            Token::End => "the end of the file",
        };
        Err((Problem::Unexpected { expected, found }, self.at))
    }
}

/// Fills in each `${name}`; `${/}` is a slash, `${{...}}` and what is not closed stay as they are. `None` if a property
/// is not set.
fn expand(text: &str, property: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    let mut expanded = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find("${") {
        expanded.push_str(&rest[..start]);
        rest = &rest[start..];
        let end = match &rest[2..] {
            inner if inner.starts_with('{') => inner.find("}}").map(|at| at + 4),
            inner => inner.find('}').map(|at| at + 3),
        };
        let Some(end) = end else { break };
        match &rest[2..end - 1] {
            "/" => expanded.push('/'),
            name if name.starts_with('{') => expanded.push_str(&rest[..end]),
            name => expanded.push_str(&property(name)?),
        }
        rest = &rest[end..];
    }
    expanded.push_str(rest);
    Some(expanded)
}

#[cfg(test)]
mod tests;
