//! What there is: `tree`, `find`, `du`.

use std::cmp::Reverse;

use oxkeeper_client::perms;
use oxkeeper_live_tree::acl::{of_anyone, or_open};
use oxkeeper_live_tree::survey::{contains, fits};
use oxkeeper_live_tree::walk::{Options, Znode};
use serde_json::{Value, json};

use crate::answer::Answer;
use crate::fail::{Done, Fail};
use crate::run::Run;

/// The number of lines that `du` prints with one system call.
const LINES_AT_ONCE: usize = 1024;

fn levels(run: &Run<'_>) -> Result<Option<usize>, Fail> {
    let Some(text) = run.p.value("L") else { return Ok(None) };
    let levels = text.parse().ok().filter(|levels| *levels > 0);
    levels.map(Some).ok_or_else(|| {
        Fail::advice(
            format!("invalid depth '{text}'"),
            "-L takes a whole number greater than zero.",
        )
    })
}

/// Draws the branches.
pub async fn tree(run: &Run<'_>) -> Done {
    let levels = levels(run)?.unwrap_or(usize::MAX);
    let mut walk = run.walk(run.p.path(), Options { levels, ..Options::PATHS })?;
    // For each ancestor below the top, what stands in its column.
    let (mut columns, mut lines) = (Vec::new(), Vec::new());
    while let Some(znode) = walk.next().await? {
        let mut text = znode.path.clone();
        if znode.level > 0 && !run.show.is_json() {
            let (branch, column) =
                if znode.is_last { ("└── ", "    ") } else { ("├── ", "│   ") };
            columns.truncate(znode.level - 1);
            text = columns.concat() + branch + znode.name();
            columns.push(column);
        }
        lines.push(text);
        run.show_paths(&mut lines, &walk)?;
    }
    run.show_paths(&mut lines, &walk)?;
    run.unless_refused(walk.refused)
}

/// Lists paths by name, data, kind and ACL.
pub async fn find(run: &Run<'_>) -> Done {
    let pattern = run.p.args.get(1).map_or("*", String::as_str);
    let (text, is_ephemeral, is_open) = (run.p.value("d"), run.p.has("e"), run.p.has("-open"));
    let has_text = |znode: &Znode, text: &str| {
        znode.error.is_none()
            && contains(znode.data.as_deref().unwrap_or_default(), text.as_bytes())
    };
    // A znode whose ACL cannot be read is not open.
    let lets_all_write = |acl| of_anyone(&or_open(acl)) & perms::ALL & !perms::READ != 0;
    let options =
        Options { stat: is_ephemeral, acl: is_open, data: text.is_some(), ..Options::PATHS };
    let (mut walk, mut paths) = (run.walk(run.p.path(), options)?, Vec::new());
    while let Some(znode) = walk.next().await? {
        if fits(znode.name(), pattern)
            && text.is_none_or(|text| has_text(&znode, text))
            && (!is_ephemeral || znode.stat.is_some_and(|stat| stat.ephemeral_owner != 0))
            && (!is_open || znode.acl.is_some_and(lets_all_write))
        {
            paths.push(znode.path);
        }
        run.show_paths(&mut paths, &walk)?;
    }
    run.show_paths(&mut paths, &walk)?;
    run.unless_refused(walk.refused)
}

/// Counts znodes and bytes, for the subtrees of some levels.
pub async fn du(run: &Run<'_>) -> Done {
    let levels = levels(run)?.unwrap_or(1);
    let mut walk = run.walk(run.p.path(), Options::STATS)?;
    // The sums of the finished subtrees at each level of the current branch.
    let (mut sums, mut rows) = (Vec::new(), Vec::new());
    while let Some(znode) = walk.next_child_first().await? {
        sums.resize(znode.level + 2, (0, 0));
        let (znodes, bytes) = sums.pop().unwrap_or_default();
        let (znodes, bytes) = (znodes + u64::from(znode.stat.is_some()), bytes + znode.bytes());
        let (all_znodes, all_bytes) = &mut sums[znode.level];
        (*all_znodes, *all_bytes) = (*all_znodes + znodes, *all_bytes + bytes);
        if znode.level <= levels && znodes > 0 {
            rows.push((Reverse(bytes), Box::<str>::from(znode.path), znodes));
        }
    }
    rows.sort_unstable();
    // A parent may have millions of children, so the table is not built in memory.
    let width =
        |most: Option<u64>, heading: &str| most.unwrap_or(0).to_string().len().max(heading.len());
    let first = width(rows.iter().map(|(_, _, znodes)| *znodes).max(), "znodes");
    let second = width(rows.first().map(|(Reverse(bytes), ..)| *bytes), "bytes");
    if run.show.is_json() {
        for (Reverse(bytes), path, znodes) in rows {
            run.row(json!({"znodes": znodes, "bytes": bytes, "path": path}), String::new())?;
        }
    } else {
        run.row(Value::Null, format!("{:first$}  {:second$}  path", "znodes", "bytes"))?;
        let line = |(Reverse(bytes), path, znodes): &(Reverse<u64>, Box<str>, u64)| {
            format!("{znodes:<first$}  {bytes:<second$}  {path}")
        };
        for some in rows.chunks(LINES_AT_ONCE) {
            run.show(Answer::Paths(some.iter().map(line).collect()))?;
        }
    }
    run.unless_refused(walk.refused)
}
