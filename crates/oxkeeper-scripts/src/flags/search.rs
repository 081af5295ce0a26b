//! Searches the text of an environment file for `-D` words, without running the file.

use super::{VARIABLES, java, property};
use crate::script_env::ScriptEnv;

/// The variable with the flags of `zkCli.sh`, which do not concern the server.
pub const CLIENT_VARIABLE: &str = "CLIENT_JVMFLAGS";

/// Returns the number and the text of each line, without comments and the flags of clients.
pub fn lines(text: &str) -> Vec<(usize, &str)> {
    let mut found = Vec::new();
    let (mut quote, mut is_continued, mut is_for_clients) = (None, false, false);
    let mut is_passed_on = false;
    for (line, number) in text.lines().zip(1..) {
        if !is_continued {
            let statement = line.trim_start().trim_start_matches("export ").trim_start();
            is_for_clients = statement.starts_with(CLIENT_VARIABLE);
        }
        let (code, has_more) = scan(line, &mut quote);
        is_for_clients &= !has_more;
        is_continued = quote.is_some() || code.ends_with('\\');
        is_passed_on |= !is_for_clients && code.contains('$') && code.contains(CLIENT_VARIABLE);
        found.push((number, code, is_for_clients));
    }
    found.retain(|(.., is_for_clients)| is_passed_on || !is_for_clients);
    found.into_iter().map(|(number, code, _)| (number, code)).collect()
}

/// Returns `line` without its comment, and whether a second statement may begin in it. `quote` is
/// the quote that is open before the line, and then after it.
fn scan<'a>(line: &'a str, quote: &mut Option<char>) -> (&'a str, bool) {
    let (mut chars, mut has_more) = (line.char_indices(), false);
    while let Some((at, c)) = chars.next() {
        match (*quote, c) {
            (None | Some('"'), '\\') => drop(chars.next()),
            (None, '"' | '\'') => *quote = Some(c),
            (Some(open), _) if open == c => *quote = None,
            (None, '#') if at == 0 || line[..at].ends_with([' ', '\t']) => {
                return (&line[..at], has_more);
            }
            (None, ';' | '&' | '|') => has_more = true,
            (None, 'A'..='Z' | '_') if line[..at].ends_with(' ') => {
                has_more |= line[..at].contains('=')
            }
            _ => {}
        }
    }
    (line, has_more)
}

/// Returns the `-D` words in a line, and the words that name an options file.
pub fn flags(line: &str) -> impl Iterator<Item = &str> {
    let words = line.split(|c: char| c.is_whitespace() || "\"';\\".contains(c));
    words.map(|word| word.trim_end_matches(['}', ')'])).filter_map(|word| {
        let value = word.split_once('=').filter(|_| !word.starts_with('-')).map_or(word, |it| it.1);
        match word.find("-D") {
            _ if java::names_file(value) => Some(value),
            at => Some(&word[at?..]),
        }
    })
}

/// Does this line source another file?
pub fn sources_a_file(line: &str) -> bool {
    line.split([';', '&', '|', '{', '(', ')']).any(|command| {
        let mut words = command.split_whitespace();
        matches!(
            words.find(|word| !["if", "then", "else", "do"].contains(word)),
            Some("." | "source")
        )
    })
}

/// Whether a variable with flags in `env` contains `text`.
pub fn is_set(text: &str, env: &ScriptEnv) -> bool {
    VARIABLES.iter().any(|(name, _)| env.value(name).contains(text))
}

/// Returns the names of the settings in `text` that no variable with flags in `env` has.
pub fn missing<'a>(text: &'a str, env: &ScriptEnv) -> Vec<&'a str> {
    let words = lines(text).into_iter().flat_map(|(_, line)| flags(line));
    let names = words.filter_map(property::split).map(|(name, _)| name);
    names.filter(|name| property::is_setting(name) && !is_set(name, env)).collect()
}
