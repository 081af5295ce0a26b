//! Requests on whole subtrees. They are pipelined, and repeated after a lost connection.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use oxkeeper_client::keeper::Feature;
use oxkeeper_client::{ANY_VERSION, Error, ErrorCode, Stat};
use tokio::time::timeout;

use super::{Run, Sizes};
use crate::Dialect;
use crate::answer::{Answer, Subtree};
use crate::fail::{Done, Fail, is_lost};
use crate::format::check_path;
use crate::path;

/// Requests on their way at once.
pub(super) const WINDOW: usize = 256;
/// A request that costs the connection so often is the reason for it.
const TRIES: usize = 3;
/// The shortest time between two updates of the progress message.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// The paths of a subtree, and the znodes that could not be listed, each with its error.
type OwnPaths = (Vec<String>, Vec<(String, Error)>);

impl Run<'_> {
    /// Updates the progress message, unless that was last done, at `last`, a moment ago.
    pub(super) fn report(&self, last: &mut Option<Instant>, message: impl FnOnce() -> String) {
        if last.is_none_or(|last| last.elapsed() >= PROGRESS_INTERVAL) {
            *last = Some(Instant::now());
            self.show.progress(&message());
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

    /// Sends the requests that `ask` makes for each item, many at a time, and passes the answers to
    /// `take` in the same order. After a lost connection, unanswered requests are sent again.
    ///
    /// `verb`, such as "Deleting", begins the progress message. With `None`, there is no message.
    pub async fn each<I, T, F>(
        &self,
        verb: Option<&str>,
        items: Vec<I>,
        ask: impl Fn(&I) -> F,
        mut take: impl FnMut(I, Result<T, Error>) -> Done,
    ) -> Done
    where
        F: Future<Output = Result<T, Error>>,
    {
        let (all, mut reported) = (items.len(), None);
        let (mut items, mut asked) = (items.into_iter(), VecDeque::new());
        loop {
            while asked.len() < WINDOW
                && let Some(item) = items.next()
            {
                let reply = ask(&item);
                asked.push_back((item, reply));
            }
            let Some((item, reply)) = asked.pop_front() else { return Ok(()) };
            if let Some(verb) = verb {
                let number = all - items.len() - asked.len();
                self.report(&mut reported, || format!("{verb} znode {number} of {all}"));
            }
            let answer = self.insist(reply, || ask(&item)).await;
            take(item, answer)?;
        }
    }

    /// Waits for an answer. If the connection is lost, it is waited for, and the same is asked again.
    pub(super) async fn insist<T, F>(&self, reply: F, again: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let limit = self.limit.unwrap_or(Duration::MAX);
        let mut answer = timeout(limit, reply).await.unwrap_or(Err(Error::Timeout));
        for _ in 0..TRIES {
            if matches!(answer, Err(Error::ConnectionLoss(_))) && self.is_back().await {
                answer = timeout(limit, again()).await.unwrap_or(Err(Error::Timeout));
            }
        }
        answer
    }

    /// Waits for a lost connection.
    async fn is_back(&self) -> bool {
        let Some(patience) = self.patience else { return false };
        matches!(timeout(patience, self.client.connected()).await, Ok(Ok(())))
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
        let tree = self.subtree(top, false, usize::MAX).await?;
        if self.dialect == Dialect::ZkCli
            && let Some((path, error)) = tree.refused().into_iter().next()
        {
            return Err(Fail::Refused(error, path));
        }
        let mut paths = tree.paths();
        if self.dialect == Dialect::Plain && top == "/" {
            // The root itself stays, too.
            paths.retain(|path| path != "/" && !self.is_hidden(top, path));
        }
        if self.may_use(Feature::RemoveRecursive, top).await? {
            paths = self.remove_whole_subtrees(&tree, &paths).await?;
        }
        let mut failed = Vec::new();
        let delete = |path: &String| self.client.delete(path, ANY_VERSION);
        let take = |path: String, answer| match answer {
            Ok(()) | Err(Error::Refused(ErrorCode::NoNode)) => Ok(()),
            Err(error) if is_lost(&error) => Err(Fail::Refused(error, path)),
            Err(error) => {
                failed.push((path, error));
                Ok(())
            }
        };
        // Children must be deleted before their parents.
        paths.reverse();
        self.each(Some("Deleting"), paths, delete, take).await?;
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
                } else {
                    "All others were deleted. Deleting a znode needs the DELETE permission on its \
                     parent, and fails if a client has added a child meanwhile."
                },
                paths: failed,
            }),
        }
    }

    /// Deletes `paths` of `tree` with ClickHouse Keeper's recursive removal: the whole tree with one
    /// request, or for the root, each child's subtree with one. Returns the paths that are left for
    /// single deletes, in their order.
    async fn remove_whole_subtrees(
        &self,
        tree: &Subtree,
        paths: &[String],
    ) -> Result<Vec<String>, Fail> {
        let top = tree.top.as_str();
        let together =
            |a: &String, b: &String| top != "/" || a.split('/').nth(1) == b.split('/').nth(1);
        let subtrees: Vec<_> = paths.chunk_by(together).enumerate().collect();
        // The removal needs no READ permission, so it would delete what could not be listed.
        let is_listed = |path: &String| tree.children.get(path).is_some_and(Result::is_ok);
        let mut candidates = subtrees.clone();
        candidates.retain(|(_, paths)| {
            paths.len() > 1 && !self.is_system(&paths[0]) && paths.iter().all(is_listed)
        });
        // With this limit, the removal fails if the subtree has grown since it was listed.
        let remove = |(_, paths): &(usize, &[String])| {
            self.client.remove_recursive(&paths[0], u32::try_from(paths.len()).unwrap_or(u32::MAX))
        };
        let mut is_removed = vec![false; subtrees.len()];
        let take = |(index, paths): (usize, &[String]), answer: Result<(), Error>| match answer {
            Err(error) if is_lost(&error) => Err(Fail::Refused(error, paths[0].clone())),
            // The removal may exceed a transaction, and needs more permissions than single deletes.
            answer => {
                is_removed[index] = answer.is_ok();
                Ok(())
            }
        };
        self.show.progress(&format!("Deleting {top}"));
        self.each(None, candidates, remove, take).await?;
        let left = subtrees.into_iter().filter(|(index, _)| !is_removed[*index]);
        Ok(left.flat_map(|(_, paths)| paths).cloned().collect())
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
        seen: &mut dyn FnMut(&str, &Stat),
    ) -> Result<OwnPaths, Fail> {
        check_path(top)?;
        let tree = self.walk(top, false, usize::MAX, seen).await?;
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
