//! Shows events on Overview and Timeline.

use oxkeeper_admin::events::Event;

use crate::monitor::{OBSERVER, ZNODES_DROPPED};
use crate::request::Request;
use crate::view::format::{capitalized, millis, time};
use crate::view::{Cell, Span, Tone, href};

/// Kinds that this release does not know are neutral.
pub fn tone(event: &Event) -> Tone {
    match event.kind.as_str() {
        "outage" | "member_silent" => Tone::Bad,
        "election_started" | "election_retried" | "clients_disconnected" | "member_lost" | "slow_fsync" | "sessions_expired" | "read_only"
        | "unknown" | ZNODES_DROPPED => Tone::Warning,
        "leading" | "serving" | "member_back" => Tone::Good,
        _ => Tone::Neutral,
    }
}

/// Whether the event is a detail that another event implies, or part of normal operation.
pub fn is_routine(event: &Event) -> bool {
    matches!(event.kind.as_str(), "snapshot" | "following" | "observing" | "member_joined")
}

/// The event in one line, for the mark on a graph.
pub fn line(event: &Event) -> String {
    format!("{} {}: {}", time(event.time_ms), event.server, event.message)
}

/// The event as an entry of a feed. Its time links to the graphs around it.
pub fn entry(request: &Request, event: &Event, with_cause: bool) -> (Tone, Span, Cell) {
    let at = event.time_ms.to_string();
    let mut spans = Vec::new();
    if event.server != OBSERVER {
        spans.push(Span::strong(format!("{}: ", capitalized(&event.server))));
    }
    spans.push(Span::plain(event.message.as_str()));
    let next = match event.kind.as_str() {
        ZNODES_DROPPED => {
            Some(("See who deleted them", href("changes", &[("kind", "delete"), ("at", &at)])))
        }
        "sessions_expired" => Some(("See which", href("ended", &[("filter", "expired")]))),
        _ => None,
    };
    if let Some((text, to)) = next.filter(|_| request.is_admin()) {
        spans.extend([Span::plain(" "), Span::plain(text).to(to)]);
    }
    let mut details = Vec::from_iter(event.cause.clone());
    if matches!(event.kind.as_str(), "leading" | "following" | "observing") {
        let is_new = |word: &str| !event.message.contains(word);
        details
            .extend(event.epoch.filter(|_| is_new("epoch")).map(|epoch| format!("Epoch {epoch}.")));
        let duration = event.duration_ms.filter(|_| is_new(" ms"));
        details.extend(duration.map(|ms| format!("The election took {}.", millis(ms as f64))));
    }
    if event.server == OBSERVER {
        details.push("Observed by the console.".to_owned());
    }
    let cell = Cell::from(spans).note(if with_cause { details.join(" ") } else { String::new() });
    (tone(event), Span::plain(time(event.time_ms)).to(href("timeline", &[("at", &at)])), cell)
}
