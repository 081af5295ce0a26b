//! The packaged Helm charts. `helm package` writes the same layout, but with the current time.

use flate2::Compression;

use super::payload::read_all;
use crate::tools::{self, Outcome, VERSION, files_below, root};
use crate::tree::Tree;

/// Returns the name and the content of the archive of a chart in `deploy/helm`.
pub fn build(chart: &str) -> Outcome<(String, Vec<u8>)> {
    let source = root().join("deploy/helm").join(chart);
    let legal = read_all(&root(), ["LICENSE", "NOTICE"].map(String::from))?;
    let mut tree = Tree::default();
    for (name, content) in read_all(&source, files_below(&source)?)?.into_iter().chain(legal) {
        tree.add_file(&format!("{chart}/{name}"), content)?;
    }
    let archive = tree.tar(tools::source_time()?)?;
    Ok((format!("{chart}-{VERSION}.tgz"), tools::gzip(&archive, Compression::best())?))
}
