//! Says which znodes a walk visits, in which order, and what it reads of them.

/// The order of a walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Depth first, with siblings sorted by name. The walk keeps all names of a parent.
    Sorted,
    /// Depth first, with siblings in any order. A long list is visited page by page.
    Unsorted,
}

/// The options of a walk. Begin with one of the constants.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of levels to visit below each top. With 0, only the tops are read.
    pub levels: usize,
    /// The order of the znodes.
    pub order: Order,
    /// Whether each znode needs its stat. Without this, the last level may get no request.
    pub stat: bool,
    /// Whether to read the ACLs.
    pub acl: bool,
    /// Whether to read the type with each ACL. It needs [`super::shows_types`].
    pub types: bool,
    /// Whether to read the data.
    pub data: bool,
    /// Whether to watch the children of each znode above the last level, and the data that is read.
    pub watch: bool,
    /// Whether to list znodes without children too. Some servers check READ only then.
    pub lists_leaves: bool,
    /// The subtrees to leave out, unless they are tops.
    pub skipped: Vec<&'static str>,
    /// A znode with more children than this is not listed. With such a limit, only short lists
    /// are read with their stats, which triple the memory.
    pub max_children: u64,
    /// The first word of the progress messages. If it is empty, there are none.
    pub verb: &'static str,
}

impl Options {
    /// Visits whole subtrees in sorted order, for their paths.
    pub const PATHS: Options = Options::reading(false, false, false);
    /// Also reads the stats.
    pub const STATS: Options = Options::reading(true, false, false);
    /// Also reads the ACLs, with the stats.
    pub const ACLS: Options = Options::reading(false, true, false);
    /// Also reads the data, with the stats.
    pub const DATA: Options = Options::reading(true, false, true);
    /// Also reads the ACLs and the data, with the stats.
    pub const CONTENT: Options = Options::reading(true, true, true);

    const fn reading(stat: bool, acl: bool, data: bool) -> Options {
        Options {
            levels: usize::MAX,
            order: Order::Sorted,
            stat,
            acl,
            types: false,
            data,
            watch: false,
            lists_leaves: false,
            skipped: Vec::new(),
            max_children: u64::MAX,
            verb: "Listing",
        }
    }

    /// Reads only the tops, and reports no progress.
    #[must_use]
    pub fn only_tops(self) -> Options {
        Options { levels: 0, verb: "", ..self }
    }

    /// Whether a znode at `level` begins with its stat, which gives the size of the other replies.
    pub(super) fn needs_stat(&self, level: usize) -> bool {
        self.stat || self.data || level < self.levels
    }

    /// Whether a stat from the parent's list saves a znode at `level` a request.
    pub(super) fn can_use_stat(&self, level: usize) -> bool {
        self.needs_stat(level) && !self.begins_with_acl()
    }

    /// Whether the first request is the one for the ACL, whose reply has the stat too.
    pub(super) fn begins_with_acl(&self) -> bool {
        self.acl && self.data
    }
}
