//! Puts znodes that arrive in any order into the order of ZooKeeper's snapshots: parents first.
//!
//! Each znode is packed into a buffer with its siblings, so a long path is kept only once for each
//! parent. The buffers are freed one by one while the state is built.

use hashbrown::HashMap;
use oxkeeper_proto::jute::put_int;
use oxkeeper_proto::snapshot::{NodeRecord, SnapshotSink, StatPersisted, put_node};
use oxkeeper_proto::{Decode, Reader};
use oxkeeper_state::{StateLoader, path};

use super::ConvertError::{self, Damaged};
use super::quoted;
use super::snapshot::Budget;

/// An upper estimate of the memory for a parent's entry in the map, without its path.
const PARENT_COST: usize = 200;
/// The size of a packed znode, without its name and data.
const PACKED_BYTES: usize = 80;
/// The number of children of a znode for which the file has no number to check.
pub const ANY_CHILDREN: i32 = -1;

/// A znode in ZooKeeper's terms.
pub struct Entry<'a> {
    /// A valid path.
    pub path: &'a str,
    pub data: &'a [u8],
    pub acl: i64,
    pub stat: StatPersisted,
    /// The number of children that Keeper has recorded, or [`ANY_CHILDREN`].
    pub num_children: i32,
}

/// The children of one parent.
#[derive(Default)]
struct Siblings {
    /// For each child, a [`NodeRecord`] with its name as the path, and its recorded children.
    packed: Vec<u8>,
    /// The number of children, including those that are left out.
    count: i64,
}

/// Znodes that are not in a state yet.
#[derive(Default)]
pub struct Unordered {
    /// The root, packed like a child with an empty name.
    root: Vec<u8>,
    /// The other znodes, by the path of their parent. That of the root is empty, as in ZooKeeper.
    children: HashMap<String, Siblings>,
}

/// The znodes that have another number of children than Keeper has recorded for them.
#[derive(Default)]
pub struct Miscounted {
    pub count: u64,
    pub first: Option<String>,
}

impl Unordered {
    /// Adds a znode.
    pub fn add(&mut self, entry: &Entry<'_>, budget: &mut Budget) -> Result<(), ConvertError> {
        let name = path::split(entry.path).map_or("", |(_, name)| name);
        // The znode is in memory twice for a while: packed, and in the state.
        budget.spend(2 * (PACKED_BYTES + name.len() + entry.data.len()))?;
        let packed = match entry.path {
            "/" => &mut self.root,
            path => &mut self.count_child(path, budget)?.packed,
        };
        put_node(packed, name, Some(entry.data), entry.acl, &entry.stat);
        put_int(packed, entry.num_children);
        Ok(())
    }

    /// Notes a znode that is left out. It must have a parent like any other.
    pub fn leave_out(&mut self, path: &str, budget: &mut Budget) -> Result<(), ConvertError> {
        budget.spend(PACKED_BYTES + path.len())?;
        self.count_child(path, budget).map(drop)
    }

    fn count_child(
        &mut self,
        path: &str,
        budget: &mut Budget,
    ) -> Result<&mut Siblings, ConvertError> {
        let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
        let siblings = self.children.entry_ref(parent).or_default();
        if siblings.count == 0 {
            budget.spend(PARENT_COST + 2 * parent.len())?;
        }
        siblings.count += 1;
        Ok(siblings)
    }

    /// Passes all znodes to `loader`, each after its parent.
    ///
    /// # Errors
    ///
    /// Fails if the root is missing, a znode has no parent, or `loader` refuses a znode.
    pub fn load(mut self, loader: &mut StateLoader) -> Result<Miscounted, ConvertError> {
        if self.root.is_empty() {
            return Err(Damaged("it has no root znode".to_owned()));
        }
        let mut miscounted = Miscounted::default();
        let mut todo = vec![(String::new(), std::mem::take(&mut self.root))];
        while let Some((mut path, packed)) = todo.pop() {
            let (prefix_len, mut reader) = (path.len(), Reader::new(&packed));
            while reader.remaining() > 0 {
                let record = NodeRecord::decode(&mut reader).expect("a packed znode is valid");
                let recorded = reader.int().expect("a packed znode is valid");
                path.truncate(prefix_len);
                path.push_str(&record.path);
                loader
                    .node(NodeRecord { path: path.as_str().into(), ..record })
                    .map_err(Damaged)?;
                let children = self.children.remove(path.as_str()).unwrap_or_default();
                if recorded != ANY_CHILDREN && i64::from(recorded) != children.count {
                    miscounted.count += 1;
                    miscounted.first.get_or_insert_with(|| path.clone());
                }
                if !children.packed.is_empty() {
                    todo.push((format!("{path}/"), children.packed));
                }
            }
        }
        match self.children.keys().min() {
            None => Ok(miscounted),
            Some(parent) => Err(Damaged(format!(
                "it has orphaned znodes below {}, which is missing or ephemeral",
                quoted(parent)
            ))),
        }
    }
}
