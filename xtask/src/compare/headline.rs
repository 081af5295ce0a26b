//! The bar chart that summarizes the performance page.

use serde_json::{Value, json};

use super::servers::Kind;
use super::table::{Samples, number};
use super::{load, outage};
use crate::install;
use crate::tools::{Outcome, command, output, root};

const PICTURE: &str = "docs/performance.svg";
const KINDS: [Kind; 2] = [Kind::Apache, Kind::Oxkeeper];

/// Writes the summary, if this run has measured all of its figures.
pub fn write(samples: &Samples) -> Outcome {
    let Some(charts) = charts(samples) else { return Ok(()) };
    let args = ["-m", "compat.support.charts", &charts.to_string()];
    Ok(std::fs::write(root().join(PICTURE), output(&mut command(install::python(), &args))?)?)
}

/// Returns the argument of `bar_charts` in `compat/support/charts.py`.
fn charts(samples: &Samples) -> Option<Value> {
    let lines = [
        ("Writes per second", "", load::WRITES),
        ("Reads per second", "", load::READS),
        ("Lock operations per second", "", load::LOCKS),
        ("Pause after the leader is killed", " ms", outage::FAILOVER),
        (
            "Memory with a million znodes",
            " MiB",
            "Resident memory with 1 M znodes, from a snapshot",
        ),
        ("Restart with a million znodes", " s", "Restart with 1 M znodes, from a snapshot"),
    ];
    let chart = |(label, unit, measure): (&str, &str, &str)| {
        let [apache, ours] = KINDS.map(|kind| {
            let value = samples.median(measure, kind)?;
            Some((kind.title(), value, number(value) + unit))
        });
        let better = if unit.is_empty() { "higher" } else { "lower" };
        Some((format!("{label} ({better} is better)"), json!([apache?, ours?])))
    };
    lines.into_iter().map(chart).collect()
}
