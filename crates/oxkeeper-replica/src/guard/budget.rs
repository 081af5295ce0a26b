//! Divides the memory into a budget for the clients' data and a reserve for the program and its
//! buffers. Source: `docs/internals/guard.md`.

use oxkeeper_state::memory::Thresholds;

const MIB: i64 = 1 << 20;
/// With this much memory beside the data, all buffers have their full size.
const FULL_BUFFERS: i64 = 2048 * MIB;

/// The driver's measurement of this server's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemorySample {
    /// The own limit in bytes: the least of the setting, the control groups and the machine's size.
    pub limit: i64,
    /// The bytes that other programs leave to the process, of its machine and its control groups.
    pub machine_limit: i64,
    /// The bytes of `limit` that others in the control groups have taken. Only buffers follow this.
    pub taken_by_group: i64,
    /// Whether `limit` is that of a control group or a setting, and not the size of the machine.
    pub is_limited: bool,
    /// The resident bytes of the process that the kernel cannot drop.
    pub resident: i64,
}

/// How much the queues of proposals and of packets for other members may hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pressure {
    /// Less than two thirds of the memory is in use, so a queue may hold twice its limit.
    Spare,
    /// A queue may hold its limit.
    #[default]
    Normal,
    /// More than five sixths of what the control group leaves is in use, so a queue may hold a
    /// quarter of its limit.
    Scarce,
}

impl MemorySample {
    /// A sample of a process without resident memory, on a machine that has more than `limit`.
    pub const fn with_limit(limit: i64) -> MemorySample {
        MemorySample {
            limit,
            machine_limit: 1 << 50,
            taken_by_group: 0,
            is_limited: true,
            resident: 0,
        }
    }

    /// The same sample, with what the machine has left as its limit.
    pub fn of_machine(self) -> MemorySample {
        MemorySample { limit: self.machine_limit, taken_by_group: 0, is_limited: false, ..self }
    }

    /// The same sample, with the lower of its two limits.
    pub fn tightest(self) -> MemorySample {
        if self.machine_limit < self.limit { self.of_machine() } else { self }
    }

    /// The own limit, less what others in the control groups have taken.
    pub fn left_by_group(self) -> i64 {
        self.limit - self.taken_by_group
    }

    /// The same sample, with the memory that is really left as its limit.
    pub fn for_buffers(self) -> MemorySample {
        MemorySample { limit: self.left_by_group(), taken_by_group: 0, ..self }.tightest()
    }

    /// The pressure on the queues. A short queue can cost a member its role, so the available
    /// memory of the machine never makes it scarce.
    pub fn pressure(self) -> Pressure {
        if self.left_by_group() / 6 * 5 < self.resident {
            Pressure::Scarce
        } else if self.resident < self.for_buffers().limit / 3 * 2 {
            Pressure::Spare
        } else {
            Pressure::Normal
        }
    }

    fn reserve(self) -> i64 {
        (40 * MIB + self.limit / 16).min(self.limit / 16 * 5)
    }

    /// The thresholds for all kinds of use together.
    pub fn thresholds(self) -> Thresholds {
        let margin = (22 * MIB + self.limit / 32).min(self.limit / 8);
        Thresholds { full: self.limit - self.reserve(), margin }
    }

    /// The resident bytes that neither `live` bytes nor the reserve explain. Nearly half of the
    /// reserve does not count, because it must stay free for bursts and for the kernel.
    pub fn overhead(self, live: i64) -> i64 {
        (self.resident - live - self.reserve() / 16 * 9).max(0)
    }

    /// How many sixteenths of the memory by which the buffers were sized hold `live` bytes instead.
    pub(super) fn sixteenths_taken(self, live: i64) -> usize {
        let for_buffers = self.limit.clamp(1, FULL_BUFFERS);
        (16 * (for_buffers - (self.limit - live)) / for_buffers).clamp(0, 14) as usize
    }
}

/// The use of the budget in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct MemoryUse {
    pub znodes: i64,
    pub acls: i64,
    pub sessions: i64,
    pub watches: i64,
    pub connections: i64,
    /// See [`MemorySample::overhead`].
    pub overhead: i64,
}

impl MemoryUse {
    /// The bytes of all that clients have left behind.
    pub fn live(self) -> i64 {
        self.znodes + self.acls + self.sessions + self.watches + self.connections
    }

    /// The bytes that count against the budget.
    pub fn total(self) -> i64 {
        self.live() + self.overhead
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guard::Level;

    fn with_limit(mebibytes: i64) -> MemorySample {
        MemorySample::with_limit(mebibytes * MIB)
    }

    #[test]
    fn a_server_that_is_sized_by_the_guide_has_the_normal_level() {
        for data in [1, 16, 64, 160, 1600, 100_000] {
            let thresholds = with_limit(2 * data + 128).thresholds();
            assert_eq!(Level::Full.next(thresholds, data * MIB * 3 / 2), Level::Normal, "{data}");
        }
    }

    #[test]
    fn a_level_ends_a_little_below_its_threshold() {
        use Level::{Full, Low, Normal, Short};
        let (thresholds, mut level) = (with_limit(256).thresholds(), Normal);
        let levels = [154, 155, 170, 200, 197, 167, 166, 151].map(|used| {
            level = level.next(thresholds, used * MIB);
            level
        });
        assert_eq!(levels, [Normal, Low, Short, Full, Full, Short, Low, Normal]);
    }

    #[test]
    fn only_the_own_limit_shortens_the_queues() {
        let pressure = |resident, machine_limit| {
            MemorySample { machine_limit, resident, ..MemorySample::with_limit(600) }.pressure()
        };
        let found =
            [pressure(399, 900), pressure(399, 400), pressure(500, 900), pressure(501, 900)];
        assert_eq!(found, [Pressure::Spare, Pressure::Normal, Pressure::Normal, Pressure::Scarce]);
    }

    #[test]
    fn buffers_shrink_only_when_the_data_takes_their_memory() {
        let taken = |limit, live| with_limit(limit).sixteenths_taken(live * MIB);
        assert_eq!([taken(256, 10), taken(256, 176), taken(8192, 6000)], [0, 11, 0]);
    }
}
