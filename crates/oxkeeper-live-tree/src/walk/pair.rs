//! Walks two trees side by side.

use std::cmp::Ordering;

use super::{Walk, Znode};
use crate::link::Failed;
use crate::path::strip;

/// Compares two paths in the order of a sorted walk, in which `/a/x` comes before `/a-b`.
pub fn depth_first(one: &str, other: &str) -> Ordering {
    one.split('/').cmp(other.split('/'))
}

/// Two sorted walks, whose znodes are matched by their paths below a root on each side.
pub struct Pair<'a> {
    walks: [Walk<'a>; 2],
    roots: [&'a str; 2],
    next: [Option<Znode>; 2],
}

impl<'a> Pair<'a> {
    /// Pairs two walks. If they have several tops with levels below them, those must be sorted by
    /// [`depth_first`], and none may contain another.
    pub fn new(walks: [Walk<'a>; 2], roots: [&'a str; 2]) -> Pair<'a> {
        Pair { walks, roots, next: [None, None] }
    }

    /// Returns the next path, and its znode on each side on which [`Walk::next_any`] returns one.
    pub async fn next(&mut self) -> Result<Option<(String, [Option<Znode>; 2])>, Failed> {
        let ([one, other], [left, right]) = (&mut self.walks, &mut self.next);
        tokio::try_join!(fill(one, left), fill(other, right))?;
        let path = |side: usize| Some(strip(self.roots[side], &self.next[side].as_ref()?.path));
        let paths = [path(0), path(1)];
        let first = paths.into_iter().flatten().min_by(|one, other| depth_first(one, other));
        let Some(first) = first else { return Ok(None) };
        let (has_it, first) = (paths.map(|path| path == Some(first)), first.to_owned());
        Ok(Some((first, [0, 1].map(|side| self.next[side].take_if(|_| has_it[side])))))
    }
}

async fn fill(walk: &mut Walk<'_>, next: &mut Option<Znode>) -> Result<(), Failed> {
    if next.is_none() {
        *next = walk.next_any().await?;
    }
    Ok(())
}
