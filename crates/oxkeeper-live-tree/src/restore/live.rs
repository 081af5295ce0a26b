//! Reads the subtree and its ancestors from the running servers.

use std::collections::HashMap;
use std::rc::Rc;

use oxkeeper_client::{Acl, Client, Error, ErrorCode, Stat};

use super::paths::ROOT;
use super::saved::Subtree;
use super::value::MAX_SHOWN_BYTES;
use super::{Notify, link, temporary};
use crate::counter::next_sequence;
use crate::link::cause;
use crate::walk::{Options, Order, Walk};

/// A znode on the servers.
#[derive(Clone, Debug)]
pub(super) enum Live {
    Readable(Content),
    /// The znode exists, but its ACL does not let this session read it or list its children.
    Unreadable,
}

/// The facts that are kept about a live znode. Its data is compared at once and dropped.
#[derive(Clone, Debug)]
pub struct Content {
    /// The ACL that the servers show to this session.
    pub acl: Rc<LiveAcl>,
    pub(super) czxid: i64,
    /// The version of the data.
    pub version: i32,
    pub(super) aversion: i32,
    /// The number that the next sequential child gets.
    pub next_sequence: u32,
    pub(super) is_ephemeral: bool,
    /// Whether the transaction that has created the backup's znode has also created this one.
    pub is_saved_znode: bool,
    /// Whether the data is that of the backup.
    pub has_saved_data: bool,
    /// The length of the data, or -1 for null.
    data_length: i32,
    /// The position of the data in [`LiveTree::short_data`], or `u32::MAX` if it is not there.
    data_start: u32,
}

/// An ACL on the servers, which all znodes that have it share.
#[derive(Debug)]
pub struct LiveAcl {
    /// All entries, including temporary ones.
    pub entries: Rc<[Acl]>,
    /// The other entries, if some are temporary entries of a restore.
    pub without_temporary: Option<Vec<Acl>>,
}

/// The live znodes.
#[derive(Clone, Debug, Default)]
pub struct LiveTree {
    /// The znodes by their index in [`Subtree::paths`]. The list ends after the last one.
    znodes: Vec<Option<Live>>,
    /// The data that differs from the backup's and is short enough to be shown.
    short_data: Vec<u8>,
    acls: HashMap<Rc<[Acl]>, Rc<LiveAcl>>,
}

impl LiveTree {
    pub(super) fn get(&self, at: usize) -> Option<&Live> {
        self.znodes.get(at)?.as_ref()
    }

    /// The live znode, if it exists and can be read.
    pub fn content(&self, at: usize) -> Option<&Content> {
        if let Some(Live::Readable(content)) = self.get(at) { Some(content) } else { None }
    }

    /// The length of a znode's data unless it is null, and the data if it is short and differs.
    pub fn data(&self, content: &Content) -> (Option<usize>, Option<&[u8]>) {
        let (length, start) = (usize::try_from(content.data_length).ok(), content.data_start);
        let kept = length.filter(|_| start != u32::MAX);
        (length, kept.map(|length| &self.short_data[start as usize..][..length]))
    }

    pub(super) fn insert(&mut self, at: usize, live: Live) {
        if self.znodes.len() <= at {
            self.znodes.resize(at + 1, None);
        }
        self.znodes[at] = Some(live);
    }

    /// Compares a readable znode with the backup, and adds it.
    pub fn add(&mut self, subtree: &Subtree, at: usize, data: Option<&[u8]>, head: &Head) {
        let (saved, (acl, stat)) = (subtree.saved.get(at), head);
        let has_saved_data = saved.is_some_and(|saved| match data {
            // No client has chosen between null and empty data for the root.
            None | Some([]) if at == ROOT => saved.data.length().unwrap_or(0) == 0,
            _ => saved.data.matches(data),
        });
        let mut data_start = u32::MAX;
        if let Some(short) = data.filter(|data| data.len() <= MAX_SHOWN_BYTES)
            && saved.is_some()
            && !has_saved_data
        {
            data_start = self.short_data.len().try_into().unwrap_or(u32::MAX);
            self.short_data.extend_from_slice(short);
        }
        let content = Content {
            acl: self.share(acl),
            czxid: stat.czxid,
            version: stat.version,
            aversion: stat.aversion,
            next_sequence: next_sequence(stat),
            is_ephemeral: stat.ephemeral_owner != 0,
            is_saved_znode: saved
                .is_some_and(|it| (it.czxid, it.ctime) == (stat.czxid, stat.ctime)),
            has_saved_data,
            data_length: data.map_or(-1, |data| data.len() as i32),
            data_start,
        };
        self.insert(at, Live::Readable(content));
    }

    fn share(&mut self, acl: &[Acl]) -> Rc<LiveAcl> {
        self.acls.get(acl).cloned().unwrap_or_else(|| {
            let without_temporary = temporary::removed_from(acl);
            let shared = Rc::new(LiveAcl { entries: acl.into(), without_temporary });
            self.acls.insert(Rc::clone(&shared.entries), Rc::clone(&shared));
            shared
        })
    }
}

/// The ACL and the stat of a znode.
pub type Head = (Vec<Acl>, Stat);

/// Reads the top of `subtree`, its ancestors and its descendants after a sync, and compares their
/// data with the backup's. `/zookeeper` is left out. `verb` begins the status messages.
pub async fn read(
    client: &Client,
    subtree: &Subtree,
    verb: &'static str,
    notify: Notify<'_>,
) -> Result<LiveTree, Error> {
    let (link, mut found) = (link(client, notify), LiveTree::default());
    found.znodes.reserve_exact(subtree.paths.borrow().len());
    let (order, skipped) = (Order::Unsorted, link.system_subtrees());
    let options = Options { order, skipped, verb, ..Options::CONTENT };
    let ancestors = (0..subtree.top).map(|at| subtree.path(at)).collect();
    let ancestors = Walk::of_all(&link, ancestors, Options::CONTENT.only_tops());
    let walks = [ancestors, Walk::new(&link, &subtree.path(subtree.top), options)];
    link.sync().await.map_err(cause)?;
    // The indices of the current znode and of its ancestors.
    let mut branch = Vec::new();
    for mut walk in walks {
        while let Some(znode) = walk.next_any().await.map_err(cause)? {
            if znode.level > 0 {
                branch.truncate(subtree.top + znode.level);
            }
            let at = branch
                .last()
                .map_or(ROOT, |parent| subtree.paths.borrow_mut().add(*parent, znode.name()));
            branch.push(at);
            match (znode.error, znode.acl.zip(znode.stat)) {
                (None, Some(head)) => found.add(subtree, at, znode.data.as_deref(), &head),
                (None | Some(Error::Refused(ErrorCode::NoNode)), _) => {}
                (Some(Error::Refused(ErrorCode::NoAuth)), _) => found.insert(at, Live::Unreadable),
                (Some(error), _) => return Err(error),
            }
        }
    }
    Ok(found)
}
