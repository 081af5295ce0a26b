//! Tab completion of command names and znode paths.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use oxkeeper_client::Client;
use oxkeeper_common::escape;
use oxkeeper_live_tree::path;
use reedline::{Completer, CompletionResult, Span, Suggestion};
use tokio::runtime::Handle;

use crate::{Dialect, command, line};

/// Maximum time that a completion waits for each reply of the server.
const TIMEOUT: Duration = Duration::from_millis(700);

/// The state of the shell that the completer needs.
#[derive(Clone, Default)]
pub struct Position {
    /// The current session, if there is one.
    pub client: Option<Client>,
    /// The working directory.
    pub directory: String,
}

/// Completes the word before the cursor.
pub struct ShellCompleter {
    /// The shell updates this before each prompt.
    pub position: Arc<Mutex<Position>>,
    /// The runtime of the session.
    pub handle: Handle,
}

impl Completer for ShellCompleter {
    fn complete(&mut self, line: &str, pos: usize) -> CompletionResult {
        let line = line.get(..pos).unwrap_or(line);
        let (start, word) = last_word(line);
        let before = line[..start].rsplit('\n').next().unwrap_or_default();
        let found = if matches!(before.trim(), "" | "help") {
            commands(&word)
        } else if word.starts_with('/') || expects_path(before, &word) {
            quoted(self.paths(&word)).into_iter().map(|path| (path, false)).collect()
        } else {
            Vec::new()
        };
        let suggestion = |(value, append_whitespace)| Suggestion {
            value,
            span: Span::new(start, pos),
            append_whitespace,
            ..Suggestion::default()
        };
        CompletionResult::fresh(found.into_iter().map(suggestion).collect::<Vec<_>>())
    }
}

/// Commands that begin with `word`, each to be followed by a blank.
fn commands(word: &str) -> Vec<(String, bool)> {
    let word = word.to_ascii_lowercase();
    let fits = |spec: &&command::Spec| spec.name.to_ascii_lowercase().starts_with(&word);
    command::ALL.iter().filter(fits).map(|spec| (spec.name.to_owned(), true)).collect()
}

/// Returns whether `word`, after the beginning `before` of a command, is a znode path.
fn expects_path(before: &str, word: &str) -> bool {
    let Ok(mut words) = line::words(before, Dialect::Plain) else { return false };
    let Some(spec) = words.first().and_then(|name| command::find(name, Dialect::Plain)) else {
        return false;
    };
    // The parser decides which argument the word is. A marker stands for it, and a second word for
    // a required argument that is still to come.
    const MARKER: &str = "\0";
    words.push(MARKER.to_owned());
    let parsed = spec.parse(&words[1..], Dialect::Plain).or_else(|_| {
        words.push(String::new());
        spec.parse(&words[1..], Dialect::Plain)
    });
    let index = parsed.ok().and_then(|parsed| parsed.args.iter().position(|arg| arg == MARKER));
    !word.starts_with('-')
        && matches!(
            index.and_then(|index| spec.argument(index)),
            Some("path" | "source" | "target")
        )
}

impl ShellCompleter {
    /// Returns the paths that begin with `word`. A single match gets a slash if it has children.
    fn paths(&self, word: &str) -> Vec<String> {
        let position = self.position.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let Some(client) = position.client else { return Vec::new() };
        let (typed, begin) = word.split_at(word.rfind('/').map_or(0, |at| at + 1));
        let parent = match typed.starts_with('/') {
            true => path::parent(word).to_owned(),
            false => path::resolve(&position.directory, &format!("./{typed}")),
        };
        let list = async { client.get_children(&parent, false).within(TIMEOUT).await };
        let Ok(mut children) = self.handle.block_on(list) else { return Vec::new() };
        // The editor prints a completion as it is, so it must not control the terminal.
        children.retain(|child| child.starts_with(begin) && !child.contains(escape::is_unsafe));
        children.sort_unstable();
        if let [only] = &mut children[..] {
            let path = path::join(&parent, only);
            let stat = async { client.exists(&path, false).within(TIMEOUT).await };
            if matches!(self.handle.block_on(stat), Ok(Some(stat)) if stat.num_children > 0) {
                only.push('/');
            }
        }
        children.into_iter().map(|child| format!("{typed}{child}")).collect()
    }
}

/// Returns where the last word of `line` begins, and its text without quotes. Unlike
/// [`line::words`], this accepts an open quote, and letters typed after a quoted completion.
fn last_word(line: &str) -> (usize, String) {
    let (mut start, mut word, mut quote) = (0, String::new(), None);
    let mut letters = line.char_indices().peekable();
    while let Some((at, letter)) = letters.next() {
        match (quote, letter) {
            (None, '\'' | '"') if at == start => quote = Some(letter),
            (None, _) if letter.is_whitespace() => {
                start = at + letter.len_utf8();
                word.clear();
            }
            (Some(open), _) if letter == open => quote = None,
            (Some('"'), '\\') => {
                let escaped = letters.next_if(|(_, next)| matches!(next, '"' | '\\'));
                word.push(escaped.map_or(letter, |(_, next)| next));
            }
            _ => word.push(letter),
        }
    }
    (start, word)
}

/// Quotes all paths if one of them needs it, so that they keep their common beginning.
fn quoted(paths: Vec<String>) -> Vec<String> {
    if !paths.iter().any(|path| path.contains(char::is_whitespace) || path.starts_with(['\'', '"']))
    {
        return paths;
    }
    let quote = |path: &String| format!("\"{}\"", path.replace('\\', r"\\").replace('"', "\\\""));
    paths.iter().map(quote).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_paths_complete_only_where_a_path_belongs() {
        for before in ["cd ", "get -s ", "set -v 3 ", "import file "] {
            assert!(expects_path(before, "a"), "{before}");
        }
        for before in ["set /a ", "set -v ", "import ", "addauth ", "nonsense "] {
            assert!(!expects_path(before, "a"), "{before}");
        }
    }

    #[test]
    fn commands_complete_whatever_their_capitals() {
        let names: Vec<_> = commands("geta").into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["getAcl", "getAllChildrenNumber"]);
        assert_eq!(commands("").len(), command::ALL.len());
    }

    #[test]
    fn a_completed_path_is_read_back_as_one_word() {
        for path in ["/plain", "/my config", r#"/it's "a\b""#, "'first", "/wide\u{3000}space"] {
            let line = format!("get {}", quoted(vec![path.to_owned()])[0]);
            assert_eq!(line::words(&line, Dialect::Plain).unwrap(), ["get", path]);
            assert_eq!(last_word(&line), (4, path.to_owned()));
        }
    }

    #[test]
    fn completion_continues_inside_and_after_quotes() {
        assert_eq!(last_word("get '/my con"), (4, "/my con".to_owned()));
        assert_eq!(last_word("get \"/my config/\"a"), (4, "/my config/a".to_owned()));
        assert_eq!(last_word("get\u{3000}/a"), (6, "/a".to_owned()));
    }
}
