//! The RPM package. Its description and scriptlets are in `packaging/rpm`.
//!
//! It contains the static executable. The one with Kerberos needs the glibc of the Debian that
//! built it, which is newer than that of RHEL 8 and 9.

use std::path::Path;

use rpm::{
    BuildConfig, CompressionWithLevel, Dependency, FileOptions, FileOptionsBuilder, PackageBuilder,
    Scriptlet,
};

use super::layout::{DOCUMENTS, Layout};
use super::payload::Payload;
use super::{maintainer, template};
use crate::tools::{Failure, Outcome, VERSION, read, root};
use crate::tree::{Node, What};

const SUMMARY: &str = "Coordination server compatible with Apache ZooKeeper";
/// The number that distinguishes several packages of one version.
const RELEASE: &str = "1";
const LAYOUT: Layout = Layout {
    units: "usr/lib/systemd/system",
    zsh_completions: "site-functions",
    licenses: "usr/share/licenses/oxkeeper",
};

/// Returns the name and the content of the package.
pub fn build(payload: &Payload) -> Outcome<(String, Vec<u8>)> {
    let time = u32::try_from(payload.time).map_err(|_| "SOURCE_DATE_EPOCH is out of range")?;
    let config = BuildConfig::v4().compression(CompressionWithLevel::Gzip(9)).source_date(time);
    let (license, machine) = (env!("CARGO_PKG_LICENSE"), payload.target.machine());
    // A version cannot contain a hyphen. With a tilde, a prerelease sorts before its release.
    let version = VERSION.replace('-', "~");
    let mut package = PackageBuilder::new("oxkeeper", &version, license, machine, SUMMARY);
    package
        .using_config(config)
        .release(RELEASE)
        .description(template("rpm/description", &[])?.trim_end())
        .packager(maintainer()?)
        // These are paths, because Red Hat and SUSE name the package that has them differently.
        .requires(Dependency::script_pre("/usr/sbin/groupadd"))
        .requires(Dependency::script_pre("/usr/sbin/useradd"))
        .suggests(Dependency::any("ca-certificates"))
        .suggests(Dependency::any("logrotate"))
        .pre_install_script(scriptlet("pre")?)
        .post_install_script(scriptlet("post")?)
        .pre_uninstall_script(scriptlet("preun")?)
        .post_uninstall_script(scriptlet("postun")?);

    let mut tree = LAYOUT.files(payload)?;
    tree.add_file(&format!("{}/LICENSE", LAYOUT.licenses), read(&root().join("LICENSE"))?)?;
    for (path, node) in tree {
        add(&mut package, &path, node)?;
    }
    let mut bytes = Vec::new();
    package.build()?.write(&mut bytes)?;
    Ok((format!("oxkeeper-{VERSION}-{RELEASE}.{machine}.rpm"), bytes))
}

fn scriptlet(name: &str) -> Outcome<Scriptlet> {
    Ok(Scriptlet::new(template(&format!("rpm/{name}"), &[])?).prog(vec!["/bin/sh"]))
}

/// Adds a file, a link, or one of Oxkeeper's own directories to the package.
fn add(package: &mut PackageBuilder, path: &str, node: Node) -> Outcome {
    let absolute = format!("/{path}");
    let finish = |options| with_attributes(options, Path::new(path), node.mode as u16);
    match node.what {
        // A directory such as /usr/bin would conflict with the package that owns it.
        What::Dir if !path.split('/').any(|name| name == "oxkeeper") => return Ok(()),
        What::Dir => package.with_dir_entry(finish(FileOptions::dir(absolute)))?,
        What::Link(target) => package.with_symlink(FileOptions::symlink(absolute, target))?,
        What::File(content) => {
            let options = with_role(FileOptions::new(absolute), Path::new(path));
            package.with_file_contents(content, finish(options))?
        }
    };
    Ok(())
}

/// Sets the owner and the mode. The configuration is hidden from other users, and belongs to the
/// server's user because a membership change rewrites it.
fn with_attributes(options: FileOptionsBuilder, path: &Path, mode: u16) -> FileOptionsBuilder {
    if path.starts_with("etc/oxkeeper") {
        options.user("oxkeeper").group("oxkeeper").permissions(mode & 0o770)
    } else {
        options.permissions(mode)
    }
}

/// Marks a file as `%config(noreplace)`, `%license` or `%doc`, according to its directory.
fn with_role(options: FileOptionsBuilder, path: &Path) -> FileOptionsBuilder {
    if path.starts_with("etc") {
        options.config().noreplace()
    } else if path.starts_with(LAYOUT.licenses) {
        options.license()
    } else if path.starts_with(DOCUMENTS) || path.starts_with("usr/share/man") {
        options.doc()
    } else {
        options
    }
}

impl From<rpm::Error> for Failure {
    fn from(error: rpm::Error) -> Self {
        Failure(format!("cannot build the rpm: {error}"))
    }
}
