//! ClickHouse Keeper's three lists, and its form of multiRead.

use std::sync::Arc;

use oxkeeper_proto::client::MultiHeader;
use oxkeeper_proto::keeper::{ChildFilter, Feature, Features, KeeperRead};
use oxkeeper_proto::{Decode, Encode, ErrorCode, OpCode, Reader, Stat};

use super::children::{Children, Layout, ListOptions, STAT_BYTES, skip_strings};
use crate::Error;
use crate::client::session::Effect;
use crate::client::{Client, Reply, Shared, WatchKind, multi};

/// One read of a [`Client::keeper_multi_read`]. Paths are relative to the chroot. With `watch`, a
/// read sets the watch that it would set alone.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Read<'a> {
    /// Like [`Client::exists`]. The result is [`Found::Stat`].
    Exists {
        /// The path of the znode.
        path: &'a str,
        /// Whether to set a watch, also if the znode does not exist.
        watch: bool,
    },
    /// Like [`Client::get_data`]. The result is [`Found::Data`].
    Data {
        /// The path of the znode.
        path: &'a str,
        /// Whether to set a watch on the data.
        watch: bool,
    },
    /// Like [`Client::get_children2`]. The result is [`Found::Names`].
    Children {
        /// The path of the parent.
        path: &'a str,
        /// Whether to set a watch on the list of children.
        watch: bool,
    },
    /// Like [`Client::list_filtered`]. The result is [`Found::Names`].
    ListFiltered {
        /// The path of the parent.
        path: &'a str,
        /// Selects the children.
        filter: ChildFilter,
        /// Whether to set a watch on the list of children.
        watch: bool,
    },
    /// Like [`Client::list_with_data`]. The result is [`Found::Children`].
    ListWithData {
        /// The path of the parent.
        path: &'a str,
        /// Selects the children, and what is returned of each.
        options: ListOptions,
    },
    /// Like [`Client::list_recursive`]. The result is [`Found::Paths`].
    ListRecursive {
        /// The top of the subtree.
        path: &'a str,
        /// The maximum number of paths.
        limit: u32,
    },
}

/// The result of one successful [`Read`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Found {
    /// The stat, or `None` if the znode does not exist.
    Stat(Option<Stat>),
    /// The data, which is `None` for null, and the stat.
    Data(Option<Vec<u8>>, Stat),
    /// The names of the children, in no particular order, and the stat of their parent.
    Names(Vec<String>, Stat),
    /// The children with their stats and data.
    Children(Children),
    /// The paths of the descendants.
    Paths(Vec<String>),
}

impl Read<'_> {
    /// Returns the request record, with the chroot in its path.
    fn record(self, shared: &Shared) -> KeeperRead<'static> {
        let new = |op, path: &str, watch| KeeperRead {
            watch,
            ..KeeperRead::new(op, shared.server_path(path).into_owned())
        };
        match self {
            Read::Exists { path, watch } => new(OpCode::Exists, path, watch),
            Read::Data { path, watch } => new(OpCode::GetData, path, watch),
            Read::Children { path, watch } => new(OpCode::GetChildren2, path, watch),
            Read::ListFiltered { path, filter, watch } => {
                KeeperRead { filter, ..new(OpCode::FilteredList, path, watch) }
            }
            Read::ListWithData { path, options: ListOptions { filter, stats, data, watch } } => {
                let list = new(OpCode::ListWithData, path, watch);
                KeeperRead { filter, with_stat: stats, with_data: data, ..list }
            }
            Read::ListRecursive { path, limit } => {
                KeeperRead { limit, ..new(OpCode::ListRecursive, path, false) }
            }
        }
    }
}

/// # ClickHouse Keeper's reads
///
/// Each of these fails with [`ErrorCode::Unimplemented`] if the connection lacks the
/// [extension](crate::keeper).
impl Client {
    /// Like [`Client::get_children2`], but returns only the children that `filter` selects. The
    /// watch ignores the filter. This needs [`Feature::FilteredList`].
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::NoAuth`] without the READ permission on the znode. Any filter other than
    ///   [`ChildFilter::All`] also needs that permission on every child.
    pub fn list_filtered(
        &self,
        path: &str,
        filter: ChildFilter,
        watch: bool,
    ) -> Reply<(Vec<String>, Stat)> {
        self.list(Read::ListFiltered { path, filter, watch }, |body, _| names(&body))
    }

    /// Returns the children of a znode with their stats and data, all from one point in time. This
    /// needs [`Feature::FilteredList`] and [`Feature::ListWithData`].
    ///
    /// ```no_run
    /// use oxkeeper_client::keeper::ListOptions;
    ///
    /// # async fn show(client: &oxkeeper_client::Client) -> Result<(), oxkeeper_client::Error> {
    /// let options = ListOptions { data: true, ..ListOptions::default() };
    /// for child in client.list_with_data("/services", options).await?.iter() {
    ///     println!("{}: {:?}", child.name, child.data);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::NoAuth`] without the READ permission on the znode. A filter, stats or data
    ///   also need that permission on every child.
    /// - [`ErrorCode::BadArguments`] if the reply would exceed the server's
    ///   `multiRead.maxResponseBytes`.
    pub fn list_with_data(&self, path: &str, options: ListOptions) -> Reply<Children> {
        self.list(Read::ListWithData { path, options }, Children::new)
    }

    /// Returns the paths of a znode's descendants, level by level. This needs
    /// [`Feature::ListRecursive`].
    ///
    /// **The list can be incomplete without any error.** It ends after `limit` paths, and it omits
    /// each znode without the READ permission, together with everything below that znode.
    ///
    /// # Errors
    ///
    /// - [`ErrorCode::NoNode`] if the znode does not exist.
    /// - [`ErrorCode::NoAuth`] without the READ permission on the znode.
    /// - [`ErrorCode::BadArguments`] if the reply would exceed the server's
    ///   `multiRead.maxResponseBytes`.
    pub fn list_recursive(&self, path: &str, limit: u32) -> Reply<Vec<String>> {
        let shared = self.shared.clone();
        self.list(Read::ListRecursive { path, limit }, move |body, _| paths(&body, &shared))
    }

    /// Like [`Client::multi_read`], with more kinds of reads and with watches. All reads see the
    /// same point in time. This needs [`Feature::MultiRead`] and the feature of each list, and for
    /// watches also [`Feature::MultiWatches`].
    ///
    /// # Errors
    ///
    /// Each read can fail by itself, as it does alone. The outer error means that the whole request
    /// failed, such as [`ErrorCode::BadArguments`] above the server's `multiRead.maxResponseBytes`.
    pub fn keeper_multi_read(&self, reads: &[Read<'_>]) -> Reply<Vec<Result<Found, Error>>> {
        let reads: Arc<[_]> = reads.iter().map(|read| read.record(&self.shared)).collect();
        let needs = reads.iter().fold(Features::NONE.with(Feature::MultiRead), with_needs);
        let (needs, effect) = match reads.iter().any(|read| read.watch) {
            true => (needs.with(Feature::MultiWatches), Effect::WatchEach(reads.clone())),
            false => (needs, Effect::None),
        };
        let (shared, body) = (self.shared.clone(), Records(reads.clone()));
        self.submit(OpCode::MultiRead, &body, needs, effect, move |answer| {
            let body = answer?;
            let parts = reads.iter().zip(split(&body, &reads)?);
            Ok(parts.map(|(read, part)| found(read, part, &shared)).collect())
        })
    }

    fn list<T>(
        &self,
        read: Read<'_>,
        decode: impl FnOnce(Vec<u8>, &KeeperRead<'static>) -> Result<T, Error> + Send + 'static,
    ) -> Reply<T> {
        let read = read.record(&self.shared);
        let (needs, effect) = (with_needs(Features::NONE, &read), watch_effect(&read));
        self.submit(read.op, &read.clone(), needs, effect, move |answer| decode(answer?, &read))
    }
}

/// Adds the features that `read` needs to `needs`.
fn with_needs(needs: Features, read: &KeeperRead<'_>) -> Features {
    match read.op {
        OpCode::FilteredList => needs.with(Feature::FilteredList),
        OpCode::ListWithData => needs.with(Feature::FilteredList).with(Feature::ListWithData),
        OpCode::ListRecursive => needs.with(Feature::ListRecursive),
        _ => needs,
    }
}

fn watch_effect(read: &KeeperRead<'_>) -> Effect {
    let kind = match read.op {
        _ if !read.watch => return Effect::None,
        OpCode::Exists => WatchKind::Exists,
        OpCode::GetData => WatchKind::Data,
        _ => WatchKind::Children,
    };
    Effect::Watch(read.path.to_string(), kind)
}

/// Returns the watch and the error code of each read of a multiRead, given the `body` of its reply.
/// A malformed reply gives none; the caller of the request gets that error.
pub(in crate::client) fn watch_effects(
    reads: &[KeeperRead<'_>],
    body: &[u8],
) -> Vec<(Effect, i32)> {
    let parts = reads.iter().zip(split(body, reads).unwrap_or_default());
    parts.map(|(read, part)| (watch_effect(read), part.err().unwrap_or(0))).collect()
}

/// The body of a multiRead.
struct Records(Arc<[KeeperRead<'static>]>);

impl Encode for Records {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.iter().for_each(|read| multi::put(out, read.op, read));
        MultiHeader::END.encode(out);
    }
}

/// Splits the reply to a multiRead into the body or the error code of each read.
fn split<'a>(
    body: &'a [u8],
    reads: &[KeeperRead<'_>],
) -> Result<Vec<Result<&'a [u8], i32>>, Error> {
    let (mut reader, mut parts) = (Reader::new(body), Vec::with_capacity(reads.len()));
    loop {
        let header = MultiHeader::decode(&mut reader)?;
        let read = match (header.done, reads.get(parts.len())) {
            (true, None) => return Ok(parts),
            (false, Some(read)) => read,
            _ => return Err(multi::wrong_count(reads.len())),
        };
        parts.push(match multi::failure(header, &mut reader)? {
            Some(code) => Err(code),
            None => {
                // The request determines the layout. Keeper may label one list as another.
                let start = reader.position();
                skip_result(read, &mut reader)?;
                Ok(&body[start..reader.position()])
            }
        });
    }
}

fn skip_result(read: &KeeperRead<'_>, reader: &mut Reader<'_>) -> Result<(), Error> {
    match read.op {
        OpCode::ListWithData => return Layout::read(reader, read).map(drop),
        OpCode::ListRecursive => return skip_strings(reader).map(drop),
        OpCode::Exists => {}
        OpCode::GetData => reader.buffer().map(drop)?,
        _ => skip_strings(reader).map(drop)?,
    }
    Ok(reader.take(STAT_BYTES).map(drop)?)
}

fn found(read: &KeeperRead<'_>, part: Result<&[u8], i32>, shared: &Shared) -> Result<Found, Error> {
    if read.op == OpCode::Exists && part == Err(ErrorCode::NoNode.code()) {
        return Ok(Found::Stat(None));
    }
    let body = part.map_err(Error::of_code)?;
    Ok(match read.op {
        OpCode::Exists => Found::Stat(Some(Stat::from_bytes(body)?)),
        OpCode::GetData => {
            let mut reader = Reader::new(body);
            Found::Data(reader.buffer()?.map(<[u8]>::to_vec), Stat::decode(&mut reader)?)
        }
        OpCode::ListWithData => Found::Children(Children::new(body.to_vec(), read)?),
        OpCode::ListRecursive => Found::Paths(paths(body, shared)?),
        _ => names(body).map(|(names, stat)| Found::Names(names, stat))?,
    })
}

fn names(body: &[u8]) -> Result<(Vec<String>, Stat), Error> {
    let mut reader = Reader::new(body);
    Ok((reader.vec()?, Stat::decode(&mut reader)?))
}

/// Decodes the reply to a recursive list, and removes the chroot from its paths.
fn paths(body: &[u8], shared: &Shared) -> Result<Vec<String>, Error> {
    let mut reader = Reader::new(body);
    let count = reader.count(4)?.unwrap_or(0);
    (0..count).map(|_| Ok(shared.client_path(&reader.string()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_split_by_their_requests_and_must_be_as_many() {
        let reads = [OpCode::FilteredList, OpCode::GetData].map(|op| KeeperRead::new(op, "/"));
        let list = [vec!["a".to_owned()].to_bytes(), Stat::default().to_bytes()].concat();
        let header = |op: OpCode, err| MultiHeader { kind: op.code(), done: false, err }.to_bytes();
        let body = [
            header(OpCode::GetChildren2, 0),
            list.clone(),
            header(OpCode::GetData, -101),
            MultiHeader::END.to_bytes(),
        ]
        .concat();
        assert_eq!(split(&body, &reads), Ok(vec![Ok(&list[..]), Err(-101)]));
        assert!(split(&body, &reads[..1]).is_err());
        assert!(split(&MultiHeader::END.to_bytes(), &reads).is_err());
        assert!((0..body.len()).all(|len| split(&body[..len], &reads).is_err()));
    }
}
