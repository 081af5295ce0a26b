//! Explains why a backup cannot be read, and which points it holds instead.

use oxkeeper_backup::select::{Bound, Refusal};
use oxkeeper_backup::{Catalog, Error, Manifest, Until};
use oxkeeper_cli_common::Failure;
use oxkeeper_cli_common::time::iso;

use super::Backup;

/// Maximum number of ranges that a hint lists for one timeline. The newest are listed.
const MAX_LISTED_RANGES: usize = 5;

impl Backup {
    /// Converts an error, and names this backup if the message names only one of its objects.
    pub fn failure(&self, error: Error) -> Failure {
        if self.remote.has_found_no_bucket() {
            return Failure::no_backup_location(error.to_string());
        }
        let is_damage = error.is_damage();
        let mut failure = Failure::from(error);
        if is_damage {
            failure.what = format!("in the backup {}, {}", self.name, failure.what);
        }
        failure
    }

    /// Explains why `until` selects no point. Times and zxids are printed as the flags take them.
    pub fn refusal(&self, catalog: &Catalog, until: Until, refusal: Refusal) -> Failure {
        let name = &self.name;
        let subject = match self.timeline {
            Some(number) => format!("timeline {number} of the backup {name}"),
            None => format!("the backup {name}"),
        };
        match refusal {
            Refusal::Failed(error) => self.failure(error),
            Refusal::NoTimeline(_) | Refusal::Empty if catalog.timelines.is_empty() => {
                Failure::new(format!("there is no backup at {name}")).hint(
                    "Check the URL: it must be the value of oxkeeper.backup.url, which has \
                     folders such as timeline-1.",
                )
            }
            Refusal::Empty => Failure::new(format!("{subject} has no restorable point yet"))
                .hint("Try again when the first snapshot and the log after it are uploaded."),
            Refusal::NoTimeline(number) => {
                Failure::new(format!("the backup {name} has no timeline {number}"))
                    .hint(choices(catalog.timelines.iter()))
            }
            Refusal::Ambiguous(numbers) => {
                let problem = match until {
                    Until::End => "has several timelines".to_owned(),
                    _ => format!("holds {} in several timelines", state_at(until)),
                };
                let timelines = numbers.iter().filter_map(|number| catalog.timeline(*number));
                Failure::new(format!("{subject} {problem}")).hint(choices(timelines))
            }
            Refusal::Fork { timeline, original } => Failure::new(format!(
                "{subject} holds {} only in timeline {timeline}, which may be that of a clone \
                     of timeline {original}, or of another ensemble",
                state_at(until)
            ))
            .hint(
                choices(catalog.timelines.iter())
                    + "\nFor the last state of a timeline, give no time.",
            ),
            Refusal::ClockJump { timeline, choices } => {
                let mut hint = "Choose one of these states, or a zxid between them:".to_owned();
                for Bound { time_ms, zxid, .. } in choices {
                    hint += &format!("\n  zxid {zxid}, when the clock showed {}", iso(time_ms));
                }
                hint += &format!(
                    "\nA restore takes it as --timeline {timeline} --zxid ZXID.\n\
                     `oxkeeper backup history PATH` shows the zxid of each change of a znode."
                );
                let state = state_at(until);
                Failure::new(format!(
                    "{subject} cannot identify {state}, because a clock has jumped"
                ))
                .hint(hint)
            }
            Refusal::Outside { before, after } => {
                let line = |side, bound: Option<Bound>| {
                    let Bound { timeline, time_ms, zxid } = bound?;
                    let choice = (catalog.timelines.len() > 1)
                        .then(|| format!(", with --timeline {timeline}"));
                    let (time, choice) = (iso(time_ms), choice.unwrap_or_default());
                    Some(format!("The nearest {side} point is {time} (zxid {zxid}){choice}."))
                };
                let lines = [line("earlier", before), line("later", after)];
                Failure::new(format!("{subject} does not hold {}", state_at(until)))
                    .hint(lines.into_iter().flatten().collect::<Vec<_>>().join("\n"))
            }
        }
    }
}

/// Names a point in a message.
pub(crate) fn state_at(until: Until) -> String {
    match until {
        Until::End => "the latest state".to_owned(),
        Until::Zxid(zxid) => format!("the state at zxid {zxid}"),
        Until::Time(ms) => format!("the state at {}", iso(ms)),
    }
}

/// Lists timelines with their ranges.
fn choices<'a>(timelines: impl Iterator<Item = &'a Manifest>) -> String {
    let mut text = "Choose a timeline:".to_owned();
    for manifest in timelines {
        let flag = format!("\n  --timeline {}", manifest.timeline);
        let ranges: Vec<_> = manifest.restorable().collect();
        let (older, listed) = ranges.split_at(ranges.len().saturating_sub(MAX_LISTED_RANGES));
        if listed.is_empty() {
            text += &format!("{flag}  no restorable point yet");
        } else if !older.is_empty() {
            text += &format!("{flag}  older ranges, which `oxkeeper backup list` shows");
        }
        for range in listed {
            let (from, to) = (iso(range.from_ms()), iso(range.to_ms()));
            let first = range.first().exact_from;
            let last = range.end.last.max(first);
            text += &format!("{flag}  from {from} to {to} (zxids {first} to {last})");
        }
        if let Some(parent) = manifest.origin.as_ref().and_then(|origin| origin.forked_from) {
            text += &format!("{flag}  has forked from timeline {parent}, and may be a clone's");
        }
    }
    text
}
