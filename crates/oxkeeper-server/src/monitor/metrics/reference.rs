//! Generates `docs/metrics.md` and `docs/spec/zero-metrics.md` from the tables of the HELP lines.

use super::catalog::{Entry, Kind};
use super::help::MEASURED;
use super::still::{ADDED_BY_VIEW, NO_JAVA, STILL};

/// The hand-written beginning of the page.
const INTRODUCTION: &str = include_str!("introduction.md.in");

const ALWAYS_ZERO: &str = "Apache ZooKeeper has these metrics, but what they measure does not \
    exist in Oxkeeper or is not measured. They are exported so that existing dashboards find them. \
    The quantiles of these summaries are `NaN` in Prometheus. Do not alert on them. \
    [The specification](spec/zero-metrics.md) describes each, with the reason and any replacement.";

const ONLY_IN_A_JVM: &str = "Only the Prometheus endpoint has these metrics. Unlike Apache \
    ZooKeeper's, they have no labels.";

/// Returns the metrics reference of the manual as Markdown.
pub fn reference() -> String {
    let mut page = INTRODUCTION.to_owned();
    for measured in MEASURED {
        page += &section(measured.title, measured.note, measured.entries);
    }
    for (title, note, entries) in always_zero() {
        let names: Vec<_> = entries.iter().map(|entry| format!("`{}`", entry.name)).collect();
        page += &format!("\n## {title}\n\n{note}\n\n{}.\n", names.join(",\n"));
    }
    page
}

/// Returns the title, the note and the metrics of each section whose metrics are always 0.
fn always_zero() -> [(&'static str, &'static str, Vec<Entry>); 2] {
    let mut zero = [STILL, ADDED_BY_VIEW].concat();
    zero.sort_by_key(|entry| entry.name);
    [("Always zero", ALWAYS_ZERO, zero), ("Always zero: JVM", ONLY_IN_A_JVM, NO_JAVA.to_vec())]
}

fn section(title: &str, note: &str, entries: &[Entry]) -> String {
    let note = if note.is_empty() { String::new() } else { format!("{note}\n\n") };
    let header = "| metric | type | unit | labels | description |\n|---|---|---|---|---|";
    let rows: String = entries.iter().map(row).collect();
    format!("\n## {title}\n\n{note}{header}\n{rows}")
}

fn row(entry: &Entry) -> String {
    let of_kind = match entry.kind {
        Kind::Basic => Some("`quantile`: 0.5"),
        Kind::Advanced => Some("`quantile`: 0.5, 0.9, 0.99"),
        Kind::Histogram => Some("`le`"),
        Kind::Gauge | Kind::Counter | Kind::Totals => None,
    };
    let labels = entry.label.into_iter().chain(of_kind).collect::<Vec<_>>().join("; ");
    let own = if entry.own { " *Oxkeeper only.*" } else { "" };
    let (name, kind) = (entry.family().name, entry.kind.name());
    format!("| `{name}` | {kind} | {} | {labels} | {}{own} |\n", entry.unit, entry.help)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_is_current(page: &str, text: &str) {
        let file = format!("{}/../../{page}", env!("CARGO_MANIFEST_DIR"));
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&file, text).unwrap();
        }
        assert!(
            std::fs::read_to_string(file).unwrap_or_default() == text,
            "{page} is stale. Regenerate it with \
             `UPDATE=1 cargo test -p oxkeeper-server --lib metrics::reference`"
        );
    }

    #[test]
    fn the_manual_has_the_current_metrics_reference() {
        assert_is_current("docs/metrics.md", &reference());
    }

    #[test]
    fn the_specification_describes_the_metrics_that_are_always_zero() {
        let heading = "# Metrics that are always zero\n\nThis page is generated with the \
            [metrics reference](../metrics.md#always-zero), which only names these metrics.\n";
        let tables = always_zero().map(|(title, _, entries)| section(title, "", &entries));
        assert_is_current("docs/spec/zero-metrics.md", &(heading.to_owned() + &tables.concat()));
    }

    #[test]
    fn the_key_metrics_of_the_monitoring_guide_exist() {
        let page = reference();
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/monitoring.md");
        let guide = std::fs::read_to_string(file).unwrap();
        let (_, list) = guide.split_once("## Key metrics").unwrap();
        let (list, _) = list.split_once("\n#").unwrap();
        let rows = list.lines().filter_map(|line| line.strip_prefix("| `")?.split_once(" | "));
        let names: Vec<_> = rows.flat_map(|(names, _)| names.split('`').step_by(2)).collect();
        assert!(names.len() >= 10, "{names:?}");
        for name in names.into_iter().filter(|name| !name.is_empty()) {
            let row = format!("\n| `{name}` | ");
            assert!(page[INTRODUCTION.len()..].contains(&row), "there is no metric {name}");
        }
    }
}
