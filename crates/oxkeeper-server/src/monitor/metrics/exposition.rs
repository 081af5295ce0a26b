//! Writes the Prometheus text format as Apache ZooKeeper does: with a comma after the last label,
//! numbers as doubles, and counters without `_total`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use super::{Metric, MetricValue, catalog};

/// Metrics of one name.
#[derive(Clone, Debug, PartialEq)]
pub struct Family {
    /// Its name.
    pub name: String,
    /// Its HELP text.
    pub help: String,
    /// `gauge`, `counter`, `summary` or `histogram`.
    pub kind: &'static str,
    /// Its numbers; perhaps none.
    pub samples: Vec<Sample>,
}

/// One line of a scrape: a series and its value.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// Name, with `_count` and the like.
    pub name: String,
    /// The names and values of its labels.
    pub labels: Vec<(&'static str, String)>,
    /// Value.
    pub value: f64,
}

/// The metrics of one scrape.
#[derive(Clone, Debug, Default)]
pub struct Scrape {
    /// All families, each once.
    pub families: Vec<Family>,
}

impl Family {
    /// Creates a family without samples.
    pub fn new(name: impl Into<String>, help: impl Into<String>, kind: &'static str) -> Family {
        Family { name: name.into(), help: help.into(), kind, samples: Vec::new() }
    }

    /// Adds a sample, whose name is that of the family followed by `suffix`.
    pub fn with(mut self, suffix: &str, labels: Vec<(&'static str, String)>, value: f64) -> Family {
        self.samples.push(Sample { name: format!("{}{suffix}", self.name), labels, value });
        self
    }
}

/// The names and types of the labelled families that are listed even while they have no sample.
const LABELLED: [(&str, &str); 10] = [
    ("ack_latency", "summary"),
    ("quota_count_limit_per_namespace", "gauge"),
    ("quota_bytes_limit_per_namespace", "gauge"),
    ("quota_count_usage_per_namespace", "gauge"),
    ("quota_bytes_usage_per_namespace", "gauge"),
    ("quota_exceeded_error_per_namespace", "counter"),
    ("read_per_namespace", "summary"),
    ("write_per_namespace", "summary"),
    ("learner_handler_qp_size", "summary"),
    ("learner_handler_qp_time_ms", "summary"),
];

impl Scrape {
    /// Groups the metrics into one family per name, in the order in which the names first appear.
    ///
    /// The text format allows each series once, so a metric that repeats a name and a label is
    /// left out. That happens if a top-level znode is called `*`, like the overflow namespace.
    pub fn new(metrics: &[Metric]) -> Scrape {
        let mut groups: Vec<Vec<&Metric>> = Vec::new();
        let (mut indexes, mut series) = (BTreeMap::new(), BTreeSet::new());
        for metric in metrics.iter().filter(|metric| series.insert((metric.name, &metric.label))) {
            let index = *indexes.entry(metric.name).or_insert_with(|| {
                groups.push(Vec::new());
                groups.len() - 1
            });
            groups[index].push(metric);
        }
        let family = |group: &Vec<&Metric>| {
            group.iter().fold(group[0].empty_family(), |family, metric| metric.lines(family))
        };
        let unused = LABELLED.into_iter().filter(|(name, _)| !indexes.contains_key(name));
        let unused = unused.map(|(name, kind)| Family::new(name, help_text(name), kind));
        Scrape { families: groups.iter().map(family).chain(unused).collect() }
    }

    /// Appends `_total` to the names of counters, as Apache ZooKeeper 3.10 does.
    pub fn end_counters_in_total(&mut self) {
        let lacks_it =
            |family: &Family| family.kind == "counter" && !family.name.ends_with("_total");
        for family in self.families.iter_mut().filter(|family| lacks_it(family)) {
            family.name.push_str("_total");
            for sample in &mut family.samples {
                sample.name.push_str("_total");
            }
        }
    }

    /// The text; with `names`, only samples of these names.
    pub fn text(&self, names: &[String]) -> String {
        let mut out = String::new();
        for Family { name, help, kind, samples } in &self.families {
            let wanted = |sample: &&Sample| names.is_empty() || names.contains(&sample.name);
            let mut samples = samples.iter().filter(wanted).peekable();
            if samples.peek().is_none() && !names.is_empty() {
                continue;
            }
            // Writing to a string cannot fail.
            let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} {kind}");
            for Sample { name, labels, value } in samples {
                out.push_str(name);
                if !labels.is_empty() {
                    out.push('{');
                    for (key, label) in labels {
                        let _ = write!(out, "{key}=\"{}\",", escaped(label));
                    }
                    out.push('}');
                }
                let _ = writeln!(out, " {value:?}");
            }
        }
        out
    }
}

/// Escapes a label's value, which may be the name of a znode that a client chose.
pub(super) fn escaped(label: &str) -> String {
    label.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

/// A metric without a text of its own repeats its name, as in Apache ZooKeeper.
fn help_text(name: &str) -> String {
    catalog::find(name).map_or(name, |entry| entry.help).to_owned()
}

impl Metric {
    fn empty_family(&self) -> Family {
        let (kind, suffix) = match &self.value {
            MetricValue::Integer(_) | MetricValue::Real(_) => ("gauge", ""),
            MetricValue::Counter(_) => ("counter", ""),
            MetricValue::Basic(_) | MetricValue::Advanced(_) => ("summary", ""),
            MetricValue::Times(_) => ("histogram", "_seconds"),
        };
        let help = self.help.map_or_else(|| help_text(self.name), str::to_owned);
        Family::new(format!("{}{suffix}", self.name), help, kind)
    }

    fn lines(&self, family: Family) -> Family {
        let labels = || self.label.iter().map(|label| ("key", label.clone())).collect::<Vec<_>>();
        let with = |key, value: String| {
            let mut labels = labels();
            labels.push((key, value));
            labels
        };
        match &self.value {
            MetricValue::Integer(value) => family.with("", labels(), *value as f64),
            MetricValue::Real(value) => family.with("", labels(), *value),
            MetricValue::Counter(value) => family.with("", labels(), *value as f64),
            MetricValue::Basic(all) | MetricValue::Advanced(all) => {
                let quantiles = self.value.quantiles().iter();
                let family = quantiles.fold(family, |family, (quantile, at)| {
                    let value = all.quantiles[*at].map_or(f64::NAN, |value| value as f64);
                    family.with("", with("quantile", (*quantile).to_owned()), value)
                });
                let family = family.with("_count", labels(), all.count as f64);
                family.with("_sum", labels(), all.sum as f64)
            }
            MetricValue::Times(times) => {
                let family = times.cumulative().fold(family, |family, (limit, below)| {
                    family.with("_bucket", with("le", limit.to_string()), below as f64)
                });
                let count = times.count() as f64;
                let family = family.with("_bucket", with("le", "+Inf".to_owned()), count);
                family.with("_count", labels(), count).with("_sum", labels(), times.sum())
            }
        }
    }
}

/// Values of `name[]` in a query.
pub fn wanted(query: &str) -> Vec<String> {
    let pairs = url::form_urlencoded::parse(query.as_bytes());
    pairs.filter(|(key, _)| key == "name[]").map(|(_, value)| value.into_owned()).collect()
}

#[cfg(test)]
mod tests {
    use oxkeeper_replica::{Histogram, Summary};

    use super::*;

    fn text(metrics: &[Metric], names: &[String]) -> String {
        let text = Scrape::new(metrics).text(names);
        // Without the HELP lines, and without families that have no samples.
        let families = text.split("# HELP ").filter(|family| family.lines().count() > 2);
        families.map(|family| family.split_once('\n').unwrap().1).collect()
    }

    #[test]
    fn every_kind_has_the_references_form() {
        let summary = Summary::default();
        summary.record(2);
        let metrics = [
            Metric::integer("znode_count", 7),
            Metric::counter("commit_count", 0),
            Metric::new("fsynctime", MetricValue::Basic(summary.read())),
            Metric::new("readlatency", MetricValue::Advanced(Summary::default().read())),
            Metric::counter("quota_exceeded_error_per_namespace", 1).of("a\"b"),
            Metric::counter("quota_exceeded_error_per_namespace", 2).of("c"),
        ];
        assert_eq!(
            text(&metrics, &[]),
            "# TYPE znode_count gauge\nznode_count 7.0\n\
             # TYPE commit_count counter\ncommit_count 0.0\n\
             # TYPE fsynctime summary\n\
             fsynctime{quantile=\"0.5\",} 2.0\nfsynctime_count 1.0\nfsynctime_sum 2.0\n\
             # TYPE readlatency summary\n\
             readlatency{quantile=\"0.5\",} NaN\nreadlatency{quantile=\"0.9\",} NaN\n\
             readlatency{quantile=\"0.99\",} NaN\nreadlatency_count 0.0\nreadlatency_sum 0.0\n\
             # TYPE quota_exceeded_error_per_namespace counter\n\
             quota_exceeded_error_per_namespace{key=\"a\\\"b\",} 1.0\n\
             quota_exceeded_error_per_namespace{key=\"c\",} 2.0\n"
        );
        assert_eq!(
            text(&metrics, &wanted("name[]=fsynctime_sum&x=1&name%5B%5D=commit%5fcount")),
            "# TYPE commit_count counter\ncommit_count 0.0\n\
             # TYPE fsynctime summary\nfsynctime_sum 2.0\n"
        );
    }

    #[test]
    fn interleaved_metrics_form_one_family_per_name_and_one_sample_per_label() {
        let metrics = [
            Metric::integer("queue_bytes", 1).of("a"),
            Metric::integer("queue_limit_bytes", 2).of("a"),
            Metric::integer("queue_bytes", 3).of("b"),
            Metric::integer("queue_bytes", 4).of("a"),
        ];
        assert_eq!(
            text(&metrics, &[]),
            "# TYPE queue_bytes gauge\nqueue_bytes{key=\"a\",} 1.0\nqueue_bytes{key=\"b\",} 3.0\n\
             # TYPE queue_limit_bytes gauge\nqueue_limit_bytes{key=\"a\",} 2.0\n"
        );
    }

    #[test]
    fn times_are_a_histogram_in_seconds() {
        let histogram = Histogram::default();
        histogram.record(100, 3);
        let text =
            text(&[Metric::new("fsync", MetricValue::Times(Box::new(histogram.read())))], &[]);
        assert!(text.contains("# TYPE fsync_seconds histogram\n"), "{text}");
        for line in [
            "fsync_seconds_bucket{le=\"0.000064\",} 0.0\n",
            "fsync_seconds_bucket{le=\"0.000128\",} 3.0\n",
            "fsync_seconds_bucket{le=\"+Inf\",} 3.0\n",
            "fsync_seconds_count 3.0\nfsync_seconds_sum 0.0003\n",
        ] {
            assert!(text.contains(line), "{line} in {text}");
        }
    }

    #[test]
    fn a_broken_escape_stays_as_it_is() {
        assert_eq!(wanted("name[]=a%5&name%5B%5D=%zz+%41"), ["a%5", "%zz A"]);
    }
}
