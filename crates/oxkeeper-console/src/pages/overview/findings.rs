//! The problems, warnings and hints of `oxkeeper status` on Overview, each with its runbook.

use oxkeeper_admin::health::Availability;
use oxkeeper_admin::problem::Problem;

use super::checks;
use crate::monitor::Snapshot;
use crate::pages::runbook;
use crate::view::format::sentence;
use crate::view::{Block, Cell, Panel, Span, Tone};

pub fn panel(now: &Snapshot) -> Panel {
    let status = &now.overview.status;
    let is_serving = now.overview.health.availability == Availability::Serving;
    let tone =
        if is_serving && now.overview.situation.is_none() { Tone::Warning } else { Tone::Bad };
    let finding = |it: &Problem| {
        let (tone, label) =
            if it.is_urgent() { (tone, "Problem") } else { (Tone::Warning, "Warning") };
        let text = with_link(&it.to_string(), runbook::link(it.kind.runbook()));
        (Some(it.kind.name()), (tone, Span::plain(label), text))
    };
    let mut entries: Vec<_> = status.findings().map(finding).collect();
    if entries.is_empty() && is_serving {
        entries.extend(checks::passed(now).into_iter().map(|check| (None, check)));
    }
    for hint in &status.hints {
        let quoted = hint.split('"').skip(1).step_by(2).find_map(runbook::link);
        entries.push((None, (Tone::Neutral, Span::plain("Hint"), with_link(hint, quoted))));
    }
    let panel = Panel::new("findings", "Findings").source(now.read_ms, "oxkeeper status");
    if !entries.is_empty() {
        return panel.with(Block::Findings(entries));
    }
    let explanation = "Problems of the members appear here, each with its runbook.";
    panel.with(Block::empty("No problems found", explanation))
}

fn with_link(text: &str, runbook: Option<String>) -> Cell {
    let mut spans = Span::message(&sentence(text));
    if let Some(link) = runbook {
        spans.extend([Span::plain(" "), Span::plain("Runbook").to(link)]);
    }
    spans.into()
}
