//! Commands on whole subtrees: many requests on their way at once, their answers in order.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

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

impl Run<'_> {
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
        let mut children = HashMap::new();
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

    /// Asks about one item after another, many at a time; `take` gets the answers in the same order. If the connection
    /// is lost, it is waited for, and what was not answered is asked again.
    pub async fn each<I, T, F>(
        &self,
        items: impl IntoIterator<Item = I>,
        ask: impl Fn(&I) -> F,
        mut take: impl FnMut(I, Result<T, Error>) -> Done,
    ) -> Done
    where
        F: Future<Output = Result<T, Error>>,
    {
        let (mut items, mut asked) = (items.into_iter(), VecDeque::new());
        loop {
            while asked.len() < WINDOW
                && let Some(item) = items.next()
            {
                let reply = ask(&item);
                asked.push_back((item, reply));
            }
            let Some((item, reply)) = asked.pop_front() else { return Ok(()) };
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
            return Err("-b argument must be an int value".into());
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
        // Children stand behind their parents.
        self.each(paths.into_iter().rev(), delete, take).await?;
        match failed.is_empty() {
            true => Ok(()),
            false => Err(Fail::Partly("Failed to delete some node(s) in the subtree!", failed)),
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
    pub fn unless_refused(&self, refused: Vec<(String, Error)>) -> Done {
        match refused.is_empty() {
            true => Ok(()),
            false => Err(Fail::Partly("left out, as they cannot be read:", refused)),
        }
    }

    /// One more line of a result that only the plain shell has.
    pub fn row(&self, value: serde_json::Value, text: String) -> Done {
        self.show(Answer::Row(value, text))
    }
}
