//! Compares the `-D` flags of the running JVM with those that `oxkeeper control` would find.
//!
//! A flag may be written into a systemd unit or into an edited start script, where Oxkeeper does
//! not look. The JVM's command line and environment show every flag, wherever it came from.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use oxkeeper_admin::Finding;
use oxkeeper_common::bounded;
use oxkeeper_config::properties::Property;

use super::flags::{OF, lost_restrictions};
use crate::flags::{Flag, Flags, Launcher, java, listed, property, settings};
use crate::script_env::ScriptEnv;
use crate::start::files::is_same_file;

/// The main classes of Apache ZooKeeper's server.
const MAIN_CLASSES: [&str; 2] = [
    "org.apache.zookeeper.server.quorum.QuorumPeerMain",
    "org.apache.zookeeper.server.ZooKeeperServerMain",
];

/// The result of [`compare`].
#[derive(Debug, Default)]
pub struct Comparison {
    pub findings: Vec<Finding>,
    /// The flags of the JVM that the files do not give, as words `-Dname=value`.
    pub missing: Vec<String>,
    /// The JVM's flag `-Xmx`, if it has one.
    pub heap: Option<String>,
}

/// A process that runs Apache ZooKeeper's server.
struct Jvm {
    pid: String,
    /// Its directory in `/proc`.
    dir: PathBuf,
    /// Its options, in rising precedence, or the reason why they cannot be read.
    options: Result<Vec<Flag>, String>,
    /// Its variables. Only its own user and root may read them.
    environment: Option<Vec<(String, String)>>,
    /// The argument after the main class.
    config: PathBuf,
}

/// Finds the JVMs under `proc` that run with the file `config`, and compares their flags with
/// `scripted`. A flag whose key is among the `entries` of the file has no effect and is left out.
pub fn compare(proc: &Path, config: &Path, entries: &[Property], scripted: &[Flag]) -> Comparison {
    let mut comparison = Comparison::default();
    for jvm in jvms(proc, config) {
        jvm.compare(entries, scripted, &mut comparison);
        let heap = jvm.options.iter().flatten().rfind(|flag| flag.text.starts_with("-Xmx"));
        comparison.heap = heap.map(|flag| flag.text.clone());
    }
    if comparison.findings.is_empty() {
        comparison.findings.push(Finding::ok(
            OF,
            "no running JVM was found that uses this file, so flags in a systemd unit or in an \
             edited start script were not checked",
        ));
    }
    comparison
}

/// Returns the JVMs under `proc` that run with the file `config`.
fn jvms(proc: &Path, config: &Path) -> impl Iterator<Item = Jvm> {
    let processes = fs::read_dir(proc).into_iter().flatten().flatten();
    processes.filter_map(|process| Jvm::read(process.path())).filter(|jvm| jvm.uses(config))
}

/// Returns a system property of the JVM under `proc` that runs with the file `config`.
pub fn property(proc: &Path, config: &Path, name: &str) -> Option<String> {
    let prefix = format!("-D{name}=");
    let options = jvms(proc, config).find_map(|jvm| jvm.options.ok())?;
    options.iter().rev().find_map(|flag| flag.text.strip_prefix(&prefix)).map(str::to_owned)
}

/// Returns the systemd unit of the JVM under `proc` that runs with the file `config`.
pub fn unit(proc: &Path, config: &Path) -> Option<String> {
    jvms(proc, config)
        .find_map(|jvm| unit_of(&bounded::read_to_string(jvm.dir.join("cgroup")).ok()?))
}

/// Finds ZooKeeper's system unit in the text of `/proc/PID/cgroup`.
fn unit_of(cgroups: &str) -> Option<String> {
    let paths = cgroups.lines().filter_map(|line| Some(line.split_once(":/system.slice/")?.1));
    let mut units = paths.filter_map(|path| path.rsplit('/').next()?.strip_suffix(".service"));
    // A JVM that cron or a supervisor has started is in their unit, which must not be changed.
    let is_zookeeper =
        |unit: &&str| ["zookeeper", "zk"].iter().any(|name| unit.to_lowercase().contains(name));
    units.find(is_zookeeper).map(str::to_owned)
}

/// Reads a file of `/proc` that holds texts, each ended by NUL.
fn read_list(path: &Path) -> Option<Vec<String>> {
    let text = String::from_utf8_lossy(&bounded::read(path).ok()?).into_owned();
    Some(text.split_terminator('\0').map(str::to_owned).collect())
}

impl Jvm {
    fn read(dir: PathBuf) -> Option<Jvm> {
        let pid = dir.file_name()?.to_str().filter(|pid| pid.parse::<u32>().is_ok())?.to_owned();
        let command_line = read_list(&dir.join("cmdline"))?;
        let (program, words) = command_line.split_first()?;
        // This leaves out `sudo java …` and `sh -c`, whose children are the JVMs.
        Path::new(program).file_name().filter(|name| name.to_string_lossy().starts_with("java"))?;
        let environment: Option<Vec<_>> = read_list(&dir.join("environ")).map(|list| {
            let pairs = list.iter().filter_map(|variable| variable.split_once('='));
            pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
        });
        let variable = |name: &str| {
            environment.iter().flatten().find(|(found, _)| found == name).map(|pair| pair.1.clone())
        };
        let options = java::options(words, variable, &dir.join("cwd"));
        // The main class may be in an argument file, and that file may be unreadable.
        let all: Vec<&str> = match &options {
            Ok(options) => options.iter().map(|flag| flag.text.as_str()).collect(),
            Err(_) => words.iter().map(String::as_str).collect(),
        };
        let config = all.iter().skip_while(|word| !MAIN_CLASSES.contains(word)).nth(1)?.into();
        Some(Jvm { pid, dir, options, environment, config })
    }

    /// Was the JVM started with this configuration file?
    fn uses(&self, config: &Path) -> bool {
        let own = match self.config.strip_prefix("/") {
            // Another user's root directory cannot be entered. It differs only in a container.
            Ok(_) if fs::metadata(self.dir.join("root")).is_err() => self.config.clone(),
            Ok(relative) => self.dir.join("root").join(relative),
            Err(_) => self.dir.join("cwd").join(&self.config),
        };
        is_same_file(&own, config)
    }

    fn compare(&self, entries: &[Property], scripted: &[Flag], comparison: &mut Comparison) {
        let jvm = format!("the running JVM (process {})", self.pid);
        let findings = &mut comparison.findings;
        let as_its_user = "run this check as the user that runs ZooKeeper";
        let options = match &self.options {
            Ok(options) => options,
            Err(why) => {
                let what = format!("the flags of {jvm} cannot be compared: {why}");
                return findings.push(Finding::problem(OF, what, as_its_user));
            }
        };
        let before = findings.len();
        if self.environment.is_none() {
            let what = format!(
                "the environment of {jvm} cannot be read, so flags in variables such as \
                 JAVA_TOOL_OPTIONS were not checked"
            );
            findings.push(Finding::warning(OF, what, as_its_user));
        }
        let env = ScriptEnv::inheriting(self.environment.iter().flatten().cloned());
        let inherited = Flags::collect(&env, Launcher::Service { is_debian: true, is_kafka: true });
        let [running, ours, inherited] = [options, scripted, &inherited.applied].map(|flags| {
            let mut found = settings(flags);
            found.retain(|name, _| entries.iter().all(|entry| entry.key != property::key(name)));
            found
        });

        let (mut lost, mut of_variables) = (Vec::new(), BTreeMap::<&str, Vec<&str>>::new());
        for (name, (flag, value)) in &running {
            if ours.get(name).is_some_and(|(_, ours)| ours == value) {
                continue;
            }
            comparison.missing.push(flag.text.clone());
            match inherited.get(name).filter(|(_, own)| own == value && !ours.contains_key(name)) {
                Some((variable, _)) => of_variables.entry(&variable.origin).or_default().push(name),
                None => lost.push(*name),
            }
        }
        if !lost.is_empty() {
            let what = format!(
                "{jvm} has {}, which the files in the configuration directory lack or set to \
                 another value",
                listed(lost)
            );
            let remedy = "a systemd unit or a start script passes these flags, and Oxkeeper would \
                          start without them. Write them into the configuration file first";
            findings.push(Finding::problem(OF, what, remedy));
        }
        for (variable, names) in of_variables {
            let what = format!("{jvm} has {} from {variable} in its environment", listed(names));
            let remedy = "Oxkeeper gets the variable if the systemd unit sets it, but not if a \
                          start script does. Check with `systemctl cat`, or write the settings \
                          into the configuration file";
            findings.push(Finding::warning(OF, what, remedy));
        }
        let added: Vec<_> = ours.iter().filter(|(name, _)| !running.contains_key(*name)).collect();
        if !added.is_empty() {
            let names = listed(added.iter().map(|(name, _)| **name));
            let what = format!("Oxkeeper would apply {names}, which {jvm} does not have");
            let remedy = "if you do not want these settings, remove the flags from the files in \
                          the configuration directory";
            findings.push(
                match added.iter().any(|(name, (_, value))| property::weakens(name, value)) {
                    true => Finding::problem(OF, what, remedy),
                    false => Finding::warning(OF, what, remedy),
                },
            );
        }
        // The flags of the scripts have been reported already.
        let mut unscripted = options.to_vec();
        unscripted.retain(|option| scripted.iter().all(|flag| flag.text != option.text));
        findings.extend(lost_restrictions(&unscripted));
        if findings.len() == before {
            findings
                .push(Finding::ok(OF, format!("{jvm} has the settings that Oxkeeper would use")));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use oxkeeper_admin::Level;

    const ENFORCE: &str = "-Dzookeeper.enforce.auth.enabled=true";

    /// Compares a JVM that has these words and variables with a `JVMFLAGS` of `scripted`.
    fn compared(words: &str, environ: &str, scripted: &str) -> (Level, String) {
        let dir = tempfile::tempdir().unwrap();
        let (process, config) = (dir.path().join("7"), dir.path().join("zoo.cfg"));
        fs::create_dir(&process).unwrap();
        fs::write(&config, "snapCount=5\n").unwrap();
        fs::write(dir.path().join("other.cfg"), "").unwrap();
        fs::write(dir.path().join("args"), format!("{ENFORCE} {}", MAIN_CLASSES[1])).unwrap();
        symlink(dir.path(), process.join("cwd")).unwrap();
        let words = format!("/usr/bin/java {} ", words.replace("MAIN", MAIN_CLASSES[0]));
        fs::write(process.join("cmdline"), words.replace(' ', "\0")).unwrap();
        fs::write(process.join("environ"), environ).unwrap();
        let scripted = Flags::collect(&ScriptEnv::of(&[("JVMFLAGS", scripted)]), Launcher::Image);
        let entries = crate::control::read(&config);
        let found = compare(dir.path(), &config, &entries, &scripted.applied).findings;
        let [finding] = &found[..] else { panic!("{found:?}") };
        (finding.level, finding.what.clone())
    }

    #[test]
    fn a_flag_that_only_the_running_jvm_has_is_a_problem() {
        for words in [&format!("{ENFORCE} MAIN zoo.cfg"), "@args ./zoo.cfg"] {
            let (level, what) = compared(words, "", "");
            assert_eq!(level, Level::Problem, "{what}");
            assert!(what.contains("process 7) has -Dzookeeper.enforce.auth.enabled,"), "{what}");
        }
        let secret = "-Dzookeeper.ssl.keyStore.password=";
        let (level, what) =
            compared(&format!("{secret}one MAIN zoo.cfg"), "", &format!("{secret}two"));
        assert!(
            level == Level::Problem && !what.contains("=one") && !what.contains("two"),
            "{what}"
        );
    }

    #[test]
    fn equal_flags_and_flags_without_an_effect_are_fine() {
        let words =
            format!("-Xmx1g -Dzookeeper.log.dir=/l -Dzookeeper.snapCount=9 {ENFORCE} MAIN zoo.cfg");
        let (level, what) = compared(&words, "", ENFORCE);
        assert!(level == Level::Ok && what.contains("has the settings"), "{what}");
        let (level, what) = compared(&format!("{ENFORCE} MAIN other.cfg"), "", "");
        assert!(level == Level::Ok && what.starts_with("no running JVM"), "{what}");
    }

    #[test]
    fn a_flag_from_the_environment_of_the_jvm_names_its_variable() {
        let words = format!("{ENFORCE} MAIN zoo.cfg");
        for (words, variable) in [(&*words, "KAFKA_OPTS"), ("MAIN zoo.cfg", "JAVA_TOOL_OPTIONS")] {
            let (level, what) = compared(words, &format!("A=1\0{variable}={ENFORCE}\0"), "");
            assert!(level == Level::Warning && what.contains(variable), "{what}");
        }
    }

    #[test]
    fn only_a_unit_of_zookeeper_is_taken_from_the_cgroup() {
        for (cgroup, unit) in [
            ("0::/system.slice/confluent-zookeeper.service", Some("confluent-zookeeper")),
            ("2:cpu:/\n1:name=systemd:/system.slice/system-zk.slice/zk@2.service", Some("zk@2")),
            ("0::/system.slice/supervisor.service", None),
            ("0::/user.slice/user-1000.slice/user@1000.service/app.slice/zk.service", None),
        ] {
            assert_eq!(unit_of(cgroup).as_deref(), unit, "{cgroup}");
        }
    }

    #[test]
    fn a_dormant_flag_that_would_weaken_the_server_is_a_problem() {
        assert_eq!(compared("MAIN zoo.cfg", "", "-Dzookeeper.skipACL=yes").0, Level::Problem);
        assert_eq!(compared("MAIN zoo.cfg", "", "-Djute.maxbuffer=9").0, Level::Warning);
    }
}
