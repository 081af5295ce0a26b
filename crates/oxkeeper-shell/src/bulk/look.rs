//! What there is: `tree`, `find`, `du`.

use std::collections::BTreeMap;

use oxkeeper_client::{Acl, Stat, perms};
use oxkeeper_live_tree::acl::{of_anyone, or_open};
use oxkeeper_live_tree::bulk::known;
use oxkeeper_live_tree::paced::{contains, fits};
use oxkeeper_live_tree::path::{join, strip};
use serde_json::json;

use crate::answer::Answer;
use crate::fail::{Done, Fail};
use crate::format::check_path;
use crate::run::Run;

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
    let top = run.p.path();
    check_path(top)?;
    let tree = run.bulk().list(top, false, levels(run)?.unwrap_or(usize::MAX)).await?;
    run.show.end_progress();
    // Path, what stands before its name, and what before those of its children.
    let mut stack = vec![(top.to_owned(), String::new(), String::new())];
    while let Some((path, before, below)) = stack.pop() {
        let name = path.rsplit('/').next().filter(|_| path != top).unwrap_or(top);
        run.row(json!({"path": path}), format!("{before}{name}"))?;
        let mut children = tree.below(&path);
        children.retain(|child| !run.is_hidden(top, child));
        let last = children.len().saturating_sub(1);
        let branches = children.into_iter().enumerate().map(|(at, child)| match at == last {
            true => (child, format!("{below}└── "), format!("{below}    ")),
            false => (child, format!("{below}├── "), format!("{below}│   ")),
        });
        let branches: Vec<_> = branches.collect();
        stack.extend(branches.into_iter().rev());
    }
    run.unless_refused(tree.refused())
}

/// Lists paths by name, data, kind and ACL.
pub async fn find(run: &Run<'_>) -> Done {
    let pattern = run.p.args.get(1).map_or("*", String::as_str);
    let (mut paths, mut refused) = run.own_paths(run.p.path()).await?;
    paths.retain(|path| fits(path.rsplit('/').next().unwrap_or_default(), pattern));
    if run.p.has("-open") {
        paths = only_open(run, paths).await?;
    }
    let row = |path: &String| run.row(json!({"path": path}), path.clone());
    let (text, is_ephemeral) = (run.p.value("d"), run.p.has("e"));
    if text.is_none() && !is_ephemeral {
        run.show.end_progress();
        paths.iter().try_for_each(row)?;
        return run.unless_refused(refused);
    }
    let ask = |path: &String| run.client.get_data(path, false);
    let take = |path: String, answer: Result<(Option<Vec<u8>>, Stat), _>| {
        let Some((data, stat)) = known(&path, answer, &mut refused)? else { return Ok(()) };
        let has_text = text.is_none_or(|text| contains(&data.unwrap_or_default(), text.as_bytes()));
        let is_meant = has_text && (!is_ephemeral || stat.ephemeral_owner != 0);
        if is_meant { row(&path) } else { Ok(()) }
    };
    run.bulk().each(Some("Searching"), paths, ask, take).await?;
    run.unless_refused(refused)
}

/// Returns those of `paths` whose ACL lets every client do more than read.
async fn only_open(run: &Run<'_>, paths: Vec<String>) -> Result<Vec<String>, Fail> {
    let mut open = Vec::new();
    let take = |path: String, answer: Result<(Vec<Acl>, Stat), _>| -> Done {
        // A znode whose ACL cannot be read is not open.
        let acl = known(&path, answer, &mut Vec::new())?.map(|(acl, _)| or_open(acl));
        if acl.is_some_and(|acl| of_anyone(&acl) & perms::ALL & !perms::READ != 0) {
            open.push(path);
        }
        Ok(())
    };
    run.bulk().each(Some("Checking"), paths, |path| run.client.get_acl(path), take).await?;
    Ok(open)
}

/// Counts znodes and bytes, for the subtrees of some levels.
pub async fn du(run: &Run<'_>) -> Done {
    let (top, levels) = (run.p.path(), levels(run)?.unwrap_or(1));
    let ((paths, mut refused), sizes) = run.own_paths_and_sizes(top).await?;
    let mut sums: BTreeMap<String, (u64, u64)> = BTreeMap::new();
    let mut add = |path: &str, size: u32| {
        for owner in owners(top, path, levels) {
            let (znodes, bytes) = sums.entry(owner).or_default();
            *znodes += 1;
            *bytes += u64::from(size);
        }
    };
    let mut unmeasured = Vec::new();
    for path in paths {
        match sizes.get(&path) {
            Some(size) => add(&path, *size),
            None => unmeasured.push(path),
        }
    }
    let ask = |path: &String| run.client.exists(path, false);
    let take = |path: String, answer: Result<Option<Stat>, _>| -> Done {
        if let Some(Some(stat)) = known(&path, answer, &mut refused)? {
            add(&path, stat.data_length.unsigned_abs());
        }
        Ok(())
    };
    run.bulk().each(Some("Measuring"), unmeasured, ask, take).await?;
    let mut sums: Vec<_> = sums.into_iter().collect();
    sums.sort_by_key(|(_, (_, bytes))| std::cmp::Reverse(*bytes));
    let row = |(path, (znodes, bytes))| vec![json!(znodes), json!(bytes), json!(path)];
    let rows = sums.into_iter().map(row).collect();
    run.show(Answer::Table { names: &["znodes", "bytes", "path"], rows })?;
    run.unless_refused(refused)
}

/// The subtrees that a path counts for: the whole, and one of each level.
fn owners(top: &str, path: &str, levels: usize) -> Vec<String> {
    let below = strip(top, path).split('/').filter(|name| !name.is_empty());
    let mut owners = vec![top.to_owned()];
    for name in below.take(levels) {
        let owner = join(owners.last().map_or("/", String::as_str), name);
        owners.push(owner);
    }
    owners
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_counts_for_the_subtrees_that_it_is_in() {
        assert_eq!(owners("/", "/a/b/c", 2), ["/", "/a", "/a/b"]);
        assert_eq!(owners("/a", "/a/b/c", 1), ["/a", "/a/b"]);
        assert_eq!(owners("/a", "/a", 1), ["/a"]);
    }
}
