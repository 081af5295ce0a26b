//! A heavy client and a quiet one on the same member: what each costs the other.

use super::Ensembles;
use super::pipelines::{Pipelines, Quiet};
use crate::compare::Effort;
use crate::compare::table::{Goal, Measure, Samples};
use crate::tools::Outcome;

/// Measures with the chosen latency. If that is constant, it also measures with an uneven one.
pub fn measure(ensembles: &mut Ensembles, effort: &Effort, samples: &mut Samples) -> Outcome {
    let chosen = ensembles.volumes.clone();
    if chosen.local_disk {
        return rounds("Local disk", ensembles, effort, samples);
    }
    if !chosen.uneven {
        rounds("Constant latency", ensembles, effort, samples)?;
    }
    let mut uneven = chosen.clone();
    uneven.uneven = true;
    ensembles.for_each_volume(|volume| volume.slow_down(&uneven))?;
    rounds("Uneven latency", ensembles, effort, samples)?;
    ensembles.for_each_volume(|volume| volume.slow_down(&chosen))
}

fn rounds(
    disk: &str,
    ensembles: &mut Ensembles,
    effort: &Effort,
    samples: &mut Samples,
) -> Outcome {
    let heavy = Pipelines::writes(100);
    for _ in 0..effort.rounds {
        ensembles.in_turns(|kind, ensemble| {
            let alone = heavy.run(ensemble)?;
            let (beside, latencies) = heavy.run_beside(&Quiet::writer(), ensemble)?;
            let p99 = latencies.get(latencies.len() * 99 / 100);
            let p99_ms = p99.ok_or("the quiet client got no reply")?.as_secs_f64() * 1000.0;
            let figures = [
                ("the heavy client alone", "/s", Goal::None, alone),
                ("the heavy client beside the quiet one", "/s", Goal::None, beside),
                ("the share that it keeps", "%", Goal::AtLeast(90.0, 97.0), 100.0 * beside / alone),
                ("p99 of the quiet client", "ms", Goal::Share(1.0, 0.5), p99_ms),
            ];
            for (words, unit, goal, value) in figures {
                samples.add(kind, Measure::new(format!("{disk}: {words}"), unit, goal), value);
            }
            Ok(())
        })?;
    }
    Ok(())
}
