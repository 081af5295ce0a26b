//! The measures, their goals, and the table.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::thread;

use super::servers::Kind;

/// One line of the table.
#[derive(Clone, Debug)]
pub struct Measure {
    /// What is measured; it tells the line from all others.
    words: String,
    unit: &'static str,
    goal: Goal,
}

/// What a measure should reach.
#[derive(Clone, Copy, Debug)]
pub enum Goal {
    /// At least so many times Apache's value: floor, aim.
    TimesMore(f64, f64),
    /// At most this share of Apache's value: floor, aim.
    Share(f64, f64),
    /// At most this value: floor, aim.
    AtMost(f64, f64),
    /// The same for each value, not only for their median.
    NeverAbove(f64, f64),
    /// At least this value: floor, aim.
    AtLeast(f64, f64),
    /// At least this share of the limit: floor, aim.
    OfLimit(f64, f64),
    /// Shown to explain others.
    None,
}

impl Measure {
    /// A line with these words.
    pub fn new(words: impl Into<String>, unit: &'static str, goal: Goal) -> Measure {
        Measure { words: words.into(), unit, goal }
    }
}

/// The values of one measure.
type Values = BTreeMap<Kind, Vec<f64>>;

/// All values, in the order in which their measures came first.
#[derive(Default)]
pub struct Samples {
    lines: Vec<(Measure, Values)>,
}

impl Samples {
    /// Adds a value, and shows it.
    pub fn add(&mut self, kind: Kind, measure: Measure, value: f64) {
        println!("  {}: {}: {} {}", kind.title(), measure.words, number(value), measure.unit);
        let known = self.lines.iter().position(|(known, _)| known.words == measure.words);
        let at = known.unwrap_or_else(|| {
            self.lines.push((measure, Values::new()));
            self.lines.len() - 1
        });
        self.lines[at].1.entry(kind).or_default().push(value);
    }

    /// Adds the lines of `other`.
    pub fn append(&mut self, other: Samples) {
        self.lines.extend(other.lines);
    }

    /// The values of the measure with these words.
    pub fn values(&self, words: &str, kind: Kind) -> &[f64] {
        let line = self.lines.iter().find(|(measure, _)| measure.words == words);
        line.map_or(&[], |(_, values)| of(values, kind))
    }

    /// The median of the measure with these words.
    pub fn median(&self, words: &str, kind: Kind) -> Option<f64> {
        median(self.values(words, kind))
    }

    /// The table for the manual, which has no targets.
    pub fn for_manual(&self, kinds: &[Kind]) -> String {
        let titles: Vec<_> = kinds.iter().map(|kind| kind.title()).collect();
        let alignment = "--:|".repeat(kinds.len());
        let mut text = format!("| | {} |\n|---|{alignment}\n", titles.join(" | "));
        for (measure, values) in &self.lines {
            let cells: Vec<_> =
                kinds.iter().map(|kind| cell(of(values, *kind), measure.unit)).collect();
            let _ = writeln!(text, "| {} | {} |", measure.words, cells.join(" | "));
        }
        text
    }

    /// The table for developers, which says whether each target is reached.
    pub fn with_targets(&self, kinds: &[Kind]) -> String {
        let mut text = String::from("| measure |");
        for kind in kinds {
            let _ = write!(text, " {} |", kind.title());
        }
        text.push_str(" ratio | floor | aim | reached |\n|---|");
        text.push_str(&"---|".repeat(kinds.len() + 4));
        text.push('\n');
        for (measure, values) in &self.lines {
            line(&mut text, measure, values, kinds);
        }
        text
    }
}

fn line(text: &mut String, measure: &Measure, values: &Values, kinds: &[Kind]) {
    let _ = write!(text, "| {} |", measure.words);
    for kind in kinds {
        let _ = write!(text, " {} |", cell(of(values, *kind), measure.unit));
    }
    let ratio =
        ratio(values, Kind::Apache).map_or_else(|| "-".to_owned(), |ratio| format!("{ratio:.2}"));
    let (floor, aim, reached) = measure.goal.judge(values);
    let _ = writeln!(text, " {ratio} | {floor} | {aim} | {reached} |");
}

fn of(values: &Values, kind: Kind) -> &[f64] {
    values.get(&kind).map_or(&[], Vec::as_slice)
}

/// Our median over that of another kind.
fn ratio(values: &Values, to: Kind) -> Option<f64> {
    Some(median(of(values, Kind::Oxkeeper))? / median(of(values, to))?)
}

impl Goal {
    /// Floor and aim in words, and which of them is reached.
    fn judge(&self, values: &Values) -> (String, String, &'static str) {
        let ours = of(values, Kind::Oxkeeper);
        let (ours, most) = (median(ours), ours.iter().copied().reduce(f64::max));
        let (ratio, of_limit) = (ratio(values, Kind::Apache), ratio(values, Kind::Bare));
        match *self {
            Goal::TimesMore(floor, aim) => (
                format!(">= {floor} x"),
                format!(">= {aim} x"),
                reached(ratio, |ratio| ratio >= floor, |ratio| ratio >= aim),
            ),
            Goal::Share(floor, aim) => (
                format!("<= {floor:.2} x"),
                format!("<= {aim:.2} x"),
                reached(ratio, |ratio| ratio <= floor, |ratio| ratio <= aim),
            ),
            Goal::AtMost(floor, aim) => (
                format!("<= {floor}"),
                format!("<= {aim}"),
                reached(ours, |ours| ours <= floor, |ours| ours <= aim),
            ),
            Goal::NeverAbove(floor, aim) => (
                format!("all <= {floor}"),
                format!("all <= {aim}"),
                reached(most, |most| most <= floor, |most| most <= aim),
            ),
            Goal::AtLeast(floor, aim) => (
                format!(">= {floor}"),
                format!(">= {aim}"),
                reached(ours, |ours| ours >= floor, |ours| ours >= aim),
            ),
            Goal::OfLimit(floor, aim) => (
                format!(">= {floor:.2} x limit"),
                format!(">= {aim:.2} x limit"),
                reached(of_limit, |share| share >= floor, |share| share >= aim),
            ),
            Goal::None => (String::new(), String::new(), ""),
        }
    }
}

fn reached(
    value: Option<f64>,
    floor: impl Fn(f64) -> bool,
    aim: impl Fn(f64) -> bool,
) -> &'static str {
    match value {
        None => "-",
        Some(value) if aim(value) => "aim",
        Some(value) if floor(value) => "floor",
        Some(_) => "**no**",
    }
}

/// Median and, with several values, the range.
pub fn cell(values: &[f64], unit: &str) -> String {
    let Some(median) = median(values) else { return "-".to_owned() };
    let unit = match unit {
        "" | "/s" => unit.to_owned(),
        "us" => " µs".to_owned(),
        unit => format!(" {unit}"),
    };
    let least = values.iter().copied().fold(f64::INFINITY, f64::min);
    let most = values.iter().copied().fold(0.0, f64::max);
    if values.len() == 1 {
        return format!("{}{unit}", number(median));
    }
    format!("{}{unit} ({}–{})", number(median), number(least), number(most))
}

/// Three significant digits, or all before the point, with commas between thousands.
pub fn number(value: f64) -> String {
    match value {
        value if value.round() >= 1000.0 => {
            let digits = format!("{value:.0}");
            let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
            groups.collect::<Vec<_>>().join(",")
        }
        value if value >= 100.0 => format!("{value:.0}"),
        value if value >= 10.0 => format!("{value:.1}"),
        value => format!("{value:.2}"),
    }
}

/// The middle value, or the mean of the two in the middle.
pub fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => None,
        length if length % 2 == 1 => Some(sorted[middle]),
        _ => Some((sorted[middle - 1] + sorted[middle]) / 2.0),
    }
}

/// Cores and processor of this machine.
pub fn machine() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info.lines().find_map(|line| line.strip_prefix("model name")).unwrap_or_default();
    let cores = thread::available_parallelism().map_or(1, usize::from);
    format!("{cores} cores ({})", model.trim_start_matches([' ', '\t', ':']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_of_an_even_number_is_the_mean_of_the_middle_two() {
        assert_eq!(median(&[]), None);
        assert_eq!(median(&[3.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median(&[4.0, 1.0, 2.0, 3.0]), Some(2.5));
    }

    #[test]
    fn goals_are_judged_by_ratio_or_by_value() {
        let judge = |goal: Goal, ours: &[f64]| {
            let values = [
                (Kind::Apache, vec![1.0]),
                (Kind::Bare, vec![10.0]),
                (Kind::Oxkeeper, ours.to_vec()),
            ];
            goal.judge(&values.into()).2
        };
        assert_eq!(judge(Goal::TimesMore(2.5, 4.0), &[3.0]), "floor");
        assert_eq!(judge(Goal::TimesMore(2.5, 4.0), &[4.5]), "aim");
        assert_eq!(judge(Goal::TimesMore(2.5, 4.0), &[2.0]), "**no**");
        assert_eq!(judge(Goal::Share(0.7, 0.5), &[0.6]), "floor");
        assert_eq!(judge(Goal::OfLimit(0.9, 0.97), &[9.5]), "floor");
        assert_eq!(judge(Goal::AtMost(4.0, 2.0), &[1.0, 1.0, 5.0]), "aim");
        assert_eq!(judge(Goal::NeverAbove(4.0, 2.0), &[1.0, 1.0, 5.0]), "**no**");
        assert_eq!(judge(Goal::AtMost(4.0, 2.0), &[]), "-");
    }

    #[test]
    fn a_table_shows_medians_and_ratios() {
        let mut samples = Samples::default();
        let read = Measure::new("read", "us", Goal::Share(0.7, 0.5));
        for value in [1000.0, 3000.0, 2000.0] {
            samples.add(Kind::Apache, read.clone(), value);
            samples.add(Kind::Oxkeeper, read.clone(), value / 4.0);
        }
        let kinds = [Kind::Apache, Kind::Oxkeeper];
        let figures = "| read | 2,000 µs (1,000–3,000) | 500 µs (250–750) |";
        let targets = " 0.25 | <= 0.70 x | <= 0.50 x | aim |";
        assert!(samples.with_targets(&kinds).ends_with(&format!("{figures}{targets}\n")));
        assert!(samples.for_manual(&kinds).ends_with(&format!("{figures}\n")));
    }
}
