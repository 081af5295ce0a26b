//! Finds the JVM flags of an installed Apache ZooKeeper, for `oxkeeper migrate check`.
//!
//! `flags` explains what becomes of each flag. `running` compares the flags in the start scripts
//! with those of the running JVM.

mod flags;
mod running;

use std::path::{Path, PathBuf};

use oxkeeper_admin::Finding;

use crate::script::Script;
use crate::script_env::{self, ScriptEnv};
use crate::{control, environment};

/// The variables of this process that the environment files see. The others are not the service's.
const LOGIN_VARIABLES: [&str; 4] = ["HOME", "LOGNAME", "PATH", "USER"];

/// The result of [`examine_flags`].
#[derive(Debug)]
pub struct Examined {
    /// What becomes of the flags. The findings about the environment files are of `scripts`.
    pub findings: Vec<Finding>,
    /// The server's properties, as arguments `-Dname=value`.
    pub properties: Vec<String>,
    /// `zookeeper.root.logger` of the running JVM, or else as the start scripts would pass it.
    pub root_logger: Option<String>,
}

/// Returns the systemd unit, without `.service`, of the Apache ZooKeeper server that is running
/// with the zoo.cfg at the absolute path `path`.
pub fn running_unit(path: &Path) -> Option<String> {
    running::unit(Path::new("/proc"), path)
}

/// Returns the environment files of the server whose zoo.cfg has the absolute path `path`.
pub fn environment_files(path: &Path) -> Vec<PathBuf> {
    path.parent().map(script_env::files).unwrap_or_default()
}

/// Runs the environment files of the server whose zoo.cfg has the absolute path `path`, and
/// examines its flags.
pub fn examine_flags(path: &Path) -> Examined {
    let mut findings = Vec::new();
    let login = environment::process_variables().filter(|it| LOGIN_VARIABLES.contains(&&*it.0));
    let directory = path.parent().map(Path::to_owned);
    let script = Script::new(directory, ScriptEnv::inheriting(login)).inspect();
    let (env, scripted) = (&script.env, script.flags(path));
    for said in &scripted.findings {
        let text = said.text.clone();
        findings.push(match said.grave {
            true => Finding::problem(
                "scripts",
                text,
                "correct this first, because Oxkeeper would refuse to start",
            ),
            false => Finding::warning(
                "scripts",
                text,
                "if the server needs a setting from there, write it into the configuration file",
            ),
        });
    }
    let words = || scripted.applied.iter().map(|flag| flag.text.as_str());
    findings.extend(flags::judge(words()));
    findings.extend(flags::sources(&scripted.applied));
    let mut properties = scripted.properties();
    let entries = control::read(path);
    let compared = running::compare(Path::new("/proc"), path, &entries, &scripted.applied);
    findings.extend(compared.findings);
    // The rest is judged as the server runs today.
    properties.extend(compared.missing);
    let is_limit =
        |key: &str, value: &str| key.ends_with("oxkeeper.memoryLimit") && !value.is_empty();
    let mut defined = properties.iter().filter_map(|word| word.split_once('='));
    if !entries.iter().any(|it| is_limit(&it.key, &it.value))
        && !defined.any(|(key, value)| is_limit(key, value))
    {
        // Apache ZooKeeper's start script has this default, and later flags replace it.
        let default = format!("-Xmx{}m", env.get("ZK_SERVER_HEAP").as_deref().unwrap_or("1000"));
        let heaps = [default.as_str()].into_iter().chain(words()).chain(compared.heap.as_deref());
        findings.extend(flags::propose_memory_limit(heaps));
    }
    let root_logger = running::property(Path::new("/proc"), path, "zookeeper.root.logger");
    Examined { findings, properties, root_logger: root_logger.or(env.get("ZOO_LOG4J_PROP")) }
}
