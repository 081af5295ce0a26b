//! `OxkeeperZnode`: the root znode of an application.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Condition;

/// A znode with its ACL and quota. Deleting the resource keeps the data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ZnodeSpec {
    /// The name of the OxkeeperCluster, in the same namespace.
    pub cluster: String,
    /// The path of the znode, such as /solr.
    pub path: String,
    /// The entries of the znode's ACL as scheme:id:permissions, such as sasl:solr:cdrwa. Without
    /// any, the ACL stays as it is.
    #[serde(default)]
    pub acl: Vec<String>,
    /// Adds the inheritance marker to the ACL. The znodes that applications create below this one
    /// with the open ACL then get its ACL instead. Existing descendants stay as they are.
    #[serde(default, rename = "inheritAcl")]
    pub inherit_acl: bool,
    /// The limits of the znode and its descendants. Without them, the quota stays as it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
}

/// The limits of a subtree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Quota {
    /// A soft limit of the number of znodes. The metrics report it, and no write fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<i64>,
    /// A soft limit of the size of the data. The metrics report it, and no write fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<i64>,
    /// The number of znodes above which writes fail, if zookeeper.enforceQuota is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hard_count: Option<i64>,
    /// The size of the data above which writes fail, if zookeeper.enforceQuota is true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hard_bytes: Option<i64>,
}

/// The state of a znode.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ZnodeStatus {
    /// The generation of the spec that this status describes.
    pub observed_generation: i64,
    /// The address for clients, with the path as its chroot.
    pub connect_string: String,
    /// Ready, which says whether the znode matches the spec. If it does not, also Reconciling or Stalled.
    pub conditions: Vec<Condition>,
}
