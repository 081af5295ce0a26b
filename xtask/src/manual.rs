//! `cargo xtask manual`: builds the manual as a site with search, and checks all links.
//!
//! The pages link to files outside `docs/`, such as the changelog and the chart's README. The site
//! is therefore built from a copy that keeps the repository's layout.
//!
//! The site consists of two books: the user's manual, and the specifications and internals. Each
//! has its own navigation and search, but they share one directory, so that they can link to each
//! other. A book's table of contents comes from its index page, so each page is listed only once.

use std::fs;
use std::path::{Component, Path, PathBuf};

use crate::install;
use crate::tools::{self, Outcome, command, output, root, target_dir};

/// One of the site's books.
struct Book {
    title: &'static str,
    /// The page that lists all other pages of the book.
    index: &'static str,
    /// The lines of `SUMMARY.md` that come before the index.
    front_pages: &'static str,
}

const MANUAL: Book =
    Book { title: "Oxkeeper", index: "docs/README.md", front_pages: "[Oxkeeper](README.md)\n" };
const INTERNALS: Book =
    Book { title: "Oxkeeper's internals", index: "docs/internals/README.md", front_pages: "" };

/// Git pathspecs of the files that pages may link to. Markdown files become pages only if an index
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
    for file in ["book.toml", "book.css"] {
        fs::copy(root().join("docs").join(file), directory.join(file))?;
    }
    let (site, internals) = (directory.join("site"), directory.join("internals"));
    build(&MANUAL, &directory, &site)?;
    build(&INTERNALS, &directory, &internals)?;
    // mdBook names the navigation and the search index by their hashes, so both books keep theirs.
    for file in tools::files_below(&internals)? {
        let target = site.join(&file);
        if !target.exists() {
            fs::create_dir_all(target.parent().unwrap_or(&site))?;
            fs::rename(internals.join(file), target)?;
        }
    }
    fs::remove_dir_all(internals)?;

    // The same links must work in the Markdown files and on the site. Nothing is fetched.
    let args = ["--offline", "--include-fragments", "--no-progress", "--exclude-path", "404.html"];
    let mut check = command(install::lychee()?, &args);
    check.args(files.iter().filter(|file| is_markdown(file))).arg(site.join("**/*.html"));
    tools::run(&mut check)?;
    println!("The manual is in {}.", site.join("index.html").display());
    Ok(())
}

/// Renders one book from the sources in `directory` into `destination`.
fn build(book: &Book, directory: &Path, destination: &Path) -> Outcome {
    let index = fs::read_to_string(root().join(book.index))?;
    fs::write(directory.join("source/SUMMARY.md"), table_of_contents(book, &index))?;
    let mut mdbook = command(install::mdbook()?, &["build", "--dest-dir"]);
    tools::run(mdbook.args([destination, directory]).env("MDBOOK_BOOK__TITLE", book.title))
}

fn listed_files() -> Outcome<Vec<String>> {
    let args = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"];
    let listed = output(command("git", &args).args(SOURCES))?;
    Ok(listed.split('\0').filter(|file| root().join(file).is_file()).map(String::from).collect())
}

fn is_markdown(file: &str) -> bool {
    Path::new(file).extension().is_some_and(|extension| extension == "md")
}

/// Turns the text of a book's index into mdBook's `SUMMARY.md`. Each link in the first column of a
/// table becomes a chapter, and each heading that has chapters becomes a part.
fn table_of_contents(book: &Book, index: &str) -> String {
    let mut text = format!("# Summary\n\n{}[Contents]({})\n", book.front_pages, book.index);
    let mut part = None;
    for line in index.lines() {
        if let Some(heading) = line.strip_prefix("## ") {
            part = Some(heading);
        } else if let Some(link) = line.strip_prefix("| [")
            && let Some((title, rest)) = link.split_once("](")
            && let Some((target, _)) = rest.split_once(')')
        {
            if let Some(heading) = part.take() {
                text += &format!("\n# {heading}\n\n");
            }
            text += &format!("- [{title}]({})\n", resolve(book.index, target).display());
        }
    }
    text
}

/// Returns the path in the repository to which a relative `link` on `page` leads.
fn resolve(page: &str, link: &str) -> PathBuf {
    let mut path = PathBuf::new();
    for component in Path::new(page).with_file_name(link).components() {
        if component == Component::ParentDir {
            path.pop();
        } else {
            path.push(component);
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_becomes_parts_and_chapters() {
        let index = "## Tasks\n\n| Upgrade | [Hosts](upgrading.md) |\n\
                     ## Reference\n\n| page | contents |\n|---|---|\n\
                     | [Settings](settings.md) | See [also](other.md). |\n\
                     | [Release notes](../CHANGELOG.md) | Changes. |\n";
        let expected = "[Contents](docs/README.md)\n\n# Reference\n\n\
                        - [Settings](docs/settings.md)\n- [Release notes](CHANGELOG.md)\n";
        assert!(table_of_contents(&MANUAL, index).ends_with(expected));
    }

    #[test]
    fn every_page_is_in_the_index_of_its_book_and_not_in_the_other() {
        let mut pages = listed_files().unwrap();
        pages.retain(|file| file.starts_with("docs/") && is_markdown(file));
        assert!(!pages.is_empty());
        for (book, has_internals) in [(MANUAL, false), (INTERNALS, true)] {
            let index = fs::read_to_string(root().join(book.index)).unwrap();
            let contents = table_of_contents(&book, &index);
            for page in &pages {
                let is_internal =
                    page.starts_with("docs/spec/") || page.starts_with("docs/internals/");
                let is_listed = contents.contains(&format!("({page})"));
                assert_eq!(is_listed, is_internal == has_internals, "{page} in {}", book.index);
            }
        }
    }
}
