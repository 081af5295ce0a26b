//! The whole curve of load: 1 to 1024 clients that wait for each answer, as a table and as a picture.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;

use plotters::coord::Shift;
use plotters::prelude::*;

use super::Effort;
use super::load::{warm, with_cpu};
use super::servers::{Ensemble, Kind};
use super::table::{machine, median, number};
use crate::tools::{Failure, Outcome, target_dir};

const CONNECTIONS: [usize; 10] = [1, 2, 4, 8, 16, 32, 64, 128, 256, 1024];
/// Workloads and what they are called.
const WORKLOADS: [(&str, &str); 2] = [("write", "writes"), ("mixed", "90 % reads, 10 % writes")];
const PAGE: &str = "performance-curve.md";
const PICTURE: &str = "performance-curve.svg";

/// What is measured at one point: operations per second; p50, p99 and p99.9 in ms; processor time in us.
type Point = [f64; 5];
/// By workload, connections and kind.
type Points = BTreeMap<(usize, usize, Kind), Vec<Point>>;

/// Measures both kinds by turns, point by point, and writes a page and a picture into the target
/// directory.
pub fn run(effort: &Effort, write: bool) -> Outcome {
    let kinds = [Kind::Apache, Kind::Oxkeeper];
    let mut ensembles = Vec::new();
    for kind in kinds {
        ensembles.push((kind, Ensemble::new(kind, 3)?.start()?));
    }
    let mut points = Points::new();
    for (index, (workload, words)) in WORKLOADS.into_iter().enumerate() {
        for (kind, ensemble) in &ensembles {
            let bench = ensemble.bench(&ensemble.connect(), workload).with("--connections", 64);
            warm(&bench, *kind, effort)?;
        }
        for _ in 0..effort.rounds {
            for connections in CONNECTIONS {
                for (kind, ensemble) in &ensembles {
                    let bench = ensemble.bench(&ensemble.connect(), workload);
                    let bench = bench.with("--connections", connections).with("--duration", "3s");
                    let (report, cpu_us) = with_cpu(ensemble, &bench)?;
                    let latency = report.latency()?;
                    let [p50, p99, p999] =
                        [latency.p50_us, latency.p99_us, latency.p999_us].map(|us| us / 1000.0);
                    let point = [report.throughput, p50, p99, p999, cpu_us];
                    println!("{words}, {connections} x 1, {}: {point:.2?}", kind.title());
                    points.entry((index, connections, *kind)).or_default().push(point);
                }
            }
        }
    }
    let medians = points.iter().map(|(at, all)| (*at, middle(all))).collect();
    let page = page(&medians, effort);
    println!("\n{page}");
    if write {
        fs::write(target_dir().join(PAGE), page)?;
        draw(&medians).map_err(|error| Failure(format!("cannot draw {PICTURE}: {error}")))?;
        println!("Wrote {}.", target_dir().join(PAGE).display());
    }
    Ok(())
}

fn middle(points: &[Point]) -> Point {
    std::array::from_fn(|part| {
        let values: Vec<f64> = points.iter().map(|point| point[part]).collect();
        median(&values).unwrap_or_default()
    })
}

fn page(points: &BTreeMap<(usize, usize, Kind), Point>, effort: &Effort) -> String {
    let mut text = format!(
        "# Performance by number of clients\n\n\
         Each client waits for a reply before it sends the next request. Both ensembles have three servers, and are \
         measured in alternating runs of 3 s, as described in docs/performance.md.\n\n\
         Measured on {} with `cargo xtask compare --curve --rounds {}`, which writes this page.\n\n\
         ![Throughput and latency for 1 to 1,024 clients](performance-curve.svg)\n\n\
         Each cell shows Apache ZooKeeper 3.9.7 / Oxkeeper.\n",
        machine(),
        effort.rounds,
    );
    for (index, (_, words)) in WORKLOADS.into_iter().enumerate() {
        let _ = write!(
            text,
            "\n## {}{}\n\n| clients | operations per second | p50 (ms) | p99 (ms) | p99.9 (ms) | CPU per operation (µs) |\n\
             |--:|--:|--:|--:|--:|--:|\n",
            words[..1].to_uppercase(),
            &words[1..]
        );
        for connections in CONNECTIONS {
            let at = |kind| points.get(&(index, connections, kind));
            let (Some(apache), Some(ours)) = (at(Kind::Apache), at(Kind::Oxkeeper)) else {
                continue;
            };
            let both = |part: usize| format!("{} / {}", number(apache[part]), number(ours[part]));
            let _ = writeln!(
                text,
                "| {connections} | {} | {} | {} | {} | {} |",
                both(0),
                both(1),
                both(2),
                both(3),
                both(4)
            );
        }
    }
    text
}

type Drawn = Result<(), Box<dyn std::error::Error>>;

fn draw(points: &BTreeMap<(usize, usize, Kind), Point>) -> Drawn {
    let path = target_dir().join(PICTURE);
    let area = SVGBackend::new(&path, (1000, 720)).into_drawing_area();
    area.fill(&WHITE)?;
    let panels = area.split_evenly((2, WORKLOADS.len()));
    for (index, (_, words)) in WORKLOADS.into_iter().enumerate() {
        let curve = |kind: Kind, part: usize| -> Vec<(f64, f64)> {
            let of = points.iter().filter(|((at, _, of), _)| *at == index && *of == kind);
            of.map(|((_, connections, _), point)| (*connections as f64, point[part])).collect()
        };
        let both = |part, name: &str| {
            [(Kind::Apache, RGBColor(200, 80, 40)), (Kind::Oxkeeper, RGBColor(20, 90, 170))].map(
                |(kind, colour)| (curve(kind, part), colour, format!("{}{name}", kind.title())),
            )
        };
        let title = format!("{words}: operations per second");
        panel(&panels[index], &title, &both(0, ""))?;
        let latencies = [both(1, ", p50"), both(3, ", p99.9")].concat();
        let title = format!("{words}: latency in ms");
        panel(&panels[WORKLOADS.len() + index], &title, &latencies)?;
    }
    area.present()?;
    Ok(())
}

type Curve = (Vec<(f64, f64)>, RGBColor, String);

fn panel(area: &DrawingArea<SVGBackend<'_>, Shift>, title: &str, curves: &[Curve]) -> Drawn {
    let values = curves.iter().flat_map(|(points, ..)| points).map(|(_, value)| *value);
    let (least, most) =
        values.fold((f64::MAX, 0.0_f64), |(a, b), value| (a.min(value), b.max(value)));
    let mut chart = ChartBuilder::on(area)
        .caption(title, ("sans-serif", 17))
        .margin(10)
        .x_label_area_size(36)
        .y_label_area_size(60)
        .build_cartesian_2d((1.0..1100.0).log_scale(), (least / 1.3..most * 1.3).log_scale())?;
    let label = |value: &f64| if *value < 1.0 { value.to_string() } else { format!("{value:.0}") };
    let mut mesh = chart.configure_mesh();
    mesh.x_label_formatter(&label).y_label_formatter(&label);
    mesh.x_desc("clients").light_line_style(WHITE).draw()?;
    for (points, colour, name) in curves {
        let style = colour.stroke_width(if name.ends_with("p50") { 1 } else { 2 });
        let line =
            chart.draw_series(LineSeries::new(points.iter().copied(), style).point_size(3))?;
        line.label(name.as_str())
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 18, y)], style));
    }
    let position = SeriesLabelPosition::UpperLeft;
    chart.configure_series_labels().position(position).background_style(WHITE.mix(0.8)).draw()?;
    Ok(())
}
