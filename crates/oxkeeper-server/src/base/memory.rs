//! Measures the memory once for the guard, the queues, `status` and the metrics.
//!
//! Source: `docs/spec/guard.md` 2.

use std::sync::Arc;
use std::time::{Duration, Instant};

use oxkeeper_host::machine;
use oxkeeper_host::memory::{self, Headroom};
use oxkeeper_replica::guard::{MemorySample, Pressure};
use parking_lot::Mutex;

/// The resident memory is read again after this time, because a queue can fill very fast.
const MAX_AGE: Duration = Duration::from_millis(5);
/// Other programs cannot lower the guard's limit below this, which is enough for a small tree. A
/// host that is merely crowded thus refuses no locks.
const MIN_MACHINE_LIMIT: u64 = 128 << 20;
/// Other programs are named once they lower the limit by more than this fraction. A server that is
/// alone in its container also loses a little, to its sockets and to the kernel.
const NOTABLE_DIVISOR: i64 = 16;

/// The one source of a server's memory figures.
#[derive(Debug, Default)]
pub struct MemoryMeter {
    /// `oxkeeper.memoryLimit`.
    setting: Option<u64>,
    /// It is `None` on a system that does not tell its size.
    last: Mutex<Option<Reading>>,
}

/// The other programs of a control group or a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OtherPrograms {
    /// The bytes that other programs use.
    pub used: u64,
    /// The memory that they share with the server.
    pub total: u64,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    sample: MemorySample,
    /// The resident memory plus `MemAvailable`, without swap and without the floor.
    on_machine: u64,
    /// The programs that lower the machine's limit, if they lower it notably.
    others: Option<OtherPrograms>,
    at: Instant,
}

impl Reading {
    /// Applies the rules of the specification to a machine with `total` bytes.
    fn new(setting: Option<u64>, total: u64, headroom: Headroom) -> Reading {
        let Headroom { resident, in_groups, tightest_group_limit, group_limit, on_machine, swap } =
            headroom;
        let limit = group_limit.into_iter().chain(setting).fold(total, u64::min);
        let on_machine = on_machine.unwrap_or(total);
        let (left, shared) = match in_groups.zip(tightest_group_limit) {
            Some((left, group_limit)) if left < on_machine + swap => (left, group_limit),
            _ => (on_machine + swap, total + swap),
        };
        let bytes = |bytes: u64| bytes.min(1 << 50) as i64;
        let sample = MemorySample {
            limit: bytes(limit),
            machine_limit: bytes(left.max(MIN_MACHINE_LIMIT)),
            taken_by_group: bytes(limit.saturating_sub(in_groups.unwrap_or(limit))),
            is_limited: limit < total,
            resident: bytes(resident),
        };
        let is_notable = sample.limit / NOTABLE_DIVISOR < sample.limit - sample.machine_limit;
        let others = OtherPrograms { used: shared.saturating_sub(left), total: shared };
        Reading { sample, on_machine, others: is_notable.then_some(others), at: Instant::now() }
    }

    fn usage(self) -> (u64, u64) {
        let MemorySample { limit, taken_by_group, resident, .. } = self.sample;
        if self.on_machine < (limit - taken_by_group) as u64 {
            return (resident as u64, self.on_machine);
        }
        ((resident + taken_by_group) as u64, limit as u64)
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
        let reading = Reading::new(self.setting, total, memory::headroom());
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

    /// The bytes in use and their limit. The difference is what is left without swapping.
    pub fn usage(&self) -> Option<(u64, u64)> {
        Some(self.reading()?.usage())
    }

    /// The other programs, if the machine's limit is notably below the own limit because of them.
    pub fn other_programs(&self) -> Option<OtherPrograms> {
        self.last.lock().as_ref()?.others
    }
}

/// The resident bytes of this process that the kernel cannot drop.
pub fn resident() -> i64 {
    memory::anonymous_bytes().unwrap_or(0) as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// A server with 100 MiB on a machine of 9,000 MiB. `group` is a limit and what is left of it.
    fn reading(group: Option<(u64, u64)>, on_machine: u64, swap: u64) -> Reading {
        let headroom = Headroom {
            resident: 100 * MIB,
            group_limit: group.map(|(limit, _)| limit * MIB),
            tightest_group_limit: group.map(|(limit, _)| limit * MIB),
            in_groups: group.map(|(_, left)| left * MIB),
            on_machine: Some(on_machine * MIB),
            swap: swap * MIB,
        };
        Reading::new(None, 9_000 * MIB, headroom)
    }

    #[test]
    fn other_programs_lower_only_the_machines_limit() {
        // The last three columns are the own limit, the machine's limit and the use by others.
        for (group, on_machine, swap, own, machine, others) in [
            (Some((500, 498)), 8_000, 0, 500, 498, None),
            (Some((500, 300)), 8_000, 0, 500, 300, Some(200)),
            (Some((500, 300)), 8_000, 4_000, 500, 300, Some(200)),
            (Some((500, 0)), 8_000, 0, 500, 128, Some(500)),
            (Some((100, 20)), 8_000, 0, 100, 128, None),
            (Some((500, 500)), 200, 0, 500, 200, Some(8_800)),
            (Some((500, 500)), 200, 4_000, 500, 500, None),
            (None, 110, 0, 9_000, 128, Some(8_890)),
            (None, 110, 4_000, 9_000, 4_110, Some(8_890)),
        ] {
            let Reading { sample, others: found, .. } = reading(group, on_machine, swap);
            let limits = [sample.limit, sample.machine_limit].map(|bytes| bytes as u64 / MIB);
            let found = (limits, found.map(|it| it.used / MIB));
            assert_eq!(found, ([own, machine], others), "{group:?}, {on_machine}, {swap}");
        }
    }

    #[test]
    fn a_neighbor_in_an_outer_control_group_is_counted_there() {
        let headroom = Headroom {
            resident: 100 * MIB,
            group_limit: Some(256 * MIB),
            tightest_group_limit: Some(640 * MIB),
            in_groups: Some(160 * MIB),
            on_machine: None,
            swap: 0,
        };
        let others = Reading::new(None, 9_000 * MIB, headroom).others;
        assert_eq!(others, Some(OtherPrograms { used: 480 * MIB, total: 640 * MIB }));
    }

    #[test]
    fn buffers_follow_what_a_control_group_really_leaves() {
        let sample = reading(Some((500, 110)), 8_000, 4_000).sample;
        assert_eq!(sample.for_buffers().limit as u64, 110 * MIB);
        assert_eq!(sample.pressure(), Pressure::Scarce);
    }

    #[test]
    fn other_processes_of_the_control_group_count_as_use() {
        assert_eq!(reading(Some((500, 450)), 8_000, 0).usage(), (150 * MIB, 500 * MIB));
    }

    #[test]
    fn other_programs_of_the_machine_lower_the_limit() {
        assert_eq!(reading(None, 700, 0).usage(), (100 * MIB, 700 * MIB));
    }
}
