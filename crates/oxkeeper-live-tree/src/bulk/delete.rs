//! Deletes subtrees.

use oxkeeper_client::keeper::Feature;
use oxkeeper_client::{ANY_VERSION, Error};

use super::{Bulk, Failed, Subtree, known};
use crate::path::{graft, is_system};
use crate::request::is_lost;

impl Bulk<'_> {
    /// Deletes `paths`, which has parents before their children. Returns the znodes that refuse.
    pub async fn delete(&self, mut paths: Vec<String>) -> Result<Vec<Failed>, Failed> {
        let mut failed = Vec::new();
        let delete = |path: &String| self.client.delete(path, ANY_VERSION);
        let take = |path: String, answer| known(&path, answer, &mut failed).map(drop);
        paths.reverse();
        self.each(Some("Deleting"), paths, delete, take).await?;
        Ok(failed)
    }

    /// Like [`Bulk::delete`], but with fewer requests if the servers allow that. `paths` are those
    /// of `tree`. For the root, they lack the root itself and may lack whole subtrees below it.
    pub async fn delete_listed(
        &self,
        tree: &Subtree,
        mut paths: Vec<String>,
    ) -> Result<Vec<Failed>, Failed> {
        if self.may_use(Feature::RemoveRecursive, &tree.top).await? {
            paths = self.remove_whole_subtrees(tree, &paths).await?;
        }
        self.delete(paths).await
    }

    /// Deletes `paths` of `tree` with ClickHouse Keeper's recursive removal: the whole tree with one
    /// request, or for the root, each child's subtree with one. Returns the paths that are left for
    /// single deletes, in their order.
    async fn remove_whole_subtrees(
        &self,
        tree: &Subtree,
        paths: &[String],
    ) -> Result<Vec<String>, Failed> {
        let top = tree.top.as_str();
        let together =
            |a: &String, b: &String| top != "/" || a.split('/').nth(1) == b.split('/').nth(1);
        let subtrees: Vec<_> = paths.chunk_by(together).enumerate().collect();
        // The removal needs no READ permission, so it would delete what could not be listed.
        let is_listed = |path: &String| tree.children.get(path).is_some_and(Result::is_ok);
        let mut candidates = subtrees.clone();
        candidates.retain(|(_, paths)| {
            paths.len() > 1
                && !is_system(&graft(self.chroot, &paths[0]))
                && paths.iter().all(is_listed)
        });
        // With this limit, the removal fails if the subtree has grown since it was listed.
        let remove = |(_, paths): &(usize, &[String])| {
            self.client.remove_recursive(&paths[0], u32::try_from(paths.len()).unwrap_or(u32::MAX))
        };
        let mut is_removed = vec![false; subtrees.len()];
        let take = |(index, paths): (usize, &[String]), answer: Result<(), Error>| match answer {
            Err(error) if is_lost(&error) => Err((paths[0].clone(), error)),
            // The removal may exceed a transaction, and needs more permissions than single deletes.
            answer => {
                is_removed[index] = answer.is_ok();
                Ok(())
            }
        };
        (self.progress)(&format!("Deleting {top}"));
        self.each(None, candidates, remove, take).await?;
        let left = subtrees.into_iter().filter(|(index, _)| !is_removed[*index]);
        Ok(left.flat_map(|(_, paths)| paths).cloned().collect())
    }
}
