//! Reads the tables of mutations in `xtask/mutations/`.

use std::fs;

use serde::Deserialize;

use crate::tools::{Failure, Outcome, root};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    mutation: Vec<Mutation>,
}

/// One rule, and a way to break it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mutation {
    /// A short name with dashes, for `--only`.
    pub name: String,
    /// The rule, in one sentence.
    pub rule: String,
    /// The numbers of the Apache ZooKeeper bugs that broke this rule.
    #[serde(default)]
    pub bugs: Vec<u32>,
    /// The test that must fail when the rule is broken.
    pub test: Test,
    /// The checks of the simulator and the explorer that should notice the broken rule, if any.
    pub expected: Option<String>,
    /// The scope in which the explorer finds the broken rule soonest. Others are then skipped.
    pub scope: Option<String>,
    /// The edits that break the rule.
    pub edits: Vec<Edit>,
    /// Further edits for `--blind`, which remove the production assertions of this rule.
    #[serde(default)]
    pub blind: Vec<Edit>,
}

impl Mutation {
    /// Whether all edits are in code that the explorer runs.
    pub fn is_of_zab(&self) -> bool {
        let of_zab = |file: &str| file.contains("oxkeeper-zab") || file.contains("oxkeeper-proto");
        self.edits.iter().all(|edit| of_zab(&edit.file))
    }
}

/// Replaces text that occurs exactly once in a file of the workspace.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edit {
    pub file: String,
    pub find: String,
    pub replace: String,
}

/// A test: the crate's name without `oxkeeper-`, the module of `tests/it` (or `lib` for a unit
/// test), and the path of the test in that module.
#[derive(Deserialize)]
pub struct Test(pub String, pub String, pub String);

impl Test {
    /// The name of the crate that has this test.
    pub fn package(&self) -> String {
        if self.0 == "oxkeeper" { self.0.clone() } else { format!("oxkeeper-{}", self.0) }
    }

    pub fn is_unit_test(&self) -> bool {
        self.1 == "lib"
    }

    /// Identifies the executable that contains this test.
    pub fn binary(&self) -> (&str, bool) {
        (&self.0, self.is_unit_test())
    }

    /// The name by which the test binary knows this test.
    pub fn full_name(&self) -> String {
        if self.is_unit_test() { self.2.to_owned() } else { format!("{}::{}", self.1, self.2) }
    }
}

/// Reads all tables, in the order of their file names.
pub fn load() -> Outcome<Vec<Mutation>> {
    let entries = fs::read_dir(root().join("xtask/mutations"))?;
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<Outcome<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "toml"));
    paths.sort();
    let mut mutations = Vec::new();
    for path in paths {
        let table: Table = toml::from_str(&fs::read_to_string(&path)?)
            .map_err(|error| Failure(format!("{}: {error}", path.display())))?;
        mutations.extend(table.mutation);
    }
    Ok(mutations)
}
