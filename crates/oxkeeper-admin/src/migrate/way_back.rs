//! Finds settings that Oxkeeper accepts, but the installed Apache ZooKeeper refuses or ignores.

use std::fs;
use std::path::Path;

use oxkeeper_common::bounded;
use oxkeeper_config::properties::{self, Property};

use super::versions::numbers;
use crate::Finding;
use crate::ensemble::{Ensemble, is_ours};

const OF: &str = "rollback";
/// The first release of Apache ZooKeeper that understands all these settings.
const UNDERSTOOD_FROM: [u32; 3] = [3, 10, 0];

/// Warns about the settings in the zoo.cfg `file`, unless Apache ZooKeeper is known to be new enough.
pub fn findings(file: &Path, ensemble: Option<&Ensemble>) -> Vec<Finding> {
    let servers = ensemble.into_iter().flat_map(|ensemble| &ensemble.servers);
    let running = servers.filter_map(|server| server.summary.version.as_deref());
    let running = running.filter(|version| !is_ours(version)).filter_map(numbers);
    if running.chain(installed(file)).min().is_some_and(|oldest| oldest >= UNDERSTOOD_FROM) {
        return Vec::new();
    }
    let read = |file: &Path| properties::parse_file(&bounded::read(file).ok()?).ok();
    let mut entries = read(file).unwrap_or_default();
    let dynamic = entries.iter().rfind(|entry| entry.key == "dynamicConfigFile");
    entries
        .extend(dynamic.and_then(|entry| read(Path::new(entry.value.trim()))).unwrap_or_default());
    // The last line with a key wins.
    let is_last = |at: usize| entries[at + 1..].iter().all(|later| later.key != entries[at].key);
    (0..entries.len()).filter(|at| is_last(*at)).filter_map(|at| judge(&entries[at])).collect()
}

/// Returns the versions of the jars in the installation to which `file` belongs.
fn installed(file: &Path) -> impl Iterator<Item = [u32; 3]> {
    let jars = fs::read_dir(file.with_file_name("../lib")).into_iter().flatten().flatten();
    jars.filter_map(|jar| {
        numbers(jar.file_name().to_str()?.strip_prefix("zookeeper-")?.strip_suffix(".jar")?)
    })
}

fn judge(Property { key, value, .. }: &Property) -> Option<Finding> {
    let value = value.trim();
    let refused = |remedy| {
        let what = format!(
            "Apache ZooKeeper before 3.10 does not start with {key}={value}, so a restart or a \
             rollback would fail"
        );
        Some(Finding::warning(OF, what, remedy))
    };
    let store = key.strip_prefix("ssl.").map(|rest| rest.trim_start_matches("quorum."));
    if key == "autopurge.purgeInterval" && value.parse::<i32>().is_err() {
        refused("write a whole number of hours, without a unit")
    } else if key.starts_with("server.") && value.trim_end_matches(';').matches(';').count() > 1 {
        refused("move the TLS port to secureClientPort")
    } else if matches!(store, Some("server.trustStore.location" | "client.keyStore.location")) {
        let what = format!("Apache ZooKeeper before 3.10 ignores {key}, and uses the common store");
        Some(Finding::warning(OF, what, "check that the common store suits both directions"))
    } else if key.starts_with("oxkeeper.ssl.") && key.ends_with(".crl.files") {
        let what = format!(
            "Apache ZooKeeper ignores {key}, and refuses a certificate whose revocation list it \
             cannot download"
        );
        Some(Finding::warning(OF, what, "for a rollback, remove ssl.crl and ssl.quorum.crl"))
    } else {
        None
    }
}
