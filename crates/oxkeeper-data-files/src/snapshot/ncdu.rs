//! Writes the names and sizes of znodes as the JSON document that `ncdu -f` browses, byte for byte
//! as Apache ZooKeeper's `zkSnapShotToolkit.sh -json` does.

use std::fmt::Arguments;
use std::time::{SystemTime, UNIX_EPOCH};

use oxkeeper_common::escape;

use super::tree::{Id, Tree};
use super::{Damage, Input};
use crate::Error;
use crate::progress::Progress;

/// The inode numbers in the document begin after this one.
const FIRST_INODE: u64 = 1000;

/// Passes the document for `input` to `write`, piece by piece.
pub fn export_ncdu(
    input: &Input<'_>,
    progress: &dyn Progress,
    write: &mut dyn FnMut(Arguments<'_>),
) -> Result<Option<Damage>, Error> {
    let mut tree = Tree::default();
    // A tree needs the ancestors of the subtree too.
    let damage = input.read_below("", progress, &mut tree)?.err();
    tree.count_quotas();
    if input.has_subtree() || damage.is_some() {
        ncdu(&tree, input.top(), write);
    }
    Ok(damage)
}

/// Passes the document for the subtree `top` of `tree` to `write`, piece by piece.
pub fn ncdu(tree: &Tree, top: &str, write: &mut dyn FnMut(Arguments<'_>)) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis());
    write(format_args!(
        "[1,0,{{\"progname\":\"SnapshotFormatter.java\",\"progver\":\"0.01\",\"timestamp\":{now}}}"
    ));
    let first = tree.find(top);
    // `None` closes the list of a znode's children.
    let mut pending: Vec<Option<Id>> = first.into_iter().map(Some).collect();
    let mut inode = FIRST_INODE;
    while let Some(next) = pending.pop() {
        let Some(id) = next else {
            write(format_args!("]"));
            continue;
        };
        inode += 1;
        let (len, children) = (tree.nodes[id as usize].data_len, tree.children(id));
        let bracket = if children.is_empty() { "" } else { "[" };
        let name = if next == first { super::shown(top) } else { tree.name(id) };
        write(format_args!(
            ",{bracket}{{\"name\":\"{}\",\"asize\":{len},\"dsize\":{len},\"dev\":0,\"ino\":{inode}}}",
            quoted(name)
        ));
        if !children.is_empty() {
            pending.push(None);
            pending.extend(children.into_iter().rev().map(Some));
        }
    }
    write(format_args!("]"));
}

/// As Jackson quotes a string of JSON: control characters as `\uXXXX`, if they have no shorter form.
fn quoted(name: &str) -> String {
    let mut text = String::with_capacity(name.len());
    for letter in name.chars() {
        match letter {
            '"' | '\\' => text.extend(['\\', letter]),
            '\u{8}' => text.push_str("\\b"),
            '\t' => text.push_str("\\t"),
            '\n' => text.push_str("\\n"),
            '\u{c}' => text.push_str("\\f"),
            '\r' => text.push_str("\\r"),
            letter if escape::is_unsafe(letter) => {
                text.push_str(&format!("\\u{:04X}", letter as u32))
            }
            letter => text.push(letter),
        }
    }
    text
}
