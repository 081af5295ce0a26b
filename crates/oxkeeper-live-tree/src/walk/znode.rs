//! A znode as a walk hands it on.

use std::sync::Arc;

use oxkeeper_client::{Acl, Error, ErrorCode, Stat};

/// Some or all children of a znode.
#[derive(Debug, Default)]
pub(super) struct Listing {
    pub parent: String,
    pub names: Vec<String>,
    /// The stat for each name, or nothing.
    pub stats: Vec<Stat>,
}

/// A znode, with the parts that the walk's options ask for and that the server has shown.
#[derive(Debug, Default)]
pub struct Znode {
    /// Its path.
    pub path: String,
    /// Its depth below its top, which has 0.
    pub level: usize,
    /// In a sorted walk, whether it is the last in the list of its parent.
    pub is_last: bool,
    /// Its stat.
    pub stat: Option<Stat>,
    /// Its ACL.
    pub acl: Option<Vec<Acl>>,
    /// Its type, as `oxkeeper_proto::extensions::copying::type_request` describes it.
    pub kind: i64,
    /// Its data. Without an error, `None` is null.
    pub data: Option<Vec<u8>>,
    /// The reason why it was not read completely. Its children are then unknown.
    pub error: Option<Error>,
    pub(super) listing: Option<Arc<Listing>>,
}

impl Znode {
    /// The last part of its path. It is empty for the root.
    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// Whether it is missing, for example because it was deleted after its parent was listed.
    pub fn is_gone(&self) -> bool {
        self.error == Some(Error::Refused(ErrorCode::NoNode))
    }

    /// In a sorted walk, the names of its children, if they were listed.
    pub fn names(&self) -> &[String] {
        self.listing.as_ref().map_or(&[], |listing| &listing.names)
    }

    /// In a sorted walk, the number of its children, whether or not they are visited.
    pub fn children(&self) -> u64 {
        match (&self.listing, self.stat) {
            _ if self.is_gone() => 0,
            (Some(listing), _) if self.error.is_none() => listing.names.len() as u64,
            (_, stat) => stat.map_or(0, |stat| stat.num_children.max(0) as u64),
        }
    }

    /// The length of its data, according to its stat.
    pub fn bytes(&self) -> u64 {
        self.stat.filter(|_| !self.is_gone()).map_or(0, |stat| stat.data_length.max(0) as u64)
    }
}
