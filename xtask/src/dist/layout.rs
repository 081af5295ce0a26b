//! The files that both the deb and the rpm install, and their paths.

use flate2::Compression;

use super::payload::{self, Payload, SCRIPTS};
use super::template;
use crate::tools::{self, Outcome};
use crate::tree::{Node, Tree};

/// The directory of the manual.
pub const DOCUMENTS: &str = "usr/share/doc/oxkeeper";

/// The directories in which distributions differ.
pub struct Layout {
    /// The directory of systemd units.
    pub units: &'static str,
    /// The directory of completions, below `usr/share/zsh`.
    pub zsh_completions: &'static str,
    /// The directory of the third-party licenses and the SBOM.
    pub licenses: &'static str,
}

impl Layout {
    /// The executable, the configuration, the unit and the documentation, all owned by root.
    pub fn files(&self, payload: &Payload) -> Outcome<Tree> {
        let mut tree = Tree::default();
        tree.add("usr/bin/oxkeeper", Node::file(0o755, payload.executable.clone()))?;
        // The scripts are not on the path, where they could hide those of Apache ZooKeeper. They
        // look for the configuration in `../conf`.
        for script in SCRIPTS {
            let link = Node::link("../../../bin/oxkeeper");
            tree.add(&format!("usr/share/oxkeeper/bin/{script}"), link)?;
        }
        tree.add("usr/share/oxkeeper/conf", Node::link("/etc/oxkeeper"))?;
        // Change the files in `etc` only for a good reason, even their comments: dpkg stops an
        // upgrade with a question if both the user and the package have changed one.
        for (path, source) in [
            ("etc/default/oxkeeper", "default"),
            ("etc/logrotate.d/oxkeeper", "logrotate"),
            ("etc/oxkeeper/zoo.cfg", "zoo.cfg"),
            (&format!("{}/oxkeeper.service", self.units), "oxkeeper.service"),
        ] {
            let values = [("PREFIX", "/usr"), ("DATA_DIR", "/var/lib/oxkeeper")];
            tree.add_file(path, template(source, &values)?)?;
        }
        for (name, content) in payload.man_pages()? {
            let compressed = tools::gzip(&content, Compression::best())?;
            tree.add_file(&format!("usr/share/man/man1/{name}.gz"), compressed)?;
        }
        for (directory, files) in [
            ("usr/share", payload.completions(self.zsh_completions)?),
            ("usr/share/oxkeeper", payload::monitoring()?),
            (DOCUMENTS, payload::manual()?),
            (self.licenses, payload.legal()?),
        ] {
            for (name, content) in files {
                tree.add_file(&format!("{directory}/{name}"), content)?;
            }
        }
        Ok(tree)
    }
}
