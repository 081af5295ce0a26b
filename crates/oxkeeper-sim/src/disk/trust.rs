//! Whose disk has kept its promises.
//!
//! A disk is **corrupt** when it loses or changes what it said was durable. The product survives
//! that at a minority of the voters at a time, as long as what is lost leaves a trace: a log and the mark
//! that tells of its end do not go together, and an empty disk is noticed by those who have served with its
//! server. Without a trace (an older disk) it survives only while a quorum of the others, all intact,
//! **vouches**: they have all that this server may have acknowledged or promised. A server is corrupt until its
//! directory is whole again.

use std::collections::BTreeSet;

use oxkeeper_node::LoadedState;
use oxkeeper_proto::{Epoch, Zxid};
use oxkeeper_storage::continuity::PreviousZxids;
use oxkeeper_storage::log_reader::log_files;
use oxkeeper_storage::mem_disk::Lie;
use oxkeeper_storage::{Dir, Disk, StorageError, acknowledged, names};

use crate::check::ledger::Ledger;
use crate::check::storage;
use crate::cluster::Cluster;
use crate::disk::damage::Files;
use crate::server::Server;
use crate::violation::Violation;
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
    /// The files of a process that has found them damaged, until it has replaced them.
    pub damaged_files: Option<Files>,
    /// The epoch and the last zxid of the history that may have replaced the damaged files.
    pub replacement: Option<(Epoch, Zxid)>,
    /// How often it ended since it was corrupt because of what its disk holds.
    pub refusals: u32,
    /// Its directory is to be replaced by an empty one, as soon as others vouch.
    pub given_up: bool,
    /// It has named a snapshot after a zxid that is no committed transaction. If a leader's history
    /// ends before that zxid, the server cannot always tell that no committed write is lost.
    pub misleading: bool,
}

/// A server that ends so often over a damaged directory will not do better the next time.
const PATIENCE: u32 = 4;

impl Cluster {
    /// Lists the zxids of a server's snapshots, even if it has just lost power.
    pub fn snapshots_on_disk(&self, server: usize) -> BTreeSet<Zxid> {
        let all = self.servers[server].disk.mem.list(Dir::Snapshots).unwrap_or_default();
        all.iter().filter_map(|name| names::snapshot_zxid(name)).collect()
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
}

impl Ledger {
    /// Is there a quorum of intact servers without this one?
    pub fn others_suffice(&self, cluster: &Cluster, server: usize) -> bool {
        self.has_quorum_without(cluster, &[server])
    }

    /// Whether the intact servers other than `absent` form a quorum.
    pub fn has_quorum_without(&self, cluster: &Cluster, absent: &[usize]) -> bool {
        self.can_agree(cluster, |id| {
            let at = (id - 1) as usize;
            !absent.contains(&at)
                && cluster.servers[at].trust.corruption.is_none()
                && !cluster.is_blank(at)
        })
    }

    /// May this one be corrupt now? Not before there is an epoch: it could begin with this one, and leave out
    /// another, which then has nothing to stand in with.
    pub fn may_corrupt(&self, cluster: &Cluster, server: usize) -> bool {
        cluster.plan.disk.may_corrupt
            && cluster.disaster.is_none()
            && cluster.servers.iter().any(|any| any.trust.current > 0)
            && cluster.now < cluster.plan.faults_end
            && cluster.servers[server].trust.corruption.is_none()
            && cluster.servers[server].incarnation > 0
            && self.others_suffice(cluster, server)
    }

    /// Whether a quorum of intact others has everything that this server may have acknowledged,
    /// is bound by every epoch that it promised, and has not missed the ensemble id.
    pub fn vouched(&self, cluster: &Cluster, server: usize) -> bool {
        let me = &cluster.servers[server];
        let reported = me.reported_durable();
        let vouches = |other: &Server| {
            let trust = &other.trust;
            // A history is newer by the epoch that it was acknowledged in, and may end in an older one.
            let (theirs, mine) = (trust.current, me.trust.current.max(reported.epoch()));
            let history = mine < theirs || mine == theirs && reported <= other.durable;
            trust.corruption.is_none()
                && trust.under_way.is_none()
                && history
                && trust.accepted >= me.trust.accepted
        };
        let ids: Vec<_> = (0..cluster.servers.len()).map(|at| cluster.stored_id(at)).collect();
        let has_id = |at: usize| ids[at].is_some() || ids.iter().all(Option::is_none);
        self.can_agree(cluster, |id| {
            let at = (id - 1) as usize;
            at != server && vouches(&cluster.servers[at]) && has_id(at)
        })
    }

    /// May its disk be replaced by an empty one? Also if others would miss what it has: they know that it had a
    /// vote, and wait for those who have the same.
    pub fn may_forget(&self, cluster: &Cluster, server: usize) -> bool {
        self.vouched(cluster, server)
            || self.others_suffice(cluster, server) && self.is_remembered(cluster, server)
    }
}

impl World<'_> {
    /// Its disk breaks its promises from now on.
    pub fn mark_corrupt(&mut self, server: usize, kind: CorruptionKind, files: Vec<(Dir, String)>) {
        let (reported, incarnation) =
            (self.cluster.servers[server].durable, self.cluster.servers[server].incarnation);
        self.note(|| format!("s{} is corrupt: {kind:?} {files:?}", server + 1));
        self.cluster.servers[server].trust.corruption =
            Some(Corruption { kind, reported, files, incarnation });
        self.after_verification(server);
    }

    /// Before the power goes.
    pub fn before_power_loss(&mut self, server: usize) {
        let vouched = self.ledger.vouched(&self.cluster, server);
        let durable = self.cluster.servers[server].durable;
        let mem = self.cluster.servers[server].disk.mem.clone();
        let Some(corruption) = &mut self.cluster.servers[server].trust.corruption else { return };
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
                self.cluster.servers[server].trust.corruption = None;
            }
        }
    }

    /// Does the power really go? It does not in runs whose log is not synced.
    pub fn loses_power(&mut self, server: usize, power: bool) -> bool {
        let lost_power = self.cluster.servers[server].disk.has_lost_power();
        if !self.cluster.plan.disk.force_sync || !(power || lost_power) {
            return false;
        }
        if lost_power {
            let phase = self.cluster.servers[server].disk.phase().name();
            *self.summary.power_lost.entry(phase).or_default() += 1;
        }
        self.before_power_loss(server);
        true
    }

    /// The power has gone.
    pub fn after_power_loss(&mut self, server: usize) {
        let me = &mut self.cluster.servers[server];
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
        if self.cluster.servers[server].trust.corruption.is_some()
            && self.cluster.servers[server].is_up()
        {
            self.after_for(server, 400_000, Due::Verify);
        }
    }

    /// Notes an error that ends the process. The operator gives up a damaged directory for it.
    pub fn note_error(&mut self, server: usize, error: &StorageError) {
        let of_disk = matches!(error, StorageError::Disk(_) | StorageError::SnapshotWrite(_));
        let trust = &mut self.cluster.servers[server].trust;
        if trust.corruption.is_none() {
            return;
        }
        trust.refusals += 1;
        let first = !trust.given_up;
        trust.given_up |= !of_disk || trust.refusals >= PATIENCE;
        if first && trust.given_up {
            self.summary.count_disk("refused over damage");
        }
    }

    /// Notes whether a snapshot that is not in `before` holds an uncommitted tail. Neither a start
    /// nor an interrupted publication reports its snapshot.
    pub fn follow_new_snapshots(&mut self, server: usize, before: Option<BTreeSet<Zxid>>) {
        let Some(before) = before else { return };
        for zxid in self.cluster.snapshots_on_disk(server).difference(&before) {
            self.cluster.servers[server].trust.misleading |=
                !self.ledger.clients.history.is_state(zxid.0);
        }
    }

    /// What an operator does with a directory that no server starts on. False: nothing can be done yet.
    pub fn care_for_disk(&mut self, server: usize) -> bool {
        if !self.cluster.servers[server].trust.given_up {
            return true;
        }
        if !self.ledger.may_forget(&self.cluster, server) {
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
        let reported = self.cluster.servers[server].reported_durable();
        let me = &mut self.cluster.servers[server];
        me.disk.mem.replace_by_empty();
        if marked {
            me.disk.mem.put_initialize();
        }
        me.durable = Zxid::ZERO;
        me.trust = Trust::default();
        me.files.voted.clear();
        self.mark_corrupt(server, CorruptionKind::Forgot, Vec::new());
        if let Some(corruption) = &mut self.cluster.servers[server].trust.corruption {
            // What it has acknowledged counted, and others have it, too.
            corruption.reported = reported;
        }
    }

    /// Looks whether a corrupt server is whole again.
    pub fn verify(&mut self, server: usize) -> Result<(), Violation> {
        let me = &self.cluster.servers[server];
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
        if settled && read && gone && storage::loads_whole(&self.cluster, &self.ledger, server)? {
            self.note(|| format!("s{} is whole again", server + 1));
            self.summary.count_disk("whole again");
            let trust = &mut self.cluster.servers[server].trust;
            trust.corruption = None;
            (trust.refusals, trust.given_up) = (0, false);
            return Ok(());
        }
        self.after_verification(server);
        Ok(())
    }

    /// Notes what a start has found on the disk of `server`.
    pub fn note_loaded(&mut self, server: usize, loaded: &LoadedState) {
        let last = loaded.history.last_zxid.max(Zxid::ZERO);
        let lost = loaded.history.lost_tail;
        let reported = self.cluster.servers[server].reported_durable();
        let corrupt = self.cluster.servers[server].trust.corruption.is_some();
        if lost.is_some() {
            self.summary.count_disk("lost tail reported");
        } else if corrupt {
            self.summary.count_disk("loaded after corruption");
        }
        let me = &mut self.cluster.servers[server];
        me.durable = last;
        if let Some(corruption) = &mut me.trust.corruption {
            // What it acknowledged until it ended counts, whatever it has now.
            corruption.reported = reported;
        }
        if me.trust.under_way == Some(UnderWay::Adoption(last)) {
            // The power went after the leader's snapshot had got its name.
            me.trust.misleading |= !self.ledger.clients.history.is_state(last.0);
        }
        let interrupted = me.trust.under_way.take().is_some();
        if let Some(corruption) =
            me.trust.corruption.as_mut().filter(|_| interrupted && lost.is_none())
        {
            // It was to go.
            corruption.reported = corruption.reported.min(last);
        }
    }
}
