//! The flags of `oxkeeper server`, which stands in for the `java` command and not for a script.
//!
//! Like `java`, it applies the JVM's own variables and options files, and does not apply the
//! variables of start scripts. Unlike `java`, it reports the settings that it finds in those.

use std::collections::BTreeMap;
use std::path::Path;

use oxkeeper_config::properties::Property;

use super::{
    COMMAND_LINE, Flag, Flags, Launcher, java, listed, property, restrictions, search, settings,
};
use crate::script_env::{self, Finding, ScriptEnv};

/// Returns the options of a server with the command line `words`, in rising precedence, and what to
/// report about them.
///
/// # Errors
///
/// Fails if an options file cannot be read, or if a flag is malformed.
pub fn options(words: &[String], env: &ScriptEnv) -> Result<Flags, String> {
    let applied = java::options(words, |name| env.get(name), Path::new(""))?;
    // On the command line, a word that is not a flag is the path of a file.
    applied.iter().filter(|flag| flag.origin != COMMAND_LINE).try_for_each(Flag::check)?;
    let name = |flag: &'_ Flag| property::split(&flag.text).map(|(name, _)| name.to_owned());
    let warnings = restrictions::ignored(&applied).map(|(subject, names)| {
        let restrictions::Subject { name, remedy, .. } = subject;
        Finding::warning(format!("not applied: {names}. These flags configure {name}; {remedy}"))
    });
    let findings = warnings.collect();
    let is_for_server = |flag: &&Flag| flag.origin == COMMAND_LINE || name(flag).is_some();
    let arguments = applied.iter().filter(is_for_server).map(|flag| flag.text.clone()).collect();
    Ok(Flags { arguments, applied, findings, ..Flags::default() })
}

/// Reports the settings that a start script could apply, from `env` and from the environment files
/// of `config`, and that neither `applied` nor the `entries` of the configuration have. Losing one
/// that protects the server is an error.
pub fn not_applied(
    env: &ScriptEnv,
    config: Option<&Path>,
    entries: &[Property],
    applied: &[Flag],
) -> Vec<Finding> {
    let mut scripted = Flags::collect(env, Launcher::Service { is_debian: true, is_kafka: true });
    let mut findings = Vec::new();
    for file in config.and_then(Path::parent).map(script_env::files).unwrap_or_default() {
        match script_env::read_text(&file) {
            Ok(text) => findings.extend(search_file(&file, &text, &mut scripted.applied)),
            Err(error) => scripted.findings.push(script_env::unreadable(&file, &error)),
        }
    }
    for doubt in scripted.findings.iter().filter(|finding| finding.grave) {
        findings
            .push(Finding::warning(format!("not applied by `oxkeeper server`: {}", doubt.text)));
    }

    let applied = settings(applied);
    let mut missing: BTreeMap<&str, (Vec<&str>, bool)> = BTreeMap::new();
    for flag in &scripted.applied {
        let Some((name, value)) = flag.setting() else { continue };
        let is_in_file = entries.iter().any(|entry| entry.key == property::key(name));
        if !is_in_file && !applied.contains_key(name) {
            let (names, protects) = missing.entry(&flag.origin).or_default();
            names.push(name);
            *protects |= property::protects(name, value);
        }
    }
    findings.extend(missing.into_iter().map(|(origin, (names, protects))| {
        let effect =
            if protects { ", so the server would be less secure than intended" } else { "" };
        let names = listed(names);
        let text = format!(
            "{origin} is not applied by `oxkeeper server`{effect}: {names}. Start the server with \
             `oxkeeper control start-foreground`, which applies it, or pass the flags on the \
             command line before the configuration file. If they are not meant for this server, \
             remove them"
        );
        Finding { grave: protects, text }
    }));
    findings
}

/// Adds the flags in the `text` of an environment file to `found`. Returns an error for each line
/// that takes flags from a file which is not searched.
fn search_file(file: &Path, text: &str, found: &mut Vec<Flag>) -> Vec<Finding> {
    let mut errors = Vec::new();
    for (number, line) in search::lines(text) {
        let origin = format!("{} line {number}", file.display());
        let mut is_complete = !search::sources_a_file(line);
        for word in search::flags(line) {
            match java::expand(Flag::new(&origin, word.to_owned()), Path::new("")) {
                Ok(flags) => found.extend(flags),
                Err(_) => is_complete = false,
            }
        }
        if !is_complete {
            errors.push(Finding::error(format!(
                "{origin} reads another file, whose flags are not applied by `oxkeeper server` and \
                 may protect the server. Start the server with `oxkeeper control \
                 start-foreground`, or remove the line"
            )));
        }
    }
    errors
}
