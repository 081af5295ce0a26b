//! The operations of the client protocol, and the one table of their properties.
//!
//! The table declares [`OpCode`] itself, so an operation cannot exist without all of its
//! properties. Source: `docs/spec/client-protocol.md` 4, `docs/spec/operations.md` 3 and 4.4.

/// How a server handles an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpClass {
    /// The server answers from its own copy of the tree.
    Read,
    /// The leader turns the request into a transaction.
    Write,
    /// The leader answers without a transaction.
    Leader,
    /// The request adds an identity to its connection.
    Auth,
    /// The request ends its session. A local session ends without a leader.
    Close,
    /// A transaction type that a client cannot send as a request of its own.
    Internal,
}

macro_rules! opcodes {
    ($($variant:ident = $code:literal, $class:ident, $name:literal, $short:literal, $metric:expr;)*) => {
        /// The number of an operation on the wire and in the transaction log.
        ///
        /// Only Oxkeeper knows `Handover`. Its number is "oxk" in ASCII, far from those in use.
        /// `KeeperMulti` is a multi with ClickHouse Keeper's writes on its way to the leader. Clients
        /// send it as `Multi`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[repr(i32)]
        pub enum OpCode { $(#[doc = concat!("`", $name, "`")] $variant = $code,)* }

        impl OpCode {
            /// All operations, in the order of [`OpCode::index`].
            pub const ALL: &[OpCode] = &[$(OpCode::$variant),*];

            /// The operation with this number, if there is one.
            #[inline]
            pub fn from_code(code: i32) -> Option<OpCode> {
                match code { $($code => Some(OpCode::$variant),)* _ => None }
            }

            /// The position in [`OpCode::ALL`], for arrays with an element for each operation.
            #[inline]
            pub fn index(self) -> usize {
                enum Index { $($variant),* }
                match self { $(OpCode::$variant => Index::$variant as usize,)* }
            }

            /// How a server handles the operation.
            #[inline]
            pub fn class(self) -> OpClass {
                match self { $(OpCode::$variant => OpClass::$class,)* }
            }

            /// The name that Apache ZooKeeper's logs and tools use, such as `getData`.
            pub fn name(self) -> &'static str {
                match self { $(OpCode::$variant => $name,)* }
            }

            /// The abbreviation in the four-letter command `cons`, or `NA` if there is none.
            pub fn short_name(self) -> &'static str {
                match self { $(OpCode::$variant => $short,)* }
            }

            /// The metric that counts the operation. Variants of one operation share a metric, as
            /// in Apache ZooKeeper 3.10 (ZOOKEEPER-4983).
            pub fn metric(self) -> Option<&'static str> {
                match self { $(OpCode::$variant => $metric,)* }
            }
        }
    };
}

// Columns: number, class, name, short name, metric.
opcodes! {
    Create = 1,                 Write,    "create",          "CREA", Some("op_count_create");
    Delete = 2,                 Write,    "delete",          "DELE", Some("op_count_delete");
    Exists = 3,                 Read,     "exists",          "EXIS", Some("op_count_exists");
    GetData = 4,                Read,     "getData",         "GETD", Some("op_count_get_data");
    SetData = 5,                Write,    "setData",         "SETD", Some("op_count_set_data");
    GetAcl = 6,                 Read,     "getACL",          "GETA", Some("op_count_get_acl");
    SetAcl = 7,                 Write,    "setACL",          "SETA", Some("op_count_set_acl");
    GetChildren = 8,            Read,     "getChildren",     "GETC", Some("op_count_get_children");
    Sync = 9,                   Leader,   "sync",            "SYNC", Some("op_count_sync");
    Ping = 11,                  Read,     "ping",            "PING", Some("op_count_ping");
    GetChildren2 = 12,          Read,     "getChildren2",    "GETC", Some("op_count_get_children");
    Check = 13,                 Internal, "check",           "CHEC", Some("op_count_check");
    Multi = 14,                 Write,    "multi",           "MULT", Some("op_count_multi");
    Create2 = 15,               Write,    "create2",         "CREA", Some("op_count_create");
    Reconfig = 16,              Write,    "reconfig",        "RECO", Some("op_count_reconfig");
    CheckWatches = 17,          Read,     "checkWatches",    "CHKW", Some("op_count_check_watches");
    RemoveWatches = 18,         Read,     "removeWatches",   "REMW", Some("op_count_remove_watches");
    CreateContainer = 19,       Write,    "createContainer", "CREA", Some("op_count_create");
    DeleteContainer = 20,       Internal, "deleteContainer", "DELE", Some("op_count_delete");
    CreateTtl = 21,             Write,    "createTTL",       "CREA", Some("op_count_create");
    MultiRead = 22,             Read,     "multiRead",       "MLTR", Some("op_count_multi_read");
    Auth = 100,                 Auth,     "auth",            "NA",   None;
    SetWatches = 101,           Read,     "setWatches",      "SETW", Some("op_count_set_watches");
    Sasl = 102,                 Auth,     "sasl",            "NA",   None;
    GetEphemerals = 103,        Read,     "getEphemerals",   "GETE", Some("op_count_get_ephemerals");
    GetAllChildrenNumber = 104, Read,     "getAllChildrenNumber", "GETACN",
                                                             Some("op_count_get_all_children_number");
    SetWatches2 = 105,          Read,     "setWatches2",     "STW2", Some("op_count_set_watches");
    AddWatch = 106,             Read,     "addWatch",        "ADDW", Some("op_count_add_watch");
    WhoAmI = 107,               Read,     "whoAmI",          "HOMI", Some("op_count_who_am_i");
    FilteredList = 500,         Read,     "filteredList",    "GETC", Some("op_count_filtered_list");
    CheckNotExists = 501,       Write,    "checkNotExists",  "CHEC", Some("op_count_check_not_exists");
    CreateIfNotExists = 502,    Write,    "createIfNotExists", "CREA",
                                                             Some("op_count_create_if_not_exists");
    RemoveRecursive = 503,      Write,    "removeRecursive", "DELE", Some("op_count_remove_recursive");
    CheckStat = 504,            Write,    "checkStat",       "CHEC", Some("op_count_check_stat");
    TryRemove = 505,            Write,    "tryRemove",       "DELE", Some("op_count_try_remove");
    ListWithData = 506,         Read,     "listWithData",    "GETC", Some("op_count_list_with_data");
    ListRecursive = 507,        Read,     "listRecursive",   "GETC", Some("op_count_list_recursive");
    KeeperMulti = 7_305_324,    Write,    "keeperMulti",     "MULT", Some("op_count_multi");
    Handover = 7_305_323,       Leader,   "handover",        "HAND", None;
    CreateSession = -10,        Internal, "createSession",   "SESS", Some("op_count_create_session");
    CloseSession = -11,         Close,    "closeSession",    "CLOS", Some("op_count_close_session");
    Error = -1,                 Internal, "error",           "NA",   None;
}

impl OpCode {
    /// The number on the wire.
    #[inline]
    pub fn code(self) -> i32 {
        self as i32
    }

    /// Whether a server answers the operation from its own copy of the tree.
    #[inline]
    pub fn is_read(self) -> bool {
        self.class() == OpClass::Read
    }

    /// Whether a server in read-only mode must refuse the operation.
    #[inline]
    pub fn needs_quorum(self) -> bool {
        matches!(self.class(), OpClass::Write | OpClass::Leader)
    }

    /// Whether the number is also the type of a transaction in the log.
    pub fn is_transaction(self) -> bool {
        matches!(self.class(), OpClass::Write | OpClass::Close | OpClass::Internal)
            && !self.is_keeper_extension()
    }

    /// Whether the operation belongs to ClickHouse Keeper's extensions.
    #[inline]
    pub fn is_keeper_extension(self) -> bool {
        matches!(self.code(), 500..=507) || self == OpCode::KeeperMulti
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn numbers_indexes_and_names_each_identify_one_operation() {
        for (index, op) in OpCode::ALL.iter().copied().enumerate() {
            assert_eq!((op.index(), OpCode::from_code(op.code())), (index, Some(op)));
        }
        let names: BTreeSet<_> = OpCode::ALL.iter().map(|op| op.name()).collect();
        assert_eq!(names.len(), OpCode::ALL.len());
        assert_eq!(OpCode::from_code(10), None);
    }

    #[test]
    fn the_transaction_types_are_those_of_the_storage_format() {
        let logged = OpCode::ALL.iter().filter(|op| op.is_transaction()).map(|op| op.code());
        let expected = [-11, -10, -1, 1, 2, 5, 7, 13, 14, 15, 16, 19, 20, 21];
        assert_eq!(logged.collect::<BTreeSet<_>>(), BTreeSet::from(expected));
    }
}
