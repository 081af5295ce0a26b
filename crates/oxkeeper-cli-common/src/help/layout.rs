//! Gives every `--help` page one layout: summary, usage, examples, flags, and then the details.
//!
//! clap switches to a double-spaced layout as soon as a command has any long help, so such text is
//! moved elsewhere on the page. Man pages and the command reference use the original commands.

use clap::{Arg, Command};
use textwrap::core::display_width;

use crate::terminal;

const TEMPLATE: &str =
    "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}";

/// Lays out the help of `root` and its subcommands for the terminal, in at most `max_width`
/// columns. `root` keeps its own template, in which `{before-help}` stands for the examples.
pub fn compact(root: Command, max_width: usize) -> Command {
    let width = terminal::width().or_else(|| std::env::var("COLUMNS").ok()?.parse().ok());
    arrange(root, &[], width.filter(|width| (1..max_width).contains(width)).unwrap_or(max_width))
}

/// `inherited` are the parent's examples of this command, which it shows if it has none itself.
fn arrange(mut command: Command, inherited: &[&str], width: usize) -> Command {
    let text = super::after_help(&command);
    let (own, rest) = take_examples(&text);
    let examples = if own.is_empty() { inherited } else { &own[..] };
    if !examples.is_empty() {
        let style = *command.get_styles().get_header();
        let lines = fit_examples(examples, width);
        command = command.before_help(format!("{style}Examples:{style:#}\n{lines}"));
    }
    let about = super::about(&command);
    let mut details = Vec::from_iter(about.split_once("\n\n").map(|(_, more)| more.to_owned()));
    details.extend(command.get_arguments().filter_map(described_values));
    details.push(rest);
    command = match details.join("\n\n").trim() {
        "" => command.after_help(None::<&str>),
        details => command.after_help(terminal::wrap(details, width)),
    };
    let name = command.get_name().to_owned();
    command.long_about(None::<&str>).term_width(width).mut_args(compact_arg).mut_subcommands(
        |sub| {
            let call = format!("{name} {} ", sub.get_name());
            let mut inherited = examples.to_vec();
            inherited.retain(|line| format!("{line} ").contains(&call) && !line.ends_with('\\'));
            arrange(sub.help_template(TEMPLATE), &inherited, width)
        },
    )
}

fn compact_arg(mut arg: Arg) -> Arg {
    let Some(help) = arg.get_long_help().or(arg.get_help()) else { return arg };
    let mut help = help.to_string().replace("\n\n", "\n");
    if described_values(&arg).is_some() {
        help += " [values: see below]";
        arg = arg.hide_possible_values(true);
    }
    arg.help(help).long_help(None::<&str>)
}

/// Returns the list of a flag's values, if they have descriptions.
fn described_values(arg: &Arg) -> Option<String> {
    let mut values = arg.get_possible_values();
    values.retain(|value| !value.is_hide_set());
    let is_hidden = arg.is_hide_set() || arg.is_hide_possible_values_set();
    if is_hidden || values.iter().all(|value| value.get_help().is_none()) {
        return None;
    }
    let width = values.iter().map(|value| value.get_name().len()).max()?;
    let mut text = format!("Values of --{}:", arg.get_long()?);
    for value in values {
        let help = value.get_help().map(ToString::to_string).unwrap_or_default();
        text += &format!("\n  {:width$}  {help}", value.get_name());
    }
    Some(text)
}

/// Returns the indented lines below the heading `Examples:`, and the text without them.
fn take_examples(text: &str) -> (Vec<&str>, String) {
    let mut lines: Vec<_> = text.lines().collect();
    let Some(start) = lines.iter().position(|line| matches!(*line, "Examples:" | "Example:"))
    else {
        return (Vec::new(), text.to_owned());
    };
    let below = lines[start + 1..].iter();
    let count = below.take_while(|line| line.is_empty() || line.starts_with(' ')).count();
    let examples = lines.drain(start..=start + count).skip(1).filter(|it| !it.is_empty()).collect();
    (examples, lines.join("\n"))
}

/// If an example is too wide, moves the remarks above their commands, and continues long commands.
fn fit_examples(examples: &[&str], width: usize) -> String {
    if examples.iter().all(|line| display_width(line) <= width) {
        return examples.join("\n");
    }
    let comment = textwrap::Options::new(width).initial_indent("  # ").subsequent_indent("  # ");
    let mut lines = Vec::new();
    for line in examples {
        let text = line.trim_start();
        let (command, remark) = match text.starts_with('#') {
            true => ("", text),
            false => text.split_once("  ").unwrap_or((text, "")),
        };
        if !remark.is_empty() {
            lines.push(textwrap::fill(remark.trim_start_matches([' ', '#']), &comment));
        }
        if !command.is_empty() {
            lines.push(continued(&line[..line.len() - text.len()], command, width));
        }
    }
    lines.join("\n")
}

/// Breaks a shell command outside quotes, with backslashes, so that it can still be pasted.
fn continued(indent: &str, command: &str, width: usize) -> String {
    let mut quote = None;
    let words = command.split(|letter| {
        match (quote, letter) {
            (None, '\'' | '"') => quote = Some(letter),
            (Some(open), _) if open == letter => quote = None,
            _ => {}
        }
        letter == ' ' && quote.is_none()
    });
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        let fits =
            |line: &str| word == "\\" || display_width(&format!("{line} {word} \\")) <= width;
        match lines.last_mut() {
            Some(line) if fits(line) => line.extend([" ", word]),
            Some(_) => lines.push(format!("{indent}  {word}")),
            None => lines.push(format!("{indent}{word}")),
        }
    }
    lines.join(" \\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_example_can_still_be_pasted() {
        let text = fit_examples(&["  shell set /a 'two words'   Store it"], 22);
        assert_eq!(text, "  # Store it\n  shell set /a \\\n    'two words'");
    }
}
