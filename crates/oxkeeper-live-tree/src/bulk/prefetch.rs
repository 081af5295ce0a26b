//! Reads the data of an export with one of ClickHouse Keeper's lists for each parent, instead of a
//! getData for each znode.

use std::cell::RefCell;
use std::collections::HashMap;

use oxkeeper_client::keeper::ListOptions;
use oxkeeper_client::{Client, Error, Stat};

use super::Sizes;
use crate::path::{join, parent};

/// Maximum size of one list, in bytes. The children stay in memory until they are exported.
const MAX_LIST_BYTES: u64 = 8 << 20;
/// The bytes that a list has for each child besides its name and data: a stat and two lengths.
const CHILD_OVERHEAD: u64 = 76;

type Content = (Option<Vec<u8>>, Stat);

/// Reads znodes, parents before their children. Any znode that no list has delivered is read with
/// getData, so the results are those of getData.
pub struct Prefetch<'a> {
    client: &'a Client,
    /// The parents whose children are read with a list, and the size of that list.
    parents: RefCell<HashMap<&'a str, u64>>,
    /// The children that a list has delivered and that have not been read yet.
    fetched: RefCell<HashMap<String, Content>>,
}

impl<'a> Prefetch<'a> {
    /// Plans the lists. `sizes` is empty without the extensions, and lacks the children of a parent
    /// that cannot be listed with stats.
    pub fn new(client: &'a Client, sizes: &'a Sizes) -> Prefetch<'a> {
        let mut parents = HashMap::new();
        for (path, size) in sizes {
            let bytes = path.len() as u64 + u64::from(*size) + CHILD_OVERHEAD;
            *parents.entry(parent(path)).or_insert(0) += bytes;
        }
        parents.retain(|_, bytes| *bytes <= MAX_LIST_BYTES);
        Prefetch { client, parents: RefCell::new(parents), fetched: RefCell::default() }
    }

    /// Sends the requests for `path` at once, and returns a future of its data and stat. Await it
    /// after that of the parent, which stores the list.
    pub fn read<'b>(
        &'b self,
        path: &str,
    ) -> impl Future<Output = Result<Content, Error>> + use<'a, 'b> {
        let is_listed = |path: &str| self.parents.borrow().contains_key(path);
        let comes_with_parent = path != "/" && is_listed(parent(path));
        let own = (!comes_with_parent).then(|| self.client.get_data(path, false));
        let options = ListOptions { stats: true, data: true, ..ListOptions::default() };
        let list = is_listed(path).then(|| self.client.list_with_data(path, options));
        let path = path.to_owned();
        async move {
            if let Some(list) = list {
                match list.await {
                    Ok(children) => {
                        self.fetched.borrow_mut().extend(children.iter().filter_map(|child| {
                            let content = (child.data.map(<[u8]>::to_vec), child.stat?);
                            Some((join(&path, &child.name), content))
                        }));
                    }
                    // Each child gets a getData, which also reports any error in the usual way.
                    Err(_) => {
                        self.parents.borrow_mut().remove(path.as_str());
                    }
                }
            }
            let fetched = self.fetched.borrow_mut().remove(&path);
            match (own, fetched) {
                (Some(reply), _) => reply.await,
                (None, Some(content)) => Ok(content),
                (None, None) => self.client.get_data(&path, false).await,
            }
        }
    }
}
