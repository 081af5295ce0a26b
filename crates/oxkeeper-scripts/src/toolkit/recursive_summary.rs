//! `zkSnapshotRecursiveSummaryToolkit.sh`: children and data below each znode that has children.

use std::path::Path;

use oxkeeper_cli_common::Out;

use super::{End, load};

const USAGE: &str = "\
USAGE:


SnapshotRecursiveSummary  <snapshot_file>  <starting_node>  <max_depth>


snapshot_file:    path to the zookeeper snapshot
starting_node:    the path in the zookeeper tree where the traversal should begin
max_depth:        defines the depth where the tool still writes to the output. \
0 means there is no depth limit, every non-leaf node's stats will be displayed, \
1 means it will only contain the starting node's and it's children's stats, \
2 ads another level and so on. This ONLY affects the level of details displayed, \
NOT the calculation.";

/// Does what `words` say.
pub fn run(words: &[String]) -> Result<(), End> {
    let [file, start, depth] = words else { return Err(End::new(2, USAGE)) };
    let Ok(max_depth) = depth.parse::<i32>() else { return Err(End::new(2, USAGE)) };
    let (tree, end) = load(Path::new(file), false)?;
    let first = tree.find(start);
    let first =
        first.ok_or_else(|| End::new(1, format!("error: {file} has no znode {start:?}")))?;
    let sums = tree.sums();
    let mut out = Out::verbatim();
    let mut open = vec![(first, 0, start.clone())];
    while let Some((id, level, path)) = open.pop() {
        let children = tree.children(id);
        if children.is_empty() || (max_depth != 0 && max_depth < level) {
            continue;
        }
        let (tab, sum) = ("--".repeat(level as usize), sums[id as usize]);
        out.line(format_args!("{tab} {path}"));
        out.line(format_args!("{tab}   children: {}", sum.znodes - 1));
        out.line(format_args!("{tab}   data: {}", sum.bytes));
        let above = if path == "/" { "" } else { &path };
        open.extend(
            children
                .into_iter()
                .rev()
                .map(|child| (child, level + 1, format!("{above}/{}", tree.name(child)))),
        );
    }
    out.line("");
    end
}
