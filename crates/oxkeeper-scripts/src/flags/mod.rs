//! Collects the JVM flags that start scripts take from variables, for their `-D` properties.
//!
//! Apache ZooKeeper's, Debian's and Kafka's scripts each read their own variables and ignore those
//! of the others. Oxkeeper replaces all three, so a [`Launcher`] says which script is being
//! replaced. Where that is not certain, a flag is applied unless this could weaken the server's
//! protection. Source: `docs/spec/operations.md` 1.4.

mod certain;
pub mod direct;
pub mod java;
pub mod property;
pub mod restrictions;
pub mod search;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use oxkeeper_cli_common::errln;

use crate::script_env::{self, Finding, ScriptEnv};

/// The origin of a flag that stands directly on a command line.
const COMMAND_LINE: &str = "the command line";

/// The program that reads a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reader {
    Jvm,
    Apache,
    Debian,
    Kafka,
}

/// Every variable with flags for the server, in rising precedence.
const VARIABLES: [(&str, Reader); 14] = [
    (java::BEFORE[0], Reader::Jvm),
    (java::BEFORE[1], Reader::Jvm),
    ("SERVER_JVMFLAGS", Reader::Apache),
    ("JVMFLAGS", Reader::Apache),
    ("JAVA_OPTS", Reader::Debian),
    ("ZOOMAIN", Reader::Debian),
    ("KAFKA_HEAP_OPTS", Reader::Kafka),
    ("KAFKA_JVM_PERFORMANCE_OPTS", Reader::Kafka),
    ("KAFKA_GC_LOG_OPTS", Reader::Kafka),
    ("KAFKA_JMX_OPTS", Reader::Kafka),
    ("KAFKA_LOG4J_OPTS", Reader::Kafka),
    ("KAFKA_OPTS", Reader::Kafka),
    ("EXTRA_ARGS", Reader::Kafka),
    (java::AFTER, Reader::Jvm),
];

/// The start script that this process replaces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Launcher {
    /// Any service on a host. The fields say whose files were found there.
    Service { is_debian: bool, is_kafka: bool },
    /// `start-zookeeper`, or a container with its own zoo.cfg, which may replace any image.
    Pod,
    /// The official image or Bitnami's. Both run `zkServer.sh`.
    #[default]
    Image,
    /// `zookeeper-server-start` of Kafka, which Confluent's image runs too.
    Kafka,
}

/// What a launcher does with the flags in a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Treatment {
    /// The replaced script applied them.
    Applied,
    /// The replaced script may have ignored them, so they must not weaken the protection.
    Doubted,
    /// The replaced script ignored them.
    Ignored,
}

impl Launcher {
    /// Returns the launcher for a service with this configuration directory and file.
    pub fn of_service(conf_dir: &Path, config: &Path) -> Launcher {
        Launcher::Service {
            is_debian: script_env::is_debian(conf_dir),
            is_kafka: config.extension().is_some_and(|extension| extension == "properties"),
        }
    }

    fn treatment(self, reader: Reader) -> Treatment {
        match (self, reader) {
            (Launcher::Kafka, Reader::Apache) => Treatment::Doubted,
            (_, Reader::Jvm | Reader::Apache)
            | (Launcher::Service { is_debian: true, .. }, Reader::Debian)
            | (Launcher::Service { is_kafka: true, .. } | Launcher::Kafka, Reader::Kafka) => {
                Treatment::Applied
            }
            (Launcher::Service { .. } | Launcher::Pod, _) => Treatment::Doubted,
            (Launcher::Image | Launcher::Kafka, _) => Treatment::Ignored,
        }
    }

    /// Returns the treatment of flags that the process inherited and that a file then overwrote.
    fn treatment_of_overwritten(self, reader: Reader, env: &ScriptEnv) -> Treatment {
        let is_unit = !env.inherited("INVOCATION_ID").is_empty();
        match (self, reader) {
            // These containers generate a `java.env` of their own, with a heap size only.
            (Launcher::Pod | Launcher::Image, Reader::Apache) => Treatment::Applied,
            // A systemd unit passes its own `JAVA_OPTS` to Java, whatever Debian's files say.
            (Launcher::Service { is_debian: true, .. }, Reader::Debian) if is_unit => {
                Treatment::Applied
            }
            (Launcher::Service { .. }, Reader::Debian | Reader::Kafka) => Treatment::Doubted,
            _ => Treatment::Ignored,
        }
    }
}

/// One JVM option and the place that it comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flag {
    /// The variable or file that holds it.
    pub origin: String,
    /// The option, such as `-Dname=value`.
    pub text: String,
}

impl Flag {
    fn new(origin: &str, text: String) -> Flag {
        Flag { origin: origin.to_owned(), text }
    }

    /// Returns name and value if the flag is a setting of the server.
    pub fn setting(&self) -> Option<(&str, &str)> {
        property::split(&self.text).filter(|(name, _)| property::is_setting(name))
    }

    /// Returns an error if the flag was meant as a setting, but cannot be read as one.
    fn check(&self) -> Result<(), String> {
        let origin = &self.origin;
        let name = self.text.split('=').next().unwrap_or_default();
        if self.setting().is_some() && self.text.contains(char::REPLACEMENT_CHARACTER) {
            return Err(format!("{name:?} in {origin} is not valid UTF-8. Save it as UTF-8 text"));
        }
        let is_property = name.contains("Dzookeeper.") || name.contains("-D");
        if is_property && !name.starts_with('-') && self.text.contains('=') {
            return Err(format!(
                "{name:?} in {origin} is not a JVM flag, because it does not begin with -D. Remove \
                 the quotes or other characters before it"
            ));
        }
        Ok(())
    }
}

/// Returns the settings among `flags` by name, each with the flag that wins and its value.
pub fn settings(flags: &[Flag]) -> BTreeMap<&str, (&Flag, &str)> {
    flags
        .iter()
        .filter_map(|flag| flag.setting().map(|(name, value)| (name, (flag, value))))
        .collect()
}

/// Lists properties for a message. Values are left out, because they may be secrets.
pub fn listed<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let names: BTreeSet<_> = names.into_iter().collect();
    names.iter().map(|name| format!("-D{}", name.escape_debug())).collect::<Vec<_>>().join(", ")
}

/// Does this variable hold flags of the server or of `zkCli.sh`?
pub fn is_variable(name: &str) -> bool {
    name == search::CLIENT_VARIABLE || VARIABLES.iter().any(|(variable, _)| *variable == name)
}

/// The flags for one start of the server.
#[derive(Debug, Default)]
pub struct Flags {
    /// The words for the server's command line: properties, and the names of options files. Files
    /// are not expanded, because every user of the machine can read a command line.
    pub arguments: Vec<String>,
    /// Variables for the server: those that files export, and the JVM's own.
    pub environment: Vec<(String, String)>,
    /// The state of the shell that ran the environment files, if one did.
    pub shell: Option<script_env::shell::ShellState>,
    /// All flags that count, with files expanded, in rising precedence.
    pub applied: Vec<Flag>,
    /// What to tell the operator. A grave finding must stop the start.
    pub findings: Vec<Finding>,
}

impl Flags {
    /// Collects the flags in the variables of `env`, as `launcher` would pass them to Java.
    pub fn collect(env: &ScriptEnv, launcher: Launcher) -> Flags {
        let mut flags = Flags {
            shell: env.shell.clone(),
            environment: env.literal_exports(),
            ..Flags::default()
        };
        let mut of_scripts: Vec<(Reader, Vec<Flag>)> = Vec::new();
        let certain = certain::CertainFlags::of(env, launcher);
        for (variable, reader) in VARIABLES {
            let mut words = split(env.value(variable), reader).unwrap_or_else(|| {
                let text = format!("{variable} has a quote that is not closed");
                flags.findings.push(Finding::error(text));
                Vec::new()
            });
            let mut overwritten = split(env.inherited(variable), reader).unwrap_or_default();
            overwritten.retain(|word| !words.contains(word));
            let origin = format!("the inherited {variable}, which a file overwrites,");
            let treatment = launcher.treatment_of_overwritten(reader, env);
            if treatment != Treatment::Applied {
                overwritten.retain(|word| !certain.contains(word));
            }
            let inherited = flags.add(&origin, overwritten, reader, treatment);

            let treatment = match reader == Reader::Jvm && !env.is_exported(variable) {
                // Only systemd's `EnvironmentFile=` passes such a variable on.
                true => Treatment::Doubted,
                false => launcher.treatment(reader),
            };
            if reader == Reader::Jvm && env.value(variable) != env.inherited(variable) {
                flags.environment.push((variable.to_owned(), env.value(variable).to_owned()));
            }
            if treatment != Treatment::Applied {
                words.retain(|word| !certain.contains(word));
            }
            if treatment == Treatment::Doubted && reader != Reader::Jvm {
                flags.findings.extend(certain.remove_overruled(variable, &mut words));
            }
            let added = flags.add(variable, words, reader, treatment);
            if reader != Reader::Jvm {
                of_scripts.extend([(reader, inherited), (reader, added)]);
            }
        }
        flags.refuse_conflicts(&of_scripts);
        flags
    }

    /// Returns the words `-Dname=value`, in rising precedence.
    pub fn properties(&self) -> Vec<String> {
        let words = self.applied.iter().map(|flag| &flag.text);
        words.filter(|word| property::split(word).is_some()).cloned().collect()
    }

    /// Prints the warnings to stderr.
    ///
    /// # Errors
    ///
    /// Returns the grave findings, one in each line. The server must not be started then.
    pub fn report(&self) -> Result<(), String> {
        let (errors, warnings): (Vec<_>, Vec<_>) =
            self.findings.iter().partition(|finding| finding.grave);
        warnings.iter().for_each(|warning| errln!("{warning}"));
        match errors.is_empty() {
            true => Ok(()),
            false => Err(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")),
        }
    }

    /// Applies the words of one variable according to `treatment`, and returns what was applied.
    fn add(
        &mut self,
        origin: &str,
        mut words: Vec<String>,
        reader: Reader,
        treatment: Treatment,
    ) -> Vec<Flag> {
        // The server reads the JVM's variables and options files itself, so no flag can be left out
        // of those. A weakening one there stops the start below.
        if treatment == Treatment::Doubted && reader != Reader::Jvm {
            self.findings.extend(remove_weakening(origin, &mut words));
        }
        let mut added = Vec::new();
        for word in words {
            let flag = Flag::new(origin, word.clone());
            if treatment == Treatment::Ignored {
                added.push(flag);
                continue;
            }
            match java::expand(flag, Path::new("")) {
                Ok(expanded) => added.extend(expanded),
                Err(text) => self.findings.push(Finding::error(text)),
            }
            let is_for_server = property::split(&word).is_some() || java::names_file(&word);
            if is_for_server && reader != Reader::Jvm {
                self.arguments.push(word);
            }
        }
        let found = settings(&added);
        let names = listed(found.keys().copied());
        if treatment == Treatment::Ignored {
            if !found.is_empty() {
                self.findings.push(Finding::warning(format!(
                    "{origin} is not applied, because the start script that this command replaces \
                     ignores it too. To apply {names}, move the setting into the configuration \
                     file"
                )));
            }
            return Vec::new();
        }
        self.findings
            .extend(added.iter().filter_map(|flag| flag.check().err()).map(Finding::error));
        if treatment == Treatment::Doubted && !found.is_empty() {
            let weakening =
                found.iter().filter(|(name, (_, value))| property::weakens(name, value));
            self.findings.push(match listed(weakening.map(|(name, _)| *name)).as_str() {
                "" => Finding::warning(format!(
                    "{origin} is applied, although your previous start script may have ignored \
                     it. Check that you want these settings: {names}"
                )),
                weakening => Finding::error(format!(
                    "{origin} sets {weakening}, which weakens the server's security, and your \
                     previous start script may have ignored it. If you want the setting, move it \
                     into the configuration file; otherwise remove it"
                )),
            });
        }
        self.applied.extend(added.iter().cloned());
        added
    }

    /// Reports each setting that two start scripts would give different values.
    fn refuse_conflicts(&mut self, groups: &[(Reader, Vec<Flag>)]) {
        let by_reader = [Reader::Apache, Reader::Debian, Reader::Kafka].map(|wanted| {
            let own = groups.iter().filter(|(reader, _)| *reader == wanted);
            own.flat_map(|(_, flags)| flags.iter().cloned()).collect::<Vec<_>>()
        });
        let mut seen = BTreeMap::new();
        for (name, (flag, value)) in by_reader.iter().flat_map(|flags| settings(flags)) {
            if let Some((other, _)) = seen.insert(name, (flag, value)).filter(|old| old.1 != value)
            {
                self.findings.push(Finding::error(format!(
                    "{} and {} give {} different values. Different start scripts read them, so \
                     neither takes precedence. Remove the wrong one",
                    other.origin,
                    flag.origin,
                    listed([name])
                )));
            }
        }
    }
}

/// Removes the words that weaken the server's protection, and returns a warning about them.
fn remove_weakening(origin: &str, words: &mut Vec<String>) -> Option<Finding> {
    let mut names = Vec::new();
    words.retain(|word| match property::split(word) {
        Some((name, value)) if property::is_setting(name) && property::weakens(name, value) => {
            names.push(name.to_owned());
            false
        }
        _ => true,
    });
    (!names.is_empty()).then(|| {
        Finding::warning(format!(
            "not applied: {origin} sets {}, which weakens the server's security, and your previous \
             start script may have ignored it. If you want the setting, move it into the \
             configuration file; otherwise remove it",
            listed(names.iter().map(String::as_str))
        ))
    })
}

/// Splits the value of a variable as its reader does. Returns `None` if a quote is not closed.
fn split(value: &str, reader: Reader) -> Option<Vec<String>> {
    let at_blanks = || value.split_whitespace().map(str::to_owned).collect();
    match reader {
        Reader::Jvm => java::split_quoted(value),
        // systemd removes quotes from `$JAVA_OPTS`. A shell keeps them, which nobody means.
        Reader::Debian => java::split_quoted(value).or_else(|| Some(at_blanks())),
        Reader::Apache | Reader::Kafka => Some(at_blanks()),
    }
}

#[cfg(test)]
mod tests;
