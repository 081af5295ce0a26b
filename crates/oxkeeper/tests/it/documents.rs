//! `oxkeeper generate`: the man pages and the command reference.

use std::fs;
use std::process::Command;

use crate::test_dir::TestDir;

fn generate(args: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_oxkeeper"));
    let output = command.arg("generate").args(args).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn the_command_reference_is_up_to_date() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/commands.md");
    assert!(
        fs::read_to_string(path).unwrap_or_default() == generate(&["reference"]),
        "docs/commands.md is stale. Regenerate it in the root of the repository:\n  \
         cargo run -q -- generate reference > docs/commands.md"
    );
}

#[test]
fn every_command_of_the_reference_has_a_man_page() {
    let dir = TestDir::new();
    let pages = dir.path().join("man1");
    generate(&["man", pages.to_str().unwrap()]);
    let page = |name: &str| fs::read_to_string(pages.join(format!("{name}.1"))).unwrap();
    let reference = generate(&["reference"]);
    let headings = reference.lines().filter_map(|line| line.split_once("### oxkeeper "));
    let mut names: Vec<_> =
        headings.map(|(_, name)| format!("oxkeeper-{}", name.replace(' ', "-"))).collect();
    names.push("oxkeeper".to_owned());
    assert_eq!(fs::read_dir(&pages).unwrap().count(), names.len());
    for name in names {
        let (text, name) = (page(&name), name.replace('-', "\\-"));
        assert!(text.is_ascii() && text.contains(&format!(".SH NAME\n{name} \\- ")), "{text}");
    }
    assert!(page("oxkeeper-bench").contains(".SH EXAMPLES\n"));
    assert!(page("oxkeeper-members-add").contains("OXKEEPER_CONNECT"));
    // `start` parses its flags without clap.
    assert!(page("oxkeeper-start").contains("max_client_cnxns"));
    assert!(reference.contains("--max_client_cnxns"));
}
