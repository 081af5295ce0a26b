//! Reads and raises the counter from which a parent numbers its sequential children.

use std::time::Instant;

use oxkeeper_client::Stat;
use oxkeeper_host::units::{duration, grouped};

use crate::link::{Failed, Link};
use crate::walk::{Options, Walk};
use crate::write::{Change, Writer};

/// From this gap on, the leader is first asked to close it in one transaction.
const JUMP_GAP: u32 = 100;
/// A counter is raised by at most this many between two progress messages.
const PROGRESS_STEP: u32 = 2000;

/// The number that the next sequential child of a znode gets: how many children it has ever had.
pub fn next_sequence(stat: &Stat) -> u32 {
    // Each create and each delete raises the cversion that clients see, which may have wrapped.
    stat.cversion.wrapping_add(stat.num_children).cast_unsigned() / 2
}

/// A counter that must reach `next`, and how far it is taken to be below that.
pub struct Gap {
    pub path: String,
    pub next: u32,
    pub missing: u32,
}

/// Raises the counter of each path to at least its number. One that cannot be read is taken for 0.
pub async fn raise(writer: &mut Writer<'_>, wanted: Vec<(String, u32)>) -> Result<(), Failed> {
    writer.flush().await?;
    let gaps = wanted.into_iter().map(|(path, next)| Gap { path, next, missing: next });
    let mut gaps = Vec::from_iter(gaps);
    measure(writer.link(), &mut gaps).await?;
    close(writer, gaps).await
}

/// Closes `gaps`, and flushes the writer.
pub async fn close(writer: &mut Writer<'_>, gaps: Vec<Gap>) -> Result<(), Failed> {
    let (mut wide, mut gaps): (Vec<_>, Vec<_>) =
        gaps.into_iter().partition(|gap| JUMP_GAP <= gap.missing);
    if !wide.is_empty() {
        // A refused jump needs no report, because the steps that follow are refused too.
        let jumps = wide.iter().map(|gap| (gap.path.clone(), Change::JumpCounter(gap.next)));
        writer.apply(jumps.collect()).await?;
        measure(writer.link(), &mut wide).await?;
        gaps.append(&mut wide);
    }
    let total: u64 = gaps.iter().map(|gap| u64::from(gap.missing)).sum();
    let (started, mut done) = (Instant::now(), 0);
    for Gap { path, mut missing, .. } in gaps {
        let refused = writer.refused.len();
        while missing > 0 && writer.refused[refused..].iter().all(|(other, _)| *other != path) {
            let step = missing.min(PROGRESS_STEP);
            writer.push(path.clone(), Change::RaiseCounter(step)).await?;
            if writer.has_stopped() {
                return Ok(());
            }
            (missing, done) = (missing - step, done + u64::from(step));
            let left_ms =
                started.elapsed().as_millis() * u128::from(total - done) / u128::from(done);
            let (done, total, left) = (grouped(done), grouped(total), duration(left_ms as i64));
            let message = format!("Raising sequence counters: {done} of {total}, {left} left");
            (writer.link().progress)(&message);
        }
    }
    writer.flush().await
}

/// Updates the gaps whose znodes can be read or are missing.
async fn measure(link: &Link<'_>, gaps: &mut [Gap]) -> Result<(), Failed> {
    let paths = gaps.iter().map(|gap| gap.path.clone()).collect();
    let mut walk = Walk::of_all(link, paths, Options::STATS.only_tops());
    for gap in gaps {
        let Some(znode) = walk.next_any().await? else { break };
        match znode.stat {
            Some(stat) => gap.missing = gap.next.saturating_sub(next_sequence(&stat)),
            None if znode.is_gone() => gap.missing = 0,
            None => {}
        }
    }
    Ok(())
}
