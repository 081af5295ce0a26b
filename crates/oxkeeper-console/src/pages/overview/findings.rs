//! The problems, warnings and hints of `oxkeeper status` on Overview, each with its runbook.

use oxkeeper_admin::health::Availability;
use oxkeeper_admin::problem::{Group, Severity};
use oxkeeper_admin::status::Overview;

use super::checks;
use crate::monitor::Snapshot;
use crate::pages::runbook;
use crate::view::format::sentence;
use crate::view::{Block, Cell, Finding, Panel, Span, Tone};

pub fn panel(now: &Snapshot, is_admin: bool) -> Panel {
    // The guard names subtrees and sessions regardless of ACLs.
    let public = if is_admin { None } else { now.ensemble.without_guard_users() };
    let public = public.map(|ensemble| Overview::of(&ensemble));
    let status = &public.as_ref().unwrap_or(&now.overview).status;
    let is_serving = now.overview.health.availability == Availability::Serving;
    let tone =
        if is_serving && now.overview.situation.is_none() { Tone::Warning } else { Tone::Bad };
    let finding = |group: &Group| {
        let is_urgent = group.severity == Severity::Problem;
        let (tone, label) = if is_urgent { (tone, "Problem") } else { (Tone::Warning, "Warning") };
        let mut lines = vec![Cell::from(vec![Span::strong(group.title())])];
        let mut folded = Vec::new();
        for (evidence, advice) in group.entries() {
            let place = if lines.len() == 1 { &mut lines } else { &mut folded };
            place.push(with_link(&evidence, None));
            folded.extend(advice.map(|advice| with_link(advice, None)));
        }
        folded.extend(group.effects().map(|it| with_link(&format!("Effects: {it}"), None)));
        let place = if group.is_next_step_local() { ", on the server's host" } else { "" };
        let next = format!("Next{place}: `{}`", group.next_step());
        lines.push(with_link(&next, runbook::link(group.kind.runbook())));
        let kinds = [group].into_iter().chain(&group.symptoms).map(|it| it.kind.name()).collect();
        Finding { kinds, tone, label: Span::plain(label), lines, folded }
    };
    let plain = |(tone, label, text)| Finding {
        kinds: Vec::new(),
        tone,
        label,
        lines: vec![text],
        folded: Vec::new(),
    };
    let mut entries: Vec<_> = Group::all(status.findings()).iter().map(finding).collect();
    if entries.is_empty() && is_serving {
        entries.extend(checks::passed(now).into_iter().map(plain));
    }
    for hint in &status.hints {
        let quoted = hint.split('"').skip(1).step_by(2).find_map(runbook::link);
        entries.push(plain((Tone::Neutral, Span::plain("Hint"), with_link(hint, quoted))));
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
