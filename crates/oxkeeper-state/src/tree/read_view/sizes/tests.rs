use oxkeeper_proto::snapshot::StatPersisted;

use super::*;
use crate::{NewNode, OPEN_ACL, path};

fn add(tree: &mut Tree, parent: NodeId, name: &str, bytes: usize) -> Option<NodeId> {
    let (data, stat) = (vec![0; bytes], StatPersisted::default());
    tree.insert(parent, &NewNode { name, data: Some(&data), acl: OPEN_ACL, stat })
}

/// A tree, and its model: the length of the data at each path below `/m`.
struct Modelled {
    state: State,
    model: BTreeMap<String, usize>,
    random: u64,
}

impl Modelled {
    fn new(seed: u64) -> Modelled {
        let mut state = State::new(seed);
        add(&mut state.tree, Tree::ROOT, "m", 3);
        Modelled { state, model: [("/m".to_owned(), 3)].into(), random: seed }
    }

    fn below(&mut self, n: usize) -> usize {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 33) as usize % n
    }

    fn any_path(&mut self) -> String {
        let nth = self.below(self.model.len());
        self.model.keys().nth(nth).unwrap().clone()
    }

    /// Creates a znode in `creates` of ten calls, and otherwise overwrites or deletes one.
    fn write(&mut self, creates: usize) {
        let (path, bytes, name) = (self.any_path(), self.below(4), self.below(6).to_string());
        let (creates, overwrites) = (self.below(10) < creates, self.below(3) == 0);
        let tree = &mut self.state.tree;
        let node = tree.lookup(&path).unwrap();
        if creates {
            if add(tree, node, &name, bytes).is_some() {
                self.model.insert(format!("{path}/{name}"), bytes);
            }
        } else if overwrites {
            tree.set_data(node, Some(&vec![1; bytes]));
            self.model.insert(path, bytes);
        } else if tree.child_count(node) == 0 && path != "/m" {
            tree.remove(node);
            self.model.remove(&path);
        }
    }

    fn size(&self, top: &str) -> Size {
        let inside = || self.model.iter().filter(|(path, _)| path::contains(top, path));
        Size { znodes: inside().count() as u64, bytes: inside().map(|(_, len)| *len as u64).sum() }
    }

    fn expected(&self, top: &str, limit: usize) -> SubtreeSizes {
        let children = self.model.keys().filter(|path| path::parent(path) == Some(top));
        let mut largest: Vec<_> =
            children.map(|path| (path[top.len() + 1..].to_owned(), self.size(path))).collect();
        let children = largest.len() as u32;
        largest.sort_by_key(|(name, size)| (Reverse((size.bytes, size.znodes)), name.clone()));
        let by_bytes: Vec<_> = largest.iter().take(limit).cloned().collect();
        largest.sort_by_key(|(name, size)| (Reverse((size.znodes, size.bytes)), name.clone()));
        let kept = largest.into_iter().enumerate();
        let kept = kept.filter(|(nth, child)| *nth < limit || by_bytes.contains(child));
        let largest = kept.map(|(_, child)| child).collect();
        SubtreeSizes { zxid: self.state.last_zxid(), total: self.size(top), children, largest }
    }
}

#[test]
fn a_scan_shows_the_subtree_as_it_was_while_writes_go_on() {
    let mut deleted_tops = 0;
    for seed in 0..600 {
        let mut it = Modelled::new(seed);
        (0..80).for_each(|_| it.write(8));
        let top = if seed % 2 == 0 { "/m".to_owned() } else { it.any_path() };
        let (limit, creates, writes) = (it.below(5), it.below(6), 1 << it.below(8));
        let expected = it.expected(&top, limit);
        let mut scan = SizeScan::begin(&it.state, &top, limit).unwrap();
        loop {
            (0..writes).for_each(|_| it.write(creates));
            match scan.step(&it.state, seed as usize % 4) {
                ScanStep::Continues => {}
                ScanStep::Done => break,
                ScanStep::Lost => panic!("seed {seed} lost its view"),
            }
        }
        deleted_tops += usize::from(!it.model.contains_key(&top));
        (0..10).for_each(|_| it.write(creates));
        assert_eq!(scan.finish(), expected, "seed {seed}");
    }
    assert!(deleted_tops > 10, "the top was deleted in only {deleted_tops} scans");
}

#[test]
fn steps_are_short_and_memory_is_small_in_a_wide_and_in_a_deep_tree() {
    const ZNODES: usize = 100_000;
    for is_deep in [false, true] {
        let mut state = State::new(1);
        let mut parent = add(&mut state.tree, Tree::ROOT, "top", 0).unwrap();
        for n in 0..ZNODES {
            let node = add(&mut state.tree, parent, &n.to_string(), 2).unwrap();
            parent = if is_deep { node } else { parent };
        }
        let mut scan = SizeScan::begin(&state, "/top", 3).unwrap();
        let mut steps = 1;
        while scan.step(&state, 1000) == ScanStep::Continues {
            steps += 1;
            assert!(scan.view.lock().sizes.as_ref().unwrap().partial.len() <= 1);
        }
        assert!(steps >= 2 * ZNODES / 1000, "each znode is entered and left, in {steps} steps");
        let sizes = scan.finish();
        assert_eq!(sizes.total, Size { znodes: ZNODES as u64 + 1, bytes: 2 * ZNODES as u64 });
        assert_eq!(sizes.largest.len(), if is_deep { 1 } else { 3 });
    }
}

#[test]
fn a_scan_is_lost_with_its_tree_and_leaves_nothing_when_it_is_dropped() {
    let mut state = State::new(1);
    assert!(SizeScan::begin(&state, "/missing", 1).is_none());
    let mut scan = SizeScan::begin(&state, "/", 1).unwrap();
    assert_eq!(scan.step(&State::new(1), 1), ScanStep::Lost);
    drop(scan);
    add(&mut state.tree, Tree::ROOT, "a", 0);
    assert!(state.tree.read_views.lock().is_empty());
}
