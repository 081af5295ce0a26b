//! Damage that stops a load, after which the member must rejoin without an operator.
//!
//! Every run with corrupt disks can have such damage. The feature `damage` aims at it, and at the
//! moments in which a member without its history could do harm.

use std::collections::BTreeMap;

use oxkeeper_proto::{Epoch, Zxid};
use oxkeeper_storage::{Dir, Disk, names, set_aside};

use crate::cluster::Cluster;
use crate::disk::Phase;
use crate::disk::rot::Rot;
use crate::faults::{DiskFault, Fault, NetworkFault, Strike};
use crate::plan::Plan;
use crate::rng::Rng;
use crate::uploads::member::DIRECTORY_FILE;
use crate::violation::{Rule, Violation};
use crate::world::World;

/// Selects an RNG stream of its own, so that the other faults of a seed stay as they are.
const STREAM: u64 = 0x6461_6d61_6765_6421;
/// The most changes that the replacement of damaged files makes on a simulated disk.
const REPLACEMENT_CHANGES: u64 = 70;

/// The contents of all files of a disk.
pub type Files = BTreeMap<(Dir, String), Vec<u8>>;

/// Adds the faults of the feature `damage`.
pub fn add_strikes(seed: u64, plan: &mut Plan) {
    let mut rng = Rng::new(seed ^ STREAM);
    let servers = plan.servers() as u64;
    let mut at = rng.between(1_500_000, 4_000_000);
    while at < plan.faults_end {
        let server = rng.below(servers) as usize;
        let mut strikes = vec![(at, Fault::Disk(rot_of_needed_file(&mut rng, server)))];
        if rng.one_in(2) {
            // Some members miss the last writes, and the others are then cut off. The damaged
            // member must not help the former to elect a leader.
            let lag_us = rng.between(100_000, 1_000_000);
            let absence_us = rng.between(1_000_000, 4_000_000) * plan.time_scale;
            let first = rng.below(servers) as usize;
            let others = (0..plan.servers()).map(|it| (first + it) % plan.servers());
            for (nth, other) in others.filter(|it| *it != server).enumerate() {
                let (at, us) = if nth % 2 == 0 { (at - lag_us, lag_us) } else { (at, absence_us) };
                let isolate = NetworkFault::Isolate { server: other, us, clients: false };
                strikes.push((at, Fault::Network(isolate)));
            }
        }
        if rng.one_in(3) {
            let nth = rng.between(1, REPLACEMENT_CHANGES);
            strikes.push((at, Fault::Disk(DiskFault::Aim { phase: Phase::Adoption, nth })));
        }
        plan.strikes.extend(strikes.into_iter().map(|(at, fault)| Strike { at, fault }));
        at += rng.between(2_000_000, 7_000_000) * plan.time_scale;
    }
    plan.strikes.sort_by_key(|strike| strike.at);
}

fn rot_of_needed_file(rng: &mut Rng, server: usize) -> DiskFault {
    DiskFault::Rot { server, rot: Rot::draw_in_needed_file(rng), killed: true }
}

impl Cluster {
    /// Reads all files of a server whose disk is corrupt. No other disk can be found damaged.
    pub fn files_if_corrupt(&self, server: usize) -> Option<Files> {
        self.servers[server].trust.corruption.as_ref()?;
        let disk = self.servers[server].disk.mem.copy();
        let names = |dir| disk.list(dir).unwrap_or_default().into_iter().map(move |it| (dir, it));
        let all = names(Dir::Snapshots).chain(names(Dir::Logs));
        let all = all.filter(|(_, name)| name != DIRECTORY_FILE);
        Some(all.filter_map(|it| Some((it.clone(), disk.bytes(it.0, &it.1)?))).collect())
    }
}

impl World<'_> {
    /// Checks that a damaged member still has the files with which it has started.
    pub fn check_untouched(&self, server: usize) -> Result<(), Violation> {
        let Some(before) = &self.cluster.servers[server].trust.damaged_files else { return Ok(()) };
        let now = self.cluster.files_if_corrupt(server).unwrap_or_default();
        let mut all = before.keys().chain(now.keys());
        match all.find(|file| before.get(file) != now.get(file)) {
            None => Ok(()),
            Some((_, name)) => Err(Rule::Untouched.broken(format!(
                "s{} has changed {name}, although no leader has replaced its damaged files",
                server + 1
            ))),
        }
    }

    /// Checks that an attempt to replace the damaged files has kept each log and snapshot, in its
    /// place or in the newest set-aside entry.
    pub fn check_old_files_kept(&mut self, server: usize) -> Result<(), Violation> {
        let trust = &mut self.cluster.servers[server].trust;
        let Some(before) = trust.damaged_files.take() else { return Ok(()) };
        let is_replaced = self.cluster.servers[server].process.as_ref();
        let is_replaced = is_replaced.is_some_and(|it| !it.queue.is_damaged());
        let prefix = match is_replaced {
            true => {
                let entries = set_aside::list(&self.cluster.servers[server].disk.mem.copy());
                let number = entries.ok().and_then(|it| it.last().map(|it| it.number));
                format!("{}{}.", names::SET_ASIDE, number.unwrap_or(0))
            }
            false => String::new(),
        };
        let now = self.cluster.files_if_corrupt(server).unwrap_or_default();
        for ((dir, name), bytes) in before {
            let is_history = names::log_zxid(&name).or(names::snapshot_zxid(&name)).is_some();
            if is_history && now.get(&(dir, format!("{prefix}{name}"))) != Some(&bytes) {
                let what = format!("s{} has not kept its damaged file {name}", server + 1);
                return Err(Rule::Untouched.broken(what));
            }
        }
        self.cluster.servers[server].trust.damaged_files = (!is_replaced).then_some(now);
        self.summary.count_event(match is_replaced {
            true => "damaged files replaced",
            false => "no room to replace damaged files",
        });
        Ok(())
    }

    /// Notes that the disk of `server` holds nothing but the history of the leader of `epoch`.
    pub fn note_replaced(&mut self, server: usize, epoch: Epoch, last: Zxid) {
        let me = &mut self.cluster.servers[server];
        (me.trust.accepted, me.trust.current, me.trust.replacement) = (epoch, epoch, None);
        me.durable = last;
        if let Some(corruption) = &mut me.trust.corruption {
            corruption.reported = last;
        }
    }
}
