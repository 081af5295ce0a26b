//! Creates the release on GitHub with its command `gh`, which takes its login from `GH_TOKEN`.

use std::env;
use std::path::Path;
use std::process::Command;

use super::refuse;
use crate::dist::{self, CHECKSUMS};
use crate::tools::{self, Failure, Outcome, VERSION, command, read_text, root};

/// Attaches the files to the release of the tag. The release is a draft until it has all of them,
/// and a second attempt continues with that draft. A dry run only looks for the release.
pub fn release(packages: &Path, files: &[String], dry_run: bool) -> Outcome {
    let sources = format!("{}/blob/v{VERSION}", repository()?);
    let notes = with_absolute_links(&release_notes()?, &sources);
    let has_draft = has_draft(dry_run)?;
    if dry_run {
        println!("Dry run: these files are not attached to v{VERSION}:\n{CHECKSUMS}");
        println!("{}\n\n{notes}", files.join("\n"));
        return Ok(());
    }
    if !has_draft {
        let title = format!("Oxkeeper {VERSION}");
        tools::run(&mut gh("create", &["--draft", "--title", &title, "--notes", &notes])?)?;
    }
    tools::run(gh("upload", &["--clobber", CHECKSUMS])?.args(files).current_dir(packages))?;
    tools::run(&mut gh("edit", &["--draft=false"])?)
}

/// Whether the tag has the draft of a release.
///
/// # Errors
///
/// The release is public already. Its files must never change, and no two optimized builds are equal.
/// A dry run only warns of that.
pub fn has_draft(dry_run: bool) -> Outcome<bool> {
    let shown = gh("view", &["--json=isDraft", "--jq=.isDraft"])?.output()?;
    let error = String::from_utf8_lossy(&shown.stderr);
    match shown.stdout.trim_ascii() {
        b"true" => Ok(true),
        b"false" => {
            let published = format!("{VERSION} is published already; release a new version");
            refuse(Failure(published), dry_run).map(|()| false)
        }
        _ if error.contains("release not found") => Ok(false),
        _ => Err(Failure(format!("cannot look for the release v{VERSION}: {}", error.trim()))),
    }
}

/// The URL of the repository that runs the workflow.
fn repository() -> Outcome<String> {
    let variable = |name| env::var(name).map_err(|_| Failure(format!("{name} is not set")));
    Ok(format!("{}/{}", variable("GITHUB_SERVER_URL")?, variable("GITHUB_REPOSITORY")?))
}

/// A subcommand of `gh release` for the tag of this version.
fn gh(verb: &str, args: &[&str]) -> Outcome<Command> {
    if !tools::on_path("gh") {
        dist::debian_packages(&["gh"])?;
    }
    let mut gh =
        command("gh", &["release", verb, &format!("v{VERSION}"), "--repo", &repository()?]);
    gh.args(args);
    Ok(gh)
}

/// The section of this version in the changelog, without its heading.
pub fn release_notes() -> Outcome<String> {
    let changelog = read_text(&root().join("CHANGELOG.md"))?;
    let (_, rest) = (changelog.split_once(&format!("\n## {VERSION}\n")))
        .ok_or(format!("CHANGELOG.md has no section for {VERSION}"))?;
    Ok(rest.split("\n## ").next().unwrap_or_default().trim().to_owned())
}

/// Points the links into the manual at `sources`, because a release is shown at another address.
fn with_absolute_links(notes: &str, sources: &str) -> String {
    notes.replace("](docs/", &format!("]({sources}/docs/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notes_are_one_section_whose_links_are_all_absolute() {
        let notes = with_absolute_links(&release_notes().unwrap(), "https://git.invalid/a");
        assert!(!notes.is_empty() && !notes.contains("\n## "));
        assert_eq!(notes.matches("](").count(), notes.matches("](https://").count(), "{notes}");
    }
}
