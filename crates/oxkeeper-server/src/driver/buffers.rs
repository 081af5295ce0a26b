//! Sizes the buffers that the load can fill, so that they fit into the server's memory limit.
//!
//! `docs/spec/resources.md` lists the results. With 2 GiB or more, all buffers have full size.

use std::sync::Arc;

use oxkeeper_replica::FlowLimits;
use oxkeeper_replica::guard::MemorySample;
use oxkeeper_zab::MAX_QUEUED_BYTES;

use crate::base::memory::MemoryMeter;
use crate::config::ServerConfig;

/// A learner must be able to queue the 32 MiB that a leader with more memory leaves uncommitted.
const MIN_QUEUED_BYTES: usize = 40 << 20;

/// A server's meter, and the buffers that were sized by its first sample.
#[derive(Clone, Debug)]
pub struct Memory {
    pub meter: Arc<MemoryMeter>,
    pub buffers: BufferLimits,
}

impl Memory {
    /// Takes the first sample.
    pub fn measure(config: &ServerConfig) -> Memory {
        let meter = MemoryMeter::start(config.memory_limit);
        Memory { buffers: BufferLimits::of(config, meter.sample()), meter }
    }
}

/// The maximum size of each buffer, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct BufferLimits {
    /// The memory for the data and all buffers together.
    pub memory: usize,
    /// Each queue of proposals, and the packets that wait for one peer. Spare memory doubles it.
    pub queue: usize,
    /// The committed proposals that are cached for learners.
    pub cache: usize,
    /// The transactions that are read from the log for one learner.
    pub diff: usize,
    /// The unsent large replies of all clients, unless the configuration's limit is lower.
    pub output: usize,
    /// The requests and the unread notifications of this server's clients.
    pub flow: FlowLimits,
}

impl BufferLimits {
    /// Returns the limits that follow from the own limit in the first `sample` of a server.
    fn of(config: &ServerConfig, sample: Option<MemorySample>) -> BufferLimits {
        let memory = sample.map(|it| it.limit as u64).or(config.memory_limit);
        let memory = memory.and_then(|bytes| usize::try_from(bytes).ok());
        BufferLimits::within(memory.unwrap_or(usize::MAX), config.max_record())
    }

    /// The maximum size of the parked output of all stalled clients, in bytes.
    pub fn parked(&self) -> usize {
        (self.memory / 4).min(512 << 20)
    }

    /// The maximum size of the deletes that are repeated after a large closeSession, in bytes. The
    /// leader holds their paths, and they must stay well below what it queues for a learner.
    pub fn repeated_deletes(&self) -> usize {
        (self.queue / 4).min(128 << 20)
    }

    fn within(memory: usize, max_record: usize) -> BufferLimits {
        let queue = (memory / 4).clamp(MIN_QUEUED_BYTES, MAX_QUEUED_BYTES);
        BufferLimits {
            memory,
            // A few of the longest transactions must fit, or one request could end a role.
            queue: queue.max(max_record.saturating_mul(4)),
            cache: queue / 16,
            diff: queue / 2,
            output: memory / 8,
            flow: FlowLimits {
                server_bytes: queue / 16,
                light_server_bytes: queue / 32,
                upload_bytes: (queue / 4).min(FlowLimits::DEFAULT.upload_bytes),
                spare_bytes: queue / 8,
                unread_bytes: queue / 2,
                ..FlowLimits::DEFAULT
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_have_their_full_size_from_two_gibibytes() {
        for memory in [2 << 30, usize::MAX] {
            let limits = BufferLimits::within(memory, 2 << 20);
            assert_eq!((limits.queue, limits.flow), (MAX_QUEUED_BYTES, FlowLimits::DEFAULT));
            assert_eq!(limits.repeated_deletes(), 128 << 20);
        }
    }

    #[test]
    fn a_diff_and_the_longest_transactions_always_fit_into_a_learners_queue() {
        for (memory, max_record) in [(0, 2 << 20), (256 << 20, 2 << 20), (256 << 20, 200 << 20)] {
            let BufferLimits { queue, cache, diff, .. } = BufferLimits::within(memory, max_record);
            assert!(diff + cache + max_record < queue && 4 * max_record <= queue);
        }
    }
}
