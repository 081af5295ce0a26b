//! Lays out graphs over time. The template draws them as SVG.
//!
//! Positions are percentages of the drawing, so that its text keeps one size at every page width.

use std::fmt::Write;

use super::format::{clock, number};
use super::{Cell, Table, Text, Tone};

/// Maximum number of points in a line. Each stands for the highest value in its part of the window.
const MAX_POINTS: i64 = 300;
/// Number of rows in the table that accompanies a graph.
const TABLE_ROWS: i64 = 15;
/// Distances between two labels of the time axis, in seconds.
const TIME_STEPS: [i64; 7] = [15, 30, 60, 120, 300, 600, 900];

/// The span of time that graphs share.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    pub from_ms: i64,
    pub to_ms: i64,
}

impl Window {
    pub fn contains(self, time_ms: i64) -> bool {
        (self.from_ms..=self.to_ms).contains(&time_ms)
    }

    fn length_ms(self) -> i64 {
        (self.to_ms - self.from_ms).max(1)
    }

    /// The position of a time in percent.
    pub fn position(self, time_ms: i64) -> f64 {
        100.0 * (time_ms - self.from_ms) as f64 / self.length_ms() as f64
    }

    /// Divides the window into `parts`, and returns the last time and the highest value of each
    /// part that has samples. The parts begin at multiples of their length, so that a graph does
    /// not change its shape while it moves.
    fn peaks(self, points: &[(i64, Option<f64>)], parts: i64) -> Vec<(i64, Option<f64>)> {
        let step = (self.length_ms() / parts).max(1);
        let inside: Vec<_> = points.iter().filter(|(time, _)| self.contains(*time)).collect();
        let peak = |part: &[&(i64, Option<f64>)]| {
            (part[part.len() - 1].0, part.iter().filter_map(|(_, value)| *value).reduce(f64::max))
        };
        inside.chunk_by(|one, two| one.0 / step == two.0 / step).map(peak).collect()
    }
}

/// The values of one line. All series of a graph have the same times, and `None` leaves a gap.
#[derive(Debug)]
pub struct Series {
    pub name: String,
    pub points: Vec<(i64, Option<f64>)>,
}

/// An event on the time axis.
#[derive(Clone, Debug)]
pub struct Mark {
    pub position: f64,
    pub tone: Tone,
    pub label: Text,
}

#[derive(Debug)]
pub struct Line {
    pub name: Text,
    /// The SVG path, in a box of 100 by 100.
    pub path: String,
    pub latest: Text,
}

#[derive(Debug)]
pub struct Chart {
    pub title: Text,
    pub lines: Vec<Line>,
    /// The labels of the value axis, each with its distance from the top.
    pub levels: Vec<(f64, Text)>,
    /// The labels of the time axis, each with its distance from the left.
    pub times: Vec<(f64, Text)>,
    pub marks: Vec<Mark>,
    /// The same data for readers who cannot use the drawing.
    pub table: Table,
}

impl Chart {
    /// Returns `None` if no series has a value in the window.
    pub fn new(
        title: &str,
        window: Window,
        series: &[Series],
        format: fn(f64) -> String,
        marks: &[Mark],
    ) -> Option<Chart> {
        let peaks: Vec<_> = series.iter().map(|it| window.peaks(&it.points, MAX_POINTS)).collect();
        let top = round_up(peaks.iter().flatten().filter_map(|point| point.1).reduce(f64::max)?);
        let line = |(series, points): (&Series, &Vec<(i64, Option<f64>)>)| {
            let latest =
                series.points.iter().rfind(|it| window.contains(it.0)).and_then(|point| point.1);
            Line {
                name: series.name.as_str().into(),
                path: path(window, points, top),
                latest: latest.map_or_else(|| "no data".to_owned(), format).into(),
            }
        };
        let label = |value: f64| match value {
            1e6.. if format(value) == number(value) => format!("{}M", number(value / 1e6)),
            _ => format(value),
        };
        Some(Chart {
            title: title.into(),
            lines: series.iter().zip(&peaks).map(line).collect(),
            levels: [0.0, 0.5, 1.0].map(|at| (100.0 - 100.0 * at, label(top * at).into())).into(),
            times: time_labels(window),
            marks: marks.to_vec(),
            table: table(window, series, format),
        })
    }
}

/// A small graph without axes, next to the figure whose trend it shows.
#[derive(Debug)]
pub struct Sparkline {
    pub path: String,
}

impl Sparkline {
    pub fn new(window: Window, points: &[(i64, Option<f64>)]) -> Option<Sparkline> {
        let peaks = window.peaks(points, MAX_POINTS / 4);
        let top = peaks.iter().filter_map(|point| point.1).reduce(f64::max)?;
        Some(Sparkline { path: path(window, &peaks, top.max(f64::MIN_POSITIVE) * 1.1) })
    }
}

fn path(window: Window, points: &[(i64, Option<f64>)], top: f64) -> String {
    let (mut path, mut is_drawing) = (String::new(), false);
    for (time, value) in points {
        if let Some(value) = value {
            let (x, y) = (window.position(*time), 100.0 - 100.0 * value / top);
            // `h0` makes a lone point visible.
            let (start, end) = if is_drawing { ("L", "") } else { ("M", "h0") };
            let _ = write!(path, "{start}{x:.2} {y:.1}{end}");
        }
        is_drawing = value.is_some();
    }
    path
}

/// Returns the top of the value axis: a round number whose half is round too.
fn round_up(value: f64) -> f64 {
    if value <= 0.0 {
        return 2.0;
    }
    let power = 10f64.powf(value.log10().floor());
    let steps = [1.0, 2.0, 4.0, 6.0, 8.0].into_iter().map(|step| step * power);
    steps.into_iter().find(|top| value <= *top).unwrap_or(10.0 * power)
}

fn time_labels(window: Window) -> Vec<(f64, Text)> {
    let fits = |step: &i64| window.length_ms() / (step * 1000) <= 5;
    let step_ms = TIME_STEPS.into_iter().find(fits).unwrap_or(1800) * 1000;
    let label = |time: i64| {
        let text = clock(time);
        let text = if step_ms < 60_000 { &text[..] } else { &text[..5] };
        (window.position(time), text.into())
    };
    let times = (window.from_ms / step_ms + 1..=window.to_ms / step_ms).map(|step| step * step_ms);
    times.map(label).filter(|(position, _)| (4.0..95.0).contains(position)).collect()
}

fn table(window: Window, series: &[Series], format: fn(f64) -> String) -> Table {
    let titles: Vec<_> = series.iter().map(|series| format!(">{}", series.name)).collect();
    let titles: Vec<_> = ["Peak until"].into_iter().chain(titles.iter().map(|it| &**it)).collect();
    let columns: Vec<_> = series.iter().map(|it| window.peaks(&it.points, TABLE_ROWS)).collect();
    let mut table = Table::new(&titles);
    for (row, (time, _)) in columns.first().map_or(&[][..], Vec::as_slice).iter().enumerate().rev()
    {
        let values = columns.iter().map(|column| Cell::known(column[row].1, format));
        table.row([clock(*time).into()].into_iter().chain(values));
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Window = Window { from_ms: 0, to_ms: 3_600_000 };

    #[test]
    fn a_missing_value_is_a_gap_and_not_zero() {
        let points =
            [(0, Some(5.0)), (900_000, Some(10.0)), (1_800_000, None), (3_600_000, Some(0.0))];
        assert_eq!(path(WINDOW, &points, 10.0), "M0.00 50.0h0L25.00 0.0M100.00 100.0h0");
        let silent = Series { name: "1".to_owned(), points: vec![(5, None)] };
        assert!(Chart::new("x", WINDOW, &[silent], number, &[]).is_none());
    }

    #[test]
    fn one_slow_sample_survives_in_an_hour() {
        let value = |second| Some(if second == 1002 { 700.0 } else { 1.0 });
        let points: Vec<_> = (0..3600).step_by(2).map(|at| (at * 1000, value(at))).collect();
        let peaks = WINDOW.peaks(&points, MAX_POINTS);
        assert_eq!(peaks.len(), 300);
        assert_eq!(peaks.iter().filter(|point| point.1 == Some(700.0)).count(), 1);
        assert_eq!(round_up(700.0), 800.0);
    }
}
