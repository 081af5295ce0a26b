//! `oxkeeper errors`: explains an error code of a client or an exit code of a server.

use clap::Args;
use oxkeeper_cli_common::error_codes::{ERRORS, EXITS, Entry};
use oxkeeper_cli_common::{Failure, OutputArgs, output, terminal};
use serde_json::{Value, json};

const AFTER_HELP: &str = "\
Shows what a code means, its usual causes, and what to do. Without an argument, it lists all codes.

Examples:
  oxkeeper errors -110
  oxkeeper errors ConnectionLoss
  oxkeeper errors exit 3";

/// Explain a client error or an exit code of the server
#[derive(Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct ErrorsArgs {
    /// An error number (-101), its name in any client library (NoNode, ZNONODE, NoNodeException),
    /// or an exit code (exit 3, or 3)
    #[arg(value_name = "CODE", allow_negative_numbers = true)]
    words: Vec<String>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Returns the name of a client error.
pub fn name(code: i32) -> Option<&'static str> {
    ERRORS.iter().find(|entry| entry.code == code).map(|entry| entry.name)
}

/// Explains a code, or lists all codes.
pub fn run(args: &ErrorsArgs) -> Result<(), Failure> {
    let words: Vec<&str> = args.words.iter().map(String::as_str).collect();
    let found = match words[..] {
        [] => None,
        ["exit", ref rest @ ..] => Some(find(true, &rest.join(" "))?),
        _ => Some(find(false, &words.join(" "))?),
    };
    output::print(&match (found, args.output.is_json()) {
        (Some((is_exit, entry)), false) => text(is_exit, entry),
        (Some(found), true) => output::json(&to_json(found)),
        (None, false) => list(),
        (None, true) => output::json(&all().map(to_json).collect::<Vec<_>>()),
    });
    Ok(())
}

/// Looks up a number or a name. Returns whether it is an exit code, and its entry.
fn find(is_exit: bool, what: &str) -> Result<(bool, &'static Entry), Failure> {
    let by_number =
        |table: &'static [Entry], number: i32| table.iter().find(|entry| entry.code == number);
    let number = what.parse::<i32>();
    let found = match number {
        Ok(number) if number > 0 || is_exit => by_number(EXITS, number).map(|entry| (true, entry)),
        Ok(number) => by_number(ERRORS, number).map(|entry| (false, entry)),
        Err(_) => by_name(what),
    };
    found.ok_or_else(|| {
        let meant = match number {
            Ok(number) => number.checked_neg().and_then(name).filter(|_| !is_exit),
            Err(_) => closest(what),
        };
        let meant = meant.map(|name| format!("Did you mean {name}? ")).unwrap_or_default();
        Failure::usage(format!("there is no error or exit code {what:?}"))
            .hint(format!("{meant}`oxkeeper errors` lists all codes."))
    })
}

/// Returns every entry, each with whether it is an exit code.
fn all() -> impl Iterator<Item = (bool, &'static Entry)> {
    let errors = ERRORS.iter().map(|entry| (false, entry));
    errors.chain(EXITS.iter().map(|entry| (true, entry)))
}

fn by_name(what: &str) -> Option<(bool, &'static Entry)> {
    let wanted = plain(what);
    all().find(|(_, entry)| {
        let name = plain(entry.name);
        wanted == name || wanted.strip_prefix('z') == Some(&name)
    })
}

/// Reduces `KeeperErrorCode = NoNode`, `NoNodeException` and the like to `nonode`.
fn plain(name: &str) -> String {
    let name = name.rsplit(['=', '.', ':']).next().unwrap_or(name);
    let letters = name.chars().filter(char::is_ascii_alphanumeric);
    let name = letters.collect::<String>().to_ascii_lowercase();
    let short = name.strip_suffix("exception").or(name.strip_suffix("error"));
    match short {
        // `SystemError` is a whole name.
        Some(short) if !["system", "marshalling", "api", "unexpected"].contains(&short) => {
            short.to_owned()
        }
        _ => name,
    }
}

/// The name that is most like `what`, if any is.
fn closest(what: &str) -> Option<&'static str> {
    const LIKE: f64 = 0.7;
    let wanted = plain(what);
    let likeness = |entry: &Entry| strsim::jaro_winkler(&wanted, &plain(entry.name));
    let scored = all().map(|(_, entry)| (likeness(entry), entry.name));
    scored
        .filter(|(likeness, _)| LIKE < *likeness)
        .max_by(|(one, _), (other, _)| one.total_cmp(other))
        .map(|(_, name)| name)
}

fn text(is_exit: bool, entry: &Entry) -> String {
    let kind = if is_exit { "exit code " } else { "" };
    let mut text = format!("{} ({kind}{})\n{}\n", entry.name, entry.code, entry.meaning);
    for (title, what) in [("Causes", entry.causes), ("What to do", entry.remedy)] {
        if !what.is_empty() {
            text += &format!("\n{title}: {what}\n");
        }
    }
    terminal::fit(&text)
}

fn to_json((is_exit, entry): (bool, &Entry)) -> Value {
    let or_null = |text: &'static str| Some(text).filter(|text| !text.is_empty());
    json!({
        "kind": if is_exit { "exit_code" } else { "error" },
        "code": entry.code,
        "name": entry.name,
        "meaning": entry.meaning,
        "causes": or_null(entry.causes),
        "remedy": or_null(entry.remedy),
    })
}

fn list() -> String {
    let line = |entry: &Entry| format!("{:>5}  {:<29} {}\n", entry.code, entry.name, entry.meaning);
    let lines = |table: &[Entry]| terminal::fit(&table.iter().map(line).collect::<String>());
    format!("Client errors\n{}\nExit codes of the server\n{}", lines(ERRORS), lines(EXITS))
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::ErrorCode;

    use super::*;

    fn find(is_exit: bool, what: &str) -> Result<String, Failure> {
        super::find(is_exit, what).map(|(is_exit, entry)| text(is_exit, entry))
    }

    #[test]
    fn the_settings_and_manual_sections_that_are_named_exist() {
        let pages = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs")).unwrap();
        let manual: String =
            pages.filter_map(|page| std::fs::read_to_string(page.unwrap().path()).ok()).collect();
        for text in all().map(|(is_exit, entry)| text(is_exit, entry)) {
            for code in text.split('`').skip(1).step_by(2).filter(|code| !code.contains(' ')) {
                let key = code.split('=').next().unwrap();
                assert!(oxkeeper_config::catalog::find(key).is_some(), "no setting {key}");
            }
            for reference in text.split("See \"").skip(1) {
                let heading = reference.split('"').next().unwrap();
                assert!(manual.contains(&format!("# {heading}\n")), "no section {heading}");
            }
        }
    }

    #[test]
    fn every_error_that_a_server_sends_is_explained() {
        for code in (-200..=0).filter(|code| ErrorCode::from_code(*code).is_some()) {
            assert!(name(code).is_some(), "{code}");
        }
    }

    #[test]
    fn an_error_is_found_by_every_name_it_has() {
        for name in [
            "NoNode",
            "nonode",
            "NONODE",
            "ZNONODE",
            "NoNodeException",
            "NoNodeError",
            "-101",
            "KeeperErrorCode = NoNode",
            "org.apache.zookeeper.KeeperException$NoNodeException",
        ] {
            let text = find(false, name.rsplit('$').next().unwrap()).unwrap();
            assert!(text.starts_with("NoNode (-101)\n"), "{name}: {text}");
        }
        for entry in ERRORS {
            assert!(find(false, entry.name).unwrap().starts_with(entry.name), "{}", entry.name);
        }
    }

    #[test]
    fn a_positive_number_is_an_exit_code() {
        for (is_exit, what) in [(false, "3"), (true, "3"), (false, "UNABLE_TO_ACCESS_DATADIR")] {
            let text = find(is_exit, what).unwrap();
            assert!(text.starts_with("UNABLE_TO_ACCESS_DATADIR (exit code 3)\n"), "{text}");
        }
        assert!(find(true, "0").unwrap().contains("exit code 0"));
    }

    #[test]
    fn a_typing_mistake_gets_the_closest_name() {
        for (typed, meant) in
            [("NoNod", "NoNode"), ("101", "NoNode"), ("ConectionLos", "ConnectionLoss")]
        {
            let error = find(false, typed).unwrap_err().to_string();
            assert!(error.contains(&format!("Did you mean {meant}?")), "{error}");
        }
        assert!(!find(false, "qqqq").unwrap_err().to_string().contains("Did you mean"));
    }
}
