//! The problems and hints on Overview, each with its runbook.

use oxkeeper_admin::diagnosis::describe;
use oxkeeper_admin::health::Availability;

use super::checks;
use super::members::{disk, mean_fsync_ms};
use crate::monitor::Snapshot;
use crate::pages::runbook;
use crate::view::format::{millis, sentence, size};
use crate::view::{Block, Cell, Panel, Span, Tone};

/// A mean fsync latency from this value on is a problem, in milliseconds.
pub const SLOW_FSYNC_MS: f64 = 50.0;
/// A disk with less than this share of free space is a problem.
pub const LOW_DISK_SHARE: f64 = 0.1;

/// Words of a finding, and the runbook that they lead to unless the finding names one.
const RUNBOOKS: [(&str, &str); 13] = [
    ("disk is slow", "Writes are slow"),
    ("transactions behind", "Writes are slow"),
    ("requests are outstanding", "Writes are slow"),
    ("disk is nearly full", "A disk is full"),
    ("certificate", "A certificate expires"),
    ("file descriptors", "Connections are refused"),
    ("backup", "The backup is behind"),
    ("waiting for a quorum", "No quorum"),
    ("part of a quorum", "No quorum"),
    ("cut off from the quorum", "No quorum"),
    ("no answer", "A member does not come back"),
    ("could not be asked", "A member does not come back"),
    ("does not serve", "A member does not come back"),
];

/// The problems that `oxkeeper status` finds, and those that only the console's samples show. Each
/// comes with the name of its server, or with `ensemble`.
pub fn problems(now: &Snapshot) -> Vec<(String, String)> {
    let found = now.overview.status.problems.iter();
    let mut problems: Vec<_> =
        found.map(|problem| (problem.of.clone(), problem.text.clone())).collect();
    for server in &now.ensemble.servers {
        let name = server.name();
        // The p99 that `status` uses needs many slow fsyncs to rise after a long, quiet time.
        let is_known = |(of, text): &(String, String)| *of == name && text.contains("disk is slow");
        if let Some(ms) = mean_fsync_ms(now, &name).filter(|ms| *ms >= SLOW_FSYNC_MS)
            && !problems.iter().any(is_known)
        {
            let text = format!("its disk is slow: an fsync now takes {} on average", millis(ms));
            problems.push((name.clone(), text));
        }
        if let Some((free, _)) = disk(server).filter(|(_, share)| *share < LOW_DISK_SHARE) {
            let text = format!(
                "its disk is nearly full, with {} free. It exits if it cannot write",
                size(free)
            );
            problems.push((name, text));
        }
    }
    problems
}

pub fn panel(now: &Snapshot) -> Panel {
    let is_serving = now.overview.health.availability == Availability::Serving;
    let tone =
        if is_serving && now.overview.situation.is_none() { Tone::Warning } else { Tone::Bad };
    let mut entries: Vec<_> = problems(now)
        .iter()
        .map(|(of, text)| entry(tone, "Problem", &describe(of, text)))
        .collect();
    if entries.is_empty() && is_serving {
        entries = checks::passed(now);
    }
    entries.extend(now.overview.status.hints.iter().map(|hint| entry(Tone::Neutral, "Hint", hint)));
    let panel = Panel::new("findings", "Findings").source(now.read_ms, "oxkeeper status");
    if !entries.is_empty() {
        return panel.with(Block::Feed(entries));
    }
    let explanation = "Problems of the members appear here, each with its runbook.";
    panel.with(Block::empty("No problems found", explanation))
}

fn entry(tone: Tone, label: &str, finding: &str) -> (Tone, Span, Cell) {
    let mut spans = Span::message(&sentence(finding));
    let named = finding.split('"').skip(1).step_by(2).find_map(runbook::link);
    let guessed =
        RUNBOOKS.iter().find(|(words, _)| tone != Tone::Neutral && finding.contains(words));
    if let Some(link) = named.or_else(|| runbook::link(guessed?.1)) {
        spans.extend([Span::plain(" "), Span::plain("Runbook").to(link)]);
    }
    (tone, Span::plain(label), spans.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_runbook_is_in_the_manual() {
        for (_, title) in RUNBOOKS {
            assert!(runbook::link(title).is_some(), "{title}");
        }
    }
}
