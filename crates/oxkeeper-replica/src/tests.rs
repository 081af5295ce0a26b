//! Checks the rule that the crate's documentation states about its folders.

use std::fs;
use std::path::Path;

/// The modules of this crate that `flow` and `observe` may name.
const LOWEST: [&str; 6] = ["Map", "connection", "flow", "observe", "sync", "time"];

#[test]
#[expect(clippy::disallowed_methods, reason = "it reads the crate's sources")]
fn flow_and_observe_import_nothing_from_above() {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut pending = vec![sources.join("flow"), sources.join("observe")];
    let mut upwards = Vec::new();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
            // Re-exports at the crate's root are refused too, because they hide the layer.
            let ends_name = |c: char| !c.is_alphanumeric() && c != '_';
            let mut names = line.split("crate::").skip(1).flat_map(|it| it.split(ends_name).next());
            if names.any(|name| !LOWEST.contains(&name)) || line.contains("super::super") {
                upwards.push(format!("{}: {line}", path.display()));
            }
        }
    }
    assert!(upwards.is_empty(), "these lines import from a higher layer: {upwards:#?}");
}
