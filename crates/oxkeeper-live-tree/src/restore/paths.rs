//! Numbers the paths of a restore. Each is stored as a name and the index of its parent, so a long
//! common prefix takes no memory.

use std::cmp::Ordering;
use std::hash::{BuildHasher, RandomState};

use hashbrown::HashTable;

/// The index of the root.
pub const ROOT: usize = 0;

/// A set of paths that only grows. A parent has a lower index than its children.
#[derive(Debug)]
pub struct Paths {
    /// All names, one after the other.
    names: String,
    rows: Vec<Row>,
    /// Finds the index of a row by its parent and its name.
    index: HashTable<u32>,
    hasher: RandomState,
}

#[derive(Debug)]
struct Row {
    /// The end of the name in [`Paths::names`]. It begins at the end of the previous row's name.
    name_end: usize,
    parent: u32,
    hash: u32,
}

impl Default for Paths {
    /// A set that holds only the root.
    fn default() -> Paths {
        let rows = vec![Row { name_end: 0, parent: 0, hash: 0 }];
        Paths { names: String::new(), rows, index: HashTable::new(), hasher: RandomState::new() }
    }
}

impl Paths {
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns the index of the child `name` of `parent`, which is added if it is new.
    pub fn add(&mut self, parent: usize, name: &str) -> usize {
        let hash = self.hash(parent, name);
        if let Some(known) = self.child(hash, parent, name) {
            return known;
        }
        let at = u32::try_from(self.len()).expect("no server holds four billion znodes");
        self.names.push_str(name);
        self.rows.push(Row { name_end: self.names.len(), parent: parent as u32, hash });
        self.index.insert_unique(widen(hash), at, |at| widen(self.rows[*at as usize].hash));
        at as usize
    }

    /// The index of `path`. Both `/` and the empty path name the root.
    pub fn find(&self, path: &str) -> Option<usize> {
        let mut names = path.split('/').filter(|name| !name.is_empty());
        names.try_fold(ROOT, |parent, name| self.child(self.hash(parent, name), parent, name))
    }

    pub(super) fn parent(&self, at: usize) -> Option<usize> {
        (at != ROOT).then(|| self.rows[at].parent as usize)
    }

    /// The last part of a path. It is empty for the root.
    pub fn name(&self, at: usize) -> &str {
        &self.names[self.rows[at.saturating_sub(1)].name_end..self.rows[at].name_end]
    }

    pub(super) fn path(&self, at: usize) -> String {
        if at == ROOT {
            return "/".to_owned();
        }
        let upwards = std::iter::successors(Some(at), |at| self.parent(*at));
        let mut names: Vec<_> = upwards.map(|at| self.name(at)).collect();
        names.reverse();
        names.join("/")
    }

    /// Compares two paths as text.
    pub fn compare(&self, one: usize, other: usize) -> Ordering {
        match self.parent(one) == self.parent(other) {
            true => self.name(one).cmp(self.name(other)),
            false => self.path(one).cmp(&self.path(other)),
        }
    }

    fn hash(&self, parent: usize, name: &str) -> u32 {
        self.hasher.hash_one((parent, name)) as u32
    }

    fn child(&self, hash: u32, parent: usize, name: &str) -> Option<usize> {
        let is_it = |at: usize| self.parent(at) == Some(parent) && self.name(at) == name;
        self.index.find(widen(hash), |at| is_it(*at as usize)).map(|at| *at as usize)
    }
}

/// Repeats a hash, because the table uses both the lowest and the highest of 64 bits.
fn widen(hash: u32) -> u64 {
    (u64::from(hash) << 32) | u64::from(hash)
}
