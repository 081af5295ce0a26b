//! The lists in `.ci/` that steer the tests. Each file explains its format at its top.

use std::fs;

use crate::tools::{Failure, Outcome, root};

/// The lines of a list, without comments and empty lines.
pub fn read(name: &str) -> Outcome<Vec<String>> {
    let path = root().join(".ci").join(name);
    let text = fs::read_to_string(&path)
        .map_err(|error| Failure(format!("cannot read {}: {error}", path.display())))?;
    let lines = text.lines().map(str::trim);
    Ok(lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(String::from).collect())
}

/// The tests that a run leaves out. The default value leaves out nothing.
#[derive(Default)]
pub struct LeftOut(Vec<String>);

impl LeftOut {
    /// The Rust tests that the first tier leaves out.
    pub fn second_tier() -> Outcome<LeftOut> {
        read("second-tier.txt").map(LeftOut)
    }

    /// Whether the Rust test of this name is left out.
    pub fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|line| line == name)
    }
}

/// The skips that do not fail a run in CI.
pub struct AllowedSkips(Vec<String>);

impl AllowedSkips {
    pub fn read() -> Outcome<AllowedSkips> {
        read("allowed-skips.txt").map(AllowedSkips)
    }

    pub fn allows(&self, test: &str, reason: &str) -> bool {
        let mut entries = self.0.iter().filter_map(|line| line.split_once(" | "));
        entries.any(|(name, why)| test.contains(name.trim()) && reason.contains(why.trim()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skip_is_allowed_only_for_the_listed_test_and_reason() {
        let list = AllowedSkips(vec!["test_traps.py  | no IPv6".to_owned()]);
        assert!(list.allows("compat/traps/test_traps.py::test_ip", "this machine has no IPv6"));
        assert!(!list.allows("compat/traps/test_traps.py::test_ip", "needs a new server"));
        assert!(!list.allows("compat/ops/test_ops.py::test_ip", "this machine has no IPv6"));
    }

    #[test]
    fn every_python_test_in_the_second_tier_list_exists() {
        for line in LeftOut::second_tier().unwrap().0.iter().filter(|line| line.contains(".py")) {
            let mut parts = line.trim_start_matches('!').split("::");
            let text = fs::read_to_string(root().join(parts.next().unwrap())).expect(line);
            for name in parts.filter_map(|part| part.split('[').next()) {
                assert!(text.contains(name), "{line}");
            }
        }
    }
}
