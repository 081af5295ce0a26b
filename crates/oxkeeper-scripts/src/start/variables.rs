//! The environment variables of a container, from which a configuration is generated.

use std::collections::BTreeMap;

use oxkeeper_common::{bounded, text};

/// Variables outside `ZOO_…` whose value Bitnami's image also reads from a file.
const WITH_FILE: [&str; 3] = ["JVMFLAGS", "ALLOW_ANONYMOUS_LOGIN", "ALLOW_EMPTY_PASSWORD"];

/// The variables of a container, without empty ones and those that Kubernetes makes for Services.
#[derive(Clone, Debug, Default)]
pub struct Variables(pub(super) BTreeMap<String, String>);

impl Variables {
    /// Returns the variables of this process.
    pub fn of_process() -> Variables {
        let all = crate::environment::process_variables();
        Variables(all.filter(|(_, value)| crate::environment::is_meant(value)).collect())
    }

    #[cfg(test)]
    pub fn of(pairs: &[(&str, &str)]) -> Variables {
        Variables(pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect())
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Is the variable `yes`, `true` or `1`?
    pub fn is_on(&self, name: &str) -> bool {
        self.get(name).is_some_and(oxkeeper_config::is_yes)
    }

    /// Returns the names of all variables, in alphabetical order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Returns a copy in which `NAME` has the contents of the file that `NAME_FILE` names.
    pub fn with_files(&self) -> Result<Variables, String> {
        let mut all = self.clone();
        for (name, path) in &self.0 {
            // The variable of a key store names the store itself, and `ZOO_LOG_FILE` an output.
            let Some(short) = name.strip_suffix("_FILE").filter(|short| {
                let is_path = short.ends_with("STORE") || *short == "ZOO_LOG";
                short.starts_with("ZOO_") && !is_path || WITH_FILE.contains(short)
            }) else {
                continue;
            };
            let failed = |error: &dyn std::fmt::Display| {
                format!("cannot read {path}, which {name} names: {error}")
            };
            let bytes = bounded::read(path).map_err(|error| failed(&error))?;
            let text = text::decode(&bytes, |_| false);
            let text = text.map_err(|error| failed(&error))?;
            all.0.insert(short.to_owned(), text.trim_matches('\n').to_owned());
        }
        Ok(all)
    }
}
