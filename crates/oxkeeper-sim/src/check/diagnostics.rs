//! Runs an operator's `subtree_sizes` and `hot_paths` on each server, and checks their results.
//! It also compares the counters of ephemerals with a recount.
//!
//! They advance after steps of the replica, with random numbers of their own and without events.
//! So they do not change what a seed does otherwise.

use std::collections::BTreeMap;

use oxkeeper_proto::{OpCode, Zxid};
use oxkeeper_replica::hot_paths::Sampling;
use oxkeeper_replica::{Service, Shared, StateId};
use oxkeeper_state::owner::OwnerKind;
use oxkeeper_state::tree::{ScanStep, Size, SizeScan};
use oxkeeper_state::{NodeId, State, Tree};

use crate::rng::Rng;
use crate::run::Summary;
use crate::violation::{Rule, Violation};

/// The diagnostic commands that are running in one process.
#[derive(Debug)]
pub struct Diagnostics {
    rng: Rng,
    scan: Option<Scan>,
    /// A sampling, and the server's own counts of requests when it began.
    sampling: Option<(Sampling, Requests)>,
}

/// A count of a subtree, and what a plain walk found when it began.
#[derive(Debug)]
struct Scan {
    scan: SizeScan,
    state_id: StateId,
    zxid: Zxid,
    total: Size,
    children: BTreeMap<String, Size>,
}

/// The requests that a server has counted for its metrics.
#[derive(Clone, Copy, Debug, Default)]
struct Requests {
    /// Those that name one path.
    singles: u64,
    /// Those that name any number of paths.
    multis: u64,
}

impl Requests {
    fn of(shared: &Shared) -> Requests {
        use OpCode::{CloseSession, CreateSession, Ping, Reconfig, SetWatches, WhoAmI};
        let pathless = [CloseSession, CreateSession, Ping, Reconfig, SetWatches, WhoAmI];
        let mut requests = Requests::default();
        for (name, count) in shared.activity.operations() {
            let is_among = |ops: &[OpCode]| ops.iter().any(|op| op.metric() == Some(name));
            if is_among(&[OpCode::Multi, OpCode::MultiRead]) {
                requests.multis += count;
            } else if !is_among(&pathless) {
                requests.singles += count;
            }
        }
        requests
    }
}

fn size_of(tree: &Tree, top: NodeId) -> Size {
    let mut size = Size { znodes: 1, bytes: tree.data(top).map_or(0, <[u8]>::len) as u64 };
    tree.children(top).for_each(|(child, _)| size += size_of(tree, child));
    size
}

/// Checks each session's count of ephemerals against a walk of the tree.
fn recount_ephemerals(state: &State) -> Result<(), String> {
    let (mut found, mut unvisited) = (BTreeMap::new(), vec![Tree::ROOT]);
    while let Some(node) = unvisited.pop() {
        unvisited.extend(state.tree.children(node).map(|(child, _)| child));
        if let OwnerKind::Ephemeral(session) = state.tree.owner_kind(node) {
            *found.entry(session).or_default() += 1;
        }
    }
    let counted = BTreeMap::from_iter(state.sessions_with_ephemerals());
    if counted != found {
        return Err(format!("the sessions count the ephemerals {counted:?}, but own {found:?}"));
    }
    Ok(())
}

impl Diagnostics {
    /// Creates the diagnostics of a process, with nothing running.
    pub fn new(seed: u64) -> Diagnostics {
        Diagnostics { rng: Rng::new(seed), scan: None, sampling: None }
    }

    /// Begins, continues or checks the commands after a step of the server.
    pub fn step(
        &mut self,
        shared: &Shared,
        now_ms: u64,
        summary: &mut Summary,
    ) -> Result<(), Violation> {
        self.step_scan(shared, summary)
            .and_then(|()| self.step_sampling(shared, now_ms, summary))
            .map_err(|what| Rule::Diagnostics.broken(what))
    }

    fn begin_scan(&mut self, state: &State, state_id: StateId) -> Option<Scan> {
        let (tree, mut top) = (&state.tree, Tree::ROOT);
        while tree.child_count(top) > 0 && self.rng.one_in(2) {
            let nth = self.rng.below(tree.child_count(top).into());
            top = tree.children(top).nth(nth as usize)?.0;
        }
        let children = tree.children(top).map(|(id, name)| (name.to_owned(), size_of(tree, id)));
        Some(Scan {
            scan: SizeScan::begin(state, &tree.path(top), usize::MAX)?,
            state_id,
            zxid: state.last_zxid(),
            total: size_of(tree, top),
            children: children.collect(),
        })
    }

    fn step_scan(&mut self, shared: &Shared, summary: &mut Summary) -> Result<(), String> {
        let state = shared.state.read();
        let Some(mut running) = self.scan.take() else {
            if shared.service() != Service::None && self.rng.one_in(50) {
                recount_ephemerals(&state)?;
                self.scan = self.begin_scan(&state, shared.state_id());
            }
            return Ok(());
        };
        match running.scan.step(&state, self.rng.below(4) as usize) {
            ScanStep::Continues => self.scan = Some(running),
            ScanStep::Lost if running.state_id == shared.state_id() => {
                return Err("subtree_sizes has lost a tree that was not replaced".to_owned());
            }
            ScanStep::Lost => summary.count_event("subtree count lost with its tree"),
            ScanStep::Done => {
                let Scan { scan, zxid, total, children, .. } = running;
                let found = scan.finish();
                let by_name = BTreeMap::from_iter(found.largest.iter().cloned());
                if (found.zxid, found.total, &by_name) != (zxid, total, &children)
                    || found.largest.len() != found.children as usize
                {
                    return Err(format!(
                        "subtree_sizes gives {found:?}, but at {zxid} the subtree had {total:?} \
                         and the children {children:?}"
                    ));
                }
                if zxid != state.last_zxid() {
                    summary.count_event("subtree counted while the tree changed");
                }
            }
        }
        Ok(())
    }

    /// Simulated clients are so slow that every request is sampled.
    fn step_sampling(
        &mut self,
        shared: &Shared,
        now_ms: u64,
        summary: &mut Summary,
    ) -> Result<(), String> {
        if !self.rng.one_in(30) {
            self.sampling.iter().for_each(|(sampling, _)| sampling.collect(now_ms));
            return Ok(());
        }
        let now = Requests::of(shared);
        let Some((sampling, before)) = self.sampling.take() else {
            self.sampling = shared.hot_paths.begin(now_ms).map(|sampling| (sampling, now));
            return Ok(());
        };
        let report = sampling.finish(usize::MAX);
        let (singles, multis) = (now.singles - before.singles, now.multis - before.multis);
        let by_path: u64 = report.paths.iter().map(|path| path.requests).sum();
        let is_right = if multis == 0 { by_path == singles } else { singles <= by_path };
        if !is_right || by_path != report.requests || shared.hot_paths.is_sampling() {
            return Err(format!(
                "hot_paths gives {report:?} for {singles} single requests and {multis} multis"
            ));
        }
        if by_path > 0 {
            summary.count_event("hot paths sampled");
        }
        Ok(())
    }
}
