//! What clients do: chosen so that the rules have something to say.

mod keeper;

use oxkeeper_replica::shared::MaintenanceLimits;

use crate::check::attempt::Rules;
use crate::clients::SimClient;
use crate::clients::ops::{AclChoice, Create, Mode, Op};
use crate::rng::Rng;

/// Makes the numbers of this file another stream than the plan's.
const STREAM: u64 = 0xc11e_0475_0000_0001;

/// Settings of a run that its clients notice.
#[derive(Clone, Debug)]
pub struct WorkPlan {
    /// What decides whether writes succeed.
    pub rules: Rules,
    /// `znode.container.checkIntervalMs`.
    pub reap_interval_ms: u64,
    /// `znode.container.maxPerMinute`.
    pub reap_per_minute: u32,
    /// The bounds on one step of reaping and of session expiry.
    pub maintenance: MaintenanceLimits,
    /// Seed of the clients' choices.
    pub seed: u64,
}

impl WorkPlan {
    /// The settings of a seed.
    pub fn of(seed: u64) -> WorkPlan {
        let mut rng = Rng::new(seed ^ STREAM);
        let (extended_types, enforce_quota) = (!rng.one_in(4), !rng.one_in(3));
        // The run's features decide the other rules.
        let rules = Rules { extended_types, enforce_quota, ..Rules::default() };
        let reap_interval_ms = rng.pick(&[200, 200, 700, 60_000]);
        let reap_per_minute = rng.pick(&[10_000, 6_000_000]);
        let usual = MaintenanceLimits::DEFAULT;
        let tiny =
            MaintenanceLimits { reap_search: 2, reap_deletions: 1, expiry_checks: 1, ..usual };
        let mut maintenance = rng.pick(&[tiny, usual]);
        // Half of the runs close even small sessions in steps.
        maintenance.close_at_once = rng.pick(&[0, 1, usual.close_at_once, usual.close_at_once]);
        maintenance.close_deletions = rng.pick(&[1, 1, 3]);
        WorkPlan { rules, reap_interval_ms, reap_per_minute, maintenance, seed: seed ^ STREAM }
    }
}

/// How a client behaves for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mood {
    /// Requests, some at a time.
    Busy,
    /// Only reads and syncs: no write that cannot be committed holds them back.
    Reading,
    /// Nothing but pings: its session must live.
    Idle,
    /// Nothing at all: its session should expire.
    Silent,
    /// Many requests at once.
    Flood,
}

impl Mood {
    /// The next one, and for how long in µs.
    pub fn draw(rng: &mut Rng, timeout_ms: i32) -> (Mood, u64) {
        match rng.below(24) {
            0..3 => (Mood::Idle, rng.between(500_000, 4_000_000)),
            3 => (Mood::Silent, timeout_ms as u64 * 1000 + rng.between(0, 1_500_000)),
            4 => (Mood::Flood, 0),
            5..10 => (Mood::Reading, rng.between(500_000, 3_000_000)),
            _ => (Mood::Busy, rng.between(200_000, 2_000_000)),
        }
    }
}

/// A multi whose transaction is longer than the default `jute.maxbuffer`. It leaves no znode.
fn huge_multi() -> Op {
    let create = Create { acl: AclChoice::BenWrites, ..Create::plain("/huge", "") };
    let pair = [Op::Create(create), Op::Delete { path: "/huge".to_owned(), version: -1 }];
    Op::Multi(pair.iter().cycle().take(20_000).cloned().collect())
}

/// Requests for the nodes that everyone uses.
pub fn setup() -> Vec<Op> {
    let mut nodes: Vec<_> = ["/r0", "/r1", "/r2", "/r3", "/log", "/seq", "/t", "/m", "/p", "/q"]
        .into_iter()
        .map(|path| Create::plain(path, ""))
        .collect();
    nodes.push(Create::plain("/zookeeper/quota/q", ""));
    let limits = "count=4,bytes=-1=;byteHardLimit=60;countHardLimit=5";
    nodes.push(Create::plain("/zookeeper/quota/q/zookeeper_limits", limits));
    nodes.push(Create::plain("/zookeeper/quota/q/zookeeper_stats", "count=0,bytes=0"));
    nodes.into_iter().map(Op::Create).collect()
}

/// The last of them.
pub const LAST_OF_SETUP: &str = "/zookeeper/quota/q/zookeeper_stats";

/// A node of the tree that everyone changes.
fn tree(rng: &mut Rng) -> String {
    let above = rng.pick(&["a", "b", "c", "d"]);
    match rng.below(3) {
        0 => format!("/t/{above}"),
        _ => format!("/t/{above}/{}", rng.pick(&["x", "y", "z"])),
    }
}

/// Nodes that may be watched.
fn watched(rng: &mut Rng) -> String {
    match rng.below(8) {
        0..4 => tree(rng),
        4 => "/t".to_owned(),
        5 => format!("/p/{}", rng.below(3)),
        _ => register(rng),
    }
}

fn register(rng: &mut Rng) -> String {
    format!("/r{}", rng.below(4))
}

fn mode(rng: &mut Rng) -> Mode {
    match rng.below(10) {
        0..4 => Mode::Plain,
        4..7 => Mode::Ephemeral,
        7..9 => Mode::Container,
        _ => Mode::Ttl { ms: rng.pick(&[50, 300, 2_000]) },
    }
}

impl SimClient {
    /// The version that a conditional write expects: the one last seen, mostly.
    fn version(&mut self, path: &str) -> i32 {
        let known = self.session.versions.get(path).copied();
        match self.rng.below(8) {
            0..4 => known.unwrap_or(0),
            4 => known.unwrap_or(0) + 1,
            _ => -1,
        }
    }

    fn value(&mut self) -> Vec<u8> {
        self.counter += 1;
        format!("c{}-{}", self.index, self.counter).into_bytes()
    }

    /// Where the plan says so, what one client writes is large now and then.
    fn large_value(&mut self, most: u64) -> Vec<u8> {
        let mut value = self.value();
        if self.large && self.rng.one_in(5) {
            value.resize(self.rng.between(20_000, most) as usize, b'x');
        }
        value
    }

    /// What it asks next.
    pub fn next_op(&mut self) -> Op {
        if let Some(limit) = self.limit
            && self.rng.one_in(if self.mood == Mood::Flood { 2 } else { 10 })
        {
            return self.near_limit(limit);
        }
        if self.huge_multis && self.rng.one_in(150) {
            return huge_multi();
        }
        if self.marks_acls && self.rng.one_in(12) {
            return self.about_inheritance();
        }
        match self.rng.below(100) {
            0..16 => self.set_data_of(Where::Register),
            16..28 => self.get_data(Where::Register),
            28..33 => self.exists(),
            33..37 => self.get_data(Where::Anywhere),
            37..42 => self.get_children(),
            42..50 => self.create_in_tree(),
            50..56 => self.delete_in_tree(),
            56..59 => self.set_data_of(Where::Tree),
            59..63 => self.create_numbered(),
            63..66 => self.delete_own(),
            66..72 => self.multi(),
            72..75 => self.multi_read(),
            75..80 => self.under_quota(),
            80..85 => self.with_acl(),
            85..90 => self.about_watches(),
            90..94 => Op::Sync,
            94..96 => Op::GetEphemerals { prefix: self.rng.pick(&["/", "/t", "/seq/"]).to_owned() },
            96 => Op::CountDescendants { path: "/t".to_owned() },
            97 => Op::GetAcl { path: self.path(Where::Anywhere) },
            98 => Op::WhoAmI,
            _ => Op::Ping,
        }
    }

    /// A write whose outcome differs from that of most other writes.
    pub fn write(&mut self) -> Op {
        match self.rng.below(4) {
            0 => self.create_in_tree(),
            _ => self.set_data_of(Where::Register),
        }
    }

    /// A write that is about as long as a transaction may be, or that brings the closeSession of
    /// its session closer to that limit.
    fn near_limit(&mut self, limit: usize) -> Op {
        let limit = limit as u64;
        let padded = |client: &mut SimClient, least: u64, most: u64| {
            let mut data = client.value();
            data.resize(client.rng.between(least, most) as usize, b'x');
            Op::SetData { path: register(&mut client.rng), data, version: -1 }
        };
        match self.rng.below(10) {
            0..4 => padded(self, limit - 200, limit),
            4..6 => {
                let large = (0..3).map(|_| padded(self, limit / 6, limit / 2)).collect::<Vec<_>>();
                Op::Multi(large.into_iter().chain([self.create_in_tree()]).collect())
            }
            6 => {
                let check = Op::Check { path: register(&mut self.rng), version: -1 };
                Op::Multi(vec![check; self.rng.between(limit / 30, limit / 10) as usize])
            }
            _ => {
                let name = "e".repeat(self.rng.between(limit / 8, limit / 3) as usize);
                let create = Create::plain(format!("/seq/{name}"), "");
                Op::Create(Create { mode: Mode::Ephemeral, sequential: true, ..create })
            }
        }
    }

    /// Writes that a backup gets wrong unless it is exact: a new ACL, and a multi.
    pub fn changes(&mut self) -> Vec<Op> {
        let path = format!("/p/{}", self.rng.below(3));
        let acl = self.rng.pick(&[AclChoice::Open, AclChoice::Ben, AclChoice::BenWrites]);
        let create = Op::Create(Create::plain(path.clone(), self.value()));
        let set = |path: &str| Op::SetData { path: path.into(), data: Vec::new(), version: -1 };
        vec![create, Op::SetAcl { path, acl, version: -1 }, Op::Multi(vec![set("/r0"), set("/t")])]
    }

    /// One or two rounds of a sync, a read and a write of the same znode.
    pub fn pipeline(&mut self) -> Vec<Op> {
        let path = register(&mut self.rng);
        let mut ops = Vec::new();
        for _ in 0..self.rng.between(1, 2) {
            ops.push(Op::Sync);
            ops.push(Op::GetData { path: path.clone(), watch: false });
            ops.push(Op::SetData { path: path.clone(), data: self.value(), version: -1 });
        }
        ops
    }

    fn path(&mut self, place: Where) -> String {
        match place {
            Where::Register => register(&mut self.rng),
            Where::Tree => tree(&mut self.rng),
            Where::Anywhere => watched(&mut self.rng),
        }
    }

    fn set_data_of(&mut self, place: Where) -> Op {
        let path = self.path(place);
        let version = self.version(&path);
        let data = match place {
            Where::Register => self.large_value(200_000),
            _ => self.value(),
        };
        Op::SetData { path, data, version }
    }

    fn get_data(&mut self, place: Where) -> Op {
        Op::GetData { path: self.path(place), watch: self.rng.one_in(3) }
    }

    fn exists(&mut self) -> Op {
        Op::Exists { path: watched(&mut self.rng), watch: !self.rng.one_in(3) }
    }

    fn get_children(&mut self) -> Op {
        let path = match self.rng.below(16) {
            0 => "/log".to_owned(),
            1..4 => "/seq".to_owned(),
            4..9 => "/t".to_owned(),
            _ => tree(&mut self.rng),
        };
        Op::GetChildren { path, watch: self.rng.one_in(2), stat: self.rng.one_in(2) }
    }

    fn create_in_tree(&mut self) -> Op {
        let path = tree(&mut self.rng);
        let mut data = self.value();
        let (mode, stat) = (mode(&mut self.rng), self.rng.one_in(2));
        // Some creates raise their parent's counter, as those of an import do.
        let mixed = data.iter().fold(0_u16, |sum, byte| sum.rotate_left(5) ^ u16::from(*byte));
        if mixed % 11 == 0 {
            data = oxkeeper_proto::extensions::copying::counter_data(mixed.into());
        }
        Op::Create(Create { mode, stat, ..Create::plain(path, data) })
    }

    fn delete_in_tree(&mut self) -> Op {
        let path = tree(&mut self.rng);
        let version = self.version(&path);
        Op::Delete { path, version }
    }

    /// Under names that are never given out twice.
    fn create_numbered(&mut self) -> Op {
        let (path, mode, data) = match self.rng.below(3) {
            _ if self.fills => {
                let mut data = self.value();
                data.resize(self.rng.between(50_000, 150_000) as usize, b'x');
                ("/log/s-", Mode::Plain, data)
            }
            0 => ("/log/s-", Mode::Plain, self.large_value(80_000)),
            1 => ("/seq/e-", Mode::Ephemeral, self.value()),
            _ => ("/seq/", Mode::Ephemeral, self.value()),
        };
        Op::Create(Create { mode, sequential: true, ..Create::plain(path, data) })
    }

    fn delete_own(&mut self) -> Op {
        match self.session.made.pop_front() {
            Some(path) if !self.fills => {
                Op::Delete { path, version: self.rng.pick(&[-1, -1, 0, 1]) }
            }
            _ => Op::Sync,
        }
    }

    fn multi(&mut self) -> Op {
        let parts = self.rng.between(1, 4);
        let part = |client: &mut SimClient| match client.rng.below(6) {
            0 => client.set_data_of(Where::Register),
            1 => client.create_in_tree(),
            2 => client.delete_in_tree(),
            3 => client.create_numbered(),
            4 => {
                let path = register(&mut client.rng);
                let version = client.version(&path);
                Op::Check { path, version }
            }
            _ => {
                let path = format!("/m/{}", client.rng.below(4));
                match client.rng.below(3) {
                    0 => Op::Delete { path, version: -1 },
                    1 => Op::SetData { path, data: client.value(), version: -1 },
                    _ => Op::Create(Create::plain(path, client.value())),
                }
            }
        };
        Op::Multi((0..parts).map(|_| part(self)).collect())
    }

    fn multi_read(&mut self) -> Op {
        let parts = self.rng.between(1, 4);
        let part = |client: &mut SimClient| match client.rng.one_in(3) {
            true => Op::GetChildren { path: tree(&mut client.rng), watch: false, stat: false },
            false => Op::GetData { path: watched(&mut client.rng), watch: false },
        };
        Op::MultiRead((0..parts).map(|_| part(self)).collect())
    }

    fn under_quota(&mut self) -> Op {
        let path = format!("/q/{}", self.rng.below(8));
        let data = vec![b'q'; self.rng.below(30) as usize];
        match self.rng.below(16) {
            0 => {
                let (bytes, count) = (self.rng.between(20, 90), self.rng.between(3, 7));
                let text =
                    format!("count=4,bytes=-1=;byteHardLimit={bytes};countHardLimit={count}");
                let path = "/zookeeper/quota/q/zookeeper_limits".to_owned();
                Op::SetData { path, data: text.into_bytes(), version: -1 }
            }
            1 => Op::GetData { path: LAST_OF_SETUP.to_owned(), watch: false },
            2..5 => Op::Delete { path, version: -1 },
            5..9 => Op::SetData { path, data, version: self.rng.pick(&[-1, -1, 0]) },
            _ => Op::Create(Create::plain(path, data)),
        }
    }

    fn with_acl(&mut self) -> Op {
        let path = format!("/p/{}", self.rng.below(3));
        let choices = [AclChoice::Open, AclChoice::Ben, AclChoice::BenWrites, AclChoice::Creator];
        let acl = self.rng.pick(&choices);
        match self.rng.below(10) {
            0 | 1 => Op::Create(Create { acl, ..Create::plain(path, self.value()) }),
            2 => Op::Delete { path, version: -1 },
            3 => Op::SetAcl { path, acl, version: self.rng.pick(&[-1, -1, 0, 1]) },
            4 | 5 => Op::SetData { path, data: self.value(), version: -1 },
            6 | 7 => Op::GetAcl { path },
            _ => Op::GetData { path, watch: self.rng.one_in(2) },
        }
    }

    /// Changes the markers of the tree in which all clients create, or creates an open znode.
    fn about_inheritance(&mut self) -> Op {
        use AclChoice::{MarkedBen, MarkedOpen, Open, OpenTwice, TopOpen, Undeletable};
        let path = tree(&mut self.rng);
        match self.rng.below(8) {
            0 => {
                let acl = self.rng.pick(&[MarkedOpen, TopOpen, Open, OpenTwice]);
                Op::SetAcl { path: self.rng.pick(&["/t", "/m", "/seq"]).into(), acl, version: -1 }
            }
            1..4 => {
                let locked = if self.ben { MarkedBen } else { MarkedOpen };
                let acl =
                    self.rng.pick(&[MarkedOpen, TopOpen, locked, Undeletable, Open, OpenTwice]);
                Op::SetAcl { path, acl, version: -1 }
            }
            4..6 => Op::Create(Create { acl: OpenTwice, ..Create::plain(path, "") }),
            _ => Op::GetAcl { path },
        }
    }

    fn about_watches(&mut self) -> Op {
        let nth = self.rng.any();
        let held = self.session.held.nth(nth).map(|(path, _)| path.clone());
        let path = match held.filter(|_| !self.rng.one_in(4)) {
            Some(path) => path,
            None => watched(&mut self.rng),
        };
        match self.rng.below(6) {
            0..3 => {
                let path = watched(&mut self.rng);
                Op::AddWatch { path, recursive: self.rng.one_in(2) }
            }
            3 => Op::CheckWatches { path, kind: self.rng.between(1, 5) as i32 },
            _ => Op::RemoveWatches { path, kind: self.rng.between(1, 5) as i32 },
        }
    }
}

#[derive(Clone, Copy)]
enum Where {
    Register,
    Tree,
    Anywhere,
}
