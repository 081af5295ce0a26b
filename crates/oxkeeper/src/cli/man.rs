//! Generates the man pages. `clap_mangen` renders the title and the options; the other sections
//! come from the help text.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use clap::Command;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};
use oxkeeper_cli_common::Failure;
use oxkeeper_cli_common::help::{self, Block};

use super::{generate, overview};

/// Turns off justification and hyphenation, which split flags and fail on long settings.
const RAGGED_RIGHT: &str = ".ds AD l\n.ad l\n.nr HY 0\n.nh\n";

/// A word with more characters than this may not fit into an indented line of 80 columns.
const LONG_WORD: usize = 50;

/// Writes a page for the built command `root` and for each of its subcommands into `dir`.
pub fn write_all(root: &Command, dir: &Path) -> Result<(), Failure> {
    fs::create_dir_all(dir)
        .map_err(|error| Failure::new(format!("cannot create {}: {error}", dir.display())))?;
    for command in help::tree(root) {
        let path = dir.join(format!("{}.1", page_name(help::full_name(command))));
        page(command, generate::own_help(command)?)
            .and_then(|page| fs::write(&path, page))
            .map_err(|error| Failure::new(format!("cannot write {}: {error}", path.display())))?;
    }
    Ok(())
}

fn page_name(full_name: &str) -> String {
    full_name.replace(' ', "-")
}

fn page(command: &Command, own_help: Option<String>) -> io::Result<String> {
    let man = Man::new(command.clone())
        .title(page_name(help::full_name(command)).to_uppercase())
        // A date would make the build irreproducible, and an empty argument needs quotes.
        .date("\"\"")
        .source(concat!("Oxkeeper ", env!("CARGO_PKG_VERSION")))
        .manual("Oxkeeper Manual");
    let [description, exit_status, examples] = sections(command);
    let mut out = Vec::new();
    man.render_title(&mut out)?;
    out.write_all(RAGGED_RIGHT.as_bytes())?;
    man.render_name_section(&mut out)?;

    let mut roff = Roff::new();
    roff.control("SH", ["SYNOPSIS"]);
    for usage in help::usage(command) {
        let name = help::full_name(command);
        roff.text([bold(name), roman(usage.strip_prefix(name).unwrap_or(&usage))]);
        roff.control("br", []);
    }
    put_section(&mut roff, "DESCRIPTION", &description);
    put_commands(&mut roff, command);
    roff.to_writer(&mut out)?;

    let mut roff = Roff::new();
    match own_help {
        Some(text) => {
            let lines = text.lines().map(str::to_owned).collect();
            put_section(&mut roff, "OPTIONS", &[Block::Preformatted(lines)]);
        }
        None => man.render_options_section(&mut out)?,
    }
    put_environment(&mut roff, command);
    put_section(&mut roff, "EXIT STATUS", &exit_status);
    put_section(&mut roff, "EXAMPLES", &examples);
    put_parents(&mut roff, command);
    roff.to_writer(&mut out)?;
    Ok(tidy(&String::from_utf8_lossy(&out)))
}

/// Sorts the help text into the description, the exit status and the examples.
fn sections(command: &Command) -> [Vec<Block>; 3] {
    let mut sections = [help::blocks(&help::about(command)), Vec::new(), Vec::new()];
    let mut current = 0;
    for block in help::blocks(&help::after_help(command)) {
        if let Block::Paragraph(text) = &block {
            let is_examples = text == "Examples:" || text == "Example:";
            current = if is_examples { 2 } else { usize::from(text.starts_with("Exit code")) };
            if is_examples {
                continue;
            }
        }
        sections[current].push(block);
    }
    sections
}

fn put_section(roff: &mut Roff, title: &str, blocks: &[Block]) {
    for (index, block) in blocks.iter().enumerate() {
        match index {
            0 => roff.control("SH", [title]),
            _ => roff.control("PP", []),
        };
        match block {
            Block::Paragraph(text) => {
                roff.text([roman(text)]);
            }
            Block::List(items) => {
                for item in items {
                    roff.control("IP", ["\\(bu", "2"]).text([roman(item)]);
                }
            }
            Block::Preformatted(lines) => {
                roff.control("RS", ["2"]).control("nf", []);
                for line in lines {
                    roff.text([roman(line)]);
                }
                roff.control("fi", []).control("RE", []);
            }
        }
    }
}

fn put_commands(roff: &mut Roff, command: &Command) {
    let put = |roff: &mut Roff, sub: &Command| {
        let about = sub.get_about().map(ToString::to_string).unwrap_or_default();
        let name = page_name(help::full_name(sub));
        roff.control("TP", []).text([bold(name), roman("(1)")]).text([roman(about)]);
    };
    if help::subcommands(command).next().is_some() {
        roff.control("SH", ["COMMANDS"]);
    }
    if help::full_name(command) != "oxkeeper" {
        return help::subcommands(command).for_each(|sub| put(roff, sub));
    }
    for (heading, commands) in overview::groups(command) {
        roff.control("SS", [heading]);
        commands.into_iter().for_each(|sub| put(roff, sub));
    }
}

fn put_environment(roff: &mut Roff, command: &Command) {
    let args = command.get_arguments().filter(|arg| !arg.is_hide_set());
    let variables = args.filter_map(|arg| Some((help::variable(arg)?, arg.get_long()?)));
    for (index, (variable, flag)) in variables.enumerate() {
        if index == 0 {
            roff.control("SH", ["ENVIRONMENT"]);
        }
        roff.control("TP", []).text([bold(variable)]);
        roff.text([roman("Used if "), bold(format!("--{flag}")), roman(" is not given.")]);
    }
}

/// Refers to the pages of the commands that `command` belongs to.
fn put_parents(roff: &mut Roff, command: &Command) {
    let name = help::full_name(command);
    let mut line = Vec::new();
    for (end, _) in name.match_indices(' ') {
        line.extend((!line.is_empty()).then(|| roman(", ")));
        line.extend([bold(page_name(&name[..end])), roman("(1)")]);
    }
    if !line.is_empty() {
        roff.control("SH", ["SEE ALSO"]).text(line);
    }
}

/// Removes the preamble that each rendered section repeats, and escapes the characters that groff
/// would replace by typographic ones or read in the wrong encoding.
fn tidy(page: &str) -> String {
    let preamble = Roff::new().render();
    let escape = |c: char| match c {
        '`' => "\\(ga".to_owned(),
        '~' => "\\(ti".to_owned(),
        '^' => "\\(ha".to_owned(),
        '…' => "\\&...".to_owned(),
        c if c.is_ascii() => c.to_string(),
        c => format!("\\[u{:04X}]", u32::from(c)),
    };
    let body = page.replace(&preamble, "");
    let body: String = body.split_inclusive([' ', '\n']).map(allow_breaks).collect();
    preamble + &body.chars().map(escape).collect::<String>()
}

/// Lets groff break a long word after its punctuation, instead of warning that it does not fit.
fn allow_breaks(word: &str) -> String {
    match word.len() > LONG_WORD {
        true => {
            word.split_inclusive([':', ';', ',', '=', '/', '.']).collect::<Vec<_>>().join("\\:")
        }
        false => word.to_owned(),
    }
}
