//! The packaged Helm charts. `helm package` writes the same layout, but with the current time.

use flate2::Compression;

use super::payload::read_all;
use crate::publish::Registry;
use crate::tools::{self, Outcome, VERSION, files_below, root};
use crate::tree::Tree;

/// Returns the name and the content of the archive of a chart in `deploy/helm`. With a
/// registry, the chart's image is by default the one that is published there.
pub fn build(chart: &str, registry: Option<&Registry>) -> Outcome<(String, Vec<u8>)> {
    let source = root().join("deploy/helm").join(chart);
    let legal = read_all(&root(), ["LICENSE", "NOTICE"].map(String::from))?;
    let mut tree = Tree::default();
    for (name, mut content) in read_all(&source, files_below(&source)?)?.into_iter().chain(legal) {
        if let Some(registry) = registry
            && name == "values.yaml"
        {
            let values = String::from_utf8_lossy(&content);
            let line = |prefix: &str| format!("\n  repository: {prefix}{chart}\n");
            assert!(values.contains(&line("")), "the chart {chart} names its image in another way");
            content = values.replace(&line(""), &line(&format!("{}/", registry.as_str()))).into();
        }
        tree.add_file(&format!("{chart}/{name}"), content)?;
    }
    let archive = tree.tar(tools::source_time()?)?;
    Ok((format!("{chart}-{VERSION}.tgz"), tools::gzip(&archive, Compression::best())?))
}
