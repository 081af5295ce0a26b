//! Decides how long a new leader waits for its quorum.
//!
//! `initLimit` can be many hours, because it must cover the longest synchronization. So it applies
//! only while the learners that are still connected could complete the quorum.
//! Source: `docs/spec/quorum-protocol.md` 9.3.

use super::{Leader, Wait};
use crate::core::Core;
use crate::error::Lost;
use crate::links::{Link, Stage};
use crate::{DiskRequest, Output};

/// The minimum time that a new leader waits for a quorum to connect, unless `initLimit` is shorter.
/// After a sound election, the followers connect much sooner.
const FIRST_WAIT_MS: u64 = 1_000;
/// The minimum wait for more voters when the connected ones cannot complete the quorum. Learners
/// dial every 100 ms, so waiting just one short tick could miss them every time.
const MIN_WAIT_FOR_OTHERS_MS: u64 = 200;

/// The deadlines of a leader that does not serve yet, in ms.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub(super) struct Waits {
    /// The end of the current stage.
    stage_ms: u64,
    /// The end of the wait for more voters. `None` while the connected ones can suffice.
    others_ms: Option<u64>,
    /// Whether this stage has refused a learner with a newer history.
    pub has_refused: bool,
    /// When the epoch file that this server has last begun to write must be durable.
    disk_ms: u64,
    /// How long such a write may take.
    disk_limit_ms: u64,
}

impl Waits {
    /// The first wait for a quorum is short: the voters may have elected another leader meanwhile,
    /// and that leader needs the followers that wait here. For slow networks and disks, the waits
    /// double with each of the `expired_waits`, up to `initLimit`.
    pub fn new(core: &Core, expired_waits: u64) -> Waits {
        let first_ms = core.ticks_ms(2).max(FIRST_WAIT_MS) << expired_waits.min(10);
        Waits {
            stage_ms: core.now_ms + first_ms.min(core.ticks_ms(core.config.init_limit)),
            disk_limit_ms: first_ms.max(core.ticks_ms(core.config.sync_limit)),
            ..Waits::default()
        }
    }

    /// Gives the next stage `initLimit`.
    pub fn restart(&mut self, core: &Core) {
        self.stage_ms = core.now_ms + core.ticks_ms(core.config.init_limit);
        (self.others_ms, self.has_refused) = (None, false);
    }
}

impl Leader {
    /// Writes one of this server's epoch files. The role ends if the disk hangs meanwhile.
    pub(super) fn save_epoch(&mut self, core: &mut Core, file: DiskRequest, out: &mut Vec<Output>) {
        self.waits.disk_ms = core.now_ms + self.waits.disk_limit_ms;
        core.disk(file, out);
    }

    fn saves_epoch(&self, core: &Core) -> bool {
        match self.wait {
            Wait::Epoch => false,
            Wait::EpochAcks => core.accepted < self.epoch,
            _ => core.current < self.epoch,
        }
    }

    /// When the wait for a quorum ends. It is extended while a voter receives the history, because
    /// the next attempt would only start the same transfer again.
    pub(super) fn wait_deadline_ms(&self, core: &Core) -> u64 {
        let voter = |id| core.members.is_voter(id);
        let waited_for = |link: &&Link| link.gets_transfer() && link.server.is_some_and(voter);
        let latest = self.links.values().filter(waited_for).map(Link::deadline_ms).max();
        let stage_ms = self.waits.stage_ms.max(latest.unwrap_or(0));
        let disk_ms = self.saves_epoch(core).then_some(self.waits.disk_ms);
        [self.waits.others_ms, disk_ms].into_iter().flatten().fold(stage_ms, u64::min)
    }

    /// Fails if this leader does not serve yet, and its wait has ended.
    pub(super) fn check_waits(&self, core: &Core) -> Result<(), Lost> {
        if self.serving() || core.now_ms < self.wait_deadline_ms(core) {
            return Ok(());
        }
        let waiting = if self.saves_epoch(core) { "writing the epoch" } else { self.wait.name() };
        Err(Lost::NoQuorumInTime { waiting })
    }

    /// Fails if the open links are no quorum any more. If they are one only with learners whose
    /// ACKEPOCH has not counted, the wait is shortened: any other running voter will connect soon.
    pub(super) fn check_forming_quorum(&mut self, core: &Core) -> Result<(), Lost> {
        if self.wait == Wait::Epoch {
            return Ok(());
        }
        let has_link = |id, is_wanted: fn(&Link) -> bool| {
            id == core.config.me
                || self.links.values().any(|link| link.server == Some(id) && is_wanted(link))
        };
        // A replaced leader may connect before the voters do, and be refused for its uncommitted
        // tail. Giving up then would waste the epoch, and with it the clients that are being held.
        let awaits_voters = self.wait == Wait::EpochAcks && self.waits.has_refused;
        if !awaits_voters && !core.members.is_quorum(|id| has_link(id, |_| true)) {
            return Err(Lost::NoQuorum);
        }
        let may_count = |id| {
            self.epoch_acks.contains(&id) || has_link(id, |it| it.stage != Stage::WaitingForSync)
        };
        if self.wait == Wait::EpochAcks && !core.members.is_quorum(may_count) {
            let wait_ms = core.config.tick_ms.max(MIN_WAIT_FOR_OTHERS_MS);
            self.waits.others_ms.get_or_insert(core.now_ms + wait_ms);
        } else {
            self.waits.others_ms = None;
        }
        Ok(())
    }
}
