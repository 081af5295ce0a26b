//! Holds the manifests to the layout in `ARCHITECTURE.md`, and the modules of `server` and `admin`
//! to the layers in their `lib.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The crates that every crate outside this list may import.
const BASE: [&str; 3] = ["common", "proto", "api"];
/// The crates whose `lib.rs` lists their modules from the lowest to the highest.
const LAYERED: [&str; 2] = ["server", "admin"];

/// Returns the folder that has all crates.
fn crates() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// Returns the words between backticks in `text`.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Returns each crate of the table in `ARCHITECTURE.md`, with all crates that it may import.
fn layout() -> BTreeMap<&'static str, BTreeSet<&'static str>> {
    let page = include_str!("../../../../ARCHITECTURE.md");
    let table = page.split_once("## Crates").unwrap().1.split_once("\n## ").unwrap().0;
    let mut layout = BTreeMap::<_, BTreeSet<_>>::new();
    for row in table.lines() {
        let [_, _, names, imports, ..] = row.split('|').collect::<Vec<_>>()[..] else { continue };
        let mut allowed = BTreeSet::new();
        for import in quoted(imports) {
            allowed.insert(import);
            allowed.extend(layout.get(import).expect("a row names only crates above it"));
        }
        for name in quoted(names) {
            let base = BASE.into_iter().filter(|_| !BASE.contains(&name));
            layout.insert(name, allowed.iter().copied().chain(base).collect());
        }
    }
    layout
}

/// Returns each crate with the workspace crates that it depends on, without dev-dependencies.
fn manifests() -> BTreeMap<String, Vec<String>> {
    let short = |name: &str| name.strip_prefix("oxkeeper-").unwrap_or(name).to_owned();
    let mut found = BTreeMap::new();
    for folder in fs::read_dir(crates()).unwrap() {
        let text = fs::read_to_string(folder.unwrap().path().join("Cargo.toml")).unwrap();
        let manifest: toml::Table = text.parse().unwrap();
        let all = manifest.get("dependencies").and_then(toml::Value::as_table);
        let names = all.into_iter().flat_map(toml::Table::keys);
        let ours = names.filter(|name| name.starts_with("oxkeeper")).map(|name| short(name));
        found.insert(short(manifest["package"]["name"].as_str().unwrap()), ours.collect());
    }
    found
}

#[test]
fn each_crate_imports_only_what_the_architecture_allows() {
    let (layout, manifests) = (layout(), manifests());
    assert_eq!(Vec::from_iter(manifests.keys()), Vec::from_iter(layout.keys()));
    for (name, imports) in &manifests {
        for import in imports {
            assert!(layout[name.as_str()].contains(import.as_str()), "{name} imports {import}");
        }
    }
}

#[test]
fn the_libraries_of_the_tools_and_the_operator_may_not_import_the_server() {
    let layout = layout();
    for name in ["config", "admin", "operator"] {
        for import in ["replica", "server", "scripts"] {
            assert!(!layout[name].contains(import), "{name} may import {import}");
        }
    }
}

fn source_folder(name: &str) -> PathBuf {
    crates().join(format!("oxkeeper-{name}/src"))
}

fn lib_rs(name: &str) -> String {
    fs::read_to_string(source_folder(name).join("lib.rs")).unwrap()
}

/// Returns the modules in the first column of the table in `lib`, lowest first.
fn layers(lib: &str) -> Vec<&str> {
    let cells = lib.lines().filter_map(|line| line.strip_prefix("//! | ")?.split('|').next());
    cells.flat_map(quoted).map(|name| name.trim_end_matches('/')).collect()
}

/// Returns each source file of `layer` in the crate `name` with its code, without comment lines.
fn sources(name: &str, layer: &str) -> Vec<(PathBuf, String)> {
    let folder = source_folder(name).join(layer);
    let mut pending = vec![folder.with_extension("rs"), folder];
    let mut files = Vec::new();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.is_file() && path.extension().is_some_and(|it| it == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            files.push((path, code.collect::<Vec<_>>().join("\n")));
        }
    }
    files
}

/// Returns the first name of each path after `crate::` in `code`, also within braces.
fn imports(code: &str) -> Vec<&str> {
    let ends_name = |c: char| !c.is_alphanumeric() && c != '_';
    let mut names = Vec::new();
    for rest in code.split("crate::").skip(1) {
        let group = rest.strip_prefix('{').map(|group| group.split_once("};").unwrap().0);
        let paths = group.map_or(vec![rest], |group| group.split(',').collect());
        names.extend(paths.iter().filter_map(|path| path.trim_start().split(ends_name).next()));
    }
    names.retain(|name| !name.is_empty());
    names
}

#[test]
fn every_module_of_a_layered_crate_has_a_layer() {
    for name in LAYERED {
        let lib = lib_rs(name);
        let lines = lib.lines().map(|line| line.trim_start_matches("pub "));
        let modules = lines.filter_map(|line| line.strip_prefix("mod ")?.strip_suffix(';'));
        assert_eq!(BTreeSet::from_iter(modules), BTreeSet::from_iter(layers(&lib)), "{name}");
    }
}

#[test]
fn no_import_runs_upwards() {
    // Any other re-export at the crate's root is refused, because it hides the layer.
    const LOWEST: [&str; 7] =
        ["config", "Error", "ErrorKind", "join_all", "now_ms", "Finding", "Level"];
    let mut upwards = Vec::new();
    for name in LAYERED {
        let lib = lib_rs(name);
        let layers = layers(&lib);
        for (level, layer) in layers.iter().enumerate() {
            let allowed = [&layers[..=level], &LOWEST].concat();
            for (path, code) in sources(name, layer) {
                if path.to_str().unwrap().ends_with("tests.rs") {
                    continue;
                }
                // `super` is the crate's root in a module's first file, but not in its children.
                let depth = path.strip_prefix(source_folder(name)).unwrap().iter().count();
                let depth = depth - usize::from(path.ends_with("mod.rs"));
                let shipped = code.split("mod tests {").next().unwrap();
                let code = shipped.replace(&"super::".repeat(depth), "crate::");
                let wrong = imports(&code).into_iter().filter(|it| !allowed.contains(it));
                upwards.extend(wrong.map(|import| format!("{}: {import}", path.display())));
            }
        }
    }
    assert!(upwards.is_empty(), "these files import from a higher layer: {upwards:#?}");
}

#[test]
fn only_the_process_folder_of_the_server_touches_the_process() {
    let calls = ["process::exit", "process::abort", "set_var", "set_hook", "setrlimit", "::signal"];
    let is_mutable_static = |line: &str| {
        let line = line.trim_start().trim_start_matches("pub ");
        let mutable = ["mut ", "Atomic", "Mutex", "RwLock", "Semaphore", "Pool"];
        line.starts_with("static ") && mutable.iter().any(|word| line.contains(word))
    };
    for layer in layers(&lib_rs("server")).into_iter().filter(|layer| *layer != "process") {
        for (path, code) in sources("server", layer) {
            let shipped = code.lines().take_while(|line| *line != "mod tests {");
            for line in shipped {
                let calls_process = calls.iter().any(|call| line.contains(call));
                assert!(!calls_process && !is_mutable_static(line), "{}: {line}", path.display());
            }
        }
    }
}
