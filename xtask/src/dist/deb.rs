//! The Debian package. Its control files and maintainer scripts are in `packaging/debian`.

use std::{env, fs};

use chrono::DateTime;
use flate2::Compression;

use super::payload::{self, Payload, SCRIPTS};
use super::template;
use crate::tools::{self, Outcome, VERSION, command, output};
use crate::tree::{Node, Tree};

const DOCUMENTS: &str = "usr/share/doc/oxkeeper";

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
    let gzip = |content: &[u8]| tools::gzip(content, Compression::best());
    let mut tree = Tree::default();
    tree.add("usr/bin/oxkeeper", Node::file(0o755, payload.executable.clone()))?;
    // The scripts are not on the path, where they could hide those of Apache ZooKeeper. They look
    // for the configuration in `../conf`.
    for script in SCRIPTS {
        tree.add(&format!("usr/share/oxkeeper/bin/{script}"), Node::link("../../../bin/oxkeeper"))?;
    }
    tree.add("usr/share/oxkeeper/conf", Node::link("/etc/oxkeeper"))?;
    for (path, source) in [
        ("etc/default/oxkeeper", "debian/default"),
        ("etc/logrotate.d/oxkeeper", "logrotate"),
        ("etc/needrestart/conf.d/oxkeeper.conf", "debian/needrestart.conf"),
        ("etc/oxkeeper/zoo.cfg", "zoo.cfg"),
        ("lib/systemd/system/oxkeeper.service", "oxkeeper.service"),
        ("usr/share/doc/oxkeeper/copyright", "debian/copyright"),
    ] {
        let values = [("PREFIX", "/usr"), ("DATA_DIR", "/var/lib/oxkeeper")];
        tree.add_file(path, template(source, &values)?)?;
    }
    for (name, content) in payload.completions("vendor-completions")? {
        tree.add_file(&format!("usr/share/{name}"), content)?;
    }
    for (name, content) in payload.man_pages()? {
        tree.add_file(&format!("usr/share/man/man1/{name}.gz"), gzip(&content)?)?;
    }
    for (name, content) in payload::monitoring()? {
        tree.add_file(&format!("usr/share/oxkeeper/{name}"), content)?;
    }
    for (name, content) in payload::manual()?.into_iter().chain(payload.legal()?) {
        tree.add_file(&format!("{DOCUMENTS}/{name}"), content)?;
    }
    let date = i64::try_from(payload.time).ok().and_then(|time| DateTime::from_timestamp(time, 0));
    let date = date.ok_or("SOURCE_DATE_EPOCH is out of range")?.format("%a, %d %b %Y %T +0000");
    let values = [("MAINTAINER", maintainer), ("DATE", &date.to_string())];
    let changelog = template("debian/changelog", &values)?;
    tree.add_file(&format!("{DOCUMENTS}/changelog.gz"), gzip(changelog.as_bytes())?)?;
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

/// The package's `Maintainer`: `DEBFULLNAME` and `DEBEMAIL`, or else the last commit's committer.
fn maintainer() -> Outcome<String> {
    if let (Ok(name), Ok(address)) = (env::var("DEBFULLNAME"), env::var("DEBEMAIL")) {
        return Ok(format!("{name} <{address}>"));
    }
    let committer = output(&mut command("git", &["log", "-1", "--format=%cn <%ce>"]))
        .map_err(|why| format!("{why}; name the maintainer in DEBFULLNAME and DEBEMAIL"))?;
    Ok(committer.trim().to_owned())
}
