//! The flags that the replaced start script certainly passed to Java.
//!
//! Files often collect flags in another script's variable, as in `JVMFLAGS=$JAVA_OPTS`, and a
//! profile may set `KAFKA_OPTS` for a broker on the same host. Neither puts these flags in doubt.

use super::{Flag, Launcher, Reader, Treatment, VARIABLES, listed, property, settings, split};
use crate::script_env::{Finding, ScriptEnv};

/// The words of the variables that a launcher's own script reads.
pub(super) struct CertainFlags(Vec<Flag>);

impl CertainFlags {
    pub(super) fn of(env: &ScriptEnv, launcher: Launcher) -> CertainFlags {
        let mut flags = Vec::new();
        for (variable, reader) in VARIABLES {
            if reader != Reader::Jvm && launcher.treatment(reader) == Treatment::Applied {
                let words = split(env.value(variable), reader).unwrap_or_default();
                flags.extend(words.into_iter().map(|word| Flag::new(variable, word)));
            }
        }
        CertainFlags(flags)
    }

    pub(super) fn contains(&self, word: &str) -> bool {
        self.0.iter().any(|flag| flag.text == word)
    }

    /// Removes the words of `variable` that give a certain setting another value, and returns a
    /// warning about them. A word that would protect the server better stays, and stops the start.
    pub(super) fn remove_overruled(
        &self,
        variable: &str,
        words: &mut Vec<String>,
    ) -> Option<Finding> {
        let (certain, mut names) = (settings(&self.0), Vec::new());
        words.retain(|word| {
            let Some((name, value)) = property::split(word) else { return true };
            let Some((name, (_, winner))) = certain.get_key_value(name) else { return true };
            let is_safer = property::weakens(name, winner) && !property::weakens(name, value);
            names.extend((!is_safer).then_some(*name));
            is_safer
        });
        (!names.is_empty()).then(|| {
            Finding::warning(format!(
                "not applied from {variable}: {}. The start script that this command replaces \
                 takes these settings from its own variables",
                listed(names)
            ))
        })
    }
}
