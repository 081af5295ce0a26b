//! Describes a metric: its type, unit, labels and HELP text.
//!
//! The descriptions themselves are in `help.rs` and, for metrics that are always 0, in `still.rs`.

use super::Family;
use super::help::MEASURED;
use super::still::{ADDED_BY_VIEW, NO_JAVA, STILL};

/// The label of a metric that has one series for each server.
pub(super) const SERVER_ID: &str = "`key`: server id";

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Gauge,
    Counter,
    /// A summary with only a count and a sum.
    Totals,
    /// A summary with the median.
    Basic,
    /// A summary with the median and higher quantiles.
    Advanced,
    /// A histogram of times. Its name ends in `_seconds` for Prometheus, and in `_us` for `mntr`.
    Histogram,
}

impl Kind {
    /// Returns the name of the type in Prometheus.
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Gauge => "gauge",
            Kind::Counter => "counter",
            Kind::Totals | Kind::Basic | Kind::Advanced => "summary",
            Kind::Histogram => "histogram",
        }
    }
}

/// The description of one metric.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    /// The name without the prefix `zk_`, as in [`super::Metric::name`].
    pub name: &'static str,
    pub kind: Kind,
    pub unit: &'static str,
    /// The label and its values as Markdown, apart from `quantile` and `le`.
    pub label: Option<&'static str>,
    /// True if Apache ZooKeeper does not have this metric.
    pub own: bool,
    pub help: &'static str,
}

/// Describes a metric of Apache ZooKeeper that has no label.
pub(super) const fn entry(
    name: &'static str,
    kind: Kind,
    unit: &'static str,
    help: &'static str,
) -> Entry {
    Entry { name, kind, unit, label: None, own: false, help }
}

impl Entry {
    /// Gives the metric a label.
    pub(super) const fn label(self, label: &'static str) -> Entry {
        Entry { label: Some(label), ..self }
    }

    /// Marks the metric as one that only Oxkeeper has.
    pub(super) const fn own(self) -> Entry {
        Entry { own: true, ..self }
    }

    /// Returns the metric's family for Prometheus, without samples.
    pub(crate) fn family(&self) -> Family {
        let suffix = if self.kind == Kind::Histogram { "_seconds" } else { "" };
        Family::new(format!("{}{suffix}", self.name), self.help, self.kind.name())
    }
}

/// Related metrics, which form one section of `docs/metrics.md`.
pub(super) struct Section {
    pub title: &'static str,
    /// Markdown for the paragraph above the table. It may be empty.
    pub note: &'static str,
    pub entries: &'static [Entry],
}

fn all() -> impl Iterator<Item = &'static Entry> {
    let measured = MEASURED.iter().flat_map(|section| section.entries);
    measured.chain(STILL).chain(ADDED_BY_VIEW).chain(NO_JAVA)
}

/// Returns the description of the metric `name`.
pub(crate) fn find(name: &str) -> Option<&'static Entry> {
    all().find(|entry| entry.name == name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use oxkeeper_proto::OpCode;

    use super::*;

    #[test]
    fn each_metric_has_one_text_and_that_is_a_sentence() {
        let mut names = BTreeSet::new();
        for Entry { name, help, .. } in all() {
            assert!(names.insert(name), "{name} has two texts");
            let is_sentence = help.starts_with(char::is_uppercase) && help.ends_with('.');
            assert!(is_sentence && help.split(' ').count() >= 5, "{name}: {help}");
            assert!(!help.contains(['\\', '\n', '|']), "{name}: the text would need escaping");
        }
    }

    #[test]
    fn the_metric_of_every_operation_is_described() {
        for name in OpCode::ALL.iter().filter_map(|op| op.metric()) {
            assert!(find(name).is_some(), "describe {name} in help.rs");
        }
    }
}
