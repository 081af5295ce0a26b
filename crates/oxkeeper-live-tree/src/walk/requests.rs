//! The requests of a walk. Pages and types are extensions of Oxkeeper, for which other servers
//! answer NoNode. Sources: `docs/spec/controls.md` 5 and `docs/spec/tools.md`.
//!
//! ClickHouse Keeper's recursive list is of no use here, because it silently omits unreadable
//! znodes, which must be reported.

use oxkeeper_client::keeper::ListOptions;
use oxkeeper_client::{Acl, Error, ErrorCode, OpCode, Stat};
use oxkeeper_proto::client::{PathRequest, ReadRequest};
use oxkeeper_proto::extensions::copying::type_request;
use oxkeeper_proto::extensions::{PageEnd, PageRequest};
use oxkeeper_proto::{Decode, Reader};

use super::Options;
use crate::link::{Failed, Link, Pending, is_interruption};
use crate::path::graft;

/// A way to list the children of a znode. If one is refused, the walk tries the next.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum List {
    /// ClickHouse Keeper's list with the stats of the children, which saves a request for each.
    WithStats,
    /// The page at this cursor, which is 0 at first. A list of up to 1 MiB is a single page.
    Page(u64),
    /// The standard getChildren.
    Names,
}

impl List {
    /// A list of at most this many names is short enough for any server, and needs no pages.
    const MAX_SHORT: u64 = 32;

    /// The first way to list only the names of this many `children`.
    pub(super) fn of_names(children: u64) -> List {
        if children <= List::MAX_SHORT { List::Names } else { List::Page(0) }
    }
}

pub(super) enum Answer {
    Stat(Stat),
    /// The last field is the type.
    Acl(Vec<Acl>, Stat, i64),
    Data(Option<Vec<u8>>, Stat),
    /// `stats` is empty unless it was requested. `next` is the cursor of the next page, or 0.
    List {
        names: Vec<String>,
        stats: Vec<Stat>,
        next: u64,
    },
}

pub(super) fn stat(link: &Link<'_>, path: &str, options: &Options) -> Pending<Answer> {
    if options.begins_with_acl() {
        return acl(link, path, options.types);
    }
    let reply = link.client.exists(path, false);
    Box::pin(async { reply.await?.map(Answer::Stat).ok_or(Error::Refused(ErrorCode::NoNode)) })
}

pub(super) fn content(link: &Link<'_>, path: &str, options: &Options) -> Pending<Answer> {
    if !options.data {
        return acl(link, path, options.types);
    }
    let reply = link.client.get_data(path, options.watch);
    Box::pin(async { reply.await.map(|(data, stat)| Answer::Data(data, stat)) })
}

fn acl(link: &Link<'_>, path: &str, has_type: bool) -> Pending<Answer> {
    let path = graft(link.chroot, path);
    let path = if has_type { type_request(&path) } else { path };
    let reply = link.client.request(OpCode::GetAcl, &PathRequest { path: path.into() });
    Box::pin(async move {
        let body = reply.await?;
        let reader = &mut Reader::new(&body);
        let (acl, stat) = (reader.vec()?, Stat::decode(reader)?);
        Ok(Answer::Acl(acl, stat, if has_type { reader.long()? } else { 0 }))
    })
}

pub(super) fn list(link: &Link<'_>, path: &str, list: List, watch: bool) -> Pending<Answer> {
    match list {
        List::WithStats => {
            let options = ListOptions { stats: true, ..ListOptions::default() };
            let reply = link.client.list_with_data(path, options);
            Box::pin(async {
                let reply = reply.await?;
                let mut children = Vec::from_iter(reply.iter().map(|it| (it.name, it.stat)));
                children.sort_unstable_by(|one, other| one.0.cmp(&other.0));
                let stats = children.iter().filter_map(|(_, stat)| *stat).collect();
                let names = children.into_iter().map(|(name, _)| name.into_owned()).collect();
                Ok(Answer::List { names, stats, next: 0 })
            })
        }
        List::Page(cursor) => {
            let reply = page(link, path, cursor, 0);
            Box::pin(async {
                let (names, end) = reply.await?;
                Ok(Answer::List { names, stats: Vec::new(), next: end.next })
            })
        }
        List::Names => {
            let reply = link.client.get_children(path, watch);
            Box::pin(async { Ok(Answer::List { names: reply.await?, stats: Vec::new(), next: 0 }) })
        }
    }
}

fn page(
    link: &Link<'_>,
    path: &str,
    cursor: u64,
    before_ms: i64,
) -> Pending<(Vec<String>, PageEnd)> {
    let path = PageRequest { path: &graft(link.chroot, path), cursor, before_ms }.to_path();
    let request = ReadRequest { path: path.into(), watch: false };
    let reply = link.client.request(OpCode::GetChildren2, &request);
    Box::pin(async {
        let body = reply.await?;
        let reader = &mut Reader::new(&body);
        let (names, _) = (reader.vec()?, Stat::decode(reader)?);
        let malformed = || Error::BadReply("a malformed page of children".to_owned());
        Ok((names, PageEnd::read(reader).ok_or_else(malformed)?))
    })
}

/// Whether the server shows the type of the existing znode `path`.
pub async fn shows_types(link: &Link<'_>, path: &str) -> Result<bool, Failed> {
    match link.retry(path, || acl(link, path, true)).await {
        Err(failed) if is_interruption(&failed.1) => Err(failed),
        answer => Ok(answer.is_ok()),
    }
}

/// The newest zxid that the server knows to be older than `before_ms`, or 0. It comes with a page
/// of the children of `path`.
pub async fn old_zxid(link: &Link<'_>, path: &str, before_ms: i64) -> Result<i64, Failed> {
    match link.retry(path, || page(link, path, 0, before_ms)).await {
        Err((_, Error::Refused(ErrorCode::NoNode))) => Ok(0),
        page => Ok(page?.1.old_zxid),
    }
}
