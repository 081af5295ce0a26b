//! Whose disk has kept its promises.
//!
//! A disk is **corrupt** when it loses or changes what it said was durable. The product survives
//! that at a minority of the voters at a time, as long as what is lost leaves a trace: a log and the mark
//! that tells of its end do not go together, and an empty disk is noticed by those who have served with its
//! server. Without a trace (an older disk) it survives only while a quorum of the others, all intact,
//! **vouches**: they have all that this server may have acknowledged or promised. A server is corrupt until its
//! directory is whole again.

use std::collections::BTreeSet;

use oxkeeper_proto::{Epoch, Zxid};
use oxkeeper_storage::mem_disk::Lie;
use oxkeeper_storage::{Dir, Disk, DiskError, StorageError, acknowledged, names};

use crate::server::Server;
use crate::violation::{Rule, Violation};
use crate::world::{Due, World};

/// What the disk did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CorruptionKind {
    /// It says that things are durable which may not be. Nothing is lost as long as it has power.
    Lying,
    /// It has damaged files, or lost what it had said was durable.
    Damaged,
    /// It has forgotten without a trace; others vouch.
    Forgot,
}

/// What a disk did to its server.
#[derive(Clone, Debug)]
pub struct Corruption {
    /// What it did.
    pub kind: CorruptionKind,
    /// All up to here it had told durable.
    pub reported: Zxid,
    /// Damaged files that no start has to read; they count as long as they are there.
    pub files: Vec<(Dir, String)>,
    /// The process at the time; a later one has read the directory.
    pub incarnation: u64,
}

/// What changes a history on purpose, and was interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnderWay {
    /// A cut, or an epoch that began there: what is above may go.
    Down(Zxid),
    /// A leader's snapshot: all of the old history, or this.
    Adoption(Zxid),
}

/// What a server relies on of its disk.
#[derive(Debug, Default)]
pub struct Trust {
    /// Set while its disk may not hold what it said.
    pub corruption: Option<Corruption>,
    /// acceptedEpoch that the disk told durable.
    pub accepted: Epoch,
    /// currentEpoch that the disk told durable.
    pub current: Epoch,
    /// Changes the history when the process ends.
    pub under_way: Option<UnderWay>,
    /// How often it ended since it was corrupt because of what its disk holds.
    pub refusals: u32,
    /// Its directory is to be replaced by an empty one, as soon as others vouch.
    pub given_up: bool,
    /// It has named a snapshot after a zxid that is no committed transaction. If a leader's history
    /// ends before that zxid, the server cannot always tell that no committed write is lost.
    pub misleading: bool,
}

/// Parts of the warnings that servers give after the loss of a majority of disks.
const OF_RECOVERY: [&str; 3] = ["oxkeeper recover", "recovering ensemble", "lost their data"];

/// A server that ends so often over a damaged directory will not do better the next time.
const PATIENCE: u32 = 4;

impl World<'_> {
    /// Is there a quorum of intact servers without this one?
    pub fn others_suffice(&self, server: usize) -> bool {
        self.has_quorum_without(&[server])
    }

    /// Whether the intact servers other than `absent` form a quorum.
    pub fn has_quorum_without(&self, absent: &[usize]) -> bool {
        self.can_agree(|id| {
            let at = (id - 1) as usize;
            !absent.contains(&at)
                && self.servers[at].trust.corruption.is_none()
                && !self.is_blank(at)
        })
    }

    /// May this one be corrupt now? Not before there is an epoch: it could begin with this one, and leave out
    /// another, which then has nothing to stand in with.
    pub fn may_corrupt(&self, server: usize) -> bool {
        self.plan.disk.may_corrupt
            && self.disaster.is_none()
            && self.servers.iter().any(|any| any.trust.current > 0)
            && self.now < self.plan.faults_end
            && self.servers[server].trust.corruption.is_none()
            && self.servers[server].incarnation > 0
            && self.others_suffice(server)
    }

    /// Its disk breaks its promises from now on.
    pub fn mark_corrupt(&mut self, server: usize, kind: CorruptionKind, files: Vec<(Dir, String)>) {
        let (told, incarnation) = (self.servers[server].durable, self.servers[server].incarnation);
        self.note(|| format!("s{} is corrupt: {kind:?} {files:?}", server + 1));
        self.servers[server].trust.corruption =
            Some(Corruption { kind, reported: told, files, incarnation });
        self.after_verification(server);
    }

    /// Whether a quorum of intact others has everything that this server may have acknowledged,
    /// is bound by every epoch that it promised, and has not missed the ensemble id.
    pub fn vouched(&self, server: usize) -> bool {
        let me = &self.servers[server];
        let told = me
            .trust
            .corruption
            .as_ref()
            .map_or(me.durable, |corruption| corruption.reported.max(me.durable));
        let vouches = |other: &Server| {
            let trust = &other.trust;
            // A history is newer by the epoch that it was acknowledged in, and may end in an older one.
            let (theirs, mine) = (trust.current, me.trust.current.max(told.epoch()));
            let history = mine < theirs || mine == theirs && told <= other.durable;
            trust.corruption.is_none()
                && trust.under_way.is_none()
                && history
                && trust.accepted >= me.trust.accepted
        };
        let ids: Vec<_> = (0..self.servers.len()).map(|at| self.stored_id(at)).collect();
        let has_id = |at: usize| ids[at].is_some() || ids.iter().all(Option::is_none);
        self.can_agree(|id| {
            let at = (id - 1) as usize;
            at != server && vouches(&self.servers[at]) && has_id(at)
        })
    }

    /// May its disk be replaced by an empty one? Also if others would miss what it has: they know that it had a
    /// vote, and wait for those who have the same.
    pub fn may_forget(&self, server: usize) -> bool {
        self.vouched(server) || self.others_suffice(server) && self.is_remembered(server)
    }

    /// Before the power goes.
    pub fn before_power_loss(&mut self, server: usize) {
        let vouched = self.vouched(server);
        let durable = self.servers[server].durable;
        let mem = self.servers[server].disk.mem.clone();
        let Some(corruption) = &mut self.servers[server].trust.corruption else { return };
        corruption.reported = corruption.reported.max(durable);
        // A fault takes the end of the log or what is known of it, never both.
        mem.write_back(Dir::Logs, acknowledged::ACKNOWLEDGED);
        if let Some(mark) = mem.bytes(Dir::Logs, acknowledged::ACKNOWLEDGED) {
            // Also if a sync of it has just failed.
            mem.damage(Dir::Logs, acknowledged::ACKNOWLEDGED, &|bytes| bytes.clone_from(&mark));
        }
        match mem.lie() {
            None => {}
            Some(Lie::Logs) => corruption.kind = CorruptionKind::Damaged,
            Some(Lie::Everything) if vouched => corruption.kind = CorruptionKind::Forgot,
            Some(Lie::Everything) => {
                // It was lucky: all of it had reached the disk.
                mem.set_lie(None);
                self.servers[server].trust.corruption = None;
            }
        }
    }

    /// Does the power really go? It does not in runs whose log is not synced.
    pub fn loses_power(&mut self, server: usize, power: bool) -> bool {
        let lost_power = self.servers[server].disk.has_lost_power();
        if !self.plan.disk.force_sync || !(power || lost_power) {
            return false;
        }
        if lost_power {
            let phase = self.servers[server].disk.phase().name();
            *self.summary.power_lost.entry(phase).or_default() += 1;
        }
        self.before_power_loss(server);
        true
    }

    /// The power has gone.
    pub fn after_power_loss(&mut self, server: usize) {
        let me = &mut self.servers[server];
        let Some(lie) = me.disk.mem.lie() else { return };
        me.disk.mem.set_lie(None);
        let Some(corruption) = &mut me.trust.corruption else { return };
        // Any of them may lack something.
        for place in [Dir::Logs, Dir::Snapshots] {
            let names = me.disk.list(place).unwrap_or_default();
            let named = |name: &String| {
                names::log_zxid(name).is_some()
                    || lie == Lie::Everything && names::snapshot_zxid(name).is_some()
            };
            corruption.files.extend(names.into_iter().filter(named).map(|name| (place, name)));
        }
        self.summary.count_disk("lie found out");
    }

    /// Looks again in a while whether a corrupt server is whole.
    pub fn after_verification(&mut self, server: usize) {
        if self.servers[server].trust.corruption.is_some() && self.servers[server].is_up() {
            self.after_for(server, 400_000, Due::Verify);
        }
    }

    /// Tells failed operations and damage, which end the process, from a broken rule.
    pub fn excuses(&mut self, server: usize, error: &StorageError) -> Result<(), Violation> {
        let of_disk = matches!(error, StorageError::Disk(_) | StorageError::SnapshotWrite(_));
        let struck = match error {
            StorageError::Disk(error) | StorageError::SnapshotWrite(error) => was_injected(error),
            _ => false,
        };
        let corrupt = self.servers[server].trust.corruption.is_some();
        if !corrupt {
            return match struck {
                true => Ok(()),
                false => Err(Rule::Storage.broken(format!("s{}: {error}", server + 1))),
            };
        }
        let named = error.to_string().contains(&format!("s{}/", server + 1));
        if !named {
            return Err(Rule::Storage
                .broken(format!("s{}: damage without the name of a file: {error}", server + 1)));
        }
        let trust = &mut self.servers[server].trust;
        trust.refusals += 1;
        let first = !trust.given_up;
        trust.given_up |= !of_disk || trust.refusals >= PATIENCE;
        if first && trust.given_up {
            self.summary.count_disk("refused over damage");
        }
        Ok(())
    }

    /// Lists the zxids of a server's snapshots, even if it has just lost power.
    pub fn snapshots_on_disk(&self, server: usize) -> BTreeSet<Zxid> {
        let all = self.servers[server].disk.mem.list(Dir::Snapshots).unwrap_or_default();
        all.iter().filter_map(|name| names::snapshot_zxid(name)).collect()
    }

    /// Notes whether a snapshot that is not in `before` holds an uncommitted tail. Neither a start
    /// nor an interrupted publication reports its snapshot.
    pub fn follow_new_snapshots(&mut self, server: usize, before: Option<BTreeSet<Zxid>>) {
        let Some(before) = before else { return };
        for zxid in self.snapshots_on_disk(server).difference(&before) {
            self.servers[server].trust.misleading |= !self.checks.clients.history.is_state(zxid.0);
        }
    }

    /// Does it say that it lacks what it has acknowledged, as it must, or ask whether others do, and one does?
    pub fn may_warn_of_loss(&self, server: usize, warning: &str) -> bool {
        let forgot = |server: &Server| {
            server
                .trust
                .corruption
                .as_ref()
                .is_some_and(|corruption| corruption.kind == CorruptionKind::Forgot)
        };
        let of_recovery = |text: &&str| warning.contains(text);
        let corrupt = self.servers[server].trust.corruption.is_some();
        // Apache ZooKeeper names snapshots after epochs without transactions, which then look
        // like committed history that the leader lacks. So do proposals that seem to span hours.
        let may_lose_history = self.disaster.is_some()
            || self.plan.heritage.is_some()
            || !self.checks.clients.restores.is_empty()
            || self.servers[server].trust.misleading
            || self.faults.clock_jumped
            || corrupt;
        warning.contains("have voted before")
            || may_lose_history && warning.contains("is set aside as entry")
            || corrupt && warning.contains("is damaged")
            || corrupt && warning.contains("were deleted while it was running")
            || corrupt && warning.contains("was deleted or moved before it was complete")
            // A fault can destroy the only snapshot of a server that has no log yet.
            || corrupt && warning.contains("Resetting currentEpoch")
            // A damaged directory may hold parts of two histories. Other rules check that the
            // server does not go on with such a tree.
            || corrupt && warning.contains("Digest mismatch")
            || self.disaster.is_some() && OF_RECOVERY.iter().any(of_recovery)
            || warning.contains("Have other members lost their data?")
                && self.servers.iter().any(forgot)
            || corrupt && warning.contains("has acknowledged transactions")
    }

    /// What an operator does with a directory that no server starts on. False: nothing can be done yet.
    pub fn care_for_disk(&mut self, server: usize) -> bool {
        if !self.servers[server].trust.given_up {
            return true;
        }
        if !self.may_forget(server) {
            return false;
        }
        self.replace_disk(server);
        true
    }

    /// An empty disk takes the place of the old one. Others vouch.
    pub fn replace_disk(&mut self, server: usize) {
        self.note(|| format!("s{} gets an empty disk", server + 1));
        self.summary.count_disk("empty disk");
        let marked = self.rng.one_in(3);
        let told = self.servers[server].reported_durable();
        let me = &mut self.servers[server];
        me.disk.mem.replace_by_empty();
        if marked {
            me.disk.mem.put_initialize();
        }
        me.durable = Zxid::ZERO;
        me.trust = Trust::default();
        me.files.voted.clear();
        self.mark_corrupt(server, CorruptionKind::Forgot, Vec::new());
        if let Some(corruption) = &mut self.servers[server].trust.corruption {
            // What it has acknowledged counted, and others have it, too.
            corruption.reported = told;
        }
    }

    /// Looks whether a corrupt server is whole again.
    pub fn verify(&mut self, server: usize) -> Result<(), Violation> {
        let me = &self.servers[server];
        let Some(corruption) = &me.trust.corruption else { return Ok(()) };
        let settled = me
            .process
            .as_ref()
            .is_some_and(|process| process.seen.serving && process.queue.is_idle());
        let mem = &me.disk.mem;
        let over = mem.lie().is_none() && !mem.damage_pending();
        let read = corruption.incarnation < me.incarnation && over;
        let there = |(place, name): &(Dir, String)| {
            me.disk.list(*place).is_ok_and(|names| names.contains(name))
        };
        let misdirected = me.disk.mem.misdirected();
        let gone = !corruption.files.iter().chain(&misdirected).any(there);
        if settled && read && gone && self.loads_whole(server)? {
            self.note(|| format!("s{} is whole again", server + 1));
            self.summary.count_disk("whole again");
            let trust = &mut self.servers[server].trust;
            trust.corruption = None;
            (trust.refusals, trust.given_up) = (0, false);
            return Ok(());
        }
        self.after_verification(server);
        Ok(())
    }
}

/// Was the operation made to fail?
fn was_injected(error: &DiskError) -> bool {
    error.source.kind() == std::io::ErrorKind::StorageFull
        || error.source.to_string().contains("injected")
}
