//! `cargo xtask mutations`: rules of the cores, broken one at a time, and who notices.
//!
//! Each row of the tables is a rule, the edits that break it, and the test that must fail then. The
//! simulator and the explorer are run on the same edits, once as they are and once without the
//! production assertions of that rule, so that it shows what the outward checkers find by themselves.
//! All of it happens in a copy under `target/mutations`; the sources are only read.

mod backup;
mod backup_retention;
mod backup_stores;
mod build;
mod checkers;
mod copy;
mod failover;
mod founding;
mod keeper;
mod large_sessions;
mod limits;
mod locks;
mod node;
mod order;
mod replica;
mod report;
mod restore;
mod restore_into;
mod snapshots;
mod state;
mod status;
mod storage;
mod timelines;
mod zab;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::tools::{Failure, Outcome};
use build::Workshop;
use checkers::{Cell, Limits};
use report::{Report, Row};

/// One rule, and how it is broken.
pub struct Mutation {
    /// Short, in words with dashes.
    pub name: &'static str,
    /// Numbers of ZooKeeper's bugs that broke this rule.
    pub bugs: &'static [u32],
    /// One sentence: what holds.
    pub rule: &'static str,
    /// These break it.
    pub edits: &'static [Edit],
    /// These take away, on top, the production assertions of this very rule.
    pub blind: &'static [Edit],
    /// Fails when the rule is broken.
    pub test: Test,
    /// Rules of the simulator (and, by the same names, of the explorer) that should notice; empty if only
    /// the test can.
    pub expected: &'static str,
}

impl Mutation {
    /// Is it in what the explorer runs?
    fn is_of_zab(&self) -> bool {
        let of_zab = |file: &str| file.contains("oxkeeper-zab") || file.contains("oxkeeper-proto");
        self.edits.iter().all(|edit| of_zab(edit.file))
    }

    /// The only scope that the explorer needs to look at, if there is one.
    fn scope(&self) -> Option<&'static str> {
        zab::SCOPES.iter().find(|(name, _)| *name == self.name).map(|(_, scope)| *scope)
    }
}

/// Replaces text that occurs exactly once.
pub struct Edit {
    /// Path in the workspace.
    pub file: &'static str,
    pub find: &'static str,
    pub replace: &'static str,
}

/// [`Edit`] in one line.
const fn edit(file: &'static str, find: &'static str, replace: &'static str) -> Edit {
    Edit { file, find, replace }
}

/// A test: the crate's name without `oxkeeper-`, the module of `tests/it` (or `lib` for a unit
/// test), and the path of the test in that module.
pub struct Test(pub &'static str, pub &'static str, pub &'static str);

impl Test {
    fn is_unit_test(&self) -> bool {
        self.1 == "lib"
    }

    /// Identifies the executable that contains this test.
    fn binary(&self) -> (&'static str, bool) {
        (self.0, self.is_unit_test())
    }

    /// The name by which the test binary knows this test.
    fn full_name(&self) -> String {
        if self.is_unit_test() { self.2.to_owned() } else { format!("{}::{}", self.1, self.2) }
    }
}

/// All rows, by layer.
fn all() -> impl Iterator<Item = &'static Mutation> {
    let others = [
        storage::MUTATIONS,
        state::MUTATIONS,
        status::MUTATIONS,
        replica::MUTATIONS,
        node::MUTATIONS,
        order::MUTATIONS,
        large_sessions::MUTATIONS,
        limits::MUTATIONS,
        restore::MUTATIONS,
        restore_into::MUTATIONS,
        snapshots::MUTATIONS,
        backup::MUTATIONS,
        backup_stores::MUTATIONS,
        backup_retention::MUTATIONS,
        failover::MUTATIONS,
        timelines::MUTATIONS,
        founding::MUTATIONS,
        locks::MUTATIONS,
        keeper::MUTATIONS,
    ];
    zab::TABLES.into_iter().chain(others).flatten()
}

/// Who tries to notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Column {
    /// The named test
    Test,
    /// The simulator
    Sim,
    /// The explorer
    Explore,
}

#[derive(Args)]
pub struct MutationsArgs {
    /// Only these
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Only this many, spread evenly over the tables
    #[arg(long, value_name = "COUNT", conflicts_with = "only")]
    sample: Option<NonZeroUsize>,
    /// Threads of the simulator and of the explorer
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Seeds of the simulator for each
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    /// Who tries to notice
    #[arg(long, value_delimiter = ',', default_values = ["test", "sim", "explore"])]
    columns: Vec<Column>,
    /// Also without the production assertions of the rule
    #[arg(long)]
    blind: bool,
    /// Longest run of one program on one mutation, in seconds
    #[arg(long, default_value_t = 120)]
    limit_s: u64,
    /// Further arguments of the explorer, such as `--explorer "--short --minutes 1"`
    #[arg(long, default_value = "", allow_hyphen_values = true)]
    explorer: String,
    /// The table as markdown
    #[arg(long)]
    markdown: bool,
    /// Only tell the rules
    #[arg(long)]
    list: bool,
}

/// The chore.
pub fn run(args: &MutationsArgs) -> Outcome {
    let mut chosen = args.sample.map_or_else(|| choose(&args.only), |count| Ok(sample(count)))?;
    if args.list {
        report::list(&chosen);
        return Ok(());
    }
    // Each build also undoes the previous edit, which costs least if both are in the same file.
    chosen.sort_by_key(|mutation| (mutation.test.binary(), mutation.edits[0].file));
    let workshop = Workshop::open()?;
    let trials = Trials {
        limits: Limits {
            seeds: args.seeds,
            jobs: args.jobs,
            explorer: args.explorer.split_whitespace().map(str::to_owned).collect(),
            time: Duration::from_secs(args.limit_s),
        },
        args,
        workshop,
    };
    trials.pass_unbroken(&chosen)?;
    let mut report = Report::begin(args.markdown);
    for mutation in chosen {
        report.row(trials.row(mutation)?);
    }
    report.end()
}

fn choose(only: &[String]) -> Outcome<Vec<&'static Mutation>> {
    if let Some(name) = only.iter().find(|name| !all().any(|known| known.name == name.as_str())) {
        return Err(Failure(format!("there is no mutation {name}; --list tells them")));
    }
    Ok(all().filter(|m| only.is_empty() || only.iter().any(|name| name == m.name)).collect())
}

fn sample(count: NonZeroUsize) -> Vec<&'static Mutation> {
    let rows: Vec<_> = all().collect();
    let count = count.get().min(rows.len());
    (0..count).map(|index| rows[index * rows.len() / count]).collect()
}

struct Trials<'a> {
    args: &'a MutationsArgs,
    limits: Limits,
    workshop: Workshop,
}

impl Trials<'_> {
    fn wants(&self, column: Column) -> bool {
        self.args.columns.contains(&column)
    }

    /// Checks that everything passes without a mutation. Otherwise a failure would prove nothing.
    fn pass_unbroken(&self, chosen: &[&Mutation]) -> Outcome {
        let mut complaints = Vec::new();
        let mut expect_nothing = |who: &str, cell: Cell| {
            if !matches!(cell, Cell::NotFound(_)) {
                complaints.push(format!("{who}: {cell}"));
            }
        };
        let by_binary = chosen.chunk_by(|one, next| one.test.binary() == next.test.binary());
        for rows in by_binary.filter(|_| self.wants(Column::Test)) {
            let (program, mut seen) = (self.workshop.test(&rows[0].test), BTreeSet::new());
            for row in rows.iter().filter(|row| seen.insert(row.test.full_name())) {
                let cell = checkers::named_test(&self.workshop, &self.limits, &program, &row.test);
                expect_nothing(row.test.2, cell);
            }
        }
        if self.wants(Column::Sim) {
            expect_nothing("the simulator", checkers::simulator(&self.workshop, &self.limits));
        }
        if self.wants(Column::Explore) && chosen.iter().any(|mutation| mutation.is_of_zab()) {
            expect_nothing("the explorer", checkers::explorer(&self.workshop, &self.limits, None));
        }
        if complaints.is_empty() {
            return Ok(());
        }
        Err(Failure(format!("without any mutation already:\n{}", complaints.join("\n"))))
    }

    fn row(&self, mutation: &'static Mutation) -> Outcome<Row> {
        let mut row = Row::new(mutation);
        let explores = self.wants(Column::Explore) && mutation.is_of_zab();
        {
            let _edited = self.workshop.edit(&[mutation.edits])?;
            if self.wants(Column::Test) {
                let program = self.workshop.test(&mutation.test);
                row.test =
                    checkers::named_test(&self.workshop, &self.limits, &program, &mutation.test);
            }
            if self.wants(Column::Sim) {
                row.sim = checkers::simulator(&self.workshop, &self.limits);
            }
            if explores {
                row.explore = checkers::explorer(&self.workshop, &self.limits, mutation.scope());
            }
        }
        if self.args.blind && mutation.blind.is_empty() {
            (row.sim_blind, row.explore_blind) = (row.sim.same(), row.explore.same());
        } else if self.args.blind {
            let _edited = self.workshop.edit(&[mutation.edits, mutation.blind])?;
            if self.wants(Column::Sim) {
                row.sim_blind = checkers::simulator(&self.workshop, &self.limits);
            }
            if explores {
                row.explore_blind =
                    checkers::explorer(&self.workshop, &self.limits, mutation.scope());
            }
        }
        Ok(row)
    }
}

#[cfg(test)]
mod tests;
