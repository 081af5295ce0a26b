//! The tarballs. The server's has the layout of Apache ZooKeeper's, with `bin/` and `conf/`.

use flate2::Compression;

use super::payload::{self, Payload, SCRIPTS};
use super::{stem, template};
use crate::binary::Kind;
use crate::tools::{self, Outcome, VERSION, root};
use crate::tree::{Node, Tree};

/// Returns the name and the content of the server's tarball.
pub fn build(payload: &Payload, compression: Compression) -> Outcome<(String, Vec<u8>)> {
    let top = format!("oxkeeper-{VERSION}");
    let mut tree = Tree::default();
    tree.add(&format!("{top}/bin/oxkeeper"), Node::file(0o755, payload.executable.clone()))?;
    for script in SCRIPTS {
        tree.add(&format!("{top}/bin/{script}"), Node::link("oxkeeper"))?;
    }
    // The sample is not called zoo.cfg, so that unpacking never replaces a user's configuration.
    let sample = template("zoo.cfg", &[("DATA_DIR", "data")])?;
    tree.add_file(&format!("{top}/conf/zoo_sample.cfg"), sample)?;
    let unit = template("oxkeeper.service", &[("PREFIX", "/opt/oxkeeper")])?;
    tree.add_file(&format!("{top}/systemd/oxkeeper.service"), unit)?;
    let logrotate = template("logrotate", &[("PREFIX", "/opt/oxkeeper")])?;
    tree.add_file(&format!("{top}/logrotate/oxkeeper"), logrotate)?;
    tree.add_file(&format!("{top}/LICENSE"), tools::read(&root().join("LICENSE"))?)?;
    for (folder, files) in [
        ("", payload.legal()?),
        ("share/", payload.completions("site-functions")?),
        ("share/doc/oxkeeper/", payload::manual()?),
        ("share/oxkeeper/", payload::monitoring()?),
        ("share/man/man1/", payload.man_pages()?),
    ] {
        for (name, content) in files {
            tree.add_file(&format!("{top}/{folder}{name}"), content)?;
        }
    }
    let name = format!("{}.tar.gz", stem(Kind::Static, payload.target.machine()));
    Ok((name, tools::gzip(&tree.tar(payload.time)?, compression)?))
}

/// Returns the name and the content of the operator's tarball.
pub fn operator(payload: &Payload) -> Outcome<(String, Vec<u8>)> {
    let program = Kind::Operator.program();
    let top = format!("{program}-{VERSION}");
    let mut tree = Tree::default();
    tree.add(&format!("{top}/bin/{program}"), Node::file(0o755, payload.executable.clone()))?;
    tree.add_file(&format!("{top}/LICENSE"), tools::read(&root().join("LICENSE"))?)?;
    for (name, content) in payload.legal()? {
        tree.add_file(&format!("{top}/{name}"), content)?;
    }
    let name = format!("{}.tar.gz", stem(Kind::Operator, payload.target.machine()));
    Ok((name, tools::gzip(&tree.tar(payload.time)?, Compression::best())?))
}
