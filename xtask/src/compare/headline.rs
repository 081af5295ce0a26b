//! The summaries: the first table of the README, and the bar chart of the performance page.

use serde_json::{Value, json};

use super::servers::Kind;
use super::table::{Samples, cell, number};
use super::{load, outage, page, volume};
use crate::install;
use crate::tools::{Outcome, command, output, root};

const PICTURE: &str = "docs/performance.svg";
const KINDS: [Kind; 2] = [Kind::Apache, Kind::Oxkeeper];

/// Writes the README's table, if this run has measured all of its figures. The sentence `volumes`
/// describes the conditions.
pub fn write_table(samples: &Samples, volumes: &str) -> Outcome {
    table(samples, volumes).map_or(Ok(()), |table| page::write("headline", &table))
}

fn table(samples: &Samples, volumes: &str) -> Option<String> {
    let [apache, ours] = KINDS.map(Kind::title);
    let mut text = format!("{volumes}\n\n| on slow volumes | {apache} | {ours} |\n|---|--:|--:|\n");
    for load in volume::headline_loads() {
        let [apache, ours] = KINDS.map(|kind| samples.median(load, kind).map(number));
        text += &format!("| {load} | {}/s | {}/s |\n", apache?, ours?);
    }
    let [apache, ours] = KINDS.map(|kind| {
        let pauses = samples.values(volume::FAILOVER, kind);
        (!pauses.is_empty()).then(|| cell(pauses, "ms"))
    });
    let words = "Pause of writes when the leader is killed, and its range";
    Some(text + &format!("| {words} | {} | {} |\n", apache?, ours?))
}

/// Writes the chart, if this run has measured all of its figures.
pub fn write_chart(samples: &Samples) -> Outcome {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::table::{Goal, Measure};

    #[test]
    fn the_table_needs_the_loads_and_the_failover_of_both_kinds() {
        let mut samples = Samples::default();
        for words in volume::headline_loads().chain([volume::FAILOVER]) {
            for (kind, value) in KINDS.into_iter().zip([1000.0, 2000.0]) {
                assert_eq!(table(&samples, "Slow."), None);
                samples.add(kind, Measure::new(words, "", Goal::None), value);
            }
        }
        let table = table(&samples, "Slow.").unwrap();
        assert!(table.contains("| 1 writer | 1,000/s | 2,000/s |\n"));
        assert!(table.ends_with("| 1,000 ms | 2,000 ms |\n"));
    }
}
