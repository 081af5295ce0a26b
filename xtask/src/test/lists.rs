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

/// The part of a Python test file that runs.
#[derive(Debug, PartialEq, Eq)]
pub enum Part<'a> {
    /// Only these tests, which may be none.
    Only(Vec<&'a str>),
    /// All tests but those whose ids start with one of these.
    Except(Vec<&'a str>),
}

impl LeftOut {
    /// The Rust tests that the first tier leaves out.
    pub fn second_tier() -> Outcome<LeftOut> {
        read("second-tier.txt").map(LeftOut)
    }

    /// The tests of the last release that the current server is not meant to pass.
    pub fn changed_since_release() -> Outcome<LeftOut> {
        read("changed-since-release.txt").map(LeftOut)
    }

    /// Whether the Rust test or the whole Python file of this name is left out.
    pub fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|line| line == name)
    }

    /// The part of a Python test file that remains.
    pub fn part_of(&self, file: &str) -> Part<'_> {
        let in_file = |id: &&str| id.split_once("::").is_some_and(|(start, _)| start == file);
        let lines = self.0.iter().map(String::as_str);
        if self.contains(file) {
            Part::Only(lines.filter_map(|line| line.strip_prefix('!')).filter(in_file).collect())
        } else {
            Part::Except(lines.filter(in_file).collect())
        }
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
    fn a_file_is_left_out_as_a_whole_or_test_by_test() {
        let lines = ["a.py", "!a.py::short", "b.py::long", "c.py"];
        let list = LeftOut(lines.map(String::from).to_vec());
        assert_eq!(list.part_of("a.py"), Part::Only(vec!["a.py::short"]));
        assert_eq!(list.part_of("b.py"), Part::Except(vec!["b.py::long"]));
        assert_eq!(list.part_of("c.py"), Part::Only(vec![]));
        assert_eq!(list.part_of("new.py"), Part::Except(vec![]));
    }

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
