//! Reads the subtree and its ancestors from the running servers.

use std::collections::{HashMap, VecDeque};

use oxkeeper_admin::migrate::trees::is_system;
use oxkeeper_cli::Activity;
use oxkeeper_client::{Acl, Client, Error, ErrorCode, Reply, Stat};
use oxkeeper_data::text::count;
use oxkeeper_state::{Tree, path};

use super::saved::child_path;

/// Maximum number of znodes whose replies are pending. Each reply may have a megabyte of data.
const WINDOW: usize = 256;
/// Data of up to this many bytes is shown in the difference. Of longer data only the size is.
pub const MAX_SHOWN_BYTES: usize = 60;

/// A znode on the servers.
#[derive(Clone, Debug)]
pub enum Live {
    Readable(Content),
    /// The znode exists, but its ACL does not let this session read it or list its children.
    Unreadable,
}

/// What is kept of a live znode. Long data is compared at once and dropped, to bound the memory.
#[derive(Clone, Debug)]
pub struct Content {
    pub stat: Stat,
    pub acl: Vec<Acl>,
    /// Whether the data is that of the backup.
    pub has_saved_data: bool,
    /// The first [`MAX_SHOWN_BYTES`] of the data, or `None` for null.
    pub data_start: Option<Vec<u8>>,
}

/// The live znodes by path.
pub type LiveTree = HashMap<String, Live>;

enum Pending {
    Znode(String, Reply<(Option<Vec<u8>>, Stat)>, Reply<(Vec<Acl>, Stat)>),
    Children(String, Reply<Vec<String>>),
}

/// Reads `top`, its ancestors and its descendants after a sync, and compares their data with that
/// in `backup`. `/zookeeper` is left out.
pub async fn read(
    client: &Client,
    backup: &Tree,
    top: &str,
    (activity, verb): (&Activity, &str),
) -> Result<LiveTree, Error> {
    activity.set_message(format!("{verb} {top}"));
    client.sync("/").await?;
    let upwards = std::iter::successors(Some(top), |it| path::parent(it));
    let mut todo: Vec<String> = upwards.map(str::to_owned).collect();
    let (mut found, mut pending) = (LiveTree::new(), VecDeque::new());
    loop {
        // Refilling in bursts lets the client send many requests with one system call.
        if pending.len() <= WINDOW / 2 && !todo.is_empty() {
            let room = WINDOW - pending.len();
            for path in todo.drain(todo.len().saturating_sub(room)..) {
                let (data, acl) = (client.get_data(&path, false), client.get_acl(&path));
                pending.push_back(Pending::Znode(path, data, acl));
            }
        }
        match pending.pop_front() {
            None => return Ok(found),
            Some(Pending::Znode(path, data, acl)) => {
                let live = match (data.await, acl.await) {
                    (Ok((data, stat)), Ok((acl, _))) => {
                        if stat.num_children > 0 && path.len() >= top.len() {
                            let names = client.get_children(&path, false);
                            pending.push_back(Pending::Children(path.clone(), names));
                        }
                        Live::Readable(content(backup, &path, data.as_deref(), stat, acl))
                    }
                    (Err(error), _) | (_, Err(error)) => match error {
                        Error::Refused(ErrorCode::NoNode) => continue,
                        Error::Refused(ErrorCode::NoAuth) => Live::Unreadable,
                        error => return Err(error),
                    },
                };
                found.insert(path, live);
                if found.len().is_multiple_of(1000) {
                    let znodes = count(found.len() as u64, "znode");
                    activity.set_message(format!("{verb} {top}: {znodes}"));
                }
            }
            Some(Pending::Children(path, names)) => match names.await {
                Ok(names) => {
                    let paths = names.iter().map(|name| child_path(&path, name));
                    todo.extend(paths.filter(|path| !is_system(path)));
                }
                Err(Error::Refused(ErrorCode::NoNode)) => drop(found.remove(&path)),
                Err(Error::Refused(ErrorCode::NoAuth)) => {
                    found.insert(path, Live::Unreadable);
                }
                Err(error) => return Err(error),
            },
        }
    }
}

fn content(backup: &Tree, path: &str, data: Option<&[u8]>, stat: Stat, acl: Vec<Acl>) -> Content {
    let has_saved_data = backup.lookup(path).is_some_and(|node| match path {
        // No client has chosen between null and empty data for the root.
        "/" => backup.data(node).unwrap_or_default() == data.unwrap_or_default(),
        _ => backup.data(node) == data,
    });
    let data_start = data.map(|data| data[..data.len().min(MAX_SHOWN_BYTES)].to_vec());
    Content { stat, acl, has_saved_data, data_start }
}
