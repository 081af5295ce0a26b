//! Renders help texts and flags as Markdown that reads well both as plain text and in mdBook.
//!
//! Every function that returns whole blocks ends them with an empty line.

use clap::{Arg, ArgAction, Command};

use super::{Block, blocks, full_name, sentence, take_note, variable};

/// Renders a help text.
pub fn text(text: &str) -> String {
    let render = |block| match block {
        Block::Paragraph(text) => format!("{}\n\n", inline(&text)),
        Block::List(items) => {
            items.iter().map(|item| format!("- {}\n", inline(item))).collect::<String>() + "\n"
        }
        Block::Preformatted(lines) => code_block(&lines.join("\n")),
    };
    blocks(text).into_iter().map(render).collect()
}

/// Renders text as it is.
pub fn code_block(text: &str) -> String {
    format!("```text\n{}\n```\n\n", text.trim_end())
}

/// Renders a table of two columns, or nothing if there are no rows. The cells are Markdown.
pub fn table(header: [&str; 2], rows: impl IntoIterator<Item = [String; 2]>) -> String {
    let row = |cells: [String; 2]| {
        let [left, right] = cells.map(|cell| cell.replace('|', "\\|"));
        format!("| {left} | {right} |\n")
    };
    let rows: String = rows.into_iter().map(row).collect();
    match rows.is_empty() {
        true => rows,
        false => format!("| {} | {} |\n|---|---|\n{rows}\n", header[0], header[1]),
    }
}

/// Renders a table of commands, each with a link to the heading that has its full name.
pub fn command_table<'a>(commands: impl IntoIterator<Item = &'a Command>) -> String {
    let row = |command: &Command| {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        let anchor = full_name(command).replace(' ', "-");
        [format!("[`{}`](#{anchor})", command.get_name()), inline(&sentence(&about))]
    };
    table(["command", "description"], commands.into_iter().map(row))
}

/// Renders a table of the flags and positional arguments of a built command.
pub fn flag_table<'a>(args: impl IntoIterator<Item = &'a Arg>) -> String {
    let row = |arg: &Arg| {
        let short = arg.get_short().filter(|_| arg.get_long().is_some());
        let short = short.map(|short| format!("-{short}, ")).unwrap_or_default();
        [format!("`{short}{arg}`"), description(arg)]
    };
    table(["argument", "description"], args.into_iter().map(row))
}

/// Returns the help of a flag with its values, default, aliases and variable, in one line.
fn description(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help());
    let mut help = help.map(ToString::to_string).unwrap_or_default();
    take_note(&mut help, "env");
    let noted_default = take_note(&mut help, "default");
    let mut parts = vec![inline(&sentence(&help))];
    let takes_value = matches!(arg.get_action(), ArgAction::Set | ArgAction::Append);
    let values = arg.get_possible_values();
    if takes_value && !values.is_empty() && !arg.is_hide_possible_values_set() {
        let values = values.iter().filter(|value| !value.is_hide_set());
        let values = values.map(|value| match value.get_help() {
            Some(help) => format!("`{}` ({})", value.get_name(), inline(&help.to_string())),
            None => format!("`{}`", value.get_name()),
        });
        parts.push(format!("Values: {}.", values.collect::<Vec<_>>().join(", ")));
    }
    let defaults: Vec<_> = arg.get_default_values().iter().map(|it| it.to_string_lossy()).collect();
    if let Some(default) = noted_default {
        parts.push(format!("Default: {}.", inline(&default)));
    } else if takes_value && !defaults.is_empty() && !arg.is_hide_default_value_set() {
        parts.push(format!("Default: `{}`.", defaults.join(",")));
    }
    let aliases = arg.get_visible_aliases().unwrap_or_default();
    parts.extend(aliases.iter().map(|alias| format!("Alias: `--{alias}`.")));
    parts.extend(variable(arg).map(|name| format!("Variable: `{name}`.")));
    parts.join(" ")
}

/// Renders prose as one line. Flags, paths and words with characters that Markdown would interpret
/// become code; mdBook would otherwise turn `--` into a dash and take `<dir>` for HTML.
pub fn inline(text: &str) -> String {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let render = |(index, part): (usize, &str)| match index % 2 {
        0 => part.split(' ').map(word).collect::<Vec<_>>().join(" "),
        _ => format!("`{part}`"),
    };
    text.split('`').enumerate().map(render).collect()
}

fn word(word: &str) -> String {
    let rest = word.trim_start_matches(['(', '"']);
    let core = rest.trim_end_matches([')', '"', '.', ',', ';', ':', '?']);
    let is_code = core.starts_with(['-', '/', '#'])
        || core.contains(['<', '>', '*', '\\', '_', '$', '~', '|', '=', '@', '[', ']'])
        || core.contains("--")
        || core.contains("://");
    match is_code {
        true => format!("{}`{core}`{}", &word[..word.len() - rest.len()], &rest[core.len()..]),
        false => word.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_markdown_would_change_become_code() {
        assert_eq!(
            inline("See <dir>/log.* (or --dir), and `a --b`.\nDone."),
            "See `<dir>/log.*` (or `--dir`), and `a --b`. Done."
        );
    }

    #[test]
    fn a_flag_has_its_default_and_variable() {
        let help = "Where, a|b [env: PLACE] [default: here]";
        let arg = Arg::new("at").short('a').long("at").value_name("DIR").help(help);
        let mut command = Command::new("x").disable_help_flag(true).arg(arg);
        command.build();
        assert_eq!(
            flag_table(command.get_arguments()).lines().nth(2),
            Some("| `-a, --at <DIR>` | Where, `a\\|b`. Default: here. Variable: `PLACE`. |")
        );
    }
}
