//! Loads of many kinds of requests, in the shares that ClickHouse's stress test of its Keeper has
//! (`tests/stress/keeper/workloads` in its repository): so results can be compared with others'.
//!
//! One znode is hot, a pool has 64, and below a third one znodes come and go. What one multi makes, a later one
//! removes: there, these znodes stay, and lists of them grow as long as the test runs.

use std::borrow::Cow;
use std::collections::VecDeque;

use clap::ValueEnum;
use oxkeeper_proto::client::{
    AclEntry, CreateRequest, DeleteRequest, MultiHeader, ReadRequest, RequestHeader,
    SetDataRequest, perms, put_frame,
};
use oxkeeper_proto::{Encode, OpCode};

use super::measure::Kind;
use super::requests::Random;

/// Znodes of the pool.
pub const POOL: u64 = 64;
/// Most that a connection has made and not yet removed: beyond that it forgets the oldest.
const REMEMBERED: usize = 1000;

/// Which of the loads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mix {
    /// getData 90, getChildren 10
    Read,
    /// getData of a single znode
    Hot,
    /// getChildren 75, getData 25
    List,
    /// create or delete 60, setData 40
    Write,
    /// create or delete 80, setData 20, with each znode deleted soon
    Churn,
    /// getData 38, create or delete 34, small multi 11, setData 9, getChildren 4
    Production,
    /// multi 50 (with 5 to 15 operations), create or delete 25, setData 25
    Multi,
    /// multi with 10 to 30 operations
    LargeMulti,
    /// like production, with 1 to 4 KiB of data
    LargeData,
}

/// Shares of requests, and their sizes.
struct Shares {
    get: u64,
    list: u64,
    create: u64,
    set: u64,
    multi: u64,
    /// Deletes among a hundred creates.
    deletes: u64,
    /// Operations of a multi: least and most.
    operations: (u64, u64),
    /// Bytes of data: least and most.
    data: (u64, u64),
}

impl Mix {
    /// As `--mix` takes it.
    pub fn name(self) -> &'static str {
        match self {
            Mix::Read => "read",
            Mix::Hot => "hot",
            Mix::List => "list",
            Mix::Write => "write",
            Mix::Churn => "churn",
            Mix::Production => "production",
            Mix::Multi => "multi",
            Mix::LargeMulti => "large-multi",
            Mix::LargeData => "large-data",
        }
    }

    fn shares(self) -> Shares {
        let none = Shares {
            get: 0,
            list: 0,
            create: 0,
            set: 0,
            multi: 0,
            deletes: 49,
            operations: (3, 7),
            data: (0, 162),
        };
        match self {
            Mix::Read => Shares { get: 90, list: 10, ..none },
            Mix::Hot => Shares { get: 100, ..none },
            Mix::List => Shares { get: 25, list: 75, ..none },
            Mix::Write => Shares { create: 60, set: 40, ..none },
            Mix::Churn => Shares { create: 80, set: 20, deletes: 70, ..none },
            Mix::Production => Shares { get: 38, list: 4, create: 34, set: 9, multi: 11, ..none },
            Mix::Multi => Shares { create: 25, set: 25, multi: 50, operations: (5, 15), ..none },
            Mix::LargeMulti => Shares { multi: 100, operations: (10, 30), ..none },
            Mix::LargeData => Shares { data: (1024, 4096), ..Mix::Production.shares() },
        }
    }
}

/// The znode that many requests are about.
pub fn hot(root: &str) -> String {
    format!("{root}/hot")
}

/// The parent of the pool's znodes.
pub fn pool(root: &str) -> String {
    format!("{root}/pool")
}

/// The parent of those that come and go.
pub fn passing(root: &str) -> String {
    format!("{root}/passing")
}

/// The `number`-th znode of the pool.
pub fn pooled(root: &str, number: u64) -> String {
    format!("{root}/pool/node-{number:07}")
}

/// The requests of one connection.
pub struct MixedRequests {
    mix: Mix,
    shares: Shares,
    root: String,
    index: usize,
    random: Random,
    data: Vec<u8>,
    /// Numbers of the znodes that it has made, oldest first.
    made: VecDeque<u64>,
    next: u64,
}

impl MixedRequests {
    /// Of the `index`-th connection, below `root`.
    pub fn new(mix: Mix, root: String, index: usize) -> MixedRequests {
        let shares = mix.shares();
        let data = (0..shares.data.1).map(|i| b'a' + (i % 26) as u8).collect();
        let random = Random::new(index as u64);
        MixedRequests { mix, shares, root, index, random, data, made: VecDeque::new(), next: 0 }
    }

    /// What was on its way may be done or not: nothing from before is removed.
    pub fn start_over(&mut self) {
        self.made.clear();
    }

    fn between(&mut self, (least, most): (u64, u64)) -> u64 {
        least + self.random.below(most - least + 1)
    }

    fn passing_node(&self, number: u64) -> String {
        format!("{}/{}-{number}", passing(&self.root), self.index)
    }

    /// The hot one as often as one of the pool.
    fn any_node(&mut self) -> String {
        match self.mix == Mix::Hot || self.random.below(2) == 0 {
            true => hot(&self.root),
            false => pooled(&self.root, self.random.below(POOL)),
        }
    }

    fn any_parent(&mut self) -> String {
        match self.random.below(2) {
            0 => pool(&self.root),
            _ => passing(&self.root),
        }
    }

    /// Appends the next request and tells what it is.
    pub fn put(&mut self, out: &mut Vec<u8>, xid: i32) -> Kind {
        let Shares { get, list, create, set, multi, .. } = self.shares;
        let mut pick = self.random.below(get + list + create + set + multi);
        let mut is = |share: u64| {
            let is = pick < share;
            pick = pick.wrapping_sub(share);
            is
        };
        let (get, list, create, set) = (is(get), is(list), is(create), is(set));
        let mut body = Vec::new();
        let (op, kind) = if get {
            let path = self.any_node();
            ReadRequest { path: path.into(), watch: false }.encode(&mut body);
            (OpCode::GetData, Kind::Read)
        } else if list {
            let path = self.any_parent();
            ReadRequest { path: path.into(), watch: false }.encode(&mut body);
            (OpCode::GetChildren, Kind::List)
        } else if create {
            self.put_create(&mut body)
        } else if set {
            self.put_set(&mut body)
        } else {
            let operations = self.between(self.shares.operations);
            for _ in 0..operations {
                let mut operation = Vec::new();
                let (op, _) = match self.random.below(2) {
                    0 => self.put_create(&mut operation),
                    _ => self.put_set(&mut operation),
                };
                MultiHeader { kind: op.code(), done: false, err: -1 }.encode(&mut body);
                body.extend_from_slice(&operation);
            }
            MultiHeader::END.encode(&mut body);
            (OpCode::Multi, Kind::Multi)
        };
        put_frame(out, |out| {
            RequestHeader { xid, op: op.code() }.encode(out);
            out.extend_from_slice(&body);
        });
        kind
    }

    /// A create, or instead the delete of what was made before.
    fn put_create(&mut self, out: &mut Vec<u8>) -> (OpCode, Kind) {
        if self.random.below(100) < self.shares.deletes
            && let Some(oldest) = self.made.pop_front()
        {
            let path = self.passing_node(oldest);
            DeleteRequest { path: path.into(), version: -1 }.encode(out);
            return (OpCode::Delete, Kind::Delete);
        }
        let path = self.passing_node(self.next);
        self.made.push_back(self.next);
        self.next += 1;
        if self.made.len() > REMEMBERED {
            self.made.pop_front();
        }
        let len = self.between(self.shares.data) as usize;
        let (scheme, id) = (Some(Cow::Borrowed("world")), Some(Cow::Borrowed("anyone")));
        let acl = Some(vec![AclEntry { perms: perms::ALL, scheme, id }]);
        let data = Some(&self.data[..len]);
        CreateRequest { path: path.into(), data, acl, flags: 0 }.encode(out);
        (OpCode::Create, Kind::Create)
    }

    fn put_set(&mut self, out: &mut Vec<u8>) -> (OpCode, Kind) {
        let path = self.any_node();
        let len = self.between(self.shares.data) as usize;
        SetDataRequest { path: path.into(), data: Some(&self.data[..len]), version: -1 }
            .encode(out);
        (OpCode::SetData, Kind::Write)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn requests_come_in_the_shares_of_their_mix() {
        let mut requests = MixedRequests::new(Mix::Production, "/b".to_owned(), 3);
        let mut counts = BTreeMap::new();
        for xid in 1..=96_000 {
            *counts.entry(requests.put(&mut Vec::new(), xid)).or_insert(0_i32) += 1;
        }
        let near = |kinds: &[Kind], expected: i32| {
            let count: i32 = kinds.iter().map(|kind| counts[kind]).sum();
            assert!((count - expected * 1000).abs() < 1000, "{kinds:?}: {count}");
        };
        near(&[Kind::Read], 38);
        near(&[Kind::Create, Kind::Delete], 34);
        near(&[Kind::Delete], 17);
        near(&[Kind::Write], 9);
        near(&[Kind::Multi], 11);
        near(&[Kind::List], 4);
    }
}
