//! Collects the sources that licenses require beside the binaries.
//!
//! The static executables contain glibc, whose LGPL asks for its source and for a way to link the
//! program again. Two images also contain Debian packages, some of them under the GPL.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::registry::IMAGES;
use crate::binary::Target;
use crate::tools::{self, Outcome, VERSION, command, output};
use crate::{cross, dist, image, install, notices};

/// The format in which dpkg prints the source of a package, as `apt-get source` takes it.
const SOURCE: &str = "${source:Package}=${source:Version}";

/// Writes the source of this commit and Debian's sources into `packages`, with their checksums.
pub fn write(targets: &[Target], packages: &Path) -> Outcome {
    fs::create_dir_all(packages)?;
    let top = format!("oxkeeper-{VERSION}");
    let mut archive = command("git", &["archive", &format!("--prefix={top}/"), "HEAD", "--output"]);
    tools::run(archive.arg(packages.join(format!("{top}-source.tar.gz"))))?;

    let mut wanted = BTreeSet::new();
    for target in targets {
        cross::install_tools(*target)?;
        wanted.insert(linked_glibc(*target)?);
        for (image, kind) in IMAGES {
            for deb in image::debian_files(image, kind, *target)? {
                let format = format!("--showformat={SOURCE}");
                wanted.insert(output(command("dpkg-deb", &["--show", &format]).arg(deb))?);
            }
        }
    }
    let scratch = tempfile::tempdir()?;
    let name = format!("{top}-debian-sources");
    install::download_sources(&wanted, scratch.path(), &scratch.path().join(&name))?;
    let mut tar = command("tar", &["--create", "--sort=name", "--file"]);
    tar.arg(packages.join(format!("{name}.tar"))).arg(&name);
    tools::run(tar.current_dir(scratch.path()))?;
    dist::write_checksums(packages)
}

/// The source package of the glibc that the static executables for `target` contain.
fn linked_glibc(target: Target) -> Outcome<String> {
    let format = format!("--showformat={SOURCE}, ${{Built-Using}}\n");
    let package = notices::c_library_package(target)?;
    let shown = output(&mut command("dpkg-query", &["--show", &format, &package]))?;
    Ok(glibc_among(&shown).ok_or(format!("dpkg names no source of glibc for {package}"))?)
}

/// Finds glibc in a list of sources. A cross compiler's library has it only as `glibc (= 2.36-8)`.
fn glibc_among(sources: &str) -> Option<String> {
    let mut sources = sources.split([',', '\n']).map(|source| source.replace([' ', '(', ')'], ""));
    sources.find(|source| source.starts_with("glibc="))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn glibc_is_the_source_of_a_package_or_was_built_into_it() {
        assert_eq!(glibc_among("glibc=2.36-9+deb12u1, \n").unwrap(), "glibc=2.36-9+deb12u1");
        let cross = "cross-toolchain-base=66, linux (= 6.1.4-1), glibc (= 2.36-8)\n";
        assert_eq!(glibc_among(cross).unwrap(), "glibc=2.36-8");
        assert_eq!(glibc_among("musl=1.2, \n"), None);
    }
}
