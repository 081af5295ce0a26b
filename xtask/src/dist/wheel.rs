//! The Python wheel: the package in `packaging/python`, with the static executable inside it.

use super::payload::{Payload, read_all};
use super::{prerequisites, template};
use crate::tools::{self, Outcome, VERSION, command, files_below, output, root};
use crate::tree::{Node, Tree};

/// The platform tags. A static executable needs no C library, so it runs with glibc and with musl.
const PLATFORMS: [&str; 3] = ["manylinux2014", "manylinux_2_17", "musllinux_1_2"];

/// Returns the name and the content of the wheel.
pub fn build(payload: &Payload) -> Outcome<(String, Vec<u8>)> {
    let mut tree = Tree::default();
    let source = root().join("packaging/python/oxkeeper");
    let modules = files_below(&source)?.into_iter().filter(|file| !file.contains("__pycache__"));
    for (name, content) in read_all(&source, modules)? {
        tree.add_file(&format!("oxkeeper/{name}"), content)?;
    }
    tree.add("oxkeeper/bin/oxkeeper", Node::file(0o755, payload.executable.clone()))?;

    let info = format!("oxkeeper-{VERSION}.dist-info");
    let readme = template("python/README.md", &[])?;
    tree.add_file(
        &format!("{info}/METADATA"),
        template("python/METADATA", &[("README", &readme)])?,
    )?;
    tree.add_file(&format!("{info}/entry_points.txt"), template("python/entry_points.txt", &[])?)?;
    let tags = PLATFORMS.map(|name| format!("Tag: py3-none-{name}_{}\n", payload.target.machine()));
    let header = "Wheel-Version: 1.0\nGenerator: oxkeeper-xtask\nRoot-Is-Purelib: false\n";
    tree.add_file(&format!("{info}/WHEEL"), format!("{header}{}", tags.concat()))?;
    for (name, content) in
        read_all(&root(), ["LICENSE".to_owned()])?.into_iter().chain(payload.legal()?)
    {
        let folder = if name.ends_with(".cdx.json") { "sboms" } else { "licenses" };
        tree.add_file(&format!("{info}/{folder}/{name}"), content)?;
    }

    let (staged, out) = (tempfile::tempdir()?, tempfile::tempdir()?);
    tree.unpack(staged.path(), payload.time)?;
    // This writes the file RECORD, and derives the wheel's name from the tags.
    let mut pack = command(prerequisites::python(), &["-m", "wheel", "pack", "--dest-dir"]);
    pack.arg(out.path()).arg(staged.path()).env("SOURCE_DATE_EPOCH", payload.time.to_string());
    output(&mut pack)?;
    let name = files_below(out.path())?.pop().ok_or("`wheel pack` wrote no file")?;
    let bytes = tools::read(&out.path().join(&name))?;
    Ok((name, bytes))
}
