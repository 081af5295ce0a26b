//! Requests on whole subtrees. They are pipelined, and repeated after a lost connection.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use oxkeeper_client::{ANY_VERSION, Error, ErrorCode};
use tokio::time::timeout;

use super::Run;
use crate::Dialect;
use crate::answer::{Answer, Subtree};
use crate::fail::{Done, Fail, is_lost};
use crate::format::{check_path, join};
use crate::path;

/// Requests on their way at once.
const WINDOW: usize = 256;
/// A request that costs the connection so often is the reason for it.
const TRIES: usize = 3;
/// The shortest time between two updates of the progress message.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

impl Run<'_> {
    /// Updates the progress message, unless that was last done, at `last`, a moment ago.
    fn report(&self, last: &mut Option<Instant>, message: impl FnOnce() -> String) {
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

    /// All paths of a subtree, down to so many levels below its top. Those that are gone by the time they are asked about
    /// are left out.
    pub async fn subtree(&self, top: &str, watch: bool, levels: usize) -> Result<Subtree, Fail> {
        let (mut children, mut reported) = (HashMap::new(), None);
        let (mut todo, mut asked) = (VecDeque::from([(top.to_owned(), 0)]), VecDeque::new());
        loop {
            while asked.len() < WINDOW
                && let Some((path, level)) = todo.pop_front()
            {
                if level == levels {
                    children.insert(path, Ok(Vec::new()));
                    continue;
                }
                let reply = self.client.get_children(&path, watch);
                asked.push_back((path, level, reply));
            }
            let Some((path, level, reply)) = asked.pop_front() else { break };
            self.report(&mut reported, || format!("Listing {top}: {} znodes", children.len()));
            let again = || self.client.get_children(&path, watch);
            let mut names = match self.insist(reply, again).await {
                Ok(names) => names,
                Err(Error::Refused(ErrorCode::NoNode)) if path != top => continue,
                Err(error) if path == top || is_lost(&error) => {
                    return Err(Fail::Refused(error, path));
                }
                Err(error) => {
                    children.insert(path, Err(error));
                    continue;
                }
            };
            names.sort_unstable();
            todo.extend(names.iter().map(|name| (join(&path, name), level + 1)));
            children.insert(path, Ok(names));
        }
        Ok(Subtree { top: top.to_owned(), children })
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
    async fn insist<T, F>(&self, reply: F, again: impl Fn() -> F) -> Result<T, Error>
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

    /// The paths of a subtree without the servers' own; tells what is not known of it.
    pub async fn own_paths(&self, top: &str) -> Result<(Vec<String>, Vec<(String, Error)>), Fail> {
        check_path(top)?;
        let tree = self.subtree(top, false, usize::MAX).await?;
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
