//! Defines metrics, and formats them for `mntr`, the AdminServer's `monitor` and Prometheus.
//!
//! `docs/internals/recipes.md` lists the steps for a new metric.
//!
//! Source: `docs/spec/operations.md` 4.

pub(crate) mod catalog;
mod exposition;
mod help;
mod names;
mod reference;
mod still;

use std::collections::BTreeSet;
use std::fmt;

use oxkeeper_replica::histogram::Times;
use oxkeeper_replica::summary::Distribution;

pub use exposition::{Family, Sample, Scrape, wanted};

pub use reference::reference;
pub(crate) use still::NO_JAVA;
pub use still::still;

/// One metric; several of one name differ in their labels.
#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
    /// Name without `zk_`.
    pub name: &'static str,
    /// A namespace or the id of a server.
    pub label: Option<String>,
    /// Value.
    pub value: MetricValue,
    /// The HELP text, for a metric that `help.rs` does not list.
    pub help: Option<&'static str>,
}

/// A metric's value.
#[derive(Clone, Debug, PartialEq)]
pub enum MetricValue {
    /// A gauge.
    Integer(i64),
    /// A gauge; printed with one to four decimals.
    Real(f64),
    /// Never falls.
    Counter(u64),
    /// A summary of which the median is shown.
    Basic(Distribution),
    /// A summary with further quantiles.
    Advanced(Distribution),
    /// A histogram in microseconds, for times far below a millisecond. Only Oxkeeper has these.
    Times(Box<Times>),
}

impl Metric {
    /// Without a label.
    pub fn new(name: &'static str, value: MetricValue) -> Metric {
        Metric { name, label: None, value, help: None }
    }

    /// A gauge.
    pub fn integer(name: &'static str, value: i64) -> Metric {
        Metric::new(name, MetricValue::Integer(value))
    }

    /// A counter.
    pub fn counter(name: &'static str, value: u64) -> Metric {
        Metric::new(name, MetricValue::Counter(value))
    }

    /// Labels the metric with a namespace or a server id.
    pub fn of(mut self, label: impl fmt::Display) -> Metric {
        self.label = Some(label.to_string());
        self
    }
}

impl MetricValue {
    /// The quantiles that the Prometheus provider shows, and their places in the distribution.
    fn quantiles(&self) -> &'static [(&'static str, usize)] {
        match self {
            MetricValue::Basic(_) => &[("0.5", 0)],
            MetricValue::Advanced(_) => &[("0.5", 0), ("0.9", 1), ("0.99", 3)],
            _ => &[],
        }
    }
}

/// A number as `mntr` and JSON show it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// Whole.
    Integer(i64),
    /// With one to four decimals.
    Short(f64),
    /// As Java prints a double.
    Double(f64),
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Number::Integer(value) => write!(f, "{value}"),
            Number::Short(value) => f.write_str(&real(*value)),
            Number::Double(value) => write!(f, "{value:?}"),
        }
    }
}

/// A number with one to four decimals.
pub fn real(value: f64) -> String {
    let text = format!("{value:.4}");
    let short = text.trim_end_matches('0');
    if short.ends_with('.') { format!("{short}0") } else { short.to_owned() }
}

/// Calls `tell` with the name and value of each sample, in the format of the default metrics
/// provider or, with `prometheus`, of the Prometheus provider.
pub fn samples(metrics: &[Metric], prometheus: bool, mut tell: impl FnMut(&str, Number)) {
    let mut shown = BTreeSet::new();
    for metric in metrics {
        if let Some(label) = metric.label.as_deref() {
            let label = if prometheus { label.into() } else { names::name_part(label) };
            // A series that occurs twice fails a scrape, as an invalid name does.
            if !shown.insert((metric.name, label)) {
                continue;
            }
        }
        match prometheus {
            true => metric.doubles(&mut tell),
            false => metric.plain(&mut tell),
        }
    }
}

impl Metric {
    fn plain(&self, tell: &mut impl FnMut(&str, Number)) {
        let name = match &self.label {
            Some(label) => format!("{}_{}", names::name_part(label), self.name),
            None => self.name.to_owned(),
        };
        let whole = |value: u64| Number::Integer(value.min(i64::MAX as u64) as i64);
        match &self.value {
            MetricValue::Integer(value) => tell(&name, Number::Integer(*value)),
            MetricValue::Real(value) => tell(&name, Number::Short(*value)),
            MetricValue::Counter(value) => tell(&name, whole(*value)),
            MetricValue::Basic(all) | MetricValue::Advanced(all) => {
                let average = if all.count == 0 { 0.0 } else { all.sum as f64 / all.count as f64 };
                tell(&format!("avg_{name}"), Number::Short(average));
                let rest =
                    [("min", all.min), ("max", all.max), ("cnt", all.count), ("sum", all.sum)];
                for (what, value) in rest {
                    tell(&format!("{what}_{name}"), whole(value));
                }
            }
            MetricValue::Times(times) => {
                let name = format!("{name}_us");
                for (what, value) in times.in_short() {
                    tell(&format!("{what}_{name}"), whole(value));
                }
            }
        }
        if let MetricValue::Advanced(all) = &self.value {
            for (percentile, at) in [("p50", 0), ("p95", 2), ("p99", 3), ("p999", 4)] {
                tell(&format!("{percentile}_{name}"), whole(all.quantiles[at].unwrap_or(0)));
            }
        }
    }

    /// Reports the samples in the format of the Prometheus provider, where each value is a double.
    fn doubles(&self, tell: &mut impl FnMut(&str, Number)) {
        let name = self.name;
        let labels = |quantile: Option<&str>| {
            let key = self.label.as_deref().map(exposition::escaped);
            let key = key.map(|label| format!("key=\"{label}\""));
            let quantile = quantile.map(|quantile| format!("quantile=\"{quantile}\""));
            let labels: Vec<_> = key.into_iter().chain(quantile).collect();
            if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) }
        };
        let plain = labels(None);
        match &self.value {
            MetricValue::Integer(value) => {
                tell(&format!("{name}{plain}"), Number::Double(*value as f64));
            }
            MetricValue::Real(value) => tell(&format!("{name}{plain}"), Number::Double(*value)),
            MetricValue::Counter(value) => {
                tell(&format!("{name}{plain}"), Number::Double(*value as f64));
            }
            MetricValue::Basic(all) | MetricValue::Advanced(all) => {
                for (quantile, at) in self.value.quantiles() {
                    let value = all.quantiles[*at].map_or(f64::NAN, |value| value as f64);
                    tell(&format!("{name}{}", labels(Some(quantile))), Number::Double(value));
                }
                tell(&format!("{name}_count{plain}"), Number::Double(all.count as f64));
                tell(&format!("{name}_sum{plain}"), Number::Double(all.sum as f64));
            }
            MetricValue::Times(times) => {
                for (what, value) in times.in_short() {
                    tell(&format!("{what}_{name}_us{plain}"), Number::Double(value as f64));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use oxkeeper_replica::Summary;

    use super::*;

    fn shown(metrics: &[Metric], prometheus: bool) -> Vec<String> {
        let mut lines = Vec::new();
        samples(metrics, prometheus, |name, value| lines.push(format!("{name} {value}")));
        lines
    }

    fn examples() -> [Metric; 4] {
        let summary = Summary::default();
        summary.record(1);
        summary.record(2);
        [
            Metric::integer("znode_count", 7),
            Metric::new("avg_latency", MetricValue::Real(1.07694)),
            Metric::integer("quota_count_limit_per_namespace", 2).of("app"),
            Metric::new("read_per_namespace", MetricValue::Basic(summary.read())).of("app"),
        ]
    }

    #[test]
    fn the_default_provider_puts_labels_before_names() {
        assert_eq!(
            shown(&examples(), false),
            [
                "znode_count 7",
                "avg_latency 1.0769",
                "app_quota_count_limit_per_namespace 2",
                "avg_app_read_per_namespace 1.5",
                "min_app_read_per_namespace 1",
                "max_app_read_per_namespace 2",
                "cnt_app_read_per_namespace 2",
                "sum_app_read_per_namespace 3",
            ]
        );
    }

    #[test]
    fn a_namespace_cannot_break_out_of_its_label() {
        let metrics = [Metric::integer("used", 1).of("a\"b\\")];
        assert_eq!(shown(&metrics, true), [r#"used{key="a\"b\\"} 1.0"#]);
    }

    #[test]
    fn the_prometheus_provider_shows_doubles_and_labels_in_braces() {
        assert_eq!(
            shown(&examples(), true),
            [
                "znode_count 7.0",
                "avg_latency 1.07694",
                "quota_count_limit_per_namespace{key=\"app\"} 2.0",
                "read_per_namespace{key=\"app\",quantile=\"0.5\"} 1.0",
                "read_per_namespace_count{key=\"app\"} 2.0",
                "read_per_namespace_sum{key=\"app\"} 3.0",
            ]
        );
    }
}
