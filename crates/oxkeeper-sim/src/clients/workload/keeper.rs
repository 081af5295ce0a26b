//! The requests of clients that use ClickHouse Keeper's extensions. They name the znodes that all
//! other clients change too, so that they meet pending creates, deletes and ACL changes.

use oxkeeper_proto::Stat;

use super::{Where, tree, watched};
use crate::check::model::Model;
use crate::clients::SimClient;
use crate::clients::keeper::{Details, Filter, KeeperWrite, List, Offer};
use crate::clients::ops::{AclChoice, Create, Mode, Op};
use crate::rng::Rng;

/// A znode that often has descendants.
fn top(rng: &mut Rng) -> String {
    match rng.below(10) {
        0..6 => format!("/t/{}", rng.pick(&["a", "b", "c", "d"])),
        6 => tree(rng),
        7 => format!("/q/{}", rng.below(8)),
        _ => format!("/p/{}", rng.below(3)),
    }
}

/// A [`top`], or a child of one.
fn target(rng: &mut Rng) -> String {
    match rng.one_in(3) {
        true => top(rng),
        false => format!("{}/{}", top(rng), rng.pick(&["x", "y", "z"])),
    }
}

/// Replaces some fields of `stat` by -1, and sometimes makes one of them wrong.
fn pattern(rng: &mut Rng, mut stat: Stat) -> Stat {
    let Stat { czxid, mzxid, ctime, mtime, ephemeral_owner, pzxid, .. } = &mut stat;
    for field in [czxid, mzxid, ctime, mtime, ephemeral_owner, pzxid] {
        *field = if rng.one_in(3) { -1 } else { *field + i64::from(rng.one_in(20)) };
    }
    let Stat { version, cversion, aversion, data_length, num_children, .. } = &mut stat;
    for field in [version, cversion, aversion, data_length, num_children] {
        *field = if rng.one_in(3) { -1 } else { *field + i32::from(rng.one_in(20)) };
    }
    stat
}

impl SimClient {
    /// The next request on a connection with this `offer`. `model` supplies the stats to check.
    pub fn next_keeper_op(&mut self, offer: Offer, model: &Model) -> Op {
        match self.rng.below(100) {
            0 => Op::ReadFlags,
            _ if offer == Offer::Nothing => self.next_op(),
            1..13 => self.list(),
            13..18 => self.keeper_multi_read(),
            18..28 => self.change_subtree(),
            28..42 if offer == Offer::Writes => self.keeper_write(model),
            42..52 if offer == Offer::Writes => self.keeper_multi(model),
            _ => self.next_op(),
        }
    }

    /// One of the three lists.
    pub fn list(&mut self) -> Op {
        let rng = &mut self.rng;
        let path = match rng.below(10) {
            0..4 => "/t".to_owned(),
            4 => "/p".to_owned(),
            5 => rng.pick(&["/seq", "/q"]).to_owned(),
            _ => top(rng),
        };
        let filter = rng.pick(&[Filter::All, Filter::All, Filter::Persistent, Filter::Ephemeral]);
        let details = Details { stats: !rng.one_in(4), data: !rng.one_in(4) };
        let watch = rng.one_in(3);
        Op::List(match rng.below(6) {
            0 => List::Children { path, watch, filter, details: None },
            1..4 => List::Children { path, watch, filter, details: Some(details) },
            _ => List::Recursive { path, limit: rng.pick(&[0, 2, 7, 1_000, u32::MAX]) },
        })
    }

    fn keeper_multi_read(&mut self) -> Op {
        let parts = self.rng.between(0, 5);
        let part = |client: &mut SimClient| match client.rng.below(6) {
            0 => client.exists(),
            1 => client.get_children(),
            2 => Op::GetData { path: watched(&mut client.rng), watch: client.rng.one_in(2) },
            _ => client.list(),
        };
        Op::MultiRead((0..parts).map(|_| part(self)).collect())
    }

    /// A standard write that changes what a list shows or a recursive removal deletes.
    pub fn change_subtree(&mut self) -> Op {
        match self.rng.below(10) {
            0 | 1 => self.create_in_tree(),
            2 => self.delete_in_tree(),
            3 => self.set_data_of(Where::Tree),
            4 | 5 => {
                // Only a client that can undo it locks the others out of a subtree.
                let locked = if self.ben { AclChoice::Ben } else { AclChoice::Open };
                let acl = self.rng.pick(&[AclChoice::Open, AclChoice::Open, locked]);
                Op::SetAcl { path: tree(&mut self.rng), acl, version: -1 }
            }
            _ => Op::Create(self.create_in_subtree()),
        }
    }

    fn create_in_subtree(&mut self) -> Create {
        let path = match self.limit {
            // The deletes of a few of these znodes do not fit into one transaction.
            Some(limit) if self.rng.one_in(2) => {
                let len = self.rng.between(limit as u64 / 6, limit as u64 / 2);
                format!("/t/{}/{}", self.rng.pick(&["a", "b"]), "n".repeat(len as usize))
            }
            _ => target(&mut self.rng),
        };
        let acl = match self.rng.below(12) {
            0 => AclChoice::Ben,
            1 => AclChoice::BenWrites,
            2 => AclChoice::Creator,
            _ => AclChoice::Open,
        };
        let mode = self.rng.pick(&[Mode::Plain, Mode::Plain, Mode::Ephemeral]);
        Create { acl, mode, ..Create::plain(path, self.value()) }
    }

    fn keeper_write(&mut self, model: &Model) -> Op {
        let path = target(&mut self.rng);
        let node = model.get(&path);
        let current = node.map_or(0, |node| node.version);
        let version = self.rng.pick(&[-1, -1, current, current + 1]);
        Op::KeeperWrite(match self.rng.below(20) {
            0..2 => KeeperWrite::CheckNotExists { path, version },
            2..8 => KeeperWrite::CreateIfNotExists(self.create_in_subtree()),
            8 => {
                // The operation refuses these flags.
                let (mode, sequential) =
                    self.rng.pick(&[(Mode::Plain, true), (Mode::Container, false)]);
                KeeperWrite::CreateIfNotExists(Create {
                    mode,
                    sequential,
                    ..Create::plain(path, "")
                })
            }
            9..12 => KeeperWrite::TryRemove { path, version },
            12..16 => {
                let path = if node.is_some() { path } else { top(&mut self.rng) };
                let stat = model.get(&path).map(|node| node.stat()).unwrap_or_default();
                KeeperWrite::CheckStat { path, version, stat: pattern(&mut self.rng, stat) }
            }
            _ => {
                let path = if self.rng.one_in(50) { "/".to_owned() } else { top(&mut self.rng) };
                let limit = self.rng.pick(&[0, 2, 3, 4, 1_000, u32::MAX, u32::MAX]);
                KeeperWrite::RemoveRecursive { path, limit }
            }
        })
    }

    fn keeper_multi(&mut self, model: &Model) -> Op {
        let remove =
            |path: String| Op::KeeperWrite(KeeperWrite::RemoveRecursive { path, limit: u32::MAX });
        let ensure =
            |path: String| Op::KeeperWrite(KeeperWrite::CreateIfNotExists(Create::plain(path, "")));
        let mut ops = match self.rng.below(24) {
            // These subtrees hold the ephemeral znodes of all sessions, and must exist afterwards.
            0 => {
                let path = self.rng.pick(&["/seq", "/t", "/p"]);
                vec![remove(path.to_owned()), ensure(path.to_owned())]
            }
            // Builds a subtree, and sometimes removes it while it is only in the overlay.
            1..9 => {
                let path = top(&mut self.rng);
                let mut ops = ["", "/x", "/y", "/x/z"].map(|it| ensure(path.clone() + it)).to_vec();
                ops.extend(self.rng.one_in(3).then(|| remove(path)));
                ops
            }
            _ => Vec::new(),
        };
        for _ in 0..self.rng.between(if ops.is_empty() { 2 } else { 0 }, 3) {
            let op = match self.rng.below(8) {
                0 => self.set_data_of(Where::Register),
                1 => self.create_in_tree(),
                2 => Op::Create(self.create_in_subtree()),
                _ => self.keeper_write(model),
            };
            ops.insert(self.rng.between(0, ops.len() as u64) as usize, op);
        }
        Op::Multi(ops)
    }
}
