//! Finds the third-party components of the executable, and the texts of their licenses.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::binary::{self, Kind, Target};
use crate::tools::{Failure, Outcome, cargo, command, files_below, output, read_text};

/// The beginnings of the names of license files, in lower case.
const LICENSE_FILES: [&str; 5] = ["licen", "copying", "copyright", "notice", "unlicense"];

/// A library that is linked into the executable.
pub struct Component {
    pub name: String,
    pub version: String,
    /// An SPDX expression.
    pub license: String,
    /// The package URL, by which vulnerability scanners identify it.
    pub purl: String,
    /// Its license texts and notices.
    pub texts: Vec<String>,
}

/// The needed part of the output of `cargo metadata`.
#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
    license: Option<String>,
    authors: Vec<String>,
    /// `None` for the crates of this workspace.
    source: Option<String>,
    manifest_path: PathBuf,
}

/// The third-party crates, without those that only the build or the tests use.
pub fn crates(kind: Kind, target: Target) -> Outcome<Vec<Component>> {
    let triple = target.triple();
    // `cargo metadata` alone would include the optional dependencies of the whole workspace.
    let mut tree = cargo(&["tree", "-q", "--locked", "-p", kind.program(), "--prefix", "none"]);
    tree.args(["-e", "normal,no-proc-macro", "--target", &triple, "--features", kind.features()]);
    let tree = output(&mut tree)?;
    let linked: BTreeSet<Vec<&str>> =
        tree.lines().map(|line| line.split(' ').take(2).collect()).collect();

    let mut metadata = cargo(&["metadata", "-q", "--locked", "--format-version", "1"]);
    metadata.args(["--all-features", "--filter-platform", &triple]);
    let Metadata { packages } = serde_json::from_str(&output(&mut metadata)?)
        .map_err(|error| format!("cannot read the output of `cargo metadata`: {error}"))?;
    let is_linked = |package: &&Package| {
        let version = format!("v{}", package.version);
        package.source.is_some() && linked.contains([&*package.name, &*version].as_slice())
    };
    packages.iter().filter(is_linked).map(of_crate).collect()
}

fn of_crate(package: &Package) -> Outcome<Component> {
    let Package { name, version, .. } = package;
    let license = package.license.as_ref().ok_or(format!("the crate {name} names no license"))?;
    let directory = package.manifest_path.parent().unwrap_or(Path::new("."));
    let mut texts = Vec::new();
    // Subdirectories count too, because a crate may contain the sources of a C library.
    for file in files_below(directory)? {
        let base = file.rsplit('/').next().unwrap_or_default().to_lowercase();
        if LICENSE_FILES.iter().any(|start| base.starts_with(start)) && !base.ends_with(".rs") {
            texts.push(read_text(&directory.join(file))?);
        }
    }
    if texts.is_empty() {
        let authors = package.authors.join(", ");
        for license in license.split('/').flat_map(|part| part.split(" OR ")).map(str::trim) {
            let standard = read_text(&rust_documents()?.join(format!("licenses/{license}.txt")))
                .map_err(|why| Failure(format!("the crate {name} has no license file: {why}")))?;
            texts.push(format!("Authors: {authors}\nThe crate names this license:\n\n{standard}"));
        }
    }
    Ok(Component {
        name: name.clone(),
        version: version.clone(),
        // Old manifests write `MIT/Apache-2.0`.
        license: license.split('/').map(str::trim).collect::<Vec<_>>().join(" OR "),
        purl: format!("pkg:cargo/{name}@{}", version.replace('+', "%2B")),
        texts,
    })
}

/// Rust's standard library. Its notice also covers the crates that it uses.
pub fn standard_library() -> Outcome<Component> {
    let version = binary::rustc("release: ")?;
    let notice = read_text(&rust_documents()?.join("COPYRIGHT-library.html"))?;
    Ok(Component {
        name: "rust-std".to_owned(),
        license: "MIT OR Apache-2.0".to_owned(),
        purl: format!("pkg:generic/rust-std@{version}"),
        texts: vec![plain_text(&notice)],
        version,
    })
}

/// The Debian package with the C library that is linked into the static executable.
pub fn c_library_package(target: Target) -> Outcome<String> {
    Ok(if target == Target::host()? {
        "libc6-dev".to_owned()
    } else {
        format!("libc6-dev-{}-cross", target.architecture())
    })
}

/// The GNU C Library, which is part of the static executable.
pub fn c_library(target: Target) -> Outcome<Component> {
    let package = c_library_package(target)?;
    let versions = output(&mut command("dpkg-query", &["-W", "-f=${Version}\n", &package]))?;
    let version = versions.lines().next().unwrap_or_default().to_owned();
    let system = read_text(Path::new("/etc/os-release"))?;
    let vendor = system.lines().find_map(|line| line.strip_prefix("ID=")).unwrap_or("debian");
    let origin = format!(
        "The GNU C Library is linked statically and unmodified, from version {version} of the\n\
         {vendor} package {package}. To use another version of it, build Oxkeeper from its source\n\
         with `cargo xtask dist`.\n\n{}",
        read_text(&Path::new("/usr/share/doc").join(&package).join("copyright"))?
    );
    Ok(Component {
        name: "glibc".to_owned(),
        license: "LGPL-2.1-or-later".to_owned(),
        purl: format!("pkg:deb/{vendor}/{package}@{}", version.replace('+', "%2B")),
        texts: vec![origin, read_text(Path::new("/usr/share/common-licenses/LGPL-2.1"))?],
        version,
    })
}

fn rust_documents() -> Outcome<PathBuf> {
    Ok(binary::sysroot()?.join("share/doc/rust"))
}

/// Removes the tags, the indentation and the empty lines of an HTML page.
fn plain_text(html: &str) -> String {
    let text: String =
        html.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text)).collect();
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let entities = [("lt", 60), ("gt", 62), ("quot", 34), ("apos", 39), ("amp", 38_u8)].into_iter();
    entities.fold(lines.join("\n"), |text, (name, code)| {
        let character = char::from(code).to_string();
        text.replace(&format!("&{name};"), &character).replace(&format!("&#{code};"), &character)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_keeps_its_text_and_loses_its_markup() {
        let html = "<p>\n  <b>Authors:</b> A &#60;a&gt; &amp; B\n\n</p><pre>&#34;x&#34;</pre>";
        assert_eq!(plain_text(html), "Authors: A <a> & B\n\"x\"");
    }
}
