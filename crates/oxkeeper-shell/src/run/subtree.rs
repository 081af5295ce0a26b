//! Connects the commands on whole subtrees to [`oxkeeper_live_tree::bulk`].

use oxkeeper_client::{Error, ErrorCode, Stat};
use oxkeeper_live_tree::bulk::{Bulk, Failed, Sizes};
use oxkeeper_live_tree::path;

use super::Run;
use crate::Dialect;
use crate::answer::Answer;
use crate::fail::{Done, Fail};
use crate::format::check_path;

/// A subtree with more znodes is deleted in pages, instead of being listed first.
const MAX_LISTED_ZNODES: i32 = 100_000;

/// The paths of a subtree, and the znodes that could not be listed, each with its error.
type OwnPaths = (Vec<String>, Vec<(String, Error)>);

impl Run<'_> {
    /// Returns the sender of this command's requests on many znodes.
    pub fn bulk(&self) -> Bulk<'_> {
        Bulk {
            client: &self.client,
            chroot: self.chroot,
            extensions: self.dialect == Dialect::Plain,
            reply_limit: self.limit,
            reconnect_limit: self.patience,
            progress: Box::new(|message| self.show.progress(message)),
        }
    }

    /// Returns whether `path` is one of the servers' own znodes. Below a chroot, `/zookeeper` is an
    /// ordinary znode.
    pub fn is_system(&self, path: &str) -> bool {
        path::is_system(&path::graft(self.chroot, path))
    }

    /// Returns whether a command on the subtree `top` leaves `path` out. The servers' own znodes
    /// are included only if the user names them.
    pub fn is_hidden(&self, top: &str, path: &str) -> bool {
        self.is_system(path) && !self.is_system(top)
    }

    pub async fn delete_all(&self) -> Done {
        if self.p.value("b").is_some_and(|size| size.parse::<i32>().is_err()) {
            return Err(Fail::from("-b argument must be an int value").reworded(
                "-b takes a whole number",
                "You can leave the option out: it has no effect.",
            ));
        }
        let top = self.p.path();
        check_path(top)?;
        let failed = match self.is_too_large_to_list(top).await {
            true => self.delete_in_pages(top).await?,
            false => self.list_and_delete(top).await?,
        };
        let is_reserved = |path: &str| {
            let path = path::graft(self.chroot, path);
            matches!(path.as_str(), "/zookeeper" | "/zookeeper/config" | "/zookeeper/quota")
        };
        match failed.is_empty() {
            true => Ok(()),
            false => Err(Fail::Partly {
                what: match self.dialect {
                    Dialect::Plain => "these znodes could not be deleted:",
                    Dialect::ZkCli => "Failed to delete some node(s) in the subtree!",
                },
                hint: if failed.iter().all(|(path, _)| is_reserved(path)) {
                    "All others were deleted. /zookeeper, /zookeeper/config and /zookeeper/quota \
                     are reserved for the servers, and cannot be deleted."
                } else if failed.len() >= Bulk::MAX_FAILURES {
                    "Others may be left too. Deleting a znode needs the DELETE permission on its \
                     parent, and fails if a client has added a child meanwhile."
                } else {
                    "All others were deleted. Deleting a znode needs the DELETE permission on its \
                     parent, and fails if a client has added a child meanwhile."
                },
                paths: failed,
            }),
        }
    }

    /// Whether the server has pages, and the subtree needs them.
    async fn is_too_large_to_list(&self, top: &str) -> bool {
        if self.dialect == Dialect::ZkCli || self.is_system(top) {
            return false;
        }
        self.show.progress(&format!("Listing {top}: 0 znodes"));
        // The list that follows reports any error.
        let Ok(Some(page)) = self.bulk().page(top, 0, 0).await else { return false };
        let count = self.wait(top, self.client.get_all_children_number(top));
        page.end.next != 0 || count.await.is_ok_and(|count| count > MAX_LISTED_ZNODES)
    }

    async fn delete_in_pages(&self, top: &str) -> Result<Vec<Failed>, Fail> {
        let mut failed = self.bulk().delete_in_pages(top).await?;
        if top != "/" {
            failed.extend(self.bulk().delete(vec![top.to_owned()]).await?);
        }
        Ok(failed)
    }

    async fn list_and_delete(&self, top: &str) -> Result<Vec<Failed>, Fail> {
        let listed = self.bulk().list(top, false, usize::MAX).await;
        let refused = listed.as_ref().map_or_else(|failed| vec![failed.clone()], |it| it.refused());
        // The guard refuses a list that does not fit into the server's memory.
        if refused.iter().any(|(_, error)| *error == Error::Refused(ErrorCode::BadArguments))
            && self.bulk().page(top, 0, 0).await?.is_some()
        {
            return self.delete_in_pages(top).await;
        }
        let tree = listed?;
        if self.dialect == Dialect::ZkCli
            && let Some((path, error)) = refused.into_iter().next()
        {
            return Err(Fail::Refused(error, path));
        }
        let mut paths = tree.paths();
        if self.dialect == Dialect::Plain && top == "/" {
            // The root itself stays, too.
            paths.retain(|path| path != "/" && !self.is_hidden(top, path));
        }
        Ok(self.bulk().delete_listed(&tree, paths).await?)
    }

    /// Returns the paths of a subtree without the servers' own znodes, and the znodes that could not
    /// be listed.
    pub async fn own_paths(&self, top: &str) -> Result<OwnPaths, Fail> {
        self.own_paths_with(top, &mut |_, _| ()).await
    }

    /// Like [`Run::own_paths`], and also returns the sizes that came with the lists.
    pub async fn own_paths_and_sizes(&self, top: &str) -> Result<(OwnPaths, Sizes), Fail> {
        let mut sizes = Sizes::new();
        let mut note = |path: &str, stat: &Stat| {
            sizes.insert(path.to_owned(), stat.data_length.unsigned_abs());
        };
        let paths = self.own_paths_with(top, &mut note).await?;
        Ok((paths, sizes))
    }

    async fn own_paths_with(
        &self,
        top: &str,
        seen: &mut (dyn FnMut(&str, &Stat) + Send),
    ) -> Result<OwnPaths, Fail> {
        check_path(top)?;
        let tree = self.bulk().walk(top, false, usize::MAX, seen).await?;
        let mut paths = tree.paths();
        paths.retain(|path| !self.is_hidden(top, path));
        Ok((paths, tree.refused()))
    }

    /// Fails if part of a subtree may not be read, with what that is.
    pub fn unless_refused(&self, mut refused: Vec<(String, Error)>) -> Done {
        // Both the children and the data of a znode may have been refused.
        refused.sort_by(|a, b| a.0.cmp(&b.0));
        refused.dedup();
        match refused.is_empty() {
            true => Ok(()),
            false => Err(Fail::Partly {
                what: "these znodes were left out, because they cannot be read:",
                hint: "Authenticate with --auth or `addauth` as a user who may read them.",
                paths: refused,
            }),
        }
    }

    /// One more line of a result that only the plain shell has.
    pub fn row(&self, value: serde_json::Value, text: String) -> Done {
        self.show(Answer::Row(value, text))
    }
}
