//! Measures the memory once for the guard, the queues, `status` and the metrics.
//!
//! Source: `docs/spec/guard.md` 2.

use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper_host::{machine, memory};
use oxkeeper_replica::guard::{MemorySample, Pressure};
use parking_lot::Mutex;

/// The resident memory is read again after this time, because a queue can fill very fast.
const MAX_AGE: Duration = Duration::from_millis(5);

/// The one source of a server's memory figures.
#[derive(Debug, Default)]
pub struct MemoryMeter {
    /// `oxkeeper.memoryLimit`.
    setting: Option<u64>,
    /// It is `None` on a system that does not tell its size.
    last: Mutex<Option<Reading>>,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    sample: MemorySample,
    /// The lowest configured limit. The sample's limit is lower by what others use of it.
    configured: i64,
    at: Instant,
}

impl Reading {
    fn usage(self) -> (u64, u64) {
        let MemorySample { limit, machine_limit, resident, .. } = self.sample;
        if machine_limit < limit {
            return (resident as u64, machine_limit as u64);
        }
        ((resident + self.configured - limit) as u64, self.configured as u64)
    }
}

impl MemoryMeter {
    /// Takes the first sample of a server whose `oxkeeper.memoryLimit` is `setting`.
    pub fn start(setting: Option<u64>) -> Arc<MemoryMeter> {
        let meter = MemoryMeter { setting, last: Mutex::default() };
        meter.read_limits();
        Arc::new(meter)
    }

    /// Reads the limits again, and what other programs use of them.
    pub fn read_limits(&self) {
        let Some(total) = machine::total_memory() else { return };
        let headroom = memory::headroom();
        let limit = headroom.in_groups.into_iter().chain(self.setting).fold(total, u64::min);
        let configured = headroom.group_limit.into_iter().chain(self.setting).fold(total, u64::min);
        let bytes = |bytes: u64| bytes.min(1 << 50) as i64;
        let sample = MemorySample {
            limit: bytes(limit),
            machine_limit: bytes(headroom.on_machine.unwrap_or(total)),
            is_limited: limit < total,
            resident: bytes(headroom.resident),
        };
        let reading = Reading { sample, configured: bytes(configured), at: Instant::now() };
        *self.last.lock() = Some(reading);
    }

    fn reading(&self) -> Option<Reading> {
        let mut last = self.last.lock();
        let reading = last.as_mut()?;
        if MAX_AGE <= reading.at.elapsed() {
            reading.sample.resident = resident();
            reading.at = Instant::now();
        }
        Some(*reading)
    }

    /// The last limits, with the present resident memory. It may read from /proc.
    pub fn sample(&self) -> Option<MemorySample> {
        Some(self.reading()?.sample)
    }

    /// The pressure of [`Self::sample`].
    pub fn pressure(&self) -> Pressure {
        self.sample().map(MemorySample::pressure).unwrap_or_default()
    }

    /// The bytes in use and their limit. The difference is the headroom of [`Self::sample`].
    pub fn usage(&self) -> Option<(u64, u64)> {
        Some(self.reading()?.usage())
    }
}

/// The resident bytes of this process that the kernel cannot drop.
pub fn resident() -> i64 {
    memory::anonymous_bytes().unwrap_or(0) as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(configured: i64, limit: i64, machine_limit: i64) -> (u64, u64) {
        let sample = MemorySample { limit, machine_limit, is_limited: true, resident: 100 };
        Reading { sample, configured, at: Instant::now() }.usage()
    }

    #[test]
    fn other_processes_of_the_control_group_count_as_use() {
        assert_eq!(usage(500, 450, 9000), (150, 500));
    }

    #[test]
    fn other_programs_of_the_machine_lower_the_limit() {
        assert_eq!(usage(9000, 9000, 700), (100, 700));
    }
}
