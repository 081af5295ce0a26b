//! `cargo xtask manual`: builds the manual as a site with search, and checks all links.
//!
//! The pages link to files outside `docs/`, such as the changelog and the chart's README. The site
//! is therefore built from a copy that keeps the repository's layout. Its table of contents comes
//! from the index in `docs/README.md`, so that the pages are listed only once.

use std::fs;
use std::path::Path;

use crate::install;
use crate::tools::{self, Outcome, command, output, root, target_dir};

const INDEX: &str = "docs/README.md";
/// Git pathspecs of the files that pages may link to. Markdown files become pages only if the index
/// lists them. Those among the sources of a crate are templates.
const SOURCES: [&str; 8] = [
    "*.md",
    "docs",
    "deploy",
    "packaging",
    "LICENSE",
    "NOTICE",
    "crates/*/src/*.rs",
    ":!crates/*/src/*.md",
];

/// Builds the site in `target/manual/site`.
pub fn run() -> Outcome {
    let directory = root().join(target_dir()).join("manual");
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    let files = listed_files()?;
    for file in &files {
        let copy = directory.join("source").join(file);
        fs::create_dir_all(copy.parent().unwrap_or(&directory))?;
        fs::copy(root().join(file), copy)?;
    }
    let index = fs::read_to_string(root().join(INDEX))?;
    fs::write(directory.join("source/SUMMARY.md"), table_of_contents(&index))?;
    for file in ["book.toml", "book.css"] {
        fs::copy(root().join("docs").join(file), directory.join(file))?;
    }
    tools::run(command(install::mdbook()?, &["build"]).arg(&directory))?;

    // The same links must work in the Markdown files and on the site. Nothing is fetched.
    let site = directory.join("site");
    let args = ["--offline", "--include-fragments", "--no-progress", "--exclude-path", "404.html"];
    let mut check = command(install::lychee()?, &args);
    check.args(files.iter().filter(|file| is_markdown(file))).arg(site.join("**/*.html"));
    tools::run(&mut check)?;
    println!("The manual is in {}.", site.join("index.html").display());
    Ok(())
}

fn listed_files() -> Outcome<Vec<String>> {
    let args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"];
    let listed = output(command("git", &args).args(SOURCES))?;
    Ok(listed.split('\0').filter(|file| root().join(file).is_file()).map(String::from).collect())
}

fn is_markdown(file: &str) -> bool {
    Path::new(file).extension().is_some_and(|extension| extension == "md")
}

/// Turns the index into mdBook's `SUMMARY.md`. Each heading becomes a part, and each link in the
/// first column of a table becomes a chapter.
fn table_of_contents(index: &str) -> String {
    let mut text = format!("# Summary\n\n[Oxkeeper](README.md)\n[Contents]({INDEX})\n");
    for line in index.lines() {
        if let Some(heading) = line.strip_prefix("## ") {
            text += &format!("\n# {heading}\n\n");
        } else if let Some(link) = line.strip_prefix("| [")
            && let Some((title, rest)) = link.split_once("](")
            && let Some((target, _)) = rest.split_once(')')
        {
            let path = target.strip_prefix("../").map_or(format!("docs/{target}"), String::from);
            text += &format!("- [{title}]({path})\n");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_becomes_parts_and_chapters() {
        let index = "## Reference\n\n| page | contents |\n|---|---|\n\
                     | [Settings](settings.md) | See [also](other.md). |\n\
                     | [Release notes](../CHANGELOG.md) | Changes. |\n";
        let expected =
            "# Reference\n\n- [Settings](docs/settings.md)\n- [Release notes](CHANGELOG.md)\n";
        assert!(table_of_contents(index).ends_with(expected));
    }

    #[test]
    fn the_index_lists_every_page() {
        let contents = table_of_contents(&fs::read_to_string(root().join(INDEX)).unwrap());
        let mut pages = listed_files().unwrap();
        pages.retain(|file| file.starts_with("docs/") && is_markdown(file));
        assert!(!pages.is_empty());
        pages.retain(|page| !contents.contains(&format!("({page})")));
        assert!(pages.is_empty(), "{INDEX} does not list {pages:?}");
    }
}
