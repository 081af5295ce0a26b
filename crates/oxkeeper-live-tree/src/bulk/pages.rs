//! Lists and deletes the children of a znode in pages, with bounded memory on both sides.
//!
//! Only Oxkeeper after 0.4.0 has pages. Source: `docs/spec/controls.md` 5.

use oxkeeper_client::{ANY_VERSION, Error, ErrorCode, OpCode, Stat};
use oxkeeper_proto::client::ReadRequest;
use oxkeeper_proto::extensions::{PageEnd, PageRequest};
use oxkeeper_proto::{Decode, Reader};

use super::{Bulk, Failed, known};
use crate::path::{graft, is_system, join};

/// The lists that a deletion reads at once have about this many names together.
const MAX_NAMES: i32 = 16_384;

/// Some children of a znode.
#[derive(Debug)]
pub struct Page {
    /// Their names, in no particular order.
    pub names: Vec<String>,
    /// The stat of the parent.
    pub stat: Stat,
    /// The position of this page in the list.
    pub end: PageEnd,
}

impl Page {
    fn of(body: &[u8]) -> Option<Page> {
        let reader = &mut Reader::new(body);
        let (names, stat) = (reader.vec().ok()?, Stat::decode(reader).ok()?);
        Some(Page { names, stat, end: PageEnd::read(reader)? })
    }
}

/// A step of [`Bulk::delete_in_pages`].
enum Step {
    /// Finds out which of these znodes have children, and deletes those.
    Examine(Vec<String>),
    /// Lists these znodes from their cursors on, and deletes all below them.
    Empty(Vec<(String, u64)>),
    Delete(Vec<String>),
}

impl Bulk<'_> {
    /// A deletion in pages stops after this many znodes have been refused.
    pub const MAX_FAILURES: usize = 1000;

    fn ask_page(
        &self,
        path: &str,
        cursor: u64,
        before_ms: i64,
    ) -> impl Future<Output = Result<Page, Error>> + use<> {
        let path = PageRequest { path: &graft(self.chroot, path), cursor, before_ms }.to_path();
        let request = ReadRequest { path: path.into(), watch: false };
        let reply = self.client.request(OpCode::GetChildren2, &request);
        async {
            Page::of(&reply.await?)
                .ok_or_else(|| Error::BadReply("a malformed page of children".to_owned()))
        }
    }

    /// Returns the page at `cursor`, which is 0 for the first. Returns `None` if the server has no
    /// pages, or if the znode is missing. See [`PageRequest::before_ms`] for that argument.
    pub async fn page(
        &self,
        path: &str,
        cursor: u64,
        before_ms: i64,
    ) -> Result<Option<Page>, Failed> {
        let ask = || self.ask_page(path, cursor, before_ms);
        match self.retry(ask(), ask).await {
            Err(Error::Refused(ErrorCode::NoNode)) => Ok(None),
            page => page.map(Some).map_err(|error| (path.to_owned(), error)),
        }
    }

    /// Returns the sorted names from all pages, and the znode's stat. See [`Self::page`] for `None`.
    pub async fn all_pages(&self, path: &str) -> Result<Option<(Vec<String>, Stat)>, Failed> {
        let (mut names, mut cursor) = (Vec::new(), 0);
        while let Some(page) = self.page(path, cursor, 0).await? {
            if !page.end.is_continued {
                names.clear();
            }
            names.extend(page.names);
            cursor = page.end.next;
            if cursor == 0 {
                // A child that was deleted and created again may be on two pages.
                names.sort_unstable();
                names.dedup();
                return Ok(Some((names, page.stat)));
            }
        }
        Ok(None)
    }

    /// Deletes all znodes below `top` except the servers' own, on a server that has pages. Returns
    /// the znodes that refuse.
    pub async fn delete_in_pages(&self, top: &str) -> Result<Vec<Failed>, Failed> {
        let mut steps = vec![Step::Empty(vec![(top.to_owned(), 0)])];
        let (mut failed, mut deleted, mut reported) = (Vec::new(), 0_u64, None);
        while let Some(step) = steps.pop()
            && failed.len() < Self::MAX_FAILURES
        {
            match step {
                Step::Examine(paths) => self.plan_lists(paths, &mut steps).await?,
                Step::Empty(parents) => self.plan_deletes(parents, &mut steps).await?,
                Step::Delete(paths) => {
                    let delete = |path: &String| self.client.delete(path, ANY_VERSION);
                    let take = |path: String, answer| {
                        deleted += u64::from(known(&path, answer, &mut failed)?.is_some());
                        Ok::<_, Failed>(())
                    };
                    self.each(None, paths, delete, take).await?;
                    self.report(&mut reported, || format!("Deleted {deleted} znodes"));
                }
            }
        }
        Ok(failed)
    }

    /// Adds the steps that list those of `paths` that have children.
    async fn plan_lists(&self, paths: Vec<String>, steps: &mut Vec<Step>) -> Result<(), Failed> {
        let (mut parents, mut names) = (Vec::new(), 0_i32);
        let take = |path: String, answer: Result<Option<Stat>, Error>| {
            // An unreadable znode may be a leaf. Otherwise its delete reports it.
            let stat = known(&path, answer, &mut Vec::new())?.flatten();
            if let Some(count @ 1..) = stat.map(|stat| stat.num_children) {
                parents.push((path, 0));
                names = names.saturating_add(count);
            }
            if MAX_NAMES <= names {
                steps.push(Step::Empty(std::mem::take(&mut parents)));
                names = 0;
            }
            Ok::<_, Failed>(())
        };
        self.each(None, paths, |path| self.client.exists(path, false), take).await?;
        steps.push(Step::Empty(parents));
        Ok(())
    }

    /// Reads one page of each parent, and adds the steps for those children and for further pages.
    async fn plan_deletes(
        &self,
        parents: Vec<(String, u64)>,
        steps: &mut Vec<Step>,
    ) -> Result<(), Failed> {
        let (mut children, mut continued) = (Vec::new(), Vec::new());
        let take = |(path, _): (String, u64), answer| {
            // The delete of a parent that cannot be listed reports it.
            let Some(Page { names, end, .. }) = known(&path, answer, &mut Vec::new())? else {
                return Ok::<_, Failed>(());
            };
            children.extend(names.iter().map(|name| join(&path, name)));
            continued.extend((end.next != 0).then_some((path, end.next)));
            Ok(())
        };
        self.each(None, parents, |(path, cursor)| self.ask_page(path, *cursor, 0), take).await?;
        children.retain(|path| !is_system(&graft(self.chroot, path)));
        steps.extend((!continued.is_empty()).then_some(Step::Empty(continued)));
        if !children.is_empty() {
            steps.extend([Step::Delete(children.clone()), Step::Examine(children)]);
        }
        Ok(())
    }
}
