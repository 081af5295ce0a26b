//! Two builds of ours by turns: what has changed beyond the noise.
//!
//! Both ensembles live at the same time, and each pair of runs is as close together as can be. So what the machine does
//! meanwhile hits both, and the ratio of a pair is worth more than either of its figures.

use super::load;
use super::servers::{Ensemble, Kind};
use super::table::median;
use crate::tools::Outcome;

/// How likely the interval is to hold the true median of the ratios, at least; five pairs give no more than 94 %.
const CONFIDENCE: f64 = 0.93;

/// Prints, for each load, this build's throughput and processor time over those of the earlier one.
pub fn run(pairs: usize, seconds: u64) -> Outcome {
    // One after the other: each takes ports that are free.
    let before = Ensemble::new(Kind::Earlier, 3)?.start()?;
    let now = Ensemble::new(Kind::Oxkeeper, 3)?.start()?;
    let duration = format!("{seconds}s");
    println!(
        "\nnow / before, median of {pairs} pairs of {duration} (and where it lies most probably)\n"
    );
    println!("| load | operations per second | processor time per operation |\n|---|---|---|");
    for load in load::LOADS.iter().filter(|load| load.guarded) {
        let measure = |ensemble: &Ensemble| -> Outcome<(f64, f64)> {
            let bench = load.bench(ensemble).with("--duration", &duration);
            let (report, cpu_us) = load::with_cpu(ensemble, &bench)?;
            Ok((report.throughput, cpu_us))
        };
        measure(&before)?;
        measure(&now)?;
        let (mut rates, mut costs) = (Vec::new(), Vec::new());
        for pair in 0..pairs {
            let (old, new) = if pair % 2 == 0 {
                let old = measure(&before)?;
                (old, measure(&now)?)
            } else {
                let new = measure(&now)?;
                (measure(&before)?, new)
            };
            rates.push(new.0 / old.0);
            costs.push(new.1 / old.1);
        }
        println!("| {} | {} | {} |", load.words, verdict(&rates), verdict(&costs));
    }
    Ok(())
}

/// The median of ratios, where it lies, and whether that is beside 1.
fn verdict(ratios: &[f64]) -> String {
    let Some(median) = median(ratios) else { return "-".to_owned() };
    let (least, most) = interval(ratios);
    let word = if least > 1.0 {
        "more"
    } else if most < 1.0 {
        "less"
    } else {
        "no difference beyond the noise"
    };
    format!("{median:.3} ({least:.3} to {most:.3}): {word}")
}

/// Where the true median lies: between the values as many places from both ends as [`CONFIDENCE`] permits. Of n
/// values, k or fewer lie below it as often as n coins show k heads or fewer.
fn interval(values: &[f64]) -> (f64, f64) {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let n = sorted.len();
    let (mut outside, mut ways) = (0.0, 0.5_f64.powi(n as i32));
    let mut from_end = 0;
    for k in 0..n / 2 {
        outside += 2.0 * ways;
        if outside > 1.0 - CONFIDENCE {
            break;
        }
        from_end = k;
        ways *= (n - k) as f64 / (k + 1) as f64;
    }
    (sorted[from_end], sorted[n - 1 - from_end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_more_values_the_ends_count_less() {
        let of = |n: u32| interval(&(1..=n).map(f64::from).collect::<Vec<_>>());
        assert_eq!(of(1), (1.0, 1.0));
        assert_eq!(of(5), (1.0, 5.0));
        // One of ten values lies outside on either side in 2 % of the cases, two in 11 %.
        assert_eq!(of(10), (2.0, 9.0));
        assert_eq!(of(20), (6.0, 15.0));
    }

    #[test]
    fn a_change_is_told_only_if_the_noise_does_not_explain_it() {
        assert!(verdict(&[1.1, 1.2, 1.15, 1.1, 1.3]).ends_with(": more"));
        assert!(verdict(&[0.9, 0.8, 0.95, 0.9, 0.7]).ends_with(": less"));
        assert!(verdict(&[1.1, 1.2, 0.99, 1.1, 1.3]).ends_with("noise"));
    }
}
