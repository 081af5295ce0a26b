//! Windows and shortcuts, compared with a plain walk of the links.

use super::*;
use crate::NewNode;
use crate::tree::node::fresh_stat;

fn add(tree: &mut Tree, parent: NodeId, name: &str) -> NodeId {
    let new = NewNode { name, data: Some(&[0; 100]), acl: 1, stat: fresh_stat(1, 1) };
    tree.insert(parent, &new).unwrap()
}

/// A tree whose `parents` have got their `children` in turn.
fn interleaved(parents: usize, children: usize) -> (Tree, Vec<NodeId>) {
    let mut tree = Tree::new(1);
    let parents: Vec<_> =
        (0..parents).map(|n| add(&mut tree, Tree::ROOT, &n.to_string())).collect();
    for child in 0..children {
        for parent in &parents {
            add(&mut tree, *parent, &child.to_string());
        }
    }
    (tree, parents)
}

fn waypoints(tree: &Tree, parent: NodeId) -> Vec<u32> {
    tree.child_ids(parent).map(NodeId::slot).filter(|slot| is_waypoint(*slot)).collect()
}

fn assert_follows_links(tree: &Tree, parent: NodeId) {
    let waypoints = waypoints(tree, parent);
    let shortcuts = successors(waypoints.first().copied(), |at| linked(tree.shortcuts.next(*at)));
    assert!(shortcuts.eq(waypoints));
    let children: Vec<_> =
        tree.child_ids(parent).map(|it| (it, tree.name(it).as_bytes())).collect();
    for (skipped, expected) in [(0, usize::MAX), (0, 0), (children.len() / 3, 700)] {
        let first = children.get(skipped).map(|child| child.0);
        let mut siblings = Siblings::new(tree, first, expected).with_records();
        for child in &children[skipped..] {
            assert_eq!((siblings.peek(), siblings.next()), (Some(child.0), Some(*child)));
        }
        assert_eq!((siblings.peek(), siblings.next()), (None, None));
    }
}

#[test]
fn siblings_are_read_in_the_order_of_their_links_however_the_tree_has_aged() {
    let (mut tree, mut parents) = interleaved(12, 2500);
    let mut random = 1_u64;
    let mut below = |bound: usize| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (random >> 33) as usize % bound
    };
    for round in 0..300 {
        let index = below(parents.len());
        let children: Vec<_> = tree.child_ids(parents[index]).collect();
        let count = below(children.len() + 1);
        match below(12) {
            0 => {
                tree.remove(parents[index]);
                tree.shrink();
                parents[index] = add(&mut tree, Tree::ROOT, &format!("new{round}"));
            }
            1..4 => children[..count].iter().for_each(|child| tree.remove(*child)),
            4..6 => children[count..].iter().rev().for_each(|child| tree.remove(*child)),
            6..9 => children.iter().filter(|_| below(2) == 0).for_each(|child| tree.remove(*child)),
            _ => children.iter().for_each(|it| tree.set_data(*it, Some(&vec![0; below(1500)]))),
        }
        assert_follows_links(&tree, parents[index]);
        for child in 0..below(2000) {
            add(&mut tree, parents[below(parents.len())], &format!("{round}-{child}"));
        }
        assert_follows_links(&tree, parents[below(parents.len())]);
    }
    assert_follows_links(&tree, Tree::ROOT);
}

#[test]
fn a_run_of_any_length_is_read_in_bounded_windows() {
    let (mut tree, parents) = interleaved(20, 3000);
    let (parent, waypoints) = (parents[0], waypoints(&tree, parents[0]));
    waypoints[5..100].iter().for_each(|slot| tree.remove(NodeId(*slot)));
    assert_follows_links(&tree, parent);
    assert_eq!(tree.walk_runs(waypoints[4], MAX_RUNS).len(), MAX_RUN_LEN);
}

#[test]
fn parents_that_get_their_children_in_turn_all_have_waypoints() {
    for count in [2, 16, 32, 60, 64] {
        let (tree, parents) = interleaved(count, 1600);
        for parent in parents {
            assert!((50..150).contains(&waypoints(&tree, parent).len()), "{count} parents");
        }
    }
}

#[test]
fn a_list_is_scattered_if_its_nodes_or_names_are_far_apart_in_any_large_part() {
    let (mut tree, parents) = interleaved(30, 0);
    let add_together = |tree: &mut Tree, parent, prefix| -> Vec<_> {
        (0..2000).map(|n| add(tree, parent, &format!("{prefix}{n}"))).collect()
    };
    let [aged, rewritten] = [parents[0], parents[1]];
    add_together(&mut tree, aged, "first");
    let children = add_together(&mut tree, rewritten, "first");
    assert!(!tree.has_scattered_children(aged) && !tree.has_scattered_children(rewritten));

    for child in 0..2000 {
        for parent in parents.iter().filter(|parent| **parent != rewritten) {
            add(&mut tree, *parent, &child.to_string());
        }
    }
    add_together(&mut tree, aged, "last");
    (0..2000).for_each(|n| tree.set_data(children[n * 77 % 2000], Some(&[0; 200])));
    assert!(tree.has_scattered_children(aged) && tree.has_scattered_children(rewritten));
}
