//! The replies to ClickHouse Keeper's lists, by `docs/spec/keeper-extensions.md` 2.

use std::collections::{BTreeMap, BTreeSet};

use oxkeeper_proto::{Decode, DecodeError, ErrorCode, Reader, Stat};

use super::{Reading, same};
use crate::check::model::{Node, Owner, split};
use crate::clients::keeper::{Details, Filter, List};

impl Reading<'_> {
    /// Checks that the client may read everything that the list needs.
    pub(super) fn may_list(&self, list: &List) -> Result<(), ErrorCode> {
        self.readable(list.path())?;
        match list {
            List::Children { path, filter, details, .. }
                if *filter != Filter::All || details.is_some_and(|it| it.stats || it.data) =>
            {
                self.children(path).try_for_each(|(child, _)| self.readable(child).map(drop))
            }
            _ => Ok(()),
        }
    }

    /// Compares the body of a successful list with the model.
    pub(super) fn list(
        &self,
        list: &List,
        r: &mut Reader<'_>,
    ) -> Result<Result<(), String>, DecodeError> {
        let items = r.vec::<String>()?;
        let (path, filter, details) = match list {
            List::Recursive { path, limit } => return Ok(self.levels(path, *limit, &items)),
            List::Children { path, filter, details, .. } => (path, *filter, details),
        };
        let is_selected = |node: &Node| match node.owner {
            Owner::Session(_) => filter != Filter::Persistent,
            _ => filter != Filter::Ephemeral,
        };
        let selected = self.children(path).filter(|(_, node)| is_selected(node));
        let children: BTreeMap<_, _> = selected.map(|(path, node)| (split(path).1, node)).collect();
        let mut names: Vec<_> = items.iter().map(String::as_str).collect();
        names.sort_unstable();
        if let Err(wrong) = same("children", &names, &children.keys().copied().collect()) {
            return Ok(Err(wrong));
        }
        let parent = self.model.at(path, self.zxid).map(Node::stat);
        let mut result = same("stat", &Some(Stat::decode(r)?), &parent);
        if let Some(Details { stats, data }) = *details {
            let nodes = |wanted| items.iter().filter(move |_| wanted).map(|it| children[&**it]);
            let right = nodes(stats).map(Node::stat).collect();
            result = result.and(same("stats", &r.vec::<Stat>()?, &right));
            let read: Vec<_> = (0..r.int()?).map(|_| r.buffer()).collect::<Result<_, _>>()?;
            let right = nodes(data).map(|node| node.data.as_deref()).collect();
            result = result.and(same("data", &read, &right));
        }
        Ok(result)
    }

    /// Compares the paths of a recursive list with the model. The order within a level is free, so
    /// a list that is cut off may have any part of its last level.
    fn levels(&self, top: &str, limit: u32, paths: &[String]) -> Result<(), String> {
        // A parent sorts before its children.
        let mut visible = BTreeSet::new();
        for (path, _) in self.model.descendants(top, self.zxid) {
            let parent = split(path).0;
            if (parent == top || visible.contains(parent)) && self.readable(path).is_ok() {
                visible.insert(path);
            }
        }
        let depth = |path: &str| path.matches('/').count();
        let mut right: Vec<_> = visible.iter().map(|path| depth(path)).collect();
        right.sort_unstable();
        right.truncate(limit as usize);
        let distinct: BTreeSet<_> = paths.iter().map(String::as_str).collect();
        let has_levels = paths.iter().map(|path| depth(path)).eq(right);
        match has_levels && distinct.len() == paths.len() && distinct.is_subset(&visible) {
            true => Ok(()),
            false => {
                Err(format!("paths {paths:?}, where the first levels of {visible:?} are right"))
            }
        }
    }

    fn children<'a>(&'a self, parent: &'a str) -> impl Iterator<Item = (&'a str, &'a Node)> {
        self.model.descendants(parent, self.zxid).filter(move |(path, _)| split(path).0 == parent)
    }
}
