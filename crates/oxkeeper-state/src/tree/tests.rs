//! Links, order and memory of the tree itself; its effects are tested with the state.

use super::node::{CHANGED, fresh_stat};
use super::*;

fn new_node(name: &str, czxid: i64, data: usize) -> NewNode<'_> {
    const BYTES: [u8; 3000] = [b'x'; 3000];
    NewNode { name, data: Some(&BYTES[..data]), acl: 1, stat: fresh_stat(czxid, 1 << 40) }
}

#[test]
fn children_keep_the_order_of_their_creation_through_any_removal() {
    let mut tree = Tree::new(1);
    let mut names: Vec<String> = Vec::new();
    let mut state = 1u64;
    for round in 0..5000u64 {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(round);
        if state >> 40 & 1 == 0 && !names.is_empty() {
            let name = names.remove((state >> 41) as usize % names.len());
            tree.remove(tree.child(Tree::ROOT, &name).unwrap());
        } else {
            let name = format!("n{round}");
            tree.insert(Tree::ROOT, &new_node(&name, round as i64, 10)).unwrap();
            names.push(name);
        }
        if round % 50 == 0 {
            assert!(tree.children(Tree::ROOT).map(|(_, name)| name).eq(names.iter()));
        }
    }
    assert_eq!(tree.child_count(Tree::ROOT) as usize, names.len());
}

#[test]
fn removing_all_frees_all() {
    let mut tree = Tree::new(1);
    for round in 0..3 {
        for index in 0..3000 {
            let name = format!("n{index}");
            let parent = if index % 3 == 0 {
                Tree::ROOT
            } else {
                tree.lookup(&format!("/n{}", index / 3 * 3)).unwrap()
            };
            let node = tree.insert(parent, &new_node(&name, index, index as usize)).unwrap();
            if index % 5 == 0 {
                tree.update_stat(node, |stat| stat.version = 1);
            }
        }
        assert_eq!((tree.len(), tree.descendants_count(Tree::ROOT)), (3001, 3000));
        let full = tree.memory();
        assert!(tree.data_bytes() < full as u64);
        for index in (0..3000).step_by(3) {
            tree.remove(tree.lookup(&format!("/n{index}")).unwrap());
        }
        assert!(tree.memory() < full / 2, "{} of {full} bytes", tree.memory());
        assert_eq!((tree.len(), tree.data_bytes()), (1, 0), "round {round}");
        assert_eq!(tree.slots(), 3001);
        assert!((1..3001).all(|slot| tree.at_slot(slot).is_none()));
        assert!(tree.lookup("/n0").is_none());
    }
}

#[test]
fn the_same_name_below_many_parents_is_found_for_each() {
    let mut tree = Tree::new(1);
    for index in 0..2000 {
        let parent = tree.insert(Tree::ROOT, &new_node(&index.to_string(), index, 1)).unwrap();
        let child = tree.insert(parent, &new_node("lock", index, 2)).unwrap();
        assert_eq!(tree.insert(parent, &new_node("lock", index, 2)), None);
        assert_eq!(tree.lookup(&format!("/{index}/lock")), Some(child));
    }
    for index in 0..2000 {
        let node = tree.lookup(&format!("/{index}/lock")).unwrap();
        assert_eq!(tree.persisted(node), fresh_stat(index, 1 << 40));
        assert_eq!((tree.name(node), tree.acl(node)), ("lock", 1));
    }
}

#[test]
fn czxids_and_times_of_every_size_survive_the_short_form() {
    let mut tree = Tree::new(1);
    for (index, value) in
        [0, 1, -1, i64::MAX, i64::MIN, 0x1_0000_0001, 0x7fff_ffff_ffff].into_iter().enumerate()
    {
        for (other_index, other) in [0, -5, i64::MAX, 1_700_000_000_000].into_iter().enumerate() {
            let name = format!("{index}-{other_index}");
            let stat = fresh_stat(value, other);
            for acl in [-1, 1, i64::MAX] {
                let new = NewNode { acl, stat, ..new_node(&name, 0, 0) };
                let node = tree.insert(Tree::ROOT, &new).unwrap();
                assert_eq!((tree.persisted(node), tree.acl(node)), (stat, acl));
                tree.set_acl(node, 3);
                assert_eq!((tree.persisted(node), tree.acl(node)), (stat, 3));
                tree.remove(node);
            }
        }
    }
}

#[test]
fn nodes_keep_their_stats_when_there_are_more_origins_than_can_be_numbered() {
    let mut tree = Tree::new(1);
    let czxid = |n: i64| n << 32 | n;
    let add = |tree: &mut Tree, n: i64| {
        (n, tree.insert(Tree::ROOT, &new_node(&n.to_string(), czxid(n), 0)).unwrap())
    };
    let many = i64::from(CHANGED) + 10;
    let mut nodes: Vec<_> = (0..many).map(|n| add(&mut tree, n)).collect();
    nodes.drain(..5).for_each(|(_, node)| tree.remove(node));
    nodes.extend((many..many + 10).map(|n| add(&mut tree, n)));
    let short = nodes.iter().filter(|(_, node)| tree.node(*node).stamp.record().is_none());
    assert_eq!(short.count(), CHANGED as usize);
    for (n, node) in nodes {
        assert_eq!((tree.persisted(node), tree.acl(node)), (fresh_stat(czxid(n), 1 << 40), 1));
    }
}

#[test]
fn odd_paths_name_no_node() {
    let mut tree = Tree::new(1);
    tree.insert(Tree::ROOT, &new_node("a", 1, 1)).unwrap();
    for path in ["/", ""] {
        assert_eq!(tree.lookup(path), Some(Tree::ROOT));
    }
    for path in ["a", "/a/", "//", "//a", "/a//", " ", "/A", "/a\0"] {
        assert_eq!(tree.lookup(path), None, "{path:?}");
    }
}

#[test]
fn a_remembered_parent_is_found_only_as_long_as_it_is_there() {
    let mut tree = Tree::new(0);
    let add = |tree: &mut Tree, parent, name| tree.insert(parent, &new_node(name, 1, 1)).unwrap();
    let a = add(&mut tree, Tree::ROOT, "a");
    let b = add(&mut tree, a, "b");
    let c = add(&mut tree, b, "c");
    for path in ["/", "", "/a", "/a/b", "/a/b/c", "/a/b/d", "/x/y", "//a", "/a/", "/a//b", "a/b"] {
        assert_eq!(tree.lookup_by_parent(path), tree.lookup(path), "{path:?}");
    }
    assert_eq!(tree.lookup_by_parent("/a/b/c"), Some(c));
    tree.remove(a);
    assert_eq!(tree.lookup_by_parent("/a/b/c"), None);
    // New nodes reuse the freed slots.
    for name in ["d", "e", "f"] {
        add(&mut tree, Tree::ROOT, name);
    }
    assert_eq!((tree.lookup_parent("/a/b"), tree.lookup_by_parent("/a/b/c")), (None, None));
}

#[test]
fn every_node_is_found_whether_the_tree_grows_large_in_a_load_a_replay_or_later() {
    const ALL: i64 = 40_000;
    for (loaded, flush_every, replayed) in
        [(0, 1, 0), (100, 1, 30_000), (5119, 7, 5119), (30_000, 1000, 35_000), (ALL, ALL, ALL)]
    {
        let mut tree = Tree::new(loaded as u64);
        tree.begin_load();
        for n in 0..loaded {
            tree.insert_loading(Tree::ROOT, &new_node(&n.to_string(), n, 1));
            if n % flush_every == 0 {
                tree.flush_load().unwrap();
            }
        }
        tree.flush_load().unwrap();
        tree.end_load();
        for n in loaded..ALL {
            if n == replayed {
                tree.end_start();
            }
            tree.insert(Tree::ROOT, &new_node(&n.to_string(), n, 1)).unwrap();
        }
        for n in (0..ALL).step_by(3) {
            tree.remove(tree.lookup(&format!("/{n}")).unwrap());
        }
        for n in 0..ALL {
            let czxid = tree.lookup(&format!("/{n}")).map(|node| tree.persisted(node).czxid);
            assert_eq!(czxid, (n % 3 != 0).then_some(n), "{loaded} loaded");
        }
        assert!(tree.index.memory() < 12 * ALL as usize, "{}", tree.index.memory());
    }
}

#[test]
fn the_size_of_a_large_child_list_follows_its_children() {
    let mut tree = Tree::new(1);
    let parent = tree.insert(Tree::ROOT, &new_node("queue", 1, 0)).unwrap();
    for _ in 0..2 {
        let add = |index| tree.insert(parent, &new_node(&format!("{index:06}"), 1, 0)).unwrap();
        let children: Vec<_> = (0..1000).map(add).collect();
        assert_eq!(tree.large_child_lists(10_000), [(parent, 10_000)]);
        children[1..].iter().for_each(|child| tree.remove(*child));
        assert_eq!((tree.large_child_lists(11), tree.child_list_bytes(parent)), (vec![], 10));
        tree.remove(children[0]);
    }
    tree.insert(parent, &new_node(&"n".repeat(9000), 1, 0));
    assert_eq!(tree.large_child_lists(0), [(parent, 9004)]);
    tree.remove(parent);
    assert_eq!(tree.large_child_lists(0), []);
}

#[test]
fn a_high_sequence_counter_is_known_until_its_znode_is_deleted() {
    let mut tree = Tree::new(1);
    let [one, two] = ["a", "b"].map(|name| tree.insert(Tree::ROOT, &new_node(name, 1, 0)).unwrap());
    tree.update_stat(one, |stat| stat.cversion = 1_999_999_999);
    assert_eq!(tree.high_sequences(), []);
    tree.update_stat(one, |stat| stat.cversion += 1);
    tree.update_stat_digested(two, "/b", |stat| stat.cversion = i32::MAX);
    assert_eq!(tree.high_sequences(), [(two, i32::MAX as u64), (one, 2_000_000_000)]);
    tree.remove(two);
    assert_eq!(tree.high_sequences().len(), 1);
}
