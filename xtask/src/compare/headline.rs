//! The bar chart that summarizes the performance page.

use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use super::servers::Kind;
use super::table::{Samples, number};
use super::{load, outage};
use crate::tools::{Failure, Outcome, root};

const PICTURE: &str = "docs/performance.svg";
const KINDS: [Kind; 2] = [Kind::Apache, Kind::Oxkeeper];
const COLOURS: [RGBColor; 2] = [RGBColor(150, 150, 150), RGBColor(20, 90, 170)];

/// A line of the summary, with the values of [`KINDS`].
struct Figure {
    label: &'static str,
    unit: &'static str,
    values: [f64; 2],
}

/// Writes the summary, if this run has measured all of its figures.
pub fn write(samples: &Samples) -> Outcome {
    let Some(figures) = figures(samples) else { return Ok(()) };
    draw(&figures).map_err(|error| Failure(format!("cannot draw {PICTURE}: {error}")))
}

fn figures(samples: &Samples) -> Option<Vec<Figure>> {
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
    let figure = |(label, unit, measure)| {
        let [apache, ours] = KINDS.map(|kind| samples.median(measure, kind));
        Some(Figure { label, unit, values: [apache?, ours?] })
    };
    lines.into_iter().map(figure).collect()
}

/// Draws a pair of bars for each figure. Each pair has its own scale, which starts at zero.
fn draw(figures: &[Figure]) -> Result<(), Box<dyn std::error::Error>> {
    const BAR_START: i32 = 112;
    const BAR_LENGTH: f64 = 200.0;
    let path = root().join(PICTURE);
    let rows = figures.len().div_ceil(2);
    let area = SVGBackend::new(&path, (800, 96 * rows as u32)).into_drawing_area();
    area.fill(&WHITE)?;
    let font = |size| {
        TextStyle::from(("sans-serif", size).into_font()).pos(Pos::new(HPos::Left, VPos::Center))
    };
    for (figure, panel) in figures.iter().zip(area.split_evenly((rows, 2))) {
        let better = if figure.unit.is_empty() { "higher" } else { "lower" };
        panel.draw_text(&format!("{} ({better} is better)", figure.label), &font(18), (12, 20))?;
        let longest = figure.values[0].max(figure.values[1]);
        for (at, y) in [46, 72].into_iter().enumerate() {
            let end = BAR_START + (figure.values[at] / longest * BAR_LENGTH).max(1.0) as i32;
            let value = format!("{}{}", number(figure.values[at]), figure.unit);
            panel.draw_text(KINDS[at].title(), &font(16), (12, y))?;
            panel
                .draw(&Rectangle::new([(BAR_START, y - 9), (end, y + 9)], COLOURS[at].filled()))?;
            panel.draw_text(&value, &font(16), (end + 6, y))?;
        }
    }
    Ok(area.present()?)
}
