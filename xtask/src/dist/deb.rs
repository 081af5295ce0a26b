//! The Debian package. Its control files and maintainer scripts are in `packaging/debian`.

use std::fs;

use flate2::Compression;
use jiff::Timestamp;

use super::layout::{DOCUMENTS, Layout};
use super::payload::Payload;
use super::{maintainer, template};
use crate::cross::Sysroot;
use crate::tools::{self, Outcome, VERSION, command, output};
use crate::tree::{Node, Tree};

const LAYOUT: Layout = Layout {
    units: "lib/systemd/system",
    zsh_completions: "vendor-completions",
    licenses: DOCUMENTS,
};

/// Returns the name and the content of the package.
pub fn build(payload: &Payload) -> Outcome<(String, Vec<u8>)> {
    let maintainer = maintainer()?;
    let mut tree = installed_files(payload, &maintainer)?;
    add_control_files(&mut tree, payload, &maintainer)?;

    let directory = tempfile::tempdir()?;
    let mut root = Tree::default();
    // The mode of this directory becomes that of `./` in the package.
    root.insert("root", Node::dir(0o755))?;
    root.unpack(directory.path(), payload.time)?;
    tree.unpack(&directory.path().join("root"), payload.time)?;
    let name = format!("oxkeeper_{VERSION}_{}.deb", payload.target.architecture());
    let mut dpkg = command("dpkg-deb", &["--root-owner-group", "-Zxz", "--build", "root", &name]);
    output(dpkg.current_dir(directory.path()).env("SOURCE_DATE_EPOCH", payload.time.to_string()))?;
    let bytes = tools::read(&directory.path().join(&name))?;
    Ok((name, bytes))
}

fn installed_files(payload: &Payload, maintainer: &str) -> Outcome<Tree> {
    let mut tree = LAYOUT.files(payload)?;
    for (path, source) in [
        ("etc/needrestart/conf.d/oxkeeper.conf", "debian/needrestart.conf"),
        ("usr/share/doc/oxkeeper/copyright", "debian/copyright"),
    ] {
        tree.add_file(path, template(source, &[])?)?;
    }
    let date = i64::try_from(payload.time).ok().and_then(|time| Timestamp::from_second(time).ok());
    let date = date.ok_or("SOURCE_DATE_EPOCH is out of range")?.strftime("%a, %d %b %Y %T +0000");
    let values = [("MAINTAINER", maintainer), ("DATE", &date.to_string())];
    let changelog = template("debian/changelog", &values)?;
    let changelog = tools::gzip(changelog.as_bytes(), Compression::best())?;
    tree.add_file(&format!("{DOCUMENTS}/changelog.gz"), changelog)?;
    Ok(tree)
}

fn add_control_files(tree: &mut Tree, payload: &Payload, maintainer: &str) -> Outcome {
    let kibibytes: usize = tree.files().map(|(_, content)| content.len().div_ceil(1024)).sum();
    let (configuration, others): (Vec<&str>, Vec<&str>) =
        tree.files().map(|(path, _)| path).partition(|path| path.starts_with("etc/"));
    let conffiles: String = configuration.iter().map(|path| format!("/{path}\n")).collect();

    let directory = tempfile::tempdir()?;
    tree.unpack(directory.path(), payload.time)?;
    let md5sums = output(command("md5sum", &others).current_dir(directory.path()))?;
    // dpkg-shlibdeps works only in a source package's directory, but needs nothing from it.
    fs::create_dir(directory.path().join("debian"))?;
    fs::create_dir(directory.path().join("DEBIAN"))?;
    fs::write(directory.path().join("debian/control"), "")?;
    let mut shlibdeps = command("dpkg-shlibdeps", &["-O"]);
    if let Some(sysroot) = Sysroot::of(payload.kind, payload.target)? {
        sysroot.configure_shlibdeps(&mut shlibdeps);
    } else {
        shlibdeps.arg(format!("-l{}", payload.target.debian_libraries()));
    }
    shlibdeps.arg(directory.path().join("usr/bin/oxkeeper"));
    let libraries = output(shlibdeps.current_dir(directory.path()))?;
    let libraries = (libraries.trim().strip_prefix("shlibs:Depends="))
        .ok_or("dpkg-shlibdeps found no shared library in the executable")?;

    let values = [
        ("ARCHITECTURE", payload.target.architecture()),
        ("MAINTAINER", maintainer),
        ("SIZE", &kibibytes.to_string()),
        ("LIBRARIES", libraries),
    ];
    tree.add_file("DEBIAN/control", template("debian/control", &values)?)?;
    tree.add_file("DEBIAN/conffiles", conffiles)?;
    tree.add_file("DEBIAN/md5sums", md5sums)?;
    for script in ["postinst", "prerm", "postrm"] {
        let content = template(&format!("debian/{script}"), &[])?;
        tree.add(&format!("DEBIAN/{script}"), Node::file(0o755, content.into_bytes()))?;
    }
    Ok(())
}
