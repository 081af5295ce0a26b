//! Connects the commands on whole subtrees to the walker, and has those that `zkCli.sh` has too.

use std::sync::Arc;

use oxkeeper_live_tree::link::{Failed, Link};
use oxkeeper_live_tree::walk::{Options, Walk};
use oxkeeper_live_tree::{delete, path};

use super::Run;
use crate::Dialect;
use crate::answer::Answer;
use crate::fail::{Done, Fail};
use crate::format::check_path;

impl Run<'_> {
    /// Returns the rules for this command's requests on many znodes.
    pub fn link(&self) -> Link<'_> {
        Link {
            client: &self.client,
            chroot: self.chroot,
            extensions: self.dialect == Dialect::Plain,
            reply_limit: self.limit,
            reconnect_limit: self.patience.or(self.client.session_timeout()),
            progress: Arc::new(|message| self.show.progress(message)),
        }
    }

    /// Starts a walk through the subtree `top`. It has the servers' own znodes only if `top` is one.
    pub fn walk(&self, top: &str, options: Options) -> Result<Walk<'_>, Fail> {
        check_path(top)?;
        let link = self.link();
        Ok(Walk::new(&link, top, Options { skipped: link.system_subtrees(), ..options }))
    }

    /// Starts a walk through all paths of the command's subtree. Like the original, `zkCli.sh` lists
    /// every znode.
    fn walk_all(&self) -> Result<Walk<'_>, Fail> {
        check_path(self.p.path())?;
        let (watch, lists_leaves) = (self.p.has("w"), self.dialect == Dialect::ZkCli);
        Ok(Walk::new(
            &self.link(),
            self.p.path(),
            Options { watch, lists_leaves, ..Options::PATHS },
        ))
    }

    /// The command `ls -R`.
    pub async fn list_recursively(&self) -> Done {
        let (mut walk, mut paths) = (self.walk_all()?, Vec::new());
        while let Some(znode) = walk.next().await? {
            if self.dialect == Dialect::Plain || znode.level == 0 {
                paths.push(znode.path.clone());
            }
            // `zkCli.sh` prints all children before it descends, and stops where it may not read.
            if self.dialect == Dialect::ZkCli {
                paths.extend(znode.names().iter().map(|name| path::join(&znode.path, name)));
                self.show(Answer::Paths(std::mem::take(&mut paths)))?;
                walk.refused.pop().map_or(Ok(()), Err)?;
            }
            self.show_paths(&mut paths, &walk)?;
        }
        self.show_paths(&mut paths, &walk)?;
        self.unless_refused(walk.refused)
    }

    /// Prints and removes the collected `paths` whenever `walk` has to wait, and at its end.
    pub fn show_paths(&self, paths: &mut Vec<String>, walk: &Walk<'_>) -> Done {
        match walk.is_waiting() && !paths.is_empty() {
            true => self.show(Answer::Paths(std::mem::take(paths))),
            false => Ok(()),
        }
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
        if self.dialect == Dialect::ZkCli {
            // Like the original, it deletes nothing unless it can list everything.
            let mut walk = self.walk_all()?;
            while walk.next().await?.is_some() {
                walk.refused.pop().map_or(Ok(()), Err)?;
            }
        }
        let keeps_top = self.dialect == Dialect::Plain && top == "/";
        let failed = delete::subtree(&self.link(), top, keeps_top).await?;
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

    /// Fails if part of a subtree may not be read, with what that is.
    pub fn unless_refused(&self, mut refused: Vec<Failed>) -> Done {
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
