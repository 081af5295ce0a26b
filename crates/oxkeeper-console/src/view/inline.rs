//! Text, and the pieces of one line of text: words, code, links and badges.

use std::fmt;

use oxkeeper_common::escape;
use url::form_urlencoded::byte_serialize;

/// Visible text. It displays control and bidirectional characters as escapes such as `\u{202e}`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Text(String);

impl<T: Into<String>> From<T> for Text {
    fn from(text: T) -> Text {
        Text(text.into())
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape::field(&self.0))
    }
}

/// The state that a colour stands for. The text next to it always says the same in words.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    Neutral,
    Good,
    Warning,
    Bad,
}

/// Displays the CSS class.
impl fmt::Display for Tone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Tone::Neutral => "neutral",
            Tone::Good => "good",
            Tone::Warning => "warning",
            Tone::Bad => "bad",
        })
    }
}

/// A piece of a line with one style.
#[derive(Clone, Debug)]
pub struct Span {
    pub text: Text,
    /// The CSS classes.
    pub class: String,
    /// The target of a link, from [`href`].
    pub href: Option<String>,
}

impl Span {
    fn styled(text: impl Into<Text>, class: impl Into<String>) -> Span {
        Span { text: text.into(), class: class.into(), href: None }
    }

    pub fn plain(text: impl Into<Text>) -> Span {
        Span::styled(text, "")
    }

    pub fn strong(text: impl Into<Text>) -> Span {
        Span::styled(text, "strong")
    }

    pub fn muted(text: impl Into<Text>) -> Span {
        Span::styled(text, "muted")
    }

    pub fn code(text: impl Into<Text>) -> Span {
        Span::styled(text, "code")
    }

    pub fn badge(tone: Tone, text: impl Into<Text>) -> Span {
        Span::styled(text, format!("badge {tone}"))
    }

    /// A znode's path, which links to its page.
    pub fn znode(path: &str) -> Span {
        Span::code(path).to(href("data", &[("path", path)]))
    }

    /// A session id in hexadecimal, which links to its page.
    pub fn session(id: &str) -> Span {
        Span::styled(id, "code nowrap").to(href("session", &[("id", id)]))
    }

    /// Makes this span a link.
    pub fn to(self, href: String) -> Span {
        Span { href: Some(href), ..self }
    }

    /// Splits a message at its backticks, which our messages put around commands.
    /// A backtick inside a word or inside a command's quotes is part of a name, and stays.
    pub fn message(message: &str) -> Vec<Span> {
        let (mut spans, mut done) = (Vec::new(), 0);
        for (at, _) in message.match_indices('`') {
            if at < done || !(at == 0 || message[..at].ends_with([' ', '(', '\n'])) {
                continue;
            }
            let Some(command) = command_at(&message[at + 1..]) else { break };
            spans.extend([Span::plain(&message[done..at]), Span::code(command)]);
            done = at + command.len() + 2;
        }
        spans.push(Span::plain(&message[done..]));
        spans
    }
}

/// Returns `text` up to the first backtick outside a shell's single quotes.
fn command_at(text: &str) -> Option<&str> {
    let mut is_quoted = false;
    for (at, letter) in text.char_indices() {
        match letter {
            '`' if !is_quoted => return Some(&text[..at]),
            '\'' if is_quoted || !text[..at].ends_with('\\') => is_quoted = !is_quoted,
            _ => {}
        }
    }
    None
}

/// Returns the address of a page, relative to the base path. Empty parameters are left out.
pub fn href(route: &str, parameters: &[(&str, &str)]) -> String {
    let mut href = route.to_owned();
    let mut separator = '?';
    for (name, value) in parameters.iter().filter(|(_, value)| !value.is_empty()) {
        // A slash is legal in a query, and keeps the address readable.
        let value = byte_serialize(value.as_bytes()).collect::<String>().replace("%2F", "/");
        href += &format!("{separator}{name}={value}");
        separator = '&';
    }
    href
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backticks_of_a_name_stay_in_a_message() {
        let spans = Span::message(r"/a`b` is full. Run `ls '/a`b`'\''c'`.");
        let texts = Vec::from_iter(spans.iter().map(|span| span.text.to_string()));
        assert_eq!(texts, ["/a`b` is full. Run ", r"ls '/a`b`'\''c'", "."]);
    }

    #[test]
    fn a_parameter_cannot_add_another() {
        let link = href("data", &[("path", "/a b&x=%2F#"), ("filter", ""), ("page", "2")]);
        assert_eq!(link, "data?path=/a+b%26x%3D%252F%23&page=2");
    }

    #[test]
    fn text_cannot_reverse_its_surroundings() {
        assert_eq!(Text::from("a\u{202e}b\n").to_string(), r"a\u{202e}b\n");
    }
}
