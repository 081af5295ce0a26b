//! Measures for how much of the time each liveness rule could have fired.
//!
//! A rule that its excuses switch off passes every run, so the summary shows these shares.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::AddAssign;

/// For each rule, the number of samples in which it was armed, and the number of all its samples.
#[derive(Clone, Debug, Default)]
pub struct Armed(BTreeMap<&'static str, (u64, u64)>);

impl Armed {
    /// Adds one sample.
    pub fn count(&mut self, rule: &'static str, is_armed: bool) {
        let (armed, all) = self.0.entry(rule).or_default();
        *armed += u64::from(is_armed);
        *all += 1;
    }

    /// The share of the samples in which `rule` was armed, in percent.
    pub fn percent(&self, rule: &str) -> Option<f64> {
        self.0.get(rule).map(|(armed, all)| 100.0 * *armed as f64 / *all as f64)
    }
}

impl AddAssign<&Armed> for Armed {
    fn add_assign(&mut self, other: &Armed) {
        for (rule, (armed, all)) in &other.0 {
            let sums = self.0.entry(rule).or_default();
            *sums = (sums.0 + armed, sums.1 + all);
        }
    }
}

impl fmt::Display for Armed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (nth, rule) in self.0.keys().enumerate() {
            let percent = self.percent(rule).unwrap_or_default();
            write!(f, "{}{rule} {percent:.1} %", if nth == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}
