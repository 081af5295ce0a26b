//! Reads the structure of clap's help texts, so that man pages and the command reference can be
//! generated from them.
//!
//! In a help text, a paragraph is one line, which clap wraps to the terminal. Indented lines, such
//! as examples, are preformatted, unless they begin with `- ` and so form a list.

pub mod layout;
pub mod markdown;

use clap::{Arg, Command};

/// A part of a help text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Block {
    /// Prose, without line breaks.
    Paragraph(String),
    /// The items of a list, without their dashes.
    List(Vec<String>),
    /// Lines whose layout matters, without their first two spaces.
    Preformatted(Vec<String>),
}

/// Splits a help text into paragraphs, lists and preformatted lines.
pub fn blocks(text: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut follows_blank = false;
    for line in text.lines().map(str::trim_end) {
        if line.is_empty() {
            follows_blank = true;
            continue;
        }
        let indented = line.strip_prefix("  ");
        let item = indented.unwrap_or(line).strip_prefix("- ");
        match (blocks.last_mut(), item, indented) {
            (Some(Block::List(items)), Some(item), _) => items.push(item.to_owned()),
            (_, Some(item), _) => blocks.push(Block::List(vec![item.to_owned()])),
            (Some(Block::Preformatted(lines)), None, Some(line)) => {
                lines.extend(follows_blank.then(String::new));
                lines.push(line.to_owned());
            }
            (_, None, Some(line)) => blocks.push(Block::Preformatted(vec![line.to_owned()])),
            (Some(Block::Paragraph(text)), None, None) if !follows_blank => {
                *text = format!("{text} {line}");
            }
            (_, None, None) => blocks.push(Block::Paragraph(line.to_owned())),
        }
        follows_blank = false;
    }
    blocks
}

/// Returns the summary of a command as a sentence, or its long description if it has one.
pub fn about(command: &Command) -> String {
    let about = command.get_long_about().or(command.get_about());
    sentence(&about.map(ToString::to_string).unwrap_or_default())
}

/// Returns the text that `--help` prints after the flags.
pub fn after_help(command: &Command) -> String {
    let text = command.get_after_long_help().or(command.get_after_help());
    text.map(ToString::to_string).unwrap_or_default()
}

/// Returns the usage lines of a built command, without the word `Usage:`.
pub fn usage(command: &Command) -> Vec<String> {
    let text = command.clone().render_usage().to_string();
    text.trim_start_matches("Usage:").lines().map(|line| line.trim().to_owned()).collect()
}

/// Returns the subcommands that `--help` lists, except `help`.
pub fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|sub| !sub.is_hide_set() && sub.get_name() != "help")
}

/// Returns `command` and all of its visible subcommands at any depth, parents first.
pub fn tree(command: &Command) -> Vec<&Command> {
    std::iter::once(command).chain(subcommands(command).flat_map(tree)).collect()
}

/// Returns the name by which a built command is called, such as `oxkeeper members add`.
pub fn full_name(command: &Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}

/// Returns the environment variable that replaces a flag. If the command reads the variable itself
/// instead of leaving that to clap, the flag's help names it as `[env: NAME]`.
pub fn variable(arg: &Arg) -> Option<String> {
    match arg.get_env() {
        Some(name) => Some(name.to_string_lossy().into_owned()),
        None => take_note(&mut arg.get_help()?.to_string(), "env"),
    }
}

/// Removes a note such as `[default: 3]` from `text`, and returns its value.
fn take_note(text: &mut String, name: &str) -> Option<String> {
    let opening = format!("[{name}: ");
    let start = text.find(&opening)?;
    let end = start + text[start..].find(']')?;
    let value = text[start + opening.len()..end].to_owned();
    text.replace_range(start..=end, "");
    Some(value)
}

/// Adds the full stop that clap leaves out.
fn sentence(text: &str) -> String {
    let text = text.trim_end();
    match text.is_empty() || text.ends_with(['.', '?', '!']) {
        true => text.to_owned(),
        false => format!("{text}."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_help_text_has_paragraphs_lists_and_examples() {
        let text = "One\ntwo.\n\nIt stops:\n  - now\n  - later\n\nExamples:\n  a\n\n    b";
        let lines = |lines: &[&str]| lines.iter().map(|line| (*line).to_owned()).collect();
        let expected = [
            Block::Paragraph("One two.".into()),
            Block::Paragraph("It stops:".into()),
            Block::List(lines(&["now", "later"])),
            Block::Paragraph("Examples:".into()),
            Block::Preformatted(lines(&["a", "", "  b"])),
        ];
        assert_eq!(blocks(text), expected);
    }
}
