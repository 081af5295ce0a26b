//! Limits and usage of the quotas by namespace, for the metrics.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use super::{LIMITS_NODE, QUOTA_ROOT, QuotaTotals, STATS_NODE, Track};
use crate::State;
use crate::page::Page;

/// Bytes that the lookups and the parsing of one quota count towards the budget of a page.
const QUOTA_BYTES: usize = 512;

impl QuotaTotals {
    /// Adds the limits and the usage of other quotas. Clients choose these numbers, so the sums
    /// wrap around.
    pub fn include(&mut self, other: QuotaTotals) {
        self.count_limit = self.count_limit.wrapping_add(other.count_limit);
        self.bytes_limit = self.bytes_limit.wrapping_add(other.bytes_limit);
        self.count = self.count.wrapping_add(other.count);
        self.bytes = self.bytes.wrapping_add(other.bytes);
    }
}

impl State {
    /// Returns limits and usage by namespace. This reads all quotas at once; a running server uses
    /// [`State::quotas_page`].
    pub fn quota_totals(&self) -> BTreeMap<&str, QuotaTotals> {
        let mut totals = BTreeMap::<_, QuotaTotals>::new();
        for path in &self.quotas.sorted {
            if let Some(name) = namespace(path) {
                totals.entry(name).or_default().include(self.read_quota(path).0);
            }
        }
        totals
    }

    /// Lists the namespace, the limits and the usage of each quota. `from` is `None` for the first
    /// page. See [`crate::page`].
    pub fn quotas_page(
        &self,
        from: Option<Arc<str>>,
        budget: usize,
    ) -> Page<(String, QuotaTotals), Arc<str>> {
        let start = from.as_deref().map_or(Bound::Unbounded, Bound::Included);
        let paths = self.quotas.sorted.range::<str, _>((start, Bound::Unbounded));
        Page::fill(paths, budget, Arc::clone, |path, items| {
            let Some(name) = namespace(path) else { return 0 };
            let (quota, text_bytes) = self.read_quota(path);
            items.push((name.to_owned(), quota));
            QUOTA_BYTES + path.len() + text_bytes
        })
    }

    /// Returns limits and usage of the quota on `path`, and the length of the texts that hold them.
    fn read_quota(&self, path: &str) -> (QuotaTotals, usize) {
        let parent = self.tree.lookup(&[QUOTA_ROOT, path].concat());
        let text = |name| self.tree.data(self.tree.child(parent?, name)?);
        let (limits, usage) = (text(LIMITS_NODE), text(STATS_NODE));
        let mut quota = QuotaTotals::default();
        if let Some(limits) = limits.map(Track::parse) {
            let limit = |hard: i64, soft: i64| if hard > -1 { hard } else { soft };
            quota.count_limit = limit(limits.count_hard(), limits.count);
            quota.bytes_limit = limit(limits.bytes_hard(), limits.bytes);
        }
        if let Some(usage) = usage.map(Track::parse) {
            (quota.count, quota.bytes) = (usage.count, usage.bytes);
        }
        (quota, limits.into_iter().chain(usage).map(<[u8]>::len).sum())
    }
}

/// The first component of a path under quota.
fn namespace(path: &str) -> Option<&str> {
    path.split('/').nth(1).filter(|name| !name.is_empty())
}
