//! Checks the rules that the crate's documentation states about its folders.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the folders in the order of the table in `lib.rs`, lowest first.
fn layers() -> Vec<&'static str> {
    let rows = include_str!("lib.rs").lines().filter_map(|line| line.strip_prefix("//! | `"));
    rows.filter_map(|row| Some(row.split_once("/`")?.0)).collect()
}

/// Returns each source file of `layer` with its code, without comment lines.
fn sources(layer: &str) -> Vec<(PathBuf, String)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(layer);
    let mut pending = vec![folder.with_extension("rs"), folder];
    let mut files = Vec::new();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            files.push((path, code.collect::<Vec<_>>().join("\n")));
        }
    }
    files
}

/// Returns the name that follows each `prefix` in `code`. It is empty for a group in braces.
fn names_after<'a>(code: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let ends_name = |c: char| !c.is_alphanumeric() && c != '_';
    code.split(prefix).skip(1).filter_map(move |rest| rest.split(ends_name).next())
}

#[test]
fn every_module_of_the_crate_is_a_layer() {
    let declared = include_str!("lib.rs")
        .lines()
        .filter_map(|line| line.trim_start_matches("pub ").strip_prefix("mod ")?.strip_suffix(';'));
    let mut modules: Vec<_> = declared.filter(|name| *name != "tests").collect();
    let mut layers = layers();
    modules.sort_unstable();
    layers.sort_unstable();
    assert_eq!(modules, layers);
}

#[test]
fn no_import_runs_upwards() {
    let layers = layers();
    let mut upwards = Vec::new();
    for (level, layer) in layers.iter().enumerate() {
        let (allowed, higher) = layers.split_at(level + 1);
        for (path, code) in sources(layer) {
            // Re-exports at the crate's root are refused too, because they hide the layer.
            let absolute = names_after(&code, "crate::")
                .filter(|name| *name != "config" && !allowed.contains(name));
            let relative = names_after(&code, "super::").filter(|name| higher.contains(name));
            upwards.extend(absolute.chain(relative).map(|name| (path.clone(), name.to_owned())));
        }
    }
    assert!(upwards.is_empty(), "these files import from a higher layer: {upwards:?}");
}

#[test]
fn only_the_process_folder_touches_the_process() {
    let calls = ["process::exit", "process::abort", "set_var", "set_hook", "setrlimit", "::signal"];
    let is_mutable_static = |line: &str| {
        let line = line.trim_start().trim_start_matches("pub ");
        let mutable = ["mut ", "Atomic", "Mutex", "RwLock", "Semaphore", "Pool"];
        line.starts_with("static ") && mutable.iter().any(|word| line.contains(word))
    };
    for layer in layers().into_iter().filter(|layer| *layer != "process") {
        for (path, code) in sources(layer) {
            let shipped = code.lines().take_while(|line| *line != "mod tests {");
            for line in shipped {
                let calls_process = calls.iter().any(|call| line.contains(call));
                assert!(!calls_process && !is_mutable_static(line), "{}: {line}", path.display());
            }
        }
    }
}
