//! The state that all roles share: epochs, watermarks, the membership and the newest proposals.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use oxkeeper_proto::ensemble::EnsembleConfig;
use oxkeeper_proto::failover::SUSPECTING;
use oxkeeper_proto::identity::{EnsembleId, Identity, Standing};
use oxkeeper_proto::quorum::{NO_VOTE, Notification, ServerState};
use oxkeeper_proto::{Epoch, Epochs, ServerId, Zxid};

use crate::capabilities::LeaderCapabilities;
use crate::clients::Clients;
use crate::damaged::Damaged;
use crate::election::At;
use crate::error::Lost;
use crate::history::{CommittedLog, HistorySummary};
use crate::identity::{HistoryRelation, Identities};
use crate::queue::Unflushed;
use crate::watermarks::Watermarks;
use crate::{Config, DiskRequest, Effect, History, LinkId, Membership, Output, Proposal};

/// A member's report that it has no history is trusted for this many ticks.
const EMPTY_REPORT_TICKS: u64 = 2;
/// A leader whose followers commit without it outlasts a stall of its disk for this many ticks.
const DEAD_DISK_TICKS: u64 = 30;

/// A result from the disk; see the matching variants of [`crate::Input`].
#[derive(Debug)]
pub enum DiskAnswer {
    Flushed(Zxid),
    AcceptedEpoch(Epoch),
    CurrentEpoch(Epoch),
    Identity,
    Snapshot,
    DamagedReplaced(Epoch),
    NoRoomToReplace,
    Reloaded(History),
    LogTruncated(Zxid),
    TruncateFailed,
    LogRead { link: LinkId, proposals: Option<Vec<Proposal>> },
}

/// A new configuration with different members has taken effect.
#[derive(Clone, Debug)]
pub struct MembersChanged {
    /// The previous configuration.
    pub before: Arc<EnsembleConfig>,
    /// The leader of the new configuration, if the old leader has designated one.
    pub leader: Option<ServerId>,
}

/// The state that outlives a role.
#[derive(Clone, Debug)]
pub struct Core {
    pub config: Arc<Config>,
    pub members: Membership,
    /// Which ensemble this server and its peers belong to.
    pub identities: Identities,
    /// A change of the members that has not been applied to the role yet.
    changed: Option<MembersChanged>,
    /// The durable acceptedEpoch. This server follows no leader of an older epoch.
    pub accepted: Epoch,
    /// The durable currentEpoch: the epoch of the last leader whose history this server has.
    pub current: Epoch,
    /// The highest acceptedEpoch of a learner that made this server step down as the leader.
    pub seen_epoch: Epoch,
    /// The history that each member last reported in an election.
    histories: BTreeMap<ServerId, HistorySummary>,
    /// See [`crate::Zab::refused_newer_histories`].
    pub refused_newer: u64,
    /// The peer and leader epoch last passed to `refuse_newer`, so that a refusal is logged once.
    logged_newer: Option<(ServerId, Epoch)>,
    pub marks: Watermarks,
    pub unflushed: Unflushed,
    /// See [`crate::Input::RecentFsyncs`].
    pub fsync_ms: u64,
    /// See [`crate::Input::SpareMemory`].
    pub has_spare_memory: bool,
    /// See [`crate::Input::ScarceMemory`].
    pub is_memory_scarce: bool,
    /// The time of the current input. The roles have no other clock.
    pub now_ms: u64,
    pub log: CommittedLog,
    /// See [`History::lost_tail`].
    pub lost_tail: Option<Zxid>,
    /// Set from a start with [`History::damage`] until a leader's snapshot has replaced the files.
    pub damaged: Option<Damaged>,
    /// `Some` while this observer keeps its history only in memory. The value is the currentEpoch
    /// that is still on disk.
    in_memory: Option<Epoch>,
    /// Whether a synchronization or restore has changed the tree without saving it yet.
    pub has_unsaved_tree: bool,
    /// True if the tree came from a leader's snapshot and may still hold parts of transactions that
    /// have not been applied yet.
    pub fuzzy: bool,
    /// Set if a TRUNC has failed, a DIFF was too large or the files are damaged. This server then
    /// reports zxid 0 to its leader in order to get a SNAP. Its vote names its real history.
    pub needs_snapshot: bool,
    /// See [`crate::Zab::expiry_start_ms`].
    pub expiry_start_ms: u64,
    /// When the replica gives up [held](Clients::Held) clients at the latest, in ms.
    pub hold_ends_ms: u64,
    /// The capabilities of the leader of the current or last role.
    pub leader: LeaderCapabilities,
    /// Whether clients are served, or wait for the next role.
    pub clients: Clients,
    /// The last zxid at the start, if this server had run standalone and had only had sessions.
    sessions_only_at: Option<Zxid>,
    /// Whether the last requested reload of the tree is part of a truncation.
    truncating: bool,
    /// The number of unanswered disk requests, not counting appends.
    disk_pending: u32,
}

/// Hashes the state for the model checker, without settings, statistics, clock and expiry delay.
impl Hash for Core {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Core {
            members,
            identities,
            accepted,
            current,
            seen_epoch,
            histories,
            marks,
            unflushed,
            log,
            lost_tail,
            damaged,
            in_memory,
            has_unsaved_tree,
            fuzzy,
            needs_snapshot,
            leader,
            clients,
            sessions_only_at,
            truncating,
            disk_pending,
            config: _,
            fsync_ms: _,
            has_spare_memory: _,
            is_memory_scarce: _,
            changed: _,
            refused_newer: _,
            logged_newer: _,
            now_ms: _,
            expiry_start_ms: _,
            hold_ends_ms: _,
        } = self;
        (members, identities, fuzzy, leader.move_records, clients, sessions_only_at).hash(hasher);
        (accepted, current, seen_epoch, histories, marks, unflushed, log, damaged).hash(hasher);
        (lost_tail, in_memory, has_unsaved_tree, needs_snapshot, truncating, disk_pending)
            .hash(hasher);
    }
}

impl Core {
    /// Builds the state from the contents of the disk.
    pub fn new(mut config: Config, mut epochs: Epochs, history: History, now_ms: u64) -> Core {
        assert!(
            epochs.current <= epochs.accepted,
            "the driver refuses such epoch files: {epochs:?}"
        );
        let damaged = history.damage.map(|damage| Damaged::new(damage, &config, now_ms));
        if damaged.is_some() {
            assert!(history.lost_tail.is_some(), "a damaged member has lost its history");
            // The files may be the only copy of the data. Peers would take epoch 0 for an empty
            // member, and might found an ensemble without that data.
            epochs = Epochs { accepted: epochs.accepted.max(1), current: epochs.current.max(1) };
        }
        let has_transactions = Zxid::ZERO < history.last_zxid || history.lost_tail.is_some();
        let identities =
            Identities::new(config.members.identity.take(), epochs.current, has_transactions);
        if identities.is_abandoned() {
            config.members.forget_version();
        }
        let has_only_sessions =
            has_transactions && history.last_zxid.epoch() == 0 && !config.members.has_znodes;
        let mut core = Core {
            members: config.members.clone(),
            identities,
            changed: None,
            config: Arc::new(config),
            accepted: epochs.accepted,
            current: epochs.current,
            seen_epoch: 0,
            histories: BTreeMap::new(),
            refused_newer: 0,
            logged_newer: None,
            marks: Watermarks::at(history.last_zxid),
            unflushed: Unflushed::default(),
            fsync_ms: 0,
            has_spare_memory: false,
            is_memory_scarce: false,
            now_ms,
            log: CommittedLog::default(),
            lost_tail: None,
            damaged,
            in_memory: None,
            has_unsaved_tree: false,
            fuzzy: false,
            needs_snapshot: damaged.is_some(),
            expiry_start_ms: 0,
            hold_ends_ms: 0,
            leader: LeaderCapabilities::default(),
            clients: Clients::Disconnected,
            sessions_only_at: has_only_sessions.then_some(history.last_zxid),
            truncating: false,
            disk_pending: 0,
        };
        core.reloaded(history);
        core
    }

    /// Resets the watermarks and the cached proposals after the tree was loaded from disk.
    pub fn reloaded(&mut self, history: History) {
        self.marks = Watermarks::at(history.last_zxid);
        self.log = CommittedLog::new(
            self.config.commit_log_count,
            self.config.limits.cached_bytes,
            history.recent,
        );
        self.has_unsaved_tree = false;
        self.lost_tail = history.lost_tail;
        self.current = self.in_memory.unwrap_or(self.current);
    }

    /// Stops writing the history to disk.
    pub fn keep_in_memory(&mut self) {
        self.in_memory.get_or_insert(self.current);
    }

    /// Whether this observer keeps its history only in memory.
    pub fn is_in_memory(&self) -> bool {
        self.in_memory.is_some()
    }

    /// Completes a synchronization without writing the history or the epoch to disk.
    pub fn complete_in_memory(&mut self, epoch: Epoch) {
        self.current = epoch;
        self.has_unsaved_tree = false;
        self.needs_snapshot = false;
    }

    /// Resumes writing to disk, beginning with a snapshot of the history of `epoch`. The caller
    /// must save currentEpoch afterwards.
    pub fn keep_on_disk(&mut self, epoch: Epoch, out: &mut Vec<Output>) {
        self.current = self.in_memory.take().expect("it was kept in memory");
        self.prepare_current(epoch, out);
        self.disk(DiskRequest::SaveSnapshot, out);
    }

    // ---- identity

    /// Saves this server's identity to disk if it has changed. Keeps the current `recovering` flag.
    pub fn save_identity(&mut self, identity: Identity, out: &mut Vec<Output>) {
        let own = &mut self.identities.own;
        let identity = Identity { recovering: own.recovering, ..identity };
        if *own == identity {
            return;
        }
        if identity.standing == Standing::Confirmed && own.confirmed() != Some(identity.id) {
            tracing::info!("The ensemble id is {}", identity.id);
        }
        own.clone_from(&identity);
        self.identities.saving += 1;
        self.disk(DiskRequest::SaveIdentity(Identity { recovering: false, ..identity }), out);
    }

    /// Whether the history is empty, or is known to hold only the sessions of a standalone server.
    /// A history that a leader has sent since the start may hold anything.
    pub fn is_as_good_as_empty(&self) -> bool {
        self.marks.applied() <= Zxid::ZERO || Some(self.marks.applied()) == self.sessions_only_at
    }

    /// Whether this server has znodes that may be older than the ensemble `theirs`, which began
    /// empty. Such a directory comes from a standalone server or from Apache ZooKeeper.
    pub fn may_predate(&self, theirs: &Identity) -> bool {
        // A tree ahead of currentEpoch was copied from a leader in an interrupted synchronization.
        let is_copy = self.current < self.marks.applied().epoch();
        // After `oxkeeper recover`, the ensemble holds the operator's choice of data, so it no
        // longer counts as having begun empty.
        let began_empty = theirs.founded && theirs.recovery == 0;
        self.has_data_of_its_own() && self.identities.own.id != theirs.id && began_empty && !is_copy
    }

    /// Whether this server has znodes, but no confirmed ensemble id and no record of other members.
    fn has_data_of_its_own(&self) -> bool {
        self.members.has_znodes
            && matches!(self.identities.own.standing, Standing::Unassigned | Standing::Proposed(_))
            && self.members.voted.ids().iter().all(|id| *id == self.config.me)
    }

    /// Tells the disk that its history is about to be truncated or replaced.
    pub fn replacing(&self, lineage: HistoryRelation, out: &mut Vec<Output>) {
        if self.identities.is_enabled() {
            out.push(Output::Disk(DiskRequest::Replacing(lineage)));
        }
    }

    /// Whether only a snapshot can bring this server up to date.
    pub fn wants_snapshot(&self) -> bool {
        self.needs_snapshot || self.identities.is_abandoned()
    }

    /// The currentEpoch and last zxid to report to peers. Both are 0 if [`Self::only_follows`].
    pub fn claimed_history(&self) -> (Epoch, Zxid) {
        match self.only_follows() {
            true => (0, Zxid::ZERO),
            false => (self.current, self.marks.applied()),
        }
    }

    /// Whether this server must vote as if empty and not lead, because another member is recovering
    /// the ensemble (`oxkeeper recover`).
    pub fn only_follows(&self) -> bool {
        let untrusted = self.marks.applied() < Zxid::ZERO;
        self.identities.is_abandoned() || untrusted && self.identities.helps_recovery
    }

    // ---- members

    /// If `proposal` is a reconfig, later decisions also need a quorum of the new members. Call
    /// this before logging any proposal.
    pub fn propose_members(&mut self, proposal: &Proposal, out: &mut Vec<Output>) {
        if self.members.is_dynamic()
            && let Some(config) = proposal.members()
            && self.members.propose(config)
        {
            out.push(Output::Members(Box::new(self.members.clone())));
        }
    }

    /// Records the configuration that a leader announces with NEWLEADER.
    pub fn announce_members(&mut self, config: EnsembleConfig, out: &mut Vec<Output>) {
        if self.members.announce(config) {
            out.push(Output::Members(Box::new(self.members.clone())));
        }
    }

    /// Activates `config` if it is newer than the active one. `leader` is its designated leader, if
    /// known. The role is adapted after the current input; see [`Self::take_change`].
    pub fn activate_members(
        &mut self,
        config: EnsembleConfig,
        leader: Option<ServerId>,
        out: &mut Vec<Output>,
    ) {
        let Some(before) = self.members.activate(config) else { return };
        let members = self.members.committed();
        tracing::info!(
            "Configuration version {:x} is now in effect. The members are {:?}",
            members.version,
            members.servers.keys().collect::<Vec<_>>()
        );
        if !before.same_members(members) {
            self.changed = Some(MembersChanged { before, leader });
        }
        // A quorum of the new voters is synchronized, so add them to the members that are expected
        // to have data. A server whose data may predate the ensemble may have learned `config` from
        // an election notification alone. It adds them only after it has synchronized.
        if !self.has_data_of_its_own() {
            self.members.serve();
        }
        out.push(Output::Members(Box::new(self.members.clone())));
    }

    /// Records that all current voters may acknowledge proposals from now on. Call it after a
    /// quorum has acknowledged NEWLEADER, and before logging the proposals that follow.
    pub fn note_voters(&mut self, out: &mut Vec<Output>) {
        if self.members.serve() {
            out.push(Output::Members(Box::new(self.members.clone())));
        }
    }

    /// Begins to serve clients. The tree must not be fuzzy any more.
    pub fn serve(&mut self, epoch: Epoch, leading: bool, out: &mut Vec<Output>) {
        self.note_voters(out);
        self.fuzzy = false;
        self.clients.serve(epoch, leading, self.leader, out);
    }

    /// Takes the change of members that has not been applied to the role yet.
    pub fn take_change(&mut self) -> Option<MembersChanged> {
        self.changed.take()
    }

    // ---- history

    pub fn pass_time(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
        self.members.voted.expire(now_ms);
    }

    /// Records whether `server` has any history, so that the loss of its disk is detected.
    pub fn note_has_history(&mut self, server: ServerId, has_history: bool) {
        let until_ms = self.now_ms + self.ticks_ms(EMPTY_REPORT_TICKS);
        self.members.voted.reports_history(server, has_history, until_ms);
    }

    /// Records what a notification reveals about its sender's history. A LOOKING server reveals its
    /// history by voting for itself or for [`NO_VOTE`], unless it is an Apache ZooKeeper observer.
    pub fn note_history(&mut self, from: ServerId, n: &Notification) {
        let looks = n.state == ServerState::Looking as i32;
        if looks && self.current > 0 && (n.peer_epoch == 0 || n.leader == from) {
            // No server votes for an older history than its own, so epoch 0 means an empty sender.
            self.note_has_history(from, n.peer_epoch != 0);
        } else if n.peer_epoch > 0 && (n.state == SUSPECTING || self.is_synchronized_sender(n)) {
            // The sender has data: SUSPECTING carries its own currentEpoch. A vote for another
            // server does not, and may have replaced the sender's unsent vote for itself. In that
            // case the ensemble id is the evidence.
            self.note_has_history(from, true);
        }
        let reports_history =
            looks && (n.leader == from || n.leader == NO_VOTE && n.zxid.0 != NO_VOTE);
        if reports_history && self.members.contains(from) {
            self.histories.insert(from, HistorySummary { epoch: n.peer_epoch, last: n.zxid });
        }
    }

    /// Whether the sender has this ensemble's id, which proves that a leader has synchronized it.
    fn is_synchronized_sender(&self, n: &Notification) -> bool {
        n.identity.as_ref().is_some_and(|theirs| {
            let has_id = matches!(theirs.standing, Standing::Proposed(_) | Standing::Confirmed);
            has_id && theirs.id != EnsembleId::NONE && theirs.id == self.identities.own.id
        })
    }

    /// Whether every quorum of the proposed configuration needs a voter that cannot support this
    /// server: an old voter without data, or a joining voter with a newer history, which is no
    /// candidate either.
    pub fn cannot_win_proposed_members(&self) -> bool {
        let may_support = |id| match self.histories.get(&id) {
            None => true,
            Some(theirs) if self.members.committed().is_voter(id) => theirs.epoch > 0,
            Some(theirs) => *theirs <= self.summary(),
        };
        self.members.proposed().is_some_and(|proposed| !proposed.is_quorum(may_support))
    }

    /// Removes and returns the history that `server` last reported, as the report soon goes stale.
    pub fn take_history(&mut self, server: ServerId) -> Option<HistorySummary> {
        self.histories.remove(&server)
    }

    /// Counts a learner that cannot join because its history is newer than the leader's `epoch`.
    /// Returns true if the caller should log this, and false if it repeats the last refusal.
    pub fn refuse_newer(&mut self, server: ServerId, epoch: Epoch) -> bool {
        self.refused_newer += 1;
        self.logged_newer.replace((server, epoch)) != Some((server, epoch))
    }

    /// Appends a proposal to this server's log.
    pub fn append(&mut self, proposal: Proposal, out: &mut Vec<Output>) {
        self.marks.append(proposal.zxid);
        if self.is_in_memory() {
            return self.marks.flush(proposal.zxid);
        }
        self.unflushed.appended(&proposal, self.now_ms);
        out.push(Output::Disk(DiskRequest::Append(proposal)));
    }

    /// Applies a proposal to the tree, and caches it for the synchronization of learners.
    pub fn apply(&mut self, proposal: Proposal, out: &mut Vec<Output>) {
        self.marks.apply(proposal.zxid);
        self.deliver(proposal, out);
    }

    /// Applies a proposal that a snapshot will make durable instead of the log.
    pub fn apply_unlogged(&mut self, proposal: Proposal, out: &mut Vec<Output>) {
        self.marks.apply_unlogged(proposal.zxid);
        self.has_unsaved_tree = true;
        self.deliver(proposal, out);
    }

    fn deliver(&mut self, proposal: Proposal, out: &mut Vec<Output>) {
        self.log.push(proposal.clone());
        out.push(Output::Replica(Effect::Apply(proposal)));
    }

    /// Records on disk that history of `epoch` is about to be written, so that the next start
    /// recognizes a crash before [`DiskRequest::SaveCurrentEpoch`].
    pub fn prepare_current(&mut self, epoch: Epoch, out: &mut Vec<Output>) {
        if self.current < epoch && !self.is_in_memory() {
            out.push(Output::Disk(DiskRequest::PrepareCurrentEpoch(epoch)));
        }
    }

    /// Replaces the tree by the one from a SNAP or a restore.
    pub fn install_snapshot(&mut self, zxid: Zxid, out: &mut Vec<Output>) {
        self.marks = Watermarks::at(zxid);
        self.log.clear();
        self.has_unsaved_tree = true;
        out.push(Output::Replica(Effect::InstallSnapshot(zxid)));
    }

    /// When a leader gives up waiting for its disk: after `syncLimit` if a proposal is not
    /// committed meanwhile, and much later while the followers commit without this disk.
    pub fn disk_deadline_ms(&self) -> Option<u64> {
        let sync_limit = self.config.sync_limit;
        let dead_ms =
            self.unflushed.oldest()?.at_ms + self.ticks_ms(sync_limit.max(DEAD_DISK_TICKS));
        let needed = self.unflushed.oldest_after(self.marks.applied());
        Some(needed.map_or(dead_ms, |it| dead_ms.min(it.at_ms + self.ticks_ms(sync_limit))))
    }

    /// The most bytes that may wait now for the disk, a commit or the end of a synchronization.
    pub fn queue_capacity(&self) -> usize {
        if self.is_memory_scarce {
            return self.config.limits.queued_bytes / 4;
        }
        self.config.limits.queued_bytes.saturating_mul(if self.has_spare_memory { 2 } else { 1 })
    }

    /// Fails if [`Self::disk_deadline_ms`] has passed.
    pub fn check_disk_time(&self) -> Result<(), Lost> {
        match self.unflushed.oldest() {
            Some(append) if self.disk_deadline_ms() <= Some(self.now_ms) => {
                Err(Lost::DiskHangs { oldest: append.zxid, ms: self.now_ms - append.at_ms })
            }
            _ => Ok(()),
        }
    }

    /// Fails if the unflushed appends exceed the queue limit.
    pub fn check_disk_bytes(&self) -> Result<(), Lost> {
        let bytes = self.unflushed.counted_bytes();
        if self.queue_capacity() < bytes { Err(Lost::DiskTooSlow { bytes }) } else { Ok(()) }
    }

    /// Sends a disk request, and counts it as pending until [`Self::on_disk`] gets its answer. Do
    /// not use it for appends or for requests without an answer: the disk would never be idle.
    pub fn disk(&mut self, request: DiskRequest, out: &mut Vec<Output>) {
        self.disk_pending += 1;
        match request {
            DiskRequest::Truncate(_) => self.truncating = true,
            DiskRequest::Reload => self.truncating = false,
            _ => {}
        }
        out.push(Output::Disk(request));
    }

    /// Records what the disk has made durable.
    pub fn on_disk(&mut self, answer: &DiskAnswer) {
        if !matches!(answer, DiskAnswer::Flushed(_) | DiskAnswer::LogRead { .. }) {
            assert!(self.disk_pending > 0, "the disk answers only what it was asked");
            self.disk_pending -= 1;
        }
        match *answer {
            DiskAnswer::Flushed(zxid) => {
                self.marks.flush(zxid);
                self.unflushed.flushed(zxid);
                // The lost transactions are back once the log reaches `lost_tail`. The storage
                // crate uses the same rule.
                self.lost_tail = self.lost_tail.filter(|to| self.marks.flushed() < *to);
            }
            DiskAnswer::AcceptedEpoch(epoch) => self.accepted = self.accepted.max(epoch),
            DiskAnswer::CurrentEpoch(epoch) => self.current = self.current.max(epoch),
            DiskAnswer::Identity => self.identities.saving -= 1,
            DiskAnswer::Snapshot => {
                self.has_unsaved_tree = false;
                self.needs_snapshot = false;
                // The leader's complete history is durable here, so nothing is missing any more.
                self.lost_tail = None;
            }
            DiskAnswer::DamagedReplaced(epoch) => {
                (self.accepted, self.current) = (epoch, epoch);
                (self.damaged, self.lost_tail) = (None, None);
                (self.has_unsaved_tree, self.needs_snapshot) = (false, false);
            }
            DiskAnswer::NoRoomToReplace => {
                self.damaged
                    .as_mut()
                    .expect("only damaged files are replaced")
                    .lack_room(self.now_ms);
            }
            DiskAnswer::Reloaded(ref history) => {
                let before = self.lost_tail;
                self.reloaded(history.clone());
                if self.truncating {
                    // Keep `lost_tail`: truncating the log does not bring the lost proposals back.
                    self.lost_tail = self.lost_tail.or(before);
                }
            }
            DiskAnswer::LogTruncated(zxid) => {
                self.marks = Watermarks::at(zxid);
                self.log.truncate(zxid);
            }
            DiskAnswer::TruncateFailed => self.needs_snapshot = true,
            DiskAnswer::LogRead { .. } => {}
        }
    }

    /// Whether every disk request is answered and every append is durable.
    pub fn disk_idle(&self) -> bool {
        self.disk_pending == 0 && self.marks.all_flushed()
    }

    /// This server's currentEpoch and last applied zxid.
    pub fn summary(&self) -> HistorySummary {
        HistorySummary { epoch: i64::from(self.current), last: self.marks.applied() }
    }

    /// The time of the next ping to the learners, in ms. Pings are twice as frequent as in Apache
    /// ZooKeeper, because each one extends the time for which a learner may serve its sessions.
    pub fn next_ping_ms(&self) -> u64 {
        self.now_ms + (self.config.tick_ms / 4).max(1)
    }

    /// The members and the time, as the election needs them.
    pub fn at(&self) -> At<'_> {
        At { members: &self.members, now_ms: self.now_ms }
    }

    pub fn ticks_ms(&self, ticks: u64) -> u64 {
        ticks * self.config.tick_ms
    }
}
