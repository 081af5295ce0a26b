//! The options and the result of a list with stats and data.

use std::borrow::Cow;
use std::fmt;

use oxkeeper_proto::keeper::{ChildFilter, KeeperRead};
use oxkeeper_proto::{Decode, Reader, Stat};

use crate::Error;

/// The bytes of an encoded stat.
pub(super) const STAT_BYTES: usize = <Stat as Decode<'static>>::MIN_SIZE;

/// The options of [`Client::list_with_data`](crate::Client::list_with_data). By default, it returns
/// only the names of all children, and sets no watch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListOptions {
    /// Selects the children.
    pub filter: ChildFilter,
    /// Whether to return the stat of each child.
    pub stats: bool,
    /// Whether to return the data of each child.
    pub data: bool,
    /// Whether to set a watch on the list of children. It ignores the filter, and does not fire
    /// when a child's data changes.
    pub watch: bool,
}

/// The children of a znode, with their stats and data if those were requested.
///
/// It keeps the reply as one buffer, from which [`Children::iter`] borrows, so a long list needs no
/// allocation for each child.
#[derive(Clone, PartialEq, Eq)]
pub struct Children {
    bytes: Vec<u8>,
    layout: Layout,
}

/// One of the [`Children`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Child<'a> {
    /// The name, without the parent's path.
    pub name: Cow<'a, str>,
    /// The stat, or `None` if it was not requested.
    pub stat: Option<Stat>,
    /// The data, or `None` if it is null or was not requested.
    pub data: Option<&'a [u8]>,
}

impl Children {
    /// Checks the reply to `request`, and keeps it.
    pub(super) fn new(bytes: Vec<u8>, request: &KeeperRead<'_>) -> Result<Children, Error> {
        let layout = Layout::read(&mut Reader::new(&bytes), request)?;
        Ok(Children { bytes, layout })
    }

    /// Returns the stat of the parent. Its `num_children` ignores the filter.
    pub fn parent_stat(&self) -> Stat {
        self.layout.parent
    }

    /// Returns the number of children in the list.
    pub fn len(&self) -> usize {
        self.layout.len
    }

    /// Returns whether the list has no children.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the children, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = Child<'_>> {
        let reader = |at: usize| Reader::new(&self.bytes[at..]);
        // The names follow their count.
        let mut names = reader(4);
        let (mut stats, mut data) = (self.layout.stats.map(reader), self.layout.data.map(reader));
        // No read can fail, because `new` has checked the bytes.
        (0..self.len()).map_while(move |_| {
            Some(Child {
                name: names.string().ok()?,
                stat: stats.as_mut().and_then(|stats| Stat::decode(stats).ok()),
                data: data.as_mut().and_then(|data| data.buffer().ok()?),
            })
        })
    }
}

impl fmt::Debug for Children {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// The positions of the parts of a reply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Layout {
    len: usize,
    parent: Stat,
    /// The offset of the first child's stat, if stats were requested.
    stats: Option<usize>,
    /// The offset of the first child's data, if data was requested.
    data: Option<usize>,
}

impl Layout {
    /// Consumes and checks the reply to `request`.
    pub(super) fn read(reader: &mut Reader<'_>, request: &KeeperRead<'_>) -> Result<Layout, Error> {
        let len = skip_strings(reader)?;
        let parent = Stat::decode(reader)?;
        let stats = begin_vector(reader, STAT_BYTES, request.with_stat.then_some(len))?;
        if stats.is_some() {
            reader.take(len * STAT_BYTES)?;
        }
        let data = begin_vector(reader, 4, request.with_data.then_some(len))?;
        if data.is_some() {
            (0..len).try_for_each(|_| reader.buffer().map(drop))?;
        }
        Ok(Layout { len, parent, stats, data })
    }
}

/// Consumes the count of a vector, which must be `expected`, or 0 if the vector was not requested.
/// Returns the offset of the first element of a requested vector.
fn begin_vector(
    reader: &mut Reader<'_>,
    min_size: usize,
    expected: Option<usize>,
) -> Result<Option<usize>, Error> {
    let (count, wanted) = (reader.count(min_size)?.unwrap_or(0), expected.unwrap_or(0));
    if count != wanted {
        let text = format!("a list has stats or data for {count} children instead of {wanted}");
        return Err(Error::BadReply(text));
    }
    Ok(expected.map(|_| reader.position()))
}

/// Consumes a vector of strings, and returns its length.
pub(super) fn skip_strings(reader: &mut Reader<'_>) -> Result<usize, Error> {
    let count = reader.count(4)?.unwrap_or(0);
    for _ in 0..count {
        if reader.buffer()?.is_none() {
            return Err(Error::BadReply("a list contains a null name".to_owned()));
        }
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use oxkeeper_proto::{Encode, OpCode};

    use super::*;

    #[test]
    fn a_truncated_or_inconsistent_list_is_a_bad_reply() {
        let mut bytes = vec!["a".to_owned(), "b".to_owned()].to_bytes();
        Stat::default().encode(&mut bytes);
        Vec::<Stat>::new().encode(&mut bytes);
        vec![Some(&b"one"[..]), None].encode(&mut bytes);
        let request = KeeperRead { with_data: true, ..KeeperRead::new(OpCode::ListWithData, "/") };

        let children = Children::new(bytes.clone(), &request).unwrap();
        let data: Vec<_> = children.iter().map(|child| child.data).collect();
        assert_eq!(data, [Some(&b"one"[..]), None]);
        for len in 0..bytes.len() {
            let truncated = Children::new(bytes[..len].to_vec(), &request);
            assert!(matches!(truncated, Err(Error::BadReply(_))), "{len} bytes");
        }
        let without_stats = Children::new(bytes, &KeeperRead { with_stat: true, ..request });
        assert!(matches!(without_stats, Err(Error::BadReply(_))));
    }
}
