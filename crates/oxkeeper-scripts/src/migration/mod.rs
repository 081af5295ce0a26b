//! Finds the JVM flags of an installed Apache ZooKeeper, for `oxkeeper migrate check`.
//!
//! `flags` explains what becomes of each flag. `running` compares the flags in the start scripts
//! with those of the running JVM.

mod flags;
mod running;

use std::path::Path;

use oxkeeper_admin::Finding;

use crate::control;
use crate::flags::{Flags, Launcher};
use crate::script_env::{self, ScriptEnv};

/// Returns the systemd unit, without `.service`, of the Apache ZooKeeper server that is running
/// with the zoo.cfg at the absolute path `path`.
pub fn running_unit(path: &Path) -> Option<String> {
    running::unit(Path::new("/proc"), path)
}

/// Returns the value of `zookeeper.root.logger` in the JVM that runs with the zoo.cfg `path`, or
/// else the one that Apache ZooKeeper's scripts would pass.
pub fn root_logger(path: &Path) -> Option<String> {
    running::property(Path::new("/proc"), path, "zookeeper.root.logger").or_else(|| {
        let mut env = ScriptEnv::default();
        script_env::read_files(path.parent()?, &mut env);
        env.get("ZOO_LOG4J_PROP")
    })
}

/// Examines the flags of the server whose zoo.cfg has the absolute path `path`. Also returns its
/// properties as arguments `-Dname=value`.
pub fn examine_flags(path: &Path) -> (Vec<Finding>, Vec<String>) {
    let mut findings = Vec::new();
    let directory = path.parent().unwrap_or(Path::new("/"));
    // The variables of this shell are not those of the service.
    let mut env = ScriptEnv::default();
    let of_files = script_env::read_files(directory, &mut env);
    let scripted = Flags::collect(&env, Launcher::of_service(directory, path));
    let has_shell = script_env::shell::for_files(&env).is_some();
    let (for_shell, others): (Vec<_>, Vec<_>) =
        of_files.iter().chain(&scripted.findings).partition(|it| has_shell && it.needs_shell);
    for said in &for_shell {
        findings.push(Finding::warning(
            "scripts",
            format!("this check runs no shell, so it is incomplete: {}", said.text),
            "no change is needed on this host, where a start runs the file in Bash. `oxkeeper \
             control print-cmd` runs it too, and shows the flags",
        ));
    }
    let lacks_flag = has_shell && scripted.findings.iter().any(|said| said.needs_shell);
    let is_complete = !lacks_flag && !for_shell.iter().any(|said| said.grave);
    for said in others {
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
    let compared =
        running::compare(Path::new("/proc"), path, &entries, &scripted.applied, is_complete);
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
    (findings, properties)
}
