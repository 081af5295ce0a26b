//! `cargo xtask mutations`: rules of the cores, broken one at a time, and who notices.
//!
//! Each row of the tables is a rule, the edits that break it, and the test that must fail then. The
//! simulator and the explorer are run on the same edits, once as they are and once without the
//! production assertions of that rule, so that it shows what the outward checkers find by themselves.
//! All of it happens in a copy under `target/mutations`; the sources are only read.

mod build;
mod checkers;
mod copy;
mod report;
mod table;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::tools::{Failure, Outcome};
use build::Workshop;
use checkers::{Cell, Limits};
use report::{Report, Row};
use table::{Edit, Mutation, Test};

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
    #[arg(long, default_value_t = 300)]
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
    let all = table::load()?;
    let mut chosen = match args.sample {
        Some(count) => sample(&all, count),
        None => choose(&all, &args.only)?,
    };
    if args.list {
        report::list(&chosen);
        return Ok(());
    }
    // Each build also undoes the previous edit, which costs least if both are in the same file.
    chosen.sort_by_key(|&mutation| (mutation.test.binary(), &mutation.edits[0].file));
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

fn choose<'a>(all: &'a [Mutation], only: &[String]) -> Outcome<Vec<&'a Mutation>> {
    if let Some(name) =
        only.iter().find(|name| !all.iter().any(|known| known.name == name.as_str()))
    {
        return Err(Failure(format!("there is no mutation {name}; --list tells them")));
    }
    Ok(all.iter().filter(|m| only.is_empty() || only.contains(&m.name)).collect())
}

fn sample(rows: &[Mutation], count: NonZeroUsize) -> Vec<&Mutation> {
    let count = count.get().min(rows.len());
    (0..count).map(|index| &rows[index * rows.len() / count]).collect()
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
                expect_nothing(&row.test.2, cell);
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

    fn row<'m>(&self, mutation: &'m Mutation) -> Outcome<Row<'m>> {
        let mut row = Row::new(mutation);
        let explores = self.wants(Column::Explore) && mutation.is_of_zab();
        {
            let _edited = self.workshop.edit(&[&mutation.edits])?;
            if self.wants(Column::Test) {
                let program = self.workshop.test(&mutation.test);
                row.test =
                    checkers::named_test(&self.workshop, &self.limits, &program, &mutation.test);
            }
            if self.wants(Column::Sim) {
                row.sim = checkers::simulator(&self.workshop, &self.limits);
            }
            if explores {
                row.explore =
                    checkers::explorer(&self.workshop, &self.limits, mutation.scope.as_deref());
            }
        }
        if self.args.blind && mutation.blind.is_empty() {
            (row.sim_blind, row.explore_blind) = (row.sim.same(), row.explore.same());
        } else if self.args.blind {
            let _edited = self.workshop.edit(&[&mutation.edits, &mutation.blind])?;
            if self.wants(Column::Sim) {
                row.sim_blind = checkers::simulator(&self.workshop, &self.limits);
            }
            if explores {
                row.explore_blind =
                    checkers::explorer(&self.workshop, &self.limits, mutation.scope.as_deref());
            }
        }
        Ok(row)
    }
}

#[cfg(test)]
mod tests;
