//! What a start must find.
//!
//! A disk that kept its promises holds all that it told durable, and no more is said to be lost. After
//! damage a start may say that acknowledged transactions are gone, or refuse; but what it gives is the
//! history as it was, never less without a word.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};

use oxkeeper_node::{LoadedState, load_state};
use oxkeeper_proto::txn::{Payload, Txn};
use oxkeeper_proto::{Epochs, Zxid};
use oxkeeper_state::State;
use oxkeeper_storage::continuity::PreviousZxids;
use oxkeeper_storage::log_reader::log_files;
use oxkeeper_storage::{StorageError, names};
use oxkeeper_zab::Proposal;

use crate::check::tree;
use crate::disk::trust::{CorruptionKind, UnderWay};
use crate::violation::{Rule, Violation};
use crate::world::World;

impl World<'_> {
    /// A start has loaded its directory.
    pub fn check_loaded(&mut self, server: usize, loaded: &LoadedState) -> Result<(), Violation> {
        let last = loaded.history.last_zxid.max(Zxid::ZERO);
        let me = &self.servers[server];
        let told = me
            .trust
            .corruption
            .as_ref()
            .map_or(me.durable, |corruption| corruption.reported.max(me.durable));
        let enough = told <= last
            || match me.trust.under_way {
                None => false,
                Some(UnderWay::Down(zxid)) => zxid <= last,
                Some(UnderWay::Adoption(zxid)) => last == zxid,
            };
        let lost = loaded.history.lost_tail;
        let whom = format!("s{}", server + 1);
        match (me.trust.corruption.as_ref().map(|corruption| corruption.kind), lost) {
            (None | Some(CorruptionKind::Lying), Some(to)) => {
                return Err(Rule::Storage.broken(format!(
                    "{whom} says that it has lost what follows {last} up to {to}; its disk has lost nothing"
                )));
            }
            (None | Some(CorruptionKind::Lying | CorruptionKind::Damaged), None) if !enough => {
                return Err(Rule::Storage.broken(format!(
                    "{whom} loads only {last} without a word, and {told} was durable"
                )));
            }
            _ => {}
        }
        self.check_history(server, loaded)?;
        let corrupt = self.servers[server].trust.corruption.is_some();
        if lost.is_some() {
            self.summary.count_disk("lost tail told");
        } else if corrupt {
            self.summary.count_disk("loaded after corruption");
        }
        let me = &mut self.servers[server];
        me.durable = last;
        if let Some(corruption) = &mut me.trust.corruption {
            // What it acknowledged until it ended counts, whatever it has now.
            corruption.reported = told;
        }
        if me.trust.under_way == Some(UnderWay::Adoption(last)) {
            // The power went after the leader's snapshot had got its name.
            me.trust.misleading |= !self.checks.clients.history.is_state(last.0);
        }
        let interrupted = me.trust.under_way.take().is_some();
        if let Some(corruption) =
            me.trust.corruption.as_mut().filter(|_| interrupted && lost.is_none())
        {
            // It was to go.
            corruption.reported = corruption.reported.min(last);
        }
        Ok(())
    }

    /// A start has read these epochs; the disk had told `told` durable. A server that forgets one could follow
    /// an old leader, and one that is in an epoch without having been could outrank those who were.
    pub fn check_epochs(&self, server: usize, told: Epochs) -> Result<(), Violation> {
        let trust = &self.servers[server].trust;
        let forgot = trust
            .corruption
            .as_ref()
            .is_some_and(|corruption| corruption.kind == CorruptionKind::Forgot);
        let (accepted, current) = (trust.accepted, trust.current);
        // A start resets currentEpoch if damage has taken the only file of an empty history.
        let may_reset =
            trust.corruption.as_ref().is_some_and(|corruption| corruption.reported <= Zxid::ZERO);
        let keeps_current = told.current <= current || may_reset && current == 0;
        let kept = told.accepted <= accepted && keeps_current && current <= told.accepted;
        if kept || forgot || self.servers[server].incarnation == 1 {
            return Ok(());
        }
        Err(Rule::Storage.broken(format!(
            "s{} starts with acceptedEpoch {accepted}, currentEpoch {current}; durable was {told:?}",
            server + 1
        )))
    }

    /// Names are durable in any order on a disk that lies about everything, so that it may keep files of two
    /// histories. A start counts that their digests do not fit (`digest_mismatches_count`), and the operator
    /// replaces the disk.
    pub fn is_mixture(&mut self, server: usize, loaded: &LoadedState) -> bool {
        if self.has_unproven_log(server) && self.differs_in_sessions(loaded) {
            self.servers[server].trust.given_up = true;
            self.summary.count_disk("session lost from a log of Apache's");
            return true;
        }
        let is_mixed = loaded.state.last_digest_mismatch().is_some() || self.hides_gap(loaded);
        let trust = &mut self.servers[server].trust;
        let forgot = trust
            .corruption
            .as_ref()
            .is_some_and(|corruption| corruption.kind == CorruptionKind::Forgot);
        if !forgot || !is_mixed {
            return false;
        }
        trust.given_up = true;
        self.summary.count_disk("files of two histories told");
        true
    }

    /// Whether the tree is wrong, and its last epoch has only failed transactions. These carry no
    /// digest, so the server finds the mismatch only at the next transaction that succeeds.
    fn hides_gap(&self, loaded: &LoadedState) -> bool {
        let (last, recent) = (loaded.state.last_zxid(), &loaded.history.recent);
        let has_failed = |it: &&Proposal| {
            Payload::decode(&it.payload).is_ok_and(|payload| matches!(payload.txn, Txn::Error(_)))
        };
        let failed = recent.iter().rev().take_while(has_failed).count();
        (1..=failed).contains(&(last.counter() as usize))
            && self.checks.digest_at(last).is_some_and(|it| it != tree::digest(&loaded.state))
    }

    /// Whether a log is damaged whose end nothing proves, because Apache ZooKeeper wrote the next
    /// one. Only digests can reveal a loss there, and they do not cover sessions.
    pub fn has_unproven_log(&self, server: usize) -> bool {
        let me = &self.servers[server];
        let files = me.trust.corruption.iter().flat_map(|corruption| &corruption.files);
        files.filter_map(|(_, name)| names::log_zxid(name)).any(|damaged| {
            let disk = me.disk.mem.copy();
            let seams = PreviousZxids::read(&disk).ok().flatten().unwrap_or_default();
            let mut logs = log_files(&disk).unwrap_or_default().into_iter();
            logs.find(|(first, _)| damaged < *first).is_some_and(|(next, _)| !seams.has_file(next))
        })
    }

    /// Whether the znodes are those of the other servers at the same zxid, but the sessions are not.
    fn differs_in_sessions(&self, loaded: &LoadedState) -> bool {
        let last = loaded.state.last_zxid();
        let difference = tree::difference_at(&loaded.state, &self.checks.clients.model, last.0);
        self.checks.digest_at(last).is_some()
            && difference.as_deref() == Some(tree::SESSIONS_DIFFER)
    }

    /// What was loaded is what was proposed, and the tree is the one that all others have there.
    fn check_history(&self, server: usize, loaded: &LoadedState) -> Result<(), Violation> {
        if self.servers[server].foreign {
            return Ok(());
        }
        let whom = format!("s{}", server + 1);
        for proposal in &loaded.history.recent {
            let mut hasher = DefaultHasher::new();
            proposal.payload.hash(&mut hasher);
            if self.checks.deliveries.hash_of(proposal.zxid) != Some(hasher.finish()) {
                return Err(Rule::Storage
                    .broken(format!("{whom} loads a {} that nobody proposed", proposal.zxid)));
            }
        }
        if let Some(mismatch) = loaded.state.last_digest_mismatch() {
            return Err(
                Rule::Storage.broken(format!("{whom} loads a wrong tree: digest {mismatch:?}"))
            );
        }
        let (last, digest) = (loaded.state.last_zxid(), tree::digest(&loaded.state));
        // A leader's tree that no client has written to counts as exact, although it can have
        // sessions that were opened or closed after the zxid of its SNAP.
        if last < self.servers[server].fuzzy_until
            && loaded.state.digest() == State::new(0).digest()
            && self.differs_in_sessions(loaded)
        {
            return Ok(());
        }
        match self.checks.digest_at(last).filter(|_| loaded.state.is_verified()) {
            Some(known) if known != digest => Err(Rule::Storage.broken(format!(
                "{whom} loads a wrong tree: digest {digest:x} at {last}, others have {known:x}"
            ))),
            _ => Ok(()),
        }
    }

    /// What a start would find now; the disk stays as it is.
    pub fn load_copy(&self, server: usize) -> Result<LoadedState, StorageError> {
        load_state(&self.servers[server].disk.copy(), &self.store_settings().load, &|_| {})
    }

    /// Would a start find everything now?
    pub fn loads_whole(&self, server: usize) -> Result<bool, Violation> {
        let me = &self.servers[server];
        let Ok(loaded) = self.load_copy(server) else { return Ok(false) };
        let whole = me.durable <= loaded.history.last_zxid && loaded.history.lost_tail.is_none();
        if self.has_unproven_log(server) && self.differs_in_sessions(&loaded) {
            return Ok(false);
        }
        if whole {
            self.check_history(server, &loaded)?;
        }
        Ok(whole)
    }
}
